//! Creates certificates: a root that stays with the operator, an intermediate ("issuing")
//! certificate for each coordinator, and the certificates that coordinators issue.
//!
//! A private key is created on the host that uses it, and never leaves the host: only signing
//! requests are sent. A request does not decide the name, roles and hosts in its certificate. These
//! come from the join token, or from the old certificate in a renewal.
//!
//! The root key is never on a server. An attacker on a coordinator can steal that coordinator's
//! issuing key, but not the root key. Revoking that one issuing certificate then invalidates every
//! certificate that the stolen key signed.

#[cfg(test)]
mod tests;

use std::time::{Duration, SystemTime};

use data_encoding::HEXLOWER;
use probity_proto::v1::CertifiedInvitation;
use rcgen::{
    BasicConstraints, Certificate, CertificateParams, CertificateSigningRequestParams, CidrSubnet,
    DnType, ExtendedKeyUsagePurpose, GeneralSubtree, IsCa, Issuer, KeyPair, KeyUsagePurpose,
    NameConstraints, PublicKeyData, SanType, SerialNumber, SubjectPublicKeyInfo,
};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;

use crate::access::{Grant, Role};
pub use crate::certified::{FORMER_LIFETIME, LIFETIME};
use crate::certified::{LIFETIME_PREFIX, REVOCATION_PREFIX};
use crate::certified_invitation;
use crate::issued_by_probity::{ISSUER_NAME_PREFIX, ROOT_NAME_PREFIX};

/// The shortest lifetime of a certificate that leaves time to renew it.
pub const LIFETIME_MIN: Duration = Duration::from_secs(10);
/// Limit for the lifetime of certificates. Without a renewal, access ends after this time.
pub const LIFETIME_MAX: Duration = Duration::from_secs(3_650 * 86_400);
/// The only host name in a prober's certificate. All probers share this name. A prober gets no
/// other host name, so that it cannot impersonate a coordinator.
///
/// An HTTPS client must expect this name when it connects to a prober. In Prometheus, the setting
/// is `server_name`.
pub const PROBER_HOST: &str = "probity-prober";
/// How far the start of a certificate's validity is backdated, because clocks differ.
const BACKDATED: Duration = Duration::from_secs(300);
/// The latest time that a certificate can contain (RFC 5280, section 4.1.2.5).
const TIME_MAX_S: i64 = 253_402_300_799;
/// Limit for the bytes of a signing request: a key and a name.
const REQUEST_BYTES_MAX: usize = 16 * 1024;

/// The error if a certificate cannot be created.
#[derive(Debug, thiserror::Error)]
pub enum PkiError {
    /// The cryptography or the encoding failed.
    #[error("cannot make the certificate")]
    Make(#[from] rcgen::Error),
    /// The text is not a signing request.
    #[error("not a certificate signing request in PEM, or its signature is wrong")]
    Request(#[source] rcgen::Error),
    /// The certificate signing request has more bytes than allowed.
    #[error("a certificate signing request has at most {REQUEST_BYTES_MAX} bytes")]
    RequestTooLong,
    /// The issuing certificate has expired.
    #[error("the issuing certificate has expired at {0}")]
    IssuerExpired(String),
    /// The issuing certificate is not usable.
    #[error("the issuing certificate cannot be read: {0}")]
    Issuer(String),
}

/// A key, and the request for its certificate.
#[derive(Debug)]
pub struct KeyRequest {
    /// The private key, PEM.
    pub key_pem: String,
    /// The signing request, PEM.
    pub csr_pem: String,
}

/// Creates a key (P-256) and its signing request.
pub fn request(name: &str) -> Result<KeyRequest, PkiError> {
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, name);
    let csr_pem = params.serialize_request(&key)?.pem()?;
    Ok(KeyRequest { key_pem: key.serialize_pem(), csr_pem })
}

/// The content of a new certificate.
#[derive(Debug, Clone)]
pub struct Subject {
    /// Common name.
    pub name: String,
    /// The roles that the certificate grants. Each role is stored as a URI in the subjectAltName.
    /// Organisational units could hold roles too, but the rcgen library can write only one unit per
    /// certificate.
    pub grants: Vec<Grant>,
    /// The host names of a server. Empty for clients.
    pub hosts: Vec<String>,
    /// The lifetime.
    pub lifetime: Duration,
    /// When the common name was last revoked, in seconds since the epoch, or 0 if never. A
    /// revocation covers all certificates that became valid up to that moment. So the new
    /// certificate must become valid later. With a `revocation_id`, this field is 0.
    pub after_s: i64,
    /// The certificate becomes valid no later than this time, in seconds since the epoch.
    ///
    /// A coordinator sets this field to the time when the certificate request was committed. The
    /// reason is that a revocation covers only certificates that have already become valid. If
    /// validity began at signing, a delayed certificate could escape a revocation made after its
    /// request.
    pub valid_from_s: i64,
    /// The invitation by which a prober has joined.
    pub invitation: Option<CertifiedInvitation>,
    /// The id of an earlier revocation of the name, which does not cover this certificate, or 0.
    pub revocation_id: u64,
}

/// A new certificate.
#[derive(Debug, Clone)]
pub struct Issued {
    /// The certificate, followed by the issuer's certificate unless the issuer is a root.
    pub chain_pem: String,
    /// The serial number, hexadecimal.
    pub serial: String,
    /// The end of the validity, in seconds since the epoch.
    pub not_after_s: i64,
}

/// A public key to certify. It comes from a signing request whose signature was checked, or from an
/// issuing certificate that is renewed.
pub struct Checked(SubjectPublicKeyInfo);

impl std::fmt::Debug for Checked {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Checked")
    }
}

