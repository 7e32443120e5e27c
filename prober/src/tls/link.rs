//! One certificate of a chain, with the properties that decide whether the chain is trusted.
//!
//! The libraries that verify chains treat a root as a bare key. curl and Go also check its dates
//! and its permissions, so the prober reads them here. The bytes come from outside, so no input may
//! cause a panic.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rustls::pki_types::CertificateDer;
use x509_parser::oid_registry as oid;
use x509_parser::prelude::{FromDer, X509Certificate, X509Version};
use x509_parser::public_key::{PublicKey, RSAPublicKey};

/// RSA keys and Diffie-Hellman groups below this size are short. rustls refuses them.
pub(super) const USUAL_KEY_BITS_MIN: usize = 2_048;

/// A certificate of a chain.
#[derive(Debug, Clone)]
pub(crate) struct Link {
    pub(super) der: CertificateDer<'static>,
    pub(super) subject: String,
    pub(super) not_before_s: i64,
    pub(crate) not_after_s: i64,
    /// The base64 SHA-256 hash of the public key (SPKI).
    pub(crate) pin: Option<String>,
    pub(crate) key: Key,
    pub(super) is_version_1: bool,
    /// Whether the issuer signed this certificate with SHA-1 or MD5.
    pub(super) has_weak_signature: bool,
    /// Whether the key usage, if there is one, allows a TLS handshake.
    pub(super) may_shake_hands: bool,
    /// Whether the certificate may sign other certificates.
    pub(super) may_issue: bool,
    /// How many intermediate certificates may stand below this one.
    pub(super) intermediates_max: Option<u32>,
    /// Whether the extended key usage, if there is one, allows TLS servers.
    pub(super) allows_servers: bool,
}

/// The kind of a certificate's public key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Key {
    /// A key that rustls supports.
    Usual,
    /// An RSA key with this number of bits, which is below [`USUAL_KEY_BITS_MIN`].
    Short(usize),
    /// Any other key, for example on the curve P-521.
    Rare,
}

impl Link {
    /// When the certificate begins and ends, in Unix time.
    pub(crate) fn validity(&self) -> (i64, i64) {
        (self.not_before_s, self.not_after_s)
    }

    /// Reads a certificate. One that cannot be parsed gets no restrictions here, so the verifying
    /// library alone decides about it.
    pub(crate) fn read(der: &CertificateDer<'_>) -> Link {
        let unknown = Link {
            der: der.clone().into_owned(),
            subject: "?".to_owned(),
            not_before_s: i64::MIN,
            not_after_s: i64::MAX,
            pin: None,
            key: Key::Rare,
            is_version_1: false,
            has_weak_signature: false,
            may_shake_hands: true,
            may_issue: true,
            intermediates_max: None,
            allows_servers: true,
        };
        let Ok((_, certificate)) = x509_parser::parse_x509_certificate(der) else { return unknown };
        let is_version_1 = certificate.version() == X509Version::V1;
        let constraints = certificate.basic_constraints().ok().flatten().map(|e| e.value);
        let usage = certificate.key_usage().ok().flatten().map(|e| e.value);
        let signs = usage.map(|u| u.key_cert_sign());
        let purposes = certificate.extended_key_usage().ok().flatten().map(|e| e.value);
        let weak = [
            oid::OID_PKCS1_MD5WITHRSAENC,
            oid::OID_PKCS1_SHA1WITHRSA,
            oid::OID_SHA1_WITH_RSA,
            x509_parser::asn1_rs::oid!(1.2.840.10045.4.1),
        ];
        Link {
            subject: certificate.subject().to_string(),
            not_before_s: certificate.validity().not_before.timestamp(),
            not_after_s: certificate.validity().not_after.timestamp(),
            pin: Some(pin(&certificate)),
            key: key(&certificate),
            is_version_1,
            has_weak_signature: weak.contains(&certificate.signature_algorithm.algorithm),
            may_shake_hands: usage
                .is_none_or(|u| u.digital_signature() || u.key_encipherment() || u.key_agreement()),
            may_issue: signs != Some(false)
                && constraints.map_or(is_version_1 || signs.is_some(), |c| c.ca),
            intermediates_max: constraints.and_then(|c| c.path_len_constraint),
            allows_servers: purposes.is_none_or(|p| p.any || p.server_auth),
            ..unknown
        }
    }
}

/// Returns the base64 SHA-256 hash of a certificate's public key (SPKI).
pub(crate) fn pin(certificate: &X509Certificate<'_>) -> String {
    STANDARD.encode(ring::digest::digest(&ring::digest::SHA256, certificate.public_key().raw))
}

fn modulus_bits(rsa: &RSAPublicKey<'_>) -> usize {
    let digits = &rsa.modulus[rsa.modulus.iter().take_while(|b| **b == 0).count()..];
    digits.len() * 8 - digits.first().map_or(0, |b| b.leading_zeros() as usize)
}

/// The size of a certificate's public key, if its type is known.
pub(super) fn key_bits(certificate: &X509Certificate<'_>) -> Option<usize> {
    let info = certificate.public_key();
    let (algorithm, bytes) = (&info.algorithm.algorithm, &info.subject_public_key.data);
    if [oid::OID_PKCS1_RSAENCRYPTION, oid::OID_PKCS1_RSASSAPSS].contains(algorithm) {
        return RSAPublicKey::from_der(bytes).ok().map(|(_, rsa)| modulus_bits(&rsa));
    }
    if [oid::OID_SIG_ED25519, oid::OID_SIG_ED448].contains(algorithm) {
        return Some(bytes.len() * 8);
    }
    let curve = info.algorithm.parameters.as_ref().and_then(|p| p.as_oid().ok());
    if curve == Some(oid::OID_NIST_EC_P521) {
        return Some(521);
    }
    info.parsed().ok().map(|key| key.key_size()).filter(|bits| *bits > 0)
}

fn key(certificate: &X509Certificate<'_>) -> Key {
    let info = certificate.public_key();
    if let Ok(PublicKey::RSA(rsa)) = info.parsed() {
        let bits = modulus_bits(&rsa);
        return match bits {
            ..USUAL_KEY_BITS_MIN => Key::Short(bits),
            USUAL_KEY_BITS_MIN..=8_192 => Key::Usual,
            _ => Key::Rare,
        };
    }
    let curve = info.algorithm.parameters.as_ref().and_then(|p| p.as_oid().ok());
    let usual_curve = curve.is_some_and(|c| c == oid::OID_EC_P256 || c == oid::OID_NIST_EC_P384);
    if usual_curve || info.algorithm.algorithm == oid::OID_SIG_ED25519 {
        return Key::Usual;
    }
    Key::Rare
}
