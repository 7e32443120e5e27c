//! Reads the `tls:` section of a probe. This section has two uses. Inside another section such as
//! `http:`, it holds TLS options. Directly under `spec:`, it defines a probe that monitors a
//! server's certificate.

use probity_proto::v1::*;

use super::super::mistakes::Mistakes;
use super::super::read::Fields;
use super::fields::{secret_field, target_or};

/// The default for `minDays` of a `tls` probe: how many days the certificate must still be valid.
/// This leaves a person time to renew the certificate.
const WATCH_DAYS: u32 = 14;
/// Limit for the public key pins of one probe.
const PINS_MAX: usize = 16;

/// The values of `starttls`.
pub const STARTTLS: &[&str] = &["smtp", "imap", "pop3", "ftp", "ldap", "postgres"];

/// Reads the TLS options under `tls:` of a probe kind such as `http`.
pub(super) fn tls(f: &mut Fields<'_>, mistakes: &mut Mistakes) -> Option<TlsOptions> {
    let mut tls = f.switch("tls", mistakes).and_then(|at| at.fields(mistakes))?;
    let options = options(&mut tls, mistakes);
    tls.finish(mistakes);
    Some(options)
}

/// Reads a probe of the kind `tls`, which watches a server's certificate.
pub(super) fn watch(f: &mut Fields<'_>, mistakes: &mut Mistakes) -> TlsCheck {
    let address = target_or(f, "address", mistakes);
    let starttls = starttls(f, mistakes);
    let mut options = options(f, mistakes);
    if !f.has("minDays") {
        options.min_days = WATCH_DAYS;
    }
    TlsCheck { address, options: Some(options), starttls }
}

fn options(tls: &mut Fields<'_>, mistakes: &mut Mistakes) -> TlsOptions {
    let versions = [("1.2", "1.2"), ("1.3", "1.3")];
    let min_version = tls.choice("minVersion", &versions, mistakes).unwrap_or_default();
    let max_version = tls.choice("maxVersion", &versions, mistakes).unwrap_or_default();
    if (min_version, max_version) == ("1.3", "1.2") {
        mistakes.add(&tls.path_of("maxVersion"), tls.place(), "1.2 is below minVersion, 1.3", "");
    }
    let pins = tls.get("pins").map(|at| {
        let items = at.items_up_to(PINS_MAX, "pins", mistakes);
        items.iter().filter_map(|at| at.parsed(mistakes, pin)).collect()
    });
    let client_certificate_secret_ref = secret_field(tls, "clientCertificate", mistakes);
    let client_key_secret_ref = secret_field(tls, "clientKey", mistakes);
    if client_certificate_secret_ref.is_empty() && !client_key_secret_ref.is_empty() {
        mistakes.add(
            &tls.path_of("clientKey"),
            tls.place(),
            "clientKey needs clientCertificate",
            "",
        );
    }
    TlsOptions {
        server_name: tls.text("serverName", mistakes).unwrap_or_default(),
        skip_verify: tls.flag("skipVerify", mistakes).unwrap_or(false),
        ca_pem: ca(tls, mistakes),
        min_version: min_version.to_owned(),
        max_version: max_version.to_owned(),
        client_certificate_secret_ref,
        client_key_secret_ref,
        min_days: tls.int("minDays", 0..=3_650, mistakes).unwrap_or(0) as u32,
        pins: pins.unwrap_or_default(),
        require_staple: tls.flag("requireStaple", mistakes).unwrap_or(false),
    }
}

/// Reads the YAML field `ca:`, which holds extra certificate authorities to trust. Returns their
/// PEM text, or an empty string if the field is missing or invalid.
pub(super) fn ca(f: &mut Fields<'_>, mistakes: &mut Mistakes) -> String {
    f.get("ca").and_then(|at| at.parsed(mistakes, pem)).unwrap_or_default()
}

pub(super) fn starttls(f: &mut Fields<'_>, mistakes: &mut Mistakes) -> String {
    let words: Vec<(&str, &str)> = STARTTLS.iter().map(|word| (*word, *word)).collect();
    f.choice("starttls", &words, mistakes).unwrap_or_default().to_owned()
}

/// Checks the form of PEM certificates. The prober checks whether they are usable.
pub(super) fn pem(text: &str) -> Result<String, String> {
    let (begin, end) = ("-----BEGIN CERTIFICATE-----", "-----END CERTIFICATE-----");
    let fine = text.matches(begin).count() == text.matches(end).count() && text.contains(begin);
    if fine {
        Ok(text.to_owned())
    } else {
        Err(format!("is not a certificate in PEM (expected {begin} ... {end})"))
    }
}

/// Parses the SHA-256 of a public key in base64, as in RFC 7469:
/// `sha256/47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU=`. curl's prefix `sha256//` works too.
pub fn pin(text: &str) -> Result<String, String> {
    // Base64 can begin with a slash, so only the length tells the two prefixes apart.
    let of_curl = text.strip_prefix("sha256//").filter(|digits| digits.len() == 44);
    let digits = of_curl.or(text.strip_prefix("sha256/")).unwrap_or(text);
    let base64 = |c: char| c.is_ascii_alphanumeric() || c == '+' || c == '/';
    match digits.strip_suffix('=') {
        Some(body) if body.len() == 43 && body.chars().all(base64) => Ok(digits.to_owned()),
        _ => Err(format!(
            "invalid public key pin {text:?}: expected sha256/ and 44 characters of base64: the \
             SHA-256 of a public key"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pin_can_have_the_prefix_of_curl() {
        for first in ['A', '/'] {
            let digits = format!("{first}{}=", "A".repeat(42));
            for prefix in ["", "sha256/", "sha256//"] {
                assert_eq!(pin(&format!("{prefix}{digits}")).as_ref(), Ok(&digits), "{prefix}");
            }
        }
    }
}
