//! Reads the name, the roles and the validity of a peer from its certificate. The TLS handshake
//! has verified the chain before.

use std::time::Duration;

use data_encoding::HEXLOWER;
use probity_proto::v1::CertifiedInvitation;
use rustls::pki_types::CertificateDer;
use x509_parser::extensions::GeneralName;

use crate::access::Grant;
use crate::{certified_invitation, issued_by_probity};

/// The default lifetime of certificates.
pub const LIFETIME: Duration = Duration::from_secs(365 * 86_400);
/// The default lifetime up to release 0.5.0, which a renewal replaces with [`LIFETIME`]. If a user
/// chooses this lifetime, the certificate gets one second less. All releases keep that difference
/// when they forward or renew it.
pub const FORMER_LIFETIME: Duration = Duration::from_secs(30 * 86_400);

/// The prefix of a URI that Probity puts into a certificate to record the intended lifetime in
/// seconds. The URI is added only if the actual validity period has a different length, for example
/// because the issuer expires sooner.
pub(crate) const LIFETIME_PREFIX: &str = "probity:lifetime:";
/// The prefix of the URI with [`Certified::revocation_id`].
pub(crate) const REVOCATION_PREFIX: &str = "probity:after-revocation:";

/// The maximum length of a common name, in characters (RFC 5280, appendix A.1). Not all certificate
/// authorities respect this limit.
const COMMON_NAME_CHARS_MAX: usize = 64;

/// The identity in a verified chain of certificates.
#[derive(Debug, Clone, PartialEq)]
pub struct Certified {
    /// Common name.
    pub name: String,
    /// The roles, from the organisational units and URIs.
    pub grants: Vec<Grant>,
    /// The DNS names and IP addresses for which the certificate is valid as a server certificate.
    pub hosts: Vec<String>,
    /// The serial number, hexadecimal.
    pub serial: String,
    /// The serial numbers of the issuers in the chain.
    pub issuer_serials: Vec<String>,
    /// Start of the validity, in seconds since the epoch.
    pub not_before_s: i64,
    /// End of the validity, in seconds since the epoch.
    pub not_after_s: i64,
    /// The intended lifetime of the certificate, in seconds. The actual validity period can be
    /// shorter, if the issuer's certificate expires earlier.
    pub lifetime_s: i64,
    /// The invitation by which a prober has joined.
    pub invitation: Option<CertifiedInvitation>,
    /// The id of an earlier revocation of the name, which does not cover this certificate, or 0.
    pub revocation_id: u64,
}

// prost does not derive this for a message with a map.
impl Eq for Certified {}

