//! Defines the `tls:` section of a probe. This section has two uses. Inside another section such as
//! `http:`, it holds TLS options. Directly under `spec:`, it defines a probe that monitors a
//! server's certificate.

use probity_proto::certificates::DEFAULT_DAYS;
use probity_proto::v1::*;

use super::fields::target_or;
use crate::credentials::secret;
use crate::define::*;

/// The highest `minDays`: ten years.
pub const MIN_DAYS_MAX: u32 = 3_650;
/// The values of `starttls`.
pub const STARTTLS: &[&str] = &["smtp", "imap", "pop3", "ftp", "ldap", "postgres"];
/// The values of `minVersion` and `maxVersion`.
pub const TLS_VERSIONS: &[&str] = &["1.0", "1.1", "1.2", "1.3"];

fields! {
    struct OptionFields {
        /// Name to request (SNI) and to verify.
        server_name: String = text().by_default("the target's host"),
        /// Additional certificate authorities, in PEM.
        ca: String = ca(),
        /// The client certificate chain in PEM. It may also contain the key.
        client_certificate: String = secret(),
        /// The client key in PEM, unless clientCertificate contains it.
        client_key: String = secret(),
        /// Lowest TLS version to accept. Below 1.2, the prober must be built with OpenSSL.
        min_version: String = word(TLS_VERSIONS).by_default("'1.2'"),
        /// Highest TLS version to offer.
        max_version: String = word(TLS_VERSIONS).by_default("'1.3'"),
        /// Minimum remaining validity of every certificate in the chain, in days.
        min_days: u32 = int(0..=MIN_DAYS_MAX).by_default(format!(
            "0; for the kind tls {DEFAULT_DAYS}, or a quarter of the lifetime if that is less"
        )),
        /// Public keys (SPKI) as sha256/BASE64. The chain must contain at least one of them.
        pins: Vec<String> = list_of(
            0..=16,
            "pins",
            string(pin, "sha256/47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU="),
        ),
        /// The server must staple a valid OCSP response: about this certificate, signed by its
        /// issuer, and current. A stapled response with the status revoked is bad even without this
        /// setting.
        require_staple: bool = flag().or("false"),
        /// Accept any certificate. Every result mentions this.
        skip_verify: bool = flag().or("false"),
    }
    rules [Rule::need(&["clientKey"], "clientCertificate")]
}

/// The TLS options under `tls:` of a probe kind such as `http`.
pub(super) fn options() -> Type<TlsOptions> {
    object(lower_options).switch()
}

fn lower_options(f: OptionFields, errors: &mut ValidationErrors) -> TlsOptions {
    let lowest = if f.min_version.is_empty() { "1.2" } else { &f.min_version };
    let old_versions = lowest < "1.2";
    if !f.max_version.is_empty() && f.max_version.as_str() < lowest {
        let message = format!("{} is below minVersion, {lowest}", f.max_version);
        f.here.reject(errors, "maxVersion", message, "");
    }
    TlsOptions {
        server_name: f.server_name,
        skip_verify: f.skip_verify,
        ca_pem: f.ca,
        min_version: f.min_version,
        max_version: f.max_version,
        client_certificate_secret_ref: f.client_certificate,
        client_key_secret_ref: f.client_key,
        min_days: f.min_days,
        pins: f.pins,
        require_staple: f.require_staple,
        old_versions,
    }
}

fields! {
    pub(super) struct WatchFields {
        /// host:port.
        address: String = target_or("example.com:443"),
        /// Start in plain text, and switch to TLS with this protocol.
        starttls: String = word(STARTTLS),
        options: TlsOptions = inline(lower_options),
    }
}

/// Lowers a probe of the kind `tls`, which watches a server's certificate.
pub(super) fn watch(mut f: WatchFields, _: &mut ValidationErrors) -> TlsCheck {
    let default_days_chosen = f.options.min_days == DEFAULT_DAYS;
    if !f.here.has("minDays") {
        f.options.min_days = DEFAULT_DAYS;
    }
    TlsCheck {
        address: f.address,
        options: Some(Box::new(f.options)),
        starttls: f.starttls,
        default_days_chosen,
    }
}

/// Certificate authorities, as PEM text.
pub(super) fn ca() -> Type<String> {
    string(pem, "-----BEGIN CERTIFICATE-----\n...\n-----END CERTIFICATE-----")
}

/// Checks the form of PEM certificates. The prober checks whether they are usable.
fn pem(text: &str) -> Result<String, String> {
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