impl Checked {
    /// Reads a request. Its signature proves that the sender has the private key.
    pub fn read(csr_pem: &str) -> Result<Checked, PkiError> {
        if csr_pem.len() > REQUEST_BYTES_MAX {
            return Err(PkiError::RequestTooLong);
        }
        let request =
            CertificateSigningRequestParams::from_pem(csr_pem).map_err(PkiError::Request)?;
        let key = request.public_key.subject_public_key_info();
        SubjectPublicKeyInfo::from_der(&key).map(Checked).map_err(PkiError::Request)
    }

    /// Reads the key for an issuing certificate, from a request or from the issuing certificate
    /// that the new one replaces. `ca init` of release 4742b6e kept no request.
    pub fn read_for_issuer(pem: &str) -> Result<Checked, PkiError> {
        let Ok(der) = CertificateDer::from_pem_slice(pem.as_bytes()) else {
            return Checked::read(pem);
        };
        Ok(Checked(SubjectPublicKeyInfo::from_der(parse_authority(&der)?.public_key().raw)?))
    }

    /// Returns the SHA-256 hash of the public key in this certificate signing request.
    pub fn key_hash(&self) -> Vec<u8> {
        ring::digest::digest(&ring::digest::SHA256, self.0.der_bytes()).as_ref().to_vec()
    }
}

/// Creates a random serial number, hexadecimal. It is created separately from the certificate, so
/// that it can be committed to the Raft log before the certificate is issued.
pub fn new_serial() -> String {
    let mut bytes: [u8; 16] = rand::random();
    // The number is positive, and always has the full length.
    bytes[0] = bytes[0] & 0x7f | 0x40;
    HEXLOWER.encode(&bytes)
}

/// A certificate and a key that can sign certificates.
#[derive(Debug)]
pub struct Authority {
    issuer: Issuer<'static, KeyPair>,
    certificate_pem: String,
    root: bool,
    not_before_s: i64,
    not_after_s: i64,
    /// Whether the name constraints allow [`PROBER_HOST`]. Release 4742b6e did not add that name
    /// to `--domain`. Peers reject a whole certificate if one of its names is not allowed.
    permits_prober_host: bool,
}

fn parse_authority(der: &[u8]) -> Result<X509Certificate<'_>, PkiError> {
    let (_, parsed) =
        x509_parser::parse_x509_certificate(der).map_err(|e| PkiError::Issuer(e.to_string()))?;
    if !parsed.is_ca() {
        return Err(PkiError::Issuer("it is not a certificate of an authority".to_owned()));
    }
    Ok(parsed)
}

