//! Chooses the certificate of the HTTP port.
//!
//! Browsers do not trust the cluster's authority, so the port can show another certificate than the
//! gRPC port. Client certificates still come from the cluster's authority.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use probity_rpc::config_object;
use probity_rpc::tls::{Stamp, TlsError, TlsFiles};
use probity_server::listen::{ServerTls, TlsSource};
use rustls::ServerConfig;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};

const PROTOCOLS: &[&str] = &["http/1.1"];

/// What the HTTP port of a coordinator with `tls` shows. The port requires a login in each case.
#[derive(Debug, Clone)]
pub enum HttpTls {
    /// The member's certificate.
    AsGrpc,
    /// A certificate for this port alone.
    Own(HttpCertificate),
    /// Plain text on loopback, for a proxy on the same host.
    Off,
}

config_object! {
    /// `httpCertificate` in `coordinator.yaml`.
    pub struct HttpCertificate {
        /// PEM file with the certificate, followed by its intermediate certificates.
        pub(crate) cert_file: PathBuf,
        /// PEM file with the private key.
        pub(crate) key_file: PathBuf,
    }
}

impl HttpTls {
    pub(crate) fn load(&self, files: &TlsFiles) -> Result<Option<ServerTls>, TlsError> {
        match self {
            HttpTls::Off => Ok(None),
            HttpTls::AsGrpc => ServerTls::load(files.clone(), PROTOCOLS).map(Some),
            HttpTls::Own(own) => {
                let loaded = Mutex::new((own.stamp(files), own.server(files)?));
                let source = Reloading { own: own.clone(), files: files.clone(), loaded };
                Ok(Some(ServerTls::from_source(Arc::new(source))))
            }
        }
    }
}

impl HttpCertificate {
    fn stamp(&self, files: &TlsFiles) -> Stamp {
        let own = [&self.cert_file, &self.key_file].map(|path| {
            let file = std::fs::metadata(path).ok()?;
            Some((file.modified().ok()?, file.len()))
        });
        files.stamp().into_iter().chain(own).collect()
    }

    fn server(&self, files: &TlsFiles) -> Result<Arc<ServerConfig>, TlsError> {
        let HttpCertificate { cert_file, key_file } = self;
        let unfit = |path: &Path, message| TlsError::Unfit { path: path.to_owned(), message };
        let chain = CertificateDer::pem_file_iter(cert_file)
            .and_then(Iterator::collect::<Result<Vec<_>, _>>)
            .map_err(|e| unfit(cert_file, format!("cannot read a PEM certificate: {e}")))?;
        if chain.is_empty() {
            return Err(TlsError::NotPem { path: cert_file.clone(), what: "certificate" });
        }
        let key = PrivateKeyDer::from_pem_file(key_file)
            .map_err(|e| unfit(key_file, format!("cannot read a PEM private key: {e}")))?;
        let mut config = files.server(PROTOCOLS)?;
        let pair = CertifiedKey::from_der(chain, key, config.crypto_provider())
            .map_err(|e| unfit(key_file, format!("does not match {}: {e}", cert_file.display())))?;
        config.cert_resolver = Arc::new(SingleCertAndKey::from(pair));
        Ok(Arc::new(config))
    }
}

#[derive(Debug)]
struct Reloading {
    own: HttpCertificate,
    files: TlsFiles,
    loaded: Mutex<(Stamp, Arc<ServerConfig>)>,
}

impl TlsSource for Reloading {
    fn current(&self) -> Arc<ServerConfig> {
        let mut loaded = self.loaded.lock().unwrap_or_else(PoisonError::into_inner);
        let stamp = self.own.stamp(&self.files);
        if stamp != loaded.0 {
            loaded.0 = stamp;
            match self.own.server(&self.files) {
                Ok(config) => loaded.1 = config,
                Err(error) => tracing::warn!(%error, "kept the old certificate of the HTTP port"),
            }
        }
        loaded.1.clone()
    }
}
