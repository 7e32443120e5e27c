//! The TLS settings of a coordinator's connections to other systems.

use probity_error::{Context, Error};
use probity_server::host_roots;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, RootCertStore};

/// The PEM-encoded certificates and key for TLS. Empty strings are ignored.
#[derive(Default)]
pub(crate) struct TlsTexts {
    /// Authorities that are trusted in addition to those of the host.
    pub(crate) ca: String,
    /// The client's certificate and its key.
    pub(crate) identity: String,
}

impl TlsTexts {
    pub(crate) fn config(&self) -> Result<ClientConfig, Error> {
        let mut roots = RootCertStore::empty();
        if !self.ca.is_empty() {
            let own = CertificateDer::pem_slice_iter(self.ca.as_bytes()).filter_map(Result::ok);
            if roots.add_parsable_certificates(own).0 == 0 {
                return Err("the secret of ca has no certificate in PEM".into());
            }
        }
        let config = probity_rpc::crypto::client_config()
            .dangerous()
            .with_custom_certificate_verifier(host_roots::verifier(roots));
        if self.identity.is_empty() {
            return Ok(config.with_no_client_auth());
        }
        let own = CertificateDer::pem_slice_iter(self.identity.as_bytes());
        let own = own.filter_map(Result::ok).collect();
        let key = PrivateKeyDer::from_pem_slice(self.identity.as_bytes());
        let key = key.map_err(|_| "tls.clientKey has no key in PEM".to_owned())?;
        config.with_client_auth_cert(own, key).context("tls.clientCertificate")
    }
}