fn permits_prober_host(authority: &X509Certificate<'_>) -> bool {
    let constraints = authority.name_constraints().ok().flatten();
    let subtrees = constraints.iter().flat_map(|c| c.value.permitted_subtrees.iter().flatten());
    let domains: Vec<&str> = subtrees
        .filter_map(|subtree| match subtree.base {
            GeneralName::DNSName(domain) => Some(domain),
            _ => None,
        })
        .collect();
    domains.is_empty() || domains.contains(&PROBER_HOST)
}

impl Authority {
    /// Creates a root. Returns its certificate and key as PEM.
    pub fn root(lifetime: Duration) -> Result<(String, String), PkiError> {
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
        let mut params = CertificateParams::default();
        params.distinguished_name.push(
            DnType::CommonName,
            format!("{ROOT_NAME_PREFIX}{}", HEXLOWER.encode(&rand::random::<[u8; 4]>())),
        );
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        validity(&mut params, lifetime, 0, i64::MAX, i64::MAX);
        Ok((params.self_signed(&key)?.pem(), key.serialize_pem()))
    }

    /// Loads an existing authority.
    pub fn load(certificate_pem: &str, key_pem: &str) -> Result<Authority, PkiError> {
        let der = CertificateDer::from_pem_slice(certificate_pem.as_bytes())
            .map_err(|_| PkiError::Issuer("it contains no PEM certificate".to_owned()))?;
        let parsed = parse_authority(&der)?;
        let root = parsed.subject() == parsed.issuer();
        let not_after_s = parsed.validity().not_after.timestamp();
        let issuer = Issuer::from_ca_cert_pem(certificate_pem, KeyPair::from_pem(key_pem)?)?;
        Ok(Authority {
            issuer,
            certificate_pem: certificate_pem.to_owned(),
            root,
            not_before_s: parsed.validity().not_before.timestamp(),
            not_after_s,
            permits_prober_host: permits_prober_host(&parsed),
        })
    }

    /// When the authority expires, in seconds since the epoch. The certificates that it issues
    /// expire no later.
    pub fn not_after_s(&self) -> i64 {
        self.not_after_s
    }

    /// Issues a certificate. The public key comes from the signing request `request`. The name,
    /// roles and lifetime come from `subject`.
    pub fn issue(
        &self,
        request: Checked,
        subject: &Subject,
        serial: &str,
    ) -> Result<Issued, PkiError> {
        let is_prober = subject.grants.contains(&Grant::everywhere(Role::Prober));
        let mut hosts = subject.hosts.clone();
        if is_prober {
            hosts.retain(|host| host != PROBER_HOST);
            if self.permits_prober_host {
                hosts.push(PROBER_HOST.to_owned());
            }
        }
        let mut params = CertificateParams::new(hosts)?;
        let mut lifetime = subject.lifetime;
        if lifetime == FORMER_LIFETIME {
            lifetime -= Duration::from_secs(1);
        }
        let not_after_s = validity(
            &mut params,
            lifetime,
            subject.after_s,
            subject.valid_from_s,
            self.not_after_s,
        );
        params.distinguished_name.push(DnType::CommonName, subject.name.as_str());
        let mut values: Vec<String> = subject.grants.iter().map(Grant::in_certificate).collect();
        let lifetime_s = lifetime.min(LIFETIME_MAX).as_secs();
        if (params.not_after - params.not_before).whole_seconds().unsigned_abs() != lifetime_s {
            // The validity differs from the intended lifetime, for example because the issuer
            // expires earlier. Record the intended lifetime, so that the renewal can use it.
            values.push(format!("{LIFETIME_PREFIX}{lifetime_s}"));
        }
        values.extend(subject.invitation.as_ref().map(certified_invitation::to_uri));
        if subject.revocation_id != 0 {
            values.push(format!("{REVOCATION_PREFIX}{}", subject.revocation_id));
        }
        for value in values {
            params.subject_alt_names.push(SanType::URI(value.try_into()?));
        }
        params.use_authority_key_identifier_extension = true;
        params.is_ca = IsCa::ExplicitNoCa;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        if is_prober || subject.grants.contains(&Grant::everywhere(Role::Coordinator)) {
            params.extended_key_usages.push(ExtendedKeyUsagePurpose::ServerAuth);
        }
        let certificate = self.sign(request, params, serial)?;
        let issuer = if self.root { "" } else { &self.certificate_pem };
        Ok(Issued { chain_pem: certificate.pem() + issuer, serial: serial.to_owned(), not_after_s })
    }

