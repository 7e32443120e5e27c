//! The TLS of QUIC connections. quinn drives their handshakes, so this module only supplies the
//! configuration, and checks the certificate afterwards.

use std::sync::Arc;

use probity_proto::v1::TlsOptions;
use rustls::ClientConfig;

use crate::run::{Attempt, Failure};
use crate::tls::verifier::RecordingVerifier;
pub(crate) use crate::tls::verifier::ServerIdentity;

/// The TLS settings for the connections to one server.
#[derive(Debug)]
pub(crate) struct QuicTls {
    config: Arc<ClientConfig>,
    verifier: Arc<RecordingVerifier>,
    pub(crate) server_name: String,
}

impl QuicTls {
    /// Returns the configuration for one connection, and the `ServerIdentity` in which the
    /// handshake records the server's certificates.
    pub(crate) fn connection_config(&self) -> (ClientConfig, ServerIdentity) {
        let shown = ServerIdentity::default();
        let mut config = ClientConfig::clone(&self.config);
        let mut verifier = RecordingVerifier::clone(&self.verifier);
        verifier.recipient = Some(shown.clone());
        config.dangerous().set_certificate_verifier(Arc::new(verifier));
        (config, shown)
    }
}

impl Attempt<'_> {
    /// Prepares TLS for QUIC connections to a server.
    pub(crate) async fn quic_tls(
        &mut self,
        host: &str,
        options: &TlsOptions,
        alpn: &[&[u8]],
    ) -> Result<QuicTls, Failure> {
        let server = self.tls_server(host, options, alpn).await?;
        self.report_client(&server.config.settings, options);
        let (config, name) = server.for_rustls()?;
        let verifier = server.config.verifier.clone();
        Ok(QuicTls { config, verifier, server_name: name.to_str().into_owned() })
    }

    /// Checks the server's certificate after a QUIC handshake, and adds the certificate's details
    /// to the run's result. Returns the value in `handshake` if the handshake succeeded and the
    /// certificate is acceptable.
    pub(crate) fn check_quic_handshake<T>(
        &mut self,
        shown: &ServerIdentity,
        host: &str,
        options: &TlsOptions,
        handshake: Result<T, Failure>,
    ) -> Result<T, Failure> {
        // quinn only reports the TLS alert, so a refusal of the certificate comes first.
        let reported =
            shown.get().map(|seen| self.report_server(seen, host, options)).transpose()?;
        let done = handshake?;
        // QUIC always uses TLS 1.3 (RFC 9001, section 4.2).
        self.fact("tls.protocol.version", "1.3");
        if let Some(reported) = reported {
            reported.check(options)?;
        }
        Ok(done)
    }
}
