//! Certificates that rcgen cannot make: short keys, rare curves, weak hashes and version 1.

use std::sync::LazyLock;

use openssl::asn1::Asn1Time;
use openssl::bn::BigNum;
use openssl::ec::{EcGroup, EcKey};
use openssl::hash::MessageDigest;
use openssl::nid::Nid;
use openssl::pkey::{PKey, Private};
use openssl::rsa::Rsa;
use openssl::x509::extension::{BasicConstraints, KeyUsage, SubjectAlternativeName};
use openssl::x509::{X509, X509NameBuilder};

/// The time from which the tests count days.
pub(super) static START_S: LazyLock<i64> = LazyLock::new(|| jiff::Timestamp::now().as_second());

pub(super) fn curve(nid: Nid) -> PKey<Private> {
    let group = EcGroup::from_curve_name(nid).unwrap();
    PKey::from_ec_key(EcKey::generate(&group).unwrap()).unwrap()
}

pub(super) fn rsa(bits: u32) -> PKey<Private> {
    fn generate(bits: u32) -> PKey<Private> {
        PKey::from_rsa(Rsa::generate(bits).unwrap()).unwrap()
    }
    static USUAL: LazyLock<PKey<Private>> = LazyLock::new(|| generate(2_048));
    if bits == 2_048 { USUAL.clone() } else { generate(bits) }
}

/// A certificate that is not signed yet.
#[derive(Clone)]
pub(super) struct Draft {
    pub(super) name: &'static str,
    pub(super) key: PKey<Private>,
    pub(super) digest: MessageDigest,
    pub(super) days: (i64, i64),
    pub(super) is_version_1: bool,
    pub(super) is_ca: bool,
    pub(super) may_sign: bool,
    pub(super) has_alternative_name: bool,
}

/// The certificate of the server `shop.test`.
pub(super) fn leaf() -> Draft {
    Draft {
        name: "shop.test",
        key: curve(Nid::X9_62_PRIME256V1),
        digest: MessageDigest::sha256(),
        days: (-100, 90),
        is_version_1: false,
        is_ca: false,
        may_sign: true,
        has_alternative_name: true,
    }
}

pub(super) fn authority(name: &'static str) -> Draft {
    Draft { name, days: (-1_000, 1_000), is_ca: true, has_alternative_name: false, ..leaf() }
}

#[derive(Clone)]
pub(super) struct Certificate {
    pub(super) x509: X509,
    pub(super) key: PKey<Private>,
}

impl Certificate {
    pub(super) fn pem(&self) -> String {
        String::from_utf8(self.x509.to_pem().unwrap()).unwrap()
    }

    pub(super) fn pem_with_key(&self) -> String {
        self.pem() + std::str::from_utf8(&self.key.private_key_to_pem_pkcs8().unwrap()).unwrap()
    }

    /// The option `ca` that trusts this certificate.
    pub(super) fn as_ca(&self) -> String {
        format!("ca: {:?}", self.pem())
    }

    pub(super) fn pin(&self) -> String {
        let hash = openssl::sha::sha256(&self.key.public_key_to_der().unwrap());
        openssl::base64::encode_block(&hash)
    }
}

impl Draft {
    pub(super) fn self_signed(&self) -> Certificate {
        self.sign(None)
    }

    pub(super) fn signed_by(&self, issuer: &Certificate) -> Certificate {
        self.sign(Some(issuer))
    }

    fn sign(&self, issuer: Option<&Certificate>) -> Certificate {
        let mut name = X509NameBuilder::new().unwrap();
        name.append_entry_by_nid(Nid::COMMONNAME, self.name).unwrap();
        let name = name.build();
        let time = |days: i64| Asn1Time::from_unix(*START_S + days * 86_400).unwrap();
        let mut made = X509::builder().unwrap();
        made.set_serial_number(&BigNum::from_u32(7).unwrap().to_asn1_integer().unwrap()).unwrap();
        made.set_subject_name(&name).unwrap();
        made.set_issuer_name(issuer.map_or(&*name, |i| i.x509.subject_name())).unwrap();
        made.set_not_before(&time(self.days.0)).unwrap();
        made.set_not_after(&time(self.days.1)).unwrap();
        made.set_pubkey(&self.key).unwrap();
        if !self.is_version_1 {
            made.set_version(2).unwrap();
            let mut constraints = BasicConstraints::new();
            if self.is_ca {
                constraints.critical().ca();
            }
            made.append_extension(constraints.build().unwrap()).unwrap();
            if !self.may_sign {
                made.append_extension(KeyUsage::new().crl_sign().build().unwrap()).unwrap();
            }
            if self.has_alternative_name {
                let context = made.x509v3_context(None, None);
                let names = SubjectAlternativeName::new().dns(self.name).build(&context).unwrap();
                made.append_extension(names).unwrap();
            }
        }
        made.sign(issuer.map_or(&self.key, |i| &i.key), self.digest).unwrap();
        Certificate { x509: made.build(), key: self.key.clone() }
    }
}
