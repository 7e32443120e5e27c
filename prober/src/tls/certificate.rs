//! Reads the facts of a server's certificate chain: names, validity, issuers and key pins. The
//! bytes come from outside, so no input may cause a panic.

use rustls::pki_types::CertificateDer;
use x509_parser::asn1_rs::BitString;
use x509_parser::prelude::{
    AlgorithmIdentifier, GeneralName, ParsedExtension, SubjectPublicKeyInfo, X509Certificate,
};

use super::der::Der;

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
    sent.iter().find(|c| c.subject().as_raw() == of.issuer().as_raw() && is_issued_by(of, c))
}

/// Whether `issuer` has signed a certificate.
pub(super) fn is_issued_by(
    certificate: &X509Certificate<'_>,
    issuer: &X509Certificate<'_>,
) -> bool {
    is_signed(
        issuer.public_key(),
        &certificate.signature_algorithm,
        &certificate.signature_value,
        certificate.tbs_certificate.as_ref(),
    )
}

/// Whether `signature` is a signature of `data` by `key`.
pub(super) fn is_signed(
    key: &SubjectPublicKeyInfo<'_>,
    algorithm: &AlgorithmIdentifier<'_>,
    signature: &BitString<'_>,
    data: &[u8],
) -> bool {
    let is_verified =
        x509_parser::verify::verify_signature(key, algorithm, signature, data).is_ok();
    #[cfg(feature = "openssl")]
    if !is_verified {
        let algorithm = algorithm.algorithm.to_id_string();
        return super::openssl::path::is_signed(key.raw, &algorithm, &signature.data, data);
    }
    is_verified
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
    /// The earliest expiry among all certificates that the server sent, even unused ones.
    pub(crate) not_after_s: Option<i64>,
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
        let mut found = Chain::default();
        for (i, der) in chain.iter().enumerate() {
            let Ok((_, certificate)) = x509_parser::parse_x509_certificate(der) else { continue };
            let not_after_s = certificate.validity().not_after.timestamp();
            found.not_after_s = Some(found.not_after_s.map_or(not_after_s, |s| s.min(not_after_s)));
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
            found.pins.push(super::link::pin(certificate));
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
        self.key = super::link::key_bits(certificate)
            .map_or_else(|| "unknown".to_owned(), |bits| format!("{bits} bits"));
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

    /// Describes the certificate chain as a list of names and values, such as the issuer. The
    /// list becomes part of the run's result.
    pub(crate) fn facts(&self) -> Vec<(&'static str, String)> {
        let mut facts = vec![
            ("tls.server.subject", self.subject.clone()),
            ("tls.server.issuer", self.issuer.clone()),
            ("tls.server.names", self.names.clone()),
            ("tls.server.serial", self.serial.clone()),
            ("tls.server.key", self.key.clone()),
            ("tls.server.not_before", self.not_before_s.to_string()),
            ("tls.server.not_after", self.leaf_not_after_s.to_string()),
            ("tls.server.chain", self.subjects.join(" < ")),
        ];
        facts.extend(self.not_after_s.map(|s| ("tls.server.sent.not_after", s.to_string())));
        facts.extend(self.blackbox_facts.iter().cloned());
        facts.extend(self.pins.first().map(|pin| ("tls.server.spki_sha256", pin.clone())));
        facts
    }
}

pub(super) fn alternative_name(name: &GeneralName<'_>) -> Option<String> {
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

/// Returns the encoded public key (SPKI) of a certificate of any version.
pub(super) fn public_key<'c>(certificate: &'c CertificateDer<'_>) -> Option<&'c [u8]> {
    let mut fields = Der(certificate).inside(0x30)?.inside(0x30)?;
    if let Some((_version, rest)) = fields.next(0xa0) {
        fields = rest;
    }
    // The serial number, the signature algorithm, the issuer, the validity and the subject.
    for tag in [0x02, 0x30, 0x30, 0x30, 0x30] {
        fields = fields.next(tag)?.1;
    }
    let (_, rest) = fields.next(0x30)?;
    Some(&fields.0[..fields.0.len() - rest.0.len()])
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
                let der = CertificateDer::from(bytes);
                let _ = (public_key(&der), crate::tls::link::Link::read(&der));
                let _ = Chain::read(&[der]).facts();
            }
        }
    }
}
