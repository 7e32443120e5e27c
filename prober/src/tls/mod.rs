//! TLS connections with rustls. The facts of a server's certificates are reported even if the
//! certificates are not trusted.

pub(crate) mod certificate;
mod chain;
mod config;
pub(crate) mod ocsp;
#[cfg(feature = "http3")]
pub(crate) mod quic;
pub(crate) mod starttls;

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use probity_proto::units::format_duration;
use probity_proto::v1::{Reason, TlsOptions};
use rustls::pki_types::ServerName;
use rustls::{CertificateError, ClientConfig};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use crate::net;
use crate::run::{Attempt, Failure};
use config::{LAST_SEEN, Seen, TlsConfig};
pub(crate) use config::{Tls, add_pem};

/// The TLS settings for a run's helper connections. For example, a DNS run opens helper connections
/// to fetch DNSSEC keys. The run neither measures nor reports these connections.
#[derive(Debug, Clone)]
pub(crate) struct ExtraTls {
    config: Arc<ClientConfig>,
    server_name: ServerName<'static>,
}

impl ExtraTls {
    /// Completes the TLS handshake of a helper connection, such as one that fetches DNSSEC keys.
    /// Verifies the server as usual, but adds no TLS details to the run's result.
    pub(crate) async fn over<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        stream: S,
    ) -> std::io::Result<TlsStream<S>> {
        let mut connecting =
            TlsConnector::from(self.config.clone()).connect(self.server_name.clone(), stream);
        poll_fn(|context| {
            let polled = Pin::new(&mut connecting).poll(context);
            // Discard the certificates that the verifier recorded. Otherwise, the next handshake on
            // this thread would report them as its own.
            LAST_SEEN.take();
            polled
        })
        .await
    }
}

impl Attempt<'_> {
    /// Completes a TLS handshake over a connection. `alpn` lists the protocols to offer.
    pub(crate) async fn tls<S>(
        &mut self,
        stream: S,
        host: &str,
        options: &TlsOptions,
        alpn: &[&[u8]],
    ) -> Result<TlsStream<S>, Failure>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let identity = self.client_identity(host, options).await?;
        self.phases.begin("tls");
        let (config, server_name) = self.tls_config(host, options, alpn, identity)?;
        let mut connecting = TlsConnector::from(config).connect(server_name, stream);
        let mut seen = None;
        let connected = poll_fn(|context| {
            let polled = Pin::new(&mut connecting).poll(context);
            seen = LAST_SEEN.take().or(seen.take());
            polled
        })
        .await;
        let chain = seen.as_ref().map(|s| self.report_server(s, options));
        let stream = connected.map_err(|e| tls_failure(&e))?;
        let (_, session) = stream.get_ref();
        if let Some(version) = session.protocol_version() {
            self.fact(
                "tls.protocol.version",
                format!("{version:?}").trim_start_matches("TLSv").replace('_', "."),
            );
        }
        if let Some(suite) = session.negotiated_cipher_suite() {
            self.fact("tls.cipher", format!("{:?}", suite.suite()));
        }
        if let Some((chain, stapled)) = chain {
            check_certificate(options, &chain, &stapled)?;
        }
        Ok(stream)
    }

    fn tls_config(
        &self,
        host: &str,
        options: &TlsOptions,
        alpn: &[&[u8]],
        identity: String,
    ) -> Result<(Arc<ClientConfig>, ServerName<'static>), Failure> {
        let (made, server_name) = self.cached_config(host, options, alpn, identity)?;
        Ok((made.config, server_name))
    }

    fn cached_config(
        &self,
        host: &str,
        options: &TlsOptions,
        alpn: &[&[u8]],
        identity: String,
    ) -> Result<(TlsConfig, ServerName<'static>), Failure> {
        let tls = &self.context.tls;
        let key = (options.clone(), alpn.iter().map(|p| p.to_vec()).collect(), identity);
        let made = tls.configs.get_or_insert_with(&key, || tls.build_config(&key))?;
        let name = if options.server_name.is_empty() { host } else { &options.server_name };
        let name = probity_dns::Host::parse(name).into_text().into_owned();
        let server_name = ServerName::try_from(name.clone()).map_err(|_| {
            Failure::new(Reason::TlsNameMismatch, format!("{name:?} is not a valid server name"))
        })?;
        Ok((made, server_name))
    }

    /// Returns the TLS settings for helper connections to `host`. For example, a DNS run opens
    /// helper connections to fetch DNSSEC keys.
    pub(crate) async fn extra_tls(
        &self,
        host: &str,
        options: &TlsOptions,
        alpn: &[&[u8]],
    ) -> Result<ExtraTls, Failure> {
        let identity = self.client_identity(host, options).await?;
        let (config, server_name) = self.tls_config(host, options, alpn, identity)?;
        Ok(ExtraTls { config, server_name })
    }

    async fn client_identity(&self, host: &str, options: &TlsOptions) -> Result<String, Failure> {
        let mut pem = String::new();
        for name in [&options.client_certificate_secret_ref, &options.client_key_secret_ref] {
            if !name.is_empty() {
                pem.push_str(&self.secret(name, host).await?);
                pem.push('\n');
            }
        }
        Ok(pem)
    }

    fn report_server(
        &mut self,
        seen: &Seen,
        options: &TlsOptions,
    ) -> (Arc<certificate::Chain>, ocsp::Stapled) {
        if options.skip_verify {
            // Report that verification was skipped, and the error that it would have found.
            let found = seen
                .verified
                .as_ref()
                .map_or_else(|e| format!("skipped: {e}"), |()| "skipped".to_owned());
            self.fact("tls.verification", found);
        }
        self.report_chain(seen)
    }

    fn report_chain(&mut self, seen: &Seen) -> (Arc<certificate::Chain>, ocsp::Stapled) {
        let chains = &self.context.tls.chains;
        let chain = chains.get(&seen.chain).unwrap_or_else(|| {
            let chain = Arc::new(certificate::Chain::read(&seen.chain));
            chains.put(seen.chain.clone(), chain.clone());
            chain
        });
        for (name, value) in chain.facts(now_us()) {
            self.fact(name, value);
        }
        let stapled = ocsp::check_staple(&seen.ocsp, &seen.chain, now_us() / 1_000_000);
        self.fact("tls.server.ocsp", stapled.status.label());
        if stapled.status != ocsp::Status::None {
            self.fact(
                "tls.server.ocsp_signature",
                stapled
                    .invalid_reason
                    .as_ref()
                    .map_or_else(|| "valid".to_owned(), |why| format!("invalid: {why}")),
            );
        }
        (chain, stapled)
    }
}

