//! Makes the TLS handshake of a run: chooses the library, reports what the server showed, and
//! decides whether another try with OpenSSL may help.
//!
//! If a server asks for a second handshake, only a request without side effects is sent again with
//! OpenSSL. So a request such as `POST` uses OpenSSL as a precaution if the server speaks TLS 1.2
//! and HTTP/1.1. A TCP dialogue is not repeated once it has sent something over TLS: that run can
//! be bad, and the next runs use OpenSSL.

use std::io;
use std::sync::Arc;

use probity_proto::v1::{Reason, TlsOptions};
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::time::Instant;

use super::report::Reported;
use crate::run::{Attempt, Failure};
use crate::tls::choice::{Cause, Choice, Ciphers, ServerKey};
use crate::tls::config::TlsConfig;
use crate::tls::fallback::{Connection, Trial};
use crate::tls::handshake::{self, Handshake};
use crate::tls::name::Name;
use crate::tls::refusal::NO_OPENSSL;
use crate::tls::settings::{Agreed, Version};
use crate::tls::stream::{Effects, TlsStream, Transport};

/// The fact that says why a connection uses OpenSSL. A connection of rustls does not have it.
const OPENSSL_FACT: &str = "tls.openssl";

/// A server, and the configuration for it.
#[derive(Debug, Clone)]
pub(super) struct Server {
    pub(super) config: Arc<TlsConfig>,
    pub(super) name: Name,
    host: String,
    key: ServerKey,
}

impl Server {
    /// Returns what rustls needs for a connection, or why rustls cannot be used.
    pub(super) fn for_rustls(&self) -> Result<(Arc<ClientConfig>, ServerName<'static>), Failure> {
        let config = self.config.rustls.clone().map_err(|unfit| unfit.failure())?;
        match &self.name {
            Name::Usual(name) => Ok((config, name.clone())),
            Name::Rare(name) => Err(Failure::new(
                Reason::TlsNameMismatch,
                format!("{name:?} is not a valid server name"),
            )),
        }
    }
}

/// A connection whose handshake has succeeded.
struct Established<S: Transport> {
    stream: TlsStream<S>,
    agreed: Agreed,
    reported: Option<Reported>,
    /// `None` for a connection of rustls.
    choice: Option<Choice>,
}

