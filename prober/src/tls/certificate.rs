//! Reads the facts of a server's certificate chain: names, validity, issuers and key pins. The
//! bytes come from outside, so no input may cause a panic.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rustls::pki_types::CertificateDer;
use x509_parser::prelude::{GeneralName, ParsedExtension, X509Certificate};

/// The search for issuers uses at most this many certificates of a chain. Finding one issuer costs
/// a signature check for each candidate.
const ISSUERS_MAX: usize = 16;
/// How many names of one certificate are shown.
const NAMES_SHOWN: usize = 8;

/// Finds the certificate that issued `of` among those that the server sent. Both the name and the
/// signature must match, because anybody can create a certificate with the same name.
pub(crate) fn issuer_of<'c, 'd>(
    of: &X509Certificate<'_>,
    sent: &'c [X509Certificate<'d>],
) -> Option<&'c X509Certificate<'d>> {
    sent.iter().find(|c| {
        c.subject().as_raw() == of.issuer().as_raw()
            && of.verify_signature(Some(c.public_key())).is_ok()
    })
}

/// Facts of a chain as the server sent it. The first certificate is the server's own.
#[derive(Debug, Default)]
pub(crate) struct Chain {
    subject: String,
    issuer: String,
    names: String,
    serial: String,
    key: String,
    leaf_not_after_s: i64,
    not_before_s: i64,
    subjects: Vec<String>,
    /// The earliest expiry in the chain.
    pub(crate) not_after_us: i64,
    /// The base64 SHA-256 hash of each certificate's public key (SPKI).
    ///
    /// Only the server's own certificate and its chain of issuers count. Unrelated certificates
    /// prove nothing, because a server can send a copy of any certificate.
    pub(crate) pins: Vec<String>,
    /// Names and values for the certificate labels of blackbox_exporter, such as the serial number
    /// in hexadecimal. The values are formatted as blackbox_exporter formats them.
    blackbox_facts: Vec<(&'static str, String)>,
}

impl Chain {
    /// Reads a chain. Certificates that cannot be parsed are skipped.
    pub(crate) fn read(chain: &[CertificateDer<'_>]) -> Chain {
        let mut found = Chain { not_after_us: i64::MAX, ..Chain::default() };
        for (i, der) in chain.iter().enumerate() {
            let Ok((_, certificate)) = x509_parser::parse_x509_certificate(der) else { continue };
            let not_after_s = certificate.validity().not_after.timestamp();
            found.not_after_us = found.not_after_us.min(not_after_s.saturating_mul(1_000_000));
            found.subjects.push(certificate.subject().to_string());
            if i == 0 {
                found.leaf(&certificate, not_after_s);
            }
        }
        let sent: Vec<X509Certificate<'_>> = chain
            .iter()
            .take(ISSUERS_MAX)
            .filter_map(|der| x509_parser::parse_x509_certificate(der).ok())
            .map(|(_, c)| c)
            .collect();
        let mut next = sent.first();
        while let Some(certificate) = next.filter(|_| found.pins.len() < sent.len()) {
            let spki = ring::digest::digest(&ring::digest::SHA256, certificate.public_key().raw);
            found.pins.push(STANDARD.encode(spki));
            // A self-signed certificate ends the chain.
            next = issuer_of(certificate, &sent)
                .filter(|c| c.subject().as_raw() != certificate.subject().as_raw());
        }
        found.blackbox_facts = super::chain::facts(chain);
        found
    }

    fn leaf(&mut self, certificate: &X509Certificate<'_>, not_after_s: i64) {
        self.subject = certificate.subject().to_string();
        self.issuer = certificate.issuer().to_string();
        self.serial = certificate.raw_serial_as_string();
        self.leaf_not_after_s = not_after_s;
        self.not_before_s = certificate.validity().not_before.timestamp();
        self.key = certificate
            .public_key()
            .parsed()
            .map_or_else(|_| "unknown".to_owned(), |key| format!("{} bits", key.key_size()));
        let names: Vec<String> = certificate
            .extensions()
            .iter()
            .flat_map(|e| match e.parsed_extension() {
                ParsedExtension::SubjectAlternativeName(san) => {
                    san.general_names.iter().filter_map(alternative_name).collect()
                }
                _ => Vec::new(),
            })
            .collect();
        self.names =
            names.iter().take(NAMES_SHOWN).map(String::as_str).collect::<Vec<_>>().join(" ");
    }

    /// Describes the certificate chain as a list of names and values, such as the issuer and the
    /// days until expiry. The list becomes part of the run's result.
    pub(crate) fn facts(&self, now_us: i64) -> Vec<(&'static str, String)> {
        let mut facts = vec![
            ("tls.server.subject", self.subject.clone()),
            ("tls.server.issuer", self.issuer.clone()),
            ("tls.server.names", self.names.clone()),
            ("tls.server.serial", self.serial.clone()),
            ("tls.server.key", self.key.clone()),
            ("tls.server.not_before", self.not_before_s.to_string()),
            ("tls.server.not_after", self.leaf_not_after_s.to_string()),
            (
                "tls.server.days_left",
                (self.not_after_us.saturating_sub(now_us)).div_euclid(86_400_000_000).to_string(),
            ),
            ("tls.server.chain", self.subjects.join(" < ")),
        ];
        facts.extend(self.blackbox_facts.iter().cloned());
        facts.extend(self.pins.first().map(|pin| ("tls.server.spki_sha256", pin.clone())));
        facts
    }
}

fn alternative_name(name: &GeneralName<'_>) -> Option<String> {
    match name {
        GeneralName::DNSName(dns) => Some((*dns).to_owned()),
        GeneralName::IPAddress(bytes) => {
            match (<[u8; 4]>::try_from(*bytes), <[u8; 16]>::try_from(*bytes)) {
                (Ok(v4), _) => Some(std::net::Ipv4Addr::from(v4).to_string()),
                (_, Ok(v6)) => Some(std::net::Ipv6Addr::from(v6).to_string()),
                _ => None,
            }
        }
        _ => None,
    }
}

/// DER-encoded bytes, read element by element.
#[derive(Clone, Copy)]
pub(crate) struct Der<'b>(pub(crate) &'b [u8]);

impl<'b> Der<'b> {
    pub(crate) fn tag(self) -> Option<u8> {
        self.0.first().copied()
    }

