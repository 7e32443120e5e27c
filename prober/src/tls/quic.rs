//! The TLS of QUIC connections. quinn drives their handshakes, so this module only supplies the
//! configuration, and checks the certificate afterwards.

use std::sync::Arc;

use probity_proto::v1::TlsOptions;
use rustls::ClientConfig;

pub(crate) use super::config::ServerIdentity;
use super::config::{RecordingVerifier, TlsConfig};
use super::{check_certificate, tls_failure};
use crate::run::{Attempt, Failure};

/// The TLS settings for the connections to one server.
#[derive(Debug)]
pub(crate) struct QuicTls {
    made: TlsConfig,
    pub(crate) server_name: String,
}

impl QuicTls {
    /// Returns the configuration for one connection, and the `ServerIdentity` in which the
    /// handshake records the server's certificates.
    pub(crate) fn connection_config(&self) -> (ClientConfig, ServerIdentity) {
        let shown = ServerIdentity::default();
        let mut config = ClientConfig::clone(&self.made.config);
        config.dangerous().set_certificate_verifier(Arc::new(RecordingVerifier {
            recipient: Some(shown.clone()),
            ..RecordingVerifier::clone(&self.made.verifier)
        }));
        (config, shown)
    }
}

impl Attempt<'_> {
    /// Prepares TLS for QUIC connections to a server.
    pub(crate) async fn quic_tls(
        &self,
        host: &str,
        options: &TlsOptions,
        alpn: &[&[u8]],
    ) -> Result<QuicTls, Failure> {
        let identity = self.client_identity(host, options).await?;
        let (made, server_name) = self.cached_config(host, options, alpn, identity)?;
        Ok(QuicTls { made, server_name: server_name.to_str().into_owned() })
    }

    /// Checks the server's certificate after a QUIC handshake, and adds the certificate's details
    /// to the run's result. Returns the value in `handshake` if the handshake succeeded and the
    /// certificate is acceptable.
    pub(crate) fn check_quic_handshake<T>(
        &mut self,
        shown: &ServerIdentity,
        options: &TlsOptions,
        handshake: Result<T, Failure>,
    ) -> Result<T, Failure> {
        let seen = shown.take();
        let chain = seen.as_ref().map(|s| self.report_server(s, options));
        match (seen.map(|s| s.verified), &handshake) {
            // quinn only reports the TLS alert, so the verifier's error is used instead.
            (Some(Err(e)), Err(_)) if !options.skip_verify => {
                return Err(tls_failure(&std::io::Error::new(std::io::ErrorKind::InvalidData, e)));
            }
            _ => {}
        }
        let done = handshake?;
        // QUIC always uses TLS 1.3 (RFC 9001, section 4.2).
        self.fact("tls.protocol.version", "1.3");
        if let Some((chain, stapled)) = chain {
            check_certificate(options, &chain, &stapled)?;
        }
        Ok(done)
    }
}