impl Attempt<'_> {
    /// Completes a TLS handshake over a connection. `alpn` lists the protocols to offer. The caller
    /// must be inside [`Attempt::begin_tries`], because a failure may call for a new connection.
    pub(crate) async fn tls<S: Transport>(
        &mut self,
        stream: S,
        host: &str,
        options: &TlsOptions,
        alpn: &[&[u8]],
    ) -> Result<TlsStream<S>, Failure> {
        let server = self.tls_server(host, options, alpn).await?;
        self.report_client(&server.config.settings, options);
        self.phases.begin("tls");
        let trial = self.fallback.take_trial(server.key);
        let chosen = trial.as_ref().map(|trial| trial.choice).or_else(|| self.chosen(&server));
        let Established { stream, agreed, reported, choice } = match chosen {
            None => self.with_rustls(stream, &server, options).await?,
            Some(choice) => {
                Box::pin(self.with_openssl(stream, &server, options, choice, trial)).await?
            }
        };
        self.fact("tls.protocol.version", agreed.version.label());
        self.fact("tls.cipher", agreed.cipher);
        match choice {
            Some(choice) => self.fact(OPENSSL_FACT, choice.cause.label()),
            None => self.facts.retain(|(name, _)| *name != OPENSSL_FACT),
        }
        let mut oddities = agreed.oddities;
        self.oddities.extend(&oddities);
        if let Some(reported) = reported {
            reported.check(options)?;
            oddities.extend(reported.seen.oddities());
        }
        let events = stream.events.clone();
        self.fallback.connections.push(Connection { server: server.key, choice, events, oddities });
        Ok(stream)
    }

    /// Returns the choice of OpenSSL for a server, or `None` if rustls goes first.
    fn chosen(&self, server: &Server) -> Option<Choice> {
        let is_unfit = server.config.rustls.is_err() || matches!(server.name, Name::Rare(_));
        let by_options = Choice { cause: Cause::Options, ciphers: Ciphers::All };
        self.context.tls.choices.get(server.key, Instant::now()).or(is_unfit.then_some(by_options))
    }

    async fn with_rustls<S: Transport>(
        &mut self,
        stream: S,
        server: &Server,
        options: &TlsOptions,
    ) -> Result<Established<S>, Failure> {
        let (config, name) = server.for_rustls()?;
        let Handshake { seen, outcome } = handshake::connect(config, name, stream).await;
        let reported =
            seen.map(|seen| self.report_server(seen, &server.host, options)).transpose()?;
        let (mut stream, agreed) = outcome.map_err(|error| self.plan_openssl(server, &error))?;
        // TLS 1.3 and HTTP/2 forbid renegotiation.
        if cfg!(feature = "openssl") && agreed.version < Version::Tls13 && !stream.is_http2() {
            if self.fallback.effects == Effects::Request {
                let choice = Choice { cause: Cause::Precaution, ciphers: Ciphers::Modern };
                self.fallback.plan(Trial { server: server.key, choice, failure: None });
                return Err(Failure::new(Reason::TlsHandshake, "the request needs OpenSSL"));
            }
            stream.yields_to_openssl = Some(self.fallback.effects);
        }
        Ok(Established { stream, agreed, reported, choice: None })
    }

    /// Returns the failure for an error of rustls, and plans a try with OpenSSL if that may help.
    fn plan_openssl(&mut self, server: &Server, error: &io::Error) -> Failure {
        let (failure, cause) = handshake::explain(error, &server.config.settings);
        let Some(cause) = cause else { return failure };
        if !cfg!(feature = "openssl") {
            return without_openssl(failure);
        }
        let choice = Choice { cause, ciphers: Ciphers::All };
        let first = Failure::new(failure.reason, failure.message.clone());
        self.fallback.plan(Trial { server: server.key, choice, failure: Some(first) });
        failure
    }

    #[cfg(not(feature = "openssl"))]
    async fn with_openssl<S: Transport>(
        &mut self,
        _: S,
        server: &Server,
        _: &TlsOptions,
        _: Choice,
        _: Option<Trial>,
    ) -> Result<Established<S>, Failure> {
        Err(match server.for_rustls() {
            Err(failure) => without_openssl(failure),
            Ok(_) => Failure::new(Reason::Unsupported, NO_OPENSSL),
        })
    }

    /// `trial` is set if `choice` has not worked yet.
    #[cfg(feature = "openssl")]
    async fn with_openssl<S: Transport>(
        &mut self,
        stream: S,
        server: &Server,
        options: &TlsOptions,
        choice: Choice,
        trial: Option<Trial>,
    ) -> Result<Established<S>, Failure> {
        use crate::run::Oddity;
        use crate::tls::link::Key;

        // The first use of OpenSSL takes milliseconds, which the server did not cause.
        let before = Instant::now();
        let context = server.config.openssl.get(&server.config.settings)?;
        self.phases.exclude_wait(before.elapsed());
        let (verifier, settings) = (&server.config.verifier, &server.config.settings);
        let client =
            crate::tls::openssl::Client { context, verifier, settings, name: &server.name };
        let Handshake { seen, outcome } = client.connect(choice.ciphers, stream).await;
        let key = seen.as_ref().map_or(Key::Usual, |seen| seen.examined.leaf.key);
        let reported =
            seen.map(|seen| self.report_server(seen, &server.host, options)).transpose()?;
        let is_trial = trial.is_some();
        let first = trial.and_then(|trial| trial.failure);
        let (stream, mut agreed) = match outcome {
            Ok(connected) => connected,
            Err(error) => return Err(self.openssl_failed(server, choice, is_trial, first, error)),
        };
        let is_usual = agreed.oddities.is_empty() && key == Key::Usual;
        if let Some(first) = first.filter(|_| is_usual && choice.cause == Cause::Hangup) {
            // rustls offers all that this server has chosen. So the server has really failed once,
            // and the second connection must not hide that.
            return Err(first);
        }
        let was_needed = matches!(choice.cause, Cause::Handshake | Cause::Hangup);
        if was_needed && agreed.oddities.is_empty() && !matches!(key, Key::Short(_)) {
            agreed.oddities.push(Oddity::TlsRare);
        }
        if is_trial {
            self.context.tls.choices.remember(server.key, choice, Instant::now());
        }
        Ok(Established { stream, agreed, reported, choice: Some(choice) })
    }

    /// Returns the failure for an error of OpenSSL, and plans another try if that may help. `first`
    /// is the failure of the try before.
    #[cfg(feature = "openssl")]
    fn openssl_failed(
        &mut self,
        server: &Server,
        choice: Choice,
        is_trial: bool,
        first: Option<Failure>,
        error: crate::tls::openssl::Error,
    ) -> Failure {
        use crate::tls::openssl::Error;

        let failure = error.failure();
        match error {
            Error::ShortGroup if choice.ciphers == Ciphers::All => {
                let choice = Choice { ciphers: Ciphers::WithoutDhe, ..choice };
                let trial = Trial { server: server.key, choice, failure: Some(error.failure()) };
                self.fallback.plan(trial);
                return failure;
            }
            // The server may have dropped the ciphers that were remembered for it.
            Error::Protocol(_) if !is_trial && choice.ciphers != Ciphers::All => {
                self.context.tls.choices.forget(server.key);
                self.fallback.wants_retry = true;
            }
            Error::ShortGroup | Error::Protocol(_) | Error::Connection(_) => {}
        }
        match (first, error) {
            (Some(first), Error::Protocol(why)) if choice.ciphers == Ciphers::All => {
                Failure::new(first.reason, format!("{} (OpenSSL: {why})", first.message))
            }
            (first, _) => first.unwrap_or(failure),
        }
    }

    pub(super) async fn tls_server(
        &self,
        host: &str,
        options: &TlsOptions,
        alpn: &[&[u8]],
    ) -> Result<Server, Failure> {
        let mut identity = String::new();
        for name in [&options.client_certificate_secret_ref, &options.client_key_secret_ref] {
            if !name.is_empty() {
                identity.push_str(&self.secret(name, host).await?);
                identity.push('\n');
            }
        }
        let tls = &self.context.tls;
        let alpn = alpn.iter().map(|protocol| protocol.to_vec()).collect();
        let name = if options.server_name.is_empty() { host } else { &options.server_name };
        Ok(Server {
            config: tls.config(&(options.clone(), alpn, identity))?,
            name: Name::parse(name)?,
            host: host.to_owned(),
            key: tls.choices.key(self.fallback.check, host, name, &self.peer),
        })
    }

    /// Returns the TLS settings for helper connections to `host`. They use the library that the
    /// run's own connection to that host has used.
    pub(crate) async fn extra_tls(
        &self,
        host: &str,
        options: &TlsOptions,
        alpn: &[&[u8]],
    ) -> Result<ExtraTls, Failure> {
        let server = self.tls_server(host, options, alpn).await?;
        Ok(ExtraTls { choice: self.chosen(&server), server })
    }
}