fn now_us() -> i64 {
    std::time::SystemTime::now()
        .duration_since(std::time::UNIX_EPOCH)
        .unwrap_or_default()
        .as_micros() as i64
}

/// Checks what the probe requires of a certificate in addition to trust: pins, OCSP and remaining
/// validity.
fn check_certificate(
    options: &TlsOptions,
    chain: &certificate::Chain,
    stapled: &ocsp::Stapled,
) -> Result<(), Failure> {
    let fail = |reason, message: String| Err(Failure::new(reason, message));
    if !options.pins.is_empty() && !chain.pins.iter().any(|pin| options.pins.contains(pin)) {
        return fail(
            Reason::TlsPinMismatch,
            format!(
                "no public key in the chain matches a pin; the server's key is sha256/{}",
                chain.pins.first().map_or("?", |p| p)
            ),
        );
    }
    match (stapled.status, &stapled.invalid_reason) {
        // The server itself sent the revocation, so it counts even with an invalid signature.
        (ocsp::Status::Revoked, _) => {
            return fail(
                Reason::TlsRevoked,
                "the stapled OCSP response says that the certificate is revoked".to_owned(),
            );
        }
        _ if !options.require_staple => {}
        (ocsp::Status::None, _) => {
            return fail(
                Reason::TlsNotStapled,
                "the server did not staple an OCSP response".to_owned(),
            );
        }
        (_, Some(error)) => {
            return fail(
                Reason::TlsNotStapled,
                format!("the stapled OCSP response is invalid: {error}"),
            );
        }
        (ocsp::Status::Unknown, _) => {
            return fail(
                Reason::TlsNotStapled,
                "the status of the certificate in the stapled OCSP response is unknown".to_owned(),
            );
        }
        (ocsp::Status::Good, None) => {}
    }
    let left = Duration::from_micros((chain.not_after_us - now_us()).max(0) as u64);
    if options.min_days > 0 && left < Duration::from_secs(86_400 * u64::from(options.min_days)) {
        let left = format_duration(left.as_secs() / 60 * 60_000_000);
        return fail(
            Reason::TlsExpiresSoon,
            format!(
                "a certificate of the chain expires in {left}, expected at least {}d",
                options.min_days
            ),
        );
    }
    Ok(())
}

/// Converts the error of a handshake into a failure with a specific reason.
pub(crate) fn tls_failure(error: &std::io::Error) -> Failure {
    let reason = match error.get_ref().and_then(|e| e.downcast_ref::<rustls::Error>()) {
        Some(rustls::Error::InvalidCertificate(
            CertificateError::Expired | CertificateError::ExpiredContext { .. },
        )) => Reason::TlsExpired,
        Some(rustls::Error::InvalidCertificate(
            CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
        )) => Reason::TlsNameMismatch,
        Some(rustls::Error::InvalidCertificate(CertificateError::Revoked)) => Reason::TlsRevoked,
        Some(rustls::Error::InvalidCertificate(_)) => Reason::TlsUntrusted,
        Some(_) => Reason::TlsHandshake,
        // The connection was closed or reset during the handshake.
        None => match net::io_reason(error, Reason::TlsHandshake) {
            Reason::ConnectionClosed => Reason::TlsHandshake,
            reason => reason,
        },
    };
    Failure::new(reason, error.to_string())
}