impl Certified {
    /// Reads the identity from a certificate chain that begins with the leaf certificate. The error
    /// is a message for the user.
    ///
    /// Roles come from the certificate's URIs and organisational units (OUs). Only a value of the
    /// exact form `probity:ROLE` or `probity:ROLE:NAMESPACE` grants a role. An unrelated OU, such
    /// as `Database admin`, must not grant `admin`. The only exception is a certificate that
    /// Probity's first release issued: see `issued_by_probity::unprefixed_values`.
    pub fn of_chain(chain: &[CertificateDer<'_>]) -> Result<Certified, String> {
        let (leaf, issuers) = chain.split_first().ok_or("there is no certificate")?;
        let (_, leaf) = x509_parser::parse_x509_certificate(leaf)
            .map_err(|e| format!("is not an X.509 certificate: {e}"))?;
        let subject = leaf.subject();
        let name = subject
            .iter_common_name()
            .next()
            .and_then(|cn| cn.as_str().ok())
            .filter(|n| !n.is_empty())
            .ok_or("the certificate has no common name")?;
        if name.chars().count() > COMMON_NAME_CHARS_MAX || name.contains(char::is_control) {
            return Err(format!(
                "the common name of the certificate is too long or has control characters \
                 (expected at most {COMMON_NAME_CHARS_MAX} visible characters)"
            ));
        }
        let names = leaf
            .subject_alternative_name()
            .ok()
            .flatten()
            .map(|n| n.value.general_names.as_slice())
            .unwrap_or_default();
        let units = subject.iter_organizational_unit().filter_map(|ou| ou.as_str().ok());
        let uris = names.iter().filter_map(|name| match name {
            GeneralName::URI(uri) => Some(*uri),
            _ => None,
        });
        let unprefixed = issued_by_probity::unprefixed_values(&leaf);
        let values: Vec<&str> =
            units.chain(uris).chain(unprefixed.iter().map(String::as_str)).collect();
        let meant_s =
            values.iter().find_map(|v| v.strip_prefix(LIFETIME_PREFIX)?.parse::<i64>().ok());
        let invitation = values.iter().find_map(|v| v.strip_prefix(certified_invitation::PREFIX));
        let invitation = invitation
            .map(|text| certified_invitation::parse(text).ok_or("its invitation cannot be read"));
        let revocation_id = values.iter().find_map(|v| v.strip_prefix(REVOCATION_PREFIX));
        let mut grants: Vec<Grant> =
            values.iter().filter_map(|value| Grant::of_certificate(value)).collect();
        grants.sort();
        grants.dedup();
        let hosts = names.iter().filter_map(host).collect();
        let issuer_serials = issuers
            .iter()
            .filter_map(|c| x509_parser::parse_x509_certificate(c).ok())
            .map(|(_, c)| HEXLOWER.encode(serial(&c)))
            .collect();
        let (not_before_s, not_after_s) =
            (leaf.validity().not_before.timestamp(), leaf.validity().not_after.timestamp());
        Ok(Certified {
            name: name.to_owned(),
            grants,
            hosts,
            serial: HEXLOWER.encode(serial(&leaf)),
            issuer_serials,
            invitation: invitation.transpose()?,
            revocation_id: revocation_id.and_then(|id| id.parse().ok()).unwrap_or(0),
            not_before_s,
            not_after_s,
            lifetime_s: meant_s
                .filter(|s| *s > 0)
                .unwrap_or(not_after_s.saturating_sub(not_before_s)),
        })
    }

    /// Roles and name, for a message: `prober "e1"`.
    pub fn described(&self) -> String {
        let grants: Vec<String> = self.grants.iter().map(ToString::to_string).collect();
        format!(
            "{} {:?}",
            if grants.is_empty() { "no role,".to_owned() } else { grants.join(", ") },
            self.name
        )
    }

    /// The intended lifetime.
    pub fn lifetime(&self) -> Duration {
        Duration::from_secs(u64::try_from(self.lifetime_s).unwrap_or(0))
    }

    /// When the certificate was issued. The validity of a renewed one begins earlier.
    pub fn issued_s(&self) -> i64 {
        self.not_before_s.max(self.not_after_s.saturating_sub(self.lifetime_s))
    }

    /// The time to renew the certificate, after 58 to 67 % of its lifetime. The last digits of the
    /// serial number choose the exact time, so that certificates that were created together are
    /// renewed at different times.
    pub fn renew_at_s(&self) -> i64 {
        let life = self.not_after_s - self.issued_s();
        self.not_after_s - life / 3 - self.jitter_s(life / 12)
    }

    /// The earlier time to renew a certificate with a default lifetime. That is after 27 to 30
    /// days, so a host that is switched off has eleven months left. The former default waits for a
    /// day, because a coordinator of 0.5.0 issues it again.
    pub(crate) fn renew_early_at_s(&self) -> Option<i64> {
        const DAY_S: i64 = 86_400;
        let is_cut_short = self.not_after_s - self.issued_s() < self.lifetime_s;
        if is_cut_short {
            None
        } else if self.lifetime() == LIFETIME {
            Some(self.issued_s() + 30 * DAY_S - self.jitter_s(3 * DAY_S))
        } else if self.lifetime() == FORMER_LIFETIME {
            Some(self.issued_s() + DAY_S)
        } else {
            None
        }
    }

    fn jitter_s(&self, max_s: i64) -> i64 {
        let digits = self.serial.get(self.serial.len().saturating_sub(2)..).unwrap_or_default();
        max_s * i64::from(u8::from_str_radix(digits, 16).unwrap_or(0)) / 256
    }
}

/// The bytes of a certificate's serial number, without the leading zero byte that DER adds if the
/// highest bit is set.
fn serial<'a>(certificate: &'a x509_parser::certificate::X509Certificate<'_>) -> &'a [u8] {
    let raw = certificate.raw_serial();
    if raw.len() > 1 && raw[0] == 0 { &raw[1..] } else { raw }
}

fn host(name: &GeneralName<'_>) -> Option<String> {
    match name {
        GeneralName::DNSName(name) => Some((*name).to_owned()),
        GeneralName::IPAddress(bytes) => match bytes.len() {
            4 => <[u8; 4]>::try_from(*bytes).ok().map(|b| std::net::IpAddr::from(b).to_string()),
            16 => <[u8; 16]>::try_from(*bytes).ok().map(|b| std::net::IpAddr::from(b).to_string()),
            _ => None,
        },
        _ => None,
    }
}
