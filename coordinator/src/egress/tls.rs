//! The TLS settings of a coordinator's connections to other systems.

use std::sync::{Arc, LazyLock};

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, RootCertStore};

/// The certificate authorities of this host. A host without any, such as a slim container, trusts
/// those of Mozilla. Reading them takes about 10 ms, so it is done once.
static HOST: LazyLock<Arc<RootCertStore>> = LazyLock::new(|| {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    if roots.is_empty() {
        tracing::info!("this host has no certificate authorities; using the built-in ones");
        roots.add_parsable_certificates(webpki_root_certs::TLS_SERVER_ROOT_CERTS.iter().cloned());
    }
    Arc::new(roots)
});

/// The PEM-encoded certificates and key for TLS. Empty strings are ignored.
#[derive(Default)]
pub(crate) struct TlsTexts {
    /// Authorities that are trusted in addition to those of the host.
    pub(crate) ca: String,
    /// The client's certificate and its key.
    pub(crate) identity: String,
}

impl TlsTexts {
    pub(crate) fn config(&self) -> Result<ClientConfig, String> {
        let mut roots = HOST.clone();
        if !self.ca.is_empty() {
            let own = CertificateDer::pem_slice_iter(self.ca.as_bytes()).filter_map(Result::ok);
            if Arc::make_mut(&mut roots).add_parsable_certificates(own).0 == 0 {
                return Err("the secret of ca has no certificate in PEM".to_owned());
            }
        }
        let config = ClientConfig::builder().with_root_certificates(roots);
        if self.identity.is_empty() {
            return Ok(config.with_no_client_auth());
        }
        let own = CertificateDer::pem_slice_iter(self.identity.as_bytes());
        let own = own.filter_map(Result::ok).collect();
        let key = PrivateKeyDer::from_pem_slice(self.identity.as_bytes());
        let key = key.map_err(|_| "tls.clientKey has no key in PEM".to_owned())?;
        config.with_client_auth_cert(own, key).map_err(|e| format!("tls.clientCertificate: {e}"))
    }
}