fn without_openssl(failure: Failure) -> Failure {
    Failure::new(failure.reason, format!("{} ({NO_OPENSSL})", failure.message))
}

/// The TLS settings for a run's helper connections. For example, a DNS run opens helper connections
/// to fetch DNSSEC keys. The run neither measures nor reports these connections.
#[derive(Debug, Clone)]
pub(crate) struct ExtraTls {
    server: Server,
    #[cfg_attr(not(feature = "openssl"), expect(dead_code, reason = "OpenSSL is never chosen"))]
    choice: Option<Choice>,
}

impl ExtraTls {
    /// Completes the TLS handshake of a helper connection, such as one that fetches DNSSEC keys.
    /// Verifies the server as usual, but adds no TLS details to the run's result.
    pub(crate) async fn over<S: Transport>(&self, stream: S) -> io::Result<TlsStream<S>> {
        let failed = |failure: Failure| io::Error::other(failure.message);
        #[cfg(feature = "openssl")]
        if let Some(choice) = self.choice {
            let Server { config, name, .. } = &self.server;
            let (verifier, settings) = (&config.verifier, &config.settings);
            let context = config.openssl.get(settings).map_err(failed)?;
            let client = crate::tls::openssl::Client { context, verifier, settings, name };
            let outcome = client.connect(choice.ciphers, stream).await.outcome;
            return outcome.map(|(stream, _)| stream).map_err(|error| failed(error.failure()));
        }
        let (config, name) = self.server.for_rustls().map_err(failed)?;
        handshake::connect(config, name, stream).await.outcome.map(|(stream, _)| stream)
    }
}
