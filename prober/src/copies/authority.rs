//! Makes the certificates of stand-ins, good and bad. The authority's key exists only in this
//! process's memory, and only the connections of copies to their stand-ins trust it.

use std::io;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use quick_cache::sync::Cache;
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, ExtendedKeyUsagePurpose, IsCa,
    KeyPair, KeyUsagePurpose,
};
use rustls::ServerConfig;
use rustls::pki_types::PrivateKeyDer;

/// Limits the cache of certificates. A drill needs three for each name.
const CERTIFICATES_MAX: usize = 2_048;
const EXPIRED_FOR: Duration = Duration::from_secs(3_600);

/// The certificate that a stand-in shows.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) enum Certificate {
    Valid(String),
    Expired(String),
    SelfSigned(String),
}

/// A temporary certificate authority.
#[derive(Debug)]
pub(super) struct Authority {
    issuer: CertifiedIssuer<'static, KeyPair>,
    pem: String,
    servers: Cache<Certificate, Arc<ServerConfig>>,
}

impl Authority {
    pub(super) fn new() -> Result<Authority, rcgen::Error> {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        params.distinguished_name.push(DnType::CommonName, "Probity drill authority");
        let issuer = CertifiedIssuer::self_signed(
            params,
            KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?,
        )?;
        Ok(Authority { pem: issuer.pem(), issuer, servers: Cache::new(CERTIFICATES_MAX) })
    }

    pub(super) fn pem(&self) -> &str {
        &self.pem
    }

    /// The configuration of a TLS server with this certificate.
    pub(super) fn server(&self, certificate: &Certificate) -> io::Result<Arc<ServerConfig>> {
        self.servers
            .get_or_insert_with(certificate, || self.issue(certificate).map_err(io::Error::other))
    }

    fn issue(
        &self,
        wanted: &Certificate,
    ) -> Result<Arc<ServerConfig>, Box<dyn std::error::Error + Send + Sync>> {
        use Certificate::{Expired, SelfSigned, Valid};
        let (Valid(name) | Expired(name) | SelfSigned(name)) = wanted;
        let mut params = CertificateParams::new([name.clone()])?;
        params.distinguished_name.push(DnType::CommonName, "Probity drill");
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
        let certificate = match wanted {
            Valid(_) => params.signed_by(&key, &self.issuer)?,
            Expired(_) => {
                params.not_after = (SystemTime::now() - EXPIRED_FOR).into();
                params.signed_by(&key, &self.issuer)?
            }
            SelfSigned(_) => params.self_signed(&key)?,
        };
        let key = PrivateKeyDer::Pkcs8(key.serialize_der().into());
        let provider = Arc::new(probity_rpc::crypto::provider());
        let mut config = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()?
            .with_no_client_auth()
            .with_single_cert(vec![certificate.into()], key)?;
        config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        config.send_tls13_tickets = 0;
        config.session_storage = Arc::new(rustls::server::NoServerSessionStorage {});
        Ok(Arc::new(config))
    }
}
