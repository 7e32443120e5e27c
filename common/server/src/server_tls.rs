//! The TLS configuration of a server, which follows its files.

use std::sync::{Arc, Mutex, PoisonError};

use probity_rpc::tls::{Stamp, TlsError, TlsFiles};

/// The TLS configuration of a server.
#[derive(Debug)]
pub struct ServerTls(pub(crate) Arc<dyn TlsSource>);

/// Where a server gets its TLS configuration from.
pub trait TlsSource: std::fmt::Debug + Send + Sync {
    /// The configuration for the next handshake.
    fn current(&self) -> Arc<rustls::ServerConfig>;
}

/// The TLS files of a cluster's member. They are read again if they change.
#[derive(Debug)]
struct MemberTls {
    files: TlsFiles,
    protocols: &'static [&'static str],
    loaded: Mutex<(Stamp, Arc<rustls::ServerConfig>)>,
}

impl ServerTls {
    /// Reads the TLS files. `protocols` are offered by ALPN.
    pub fn load(
        files: TlsFiles,
        protocols: &'static [&'static str],
    ) -> Result<ServerTls, TlsError> {
        let stamp = files.stamp();
        let config = Arc::new(files.server(protocols)?);
        Ok(ServerTls(Arc::new(MemberTls { files, protocols, loaded: Mutex::new((stamp, config)) })))
    }

    /// For a server whose certificate does not come from the cluster.
    pub fn from_source(source: Arc<dyn TlsSource>) -> ServerTls {
        ServerTls(source)
    }
}

impl TlsSource for MemberTls {
    /// Returns the TLS configuration, and reloads it if the files have changed. If the new files
    /// are not usable, logs one warning and keeps the last usable configuration.
    fn current(&self) -> Arc<rustls::ServerConfig> {
        let mut loaded = self.loaded.lock().unwrap_or_else(PoisonError::into_inner);
        let stamp = self.files.stamp();
        if stamp != loaded.0 {
            loaded.0 = stamp;
            match self.files.server(self.protocols) {
                Ok(config) => {
                    tracing::info!(dir = %self.files.dir.display(), "loaded the changed TLS files");
                    loaded.1 = Arc::new(config);
                }
                Err(e) => {
                    tracing::warn!(error = %e, "cannot use the changed TLS files; keeping the old \
                        ones")
                }
            }
        }
        loaded.1.clone()
    }
}