    /// Returns the content of the next element and the bytes that follow it. Returns `None` if the
    /// element does not have this `tag`, or is malformed.
    pub(crate) fn next(self, tag: u8) -> Option<(&'b [u8], Der<'b>)> {
        let [found, first, rest @ ..] = self.0 else { return None };
        if *found != tag {
            return None;
        }
        let (length, rest) = match first {
            0..=0x7f => (usize::from(*first), rest),
            0x81..=0x84 => {
                let digits = usize::from(first & 0x7f);
                let (digits, rest) = rest.split_at_checked(digits)?;
                (digits.iter().fold(0usize, |n, d| n << 8 | usize::from(*d)), rest)
            }
            _ => return None,
        };
        let (content, rest) = rest.split_at_checked(length)?;
        Some((content, Der(rest)))
    }

    pub(crate) fn inside(self, tag: u8) -> Option<Der<'b>> {
        self.next(tag).map(|(content, _)| Der(content))
    }
}

/// Entry point for tests/fuzz.
#[cfg(feature = "fuzz")]
pub(crate) fn fuzz_certificate(bytes: &[u8]) {
    let chain = Chain::read(&[CertificateDer::from(bytes), CertificateDer::from(bytes)]);
    let _ = chain.facts(1_780_000_000_000_000);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn damaged_certificates_cause_no_panic() {
        let whole = rcgen::generate_simple_self_signed(vec!["shop.test".to_owned()])
            .expect("a certificate")
            .cert
            .der()
            .to_vec();
        for i in 0..whole.len() {
            for flip in [0x01, 0x80, 0xff] {
                let mut bytes = whole.clone();
                bytes[i] ^= flip;
                let _ = Chain::read(&[CertificateDer::from(bytes)]).facts(0);
            }
        }
    }
}