    /// Issues the intermediate CA certificate of a coordinator. The coordinator can then issue
    /// certificates for people and Probity's components, but not for further authorities.
    ///
    /// If `permitted` is not empty, the coordinator can issue server certificates only for:
    ///
    /// - the names and addresses in `permitted`
    /// - [`PROBER_HOST`]
    /// - the subdomains of all these names
    ///
    /// IP addresses are limited only if `permitted` contains at least one IP address.
    pub fn intermediate(
        &self,
        request: Checked,
        name: &str,
        permitted: &[String],
        lifetime: Duration,
    ) -> Result<Issued, PkiError> {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, format!("{ISSUER_NAME_PREFIX}{name}"));
        params.use_authority_key_identifier_extension = true;
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        if !permitted.is_empty() {
            let subtree = |text: &String| match text.parse::<std::net::IpAddr>() {
                Ok(ip) => GeneralSubtree::IpAddress(CidrSubnet::from_addr_prefix(
                    ip,
                    if ip.is_ipv4() { 32 } else { 128 },
                )),
                Err(_) => GeneralSubtree::DnsName(text.trim_start_matches("*.").to_owned()),
            };
            params.name_constraints = Some(NameConstraints {
                permitted_subtrees: permitted
                    .iter()
                    .map(subtree)
                    .chain([GeneralSubtree::DnsName(PROBER_HOST.to_owned())])
                    .collect(),
                excluded_subtrees: Vec::new(),
            });
        }
        // The validity begins with the root's, in case this host's clock is ahead.
        let not_after_s = validity(&mut params, lifetime, 0, self.not_before_s, self.not_after_s);
        let serial = new_serial();
        let certificate = self.sign(request, params, &serial)?;
        Ok(Issued { chain_pem: certificate.pem(), serial, not_after_s })
    }

    fn sign(
        &self,
        request: Checked,
        mut params: CertificateParams,
        serial: &str,
    ) -> Result<Certificate, PkiError> {
        let now_s = jiff::Timestamp::now().as_second();
        if self.not_after_s <= now_s {
            return Err(PkiError::IssuerExpired(crate::tls::format_time(self.not_after_s)));
        }
        let serial = HEXLOWER.decode(serial.as_bytes()).unwrap_or_default();
        params.serial_number = Some(SerialNumber::from_slice(&serial));
        Ok(params.signed_by(&request.0, &self.issuer)?)
    }
}

/// Sets the period in which a certificate is valid, and returns the end of the period. All times
/// are in seconds since the epoch.
///
/// The period normally starts shortly before now, and lasts for `lifetime` (at most
/// `LIFETIME_MAX`). It also follows these rules:
///
/// - It always starts after `after_s`.
/// - It starts no later than `valid_from_s`, unless that would break the first rule.
/// - It ends no later than `at_most_s`.
fn validity(
    params: &mut CertificateParams,
    lifetime: Duration,
    after_s: i64,
    valid_from_s: i64,
    at_most_s: i64,
) -> i64 {
    let now = SystemTime::now();
    let at = |s: i64| SystemTime::UNIX_EPOCH + Duration::from_secs(u64::try_from(s).unwrap_or(0));
    // A short-lived certificate is backdated by only a tenth of its lifetime, because its age
    // decides when it is renewed.
    let begin = (now - BACKDATED.min(lifetime / 10)).max(at(after_s.saturating_add(1)));
    let from = begin.min(at(valid_from_s.min(TIME_MAX_S))).max(at(after_s.saturating_add(1)));
    let until = (begin + lifetime.min(LIFETIME_MAX)).min(at(at_most_s.min(TIME_MAX_S)));
    params.not_before = from.into();
    params.not_after = until.into();
    until
        .duration_since(SystemTime::UNIX_EPOCH)
        .map_or(0, |d| i64::try_from(d.as_secs()).unwrap_or(i64::MAX))
}
