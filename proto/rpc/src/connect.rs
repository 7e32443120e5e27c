//! Opens one connection to a coordinator: TCP or a tunnel, then TLS with the current files.
//!
//! It also translates TLS errors into messages that say what to fix.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use hyper_util::rt::TokioIo;
use rustls::pki_types::ServerName;
use rustls::{AlertDescription, CertificateError, ClientConfig};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio_rustls::TlsConnector;
use tonic::transport::Uri;
use tower::Service;

use crate::tls::{TlsFiles, pinned_client};
use crate::tunnel::WebAddress;
use crate::tunnel::open::{Io, OpenError, open};
use crate::verifiers::{Authority, Verifier};

/// The time limit for a connection to a gRPC port.
const DIRECT_TIMEOUT: Duration = Duration::from_secs(2);
/// A tunnel through a proxy takes up to eight round trips.
pub(crate) const TUNNEL_TIMEOUT: Duration = Duration::from_secs(8);

/// The way to a coordinator.
#[derive(Debug, Clone)]
pub(crate) enum Route {
    /// HOST:PORT of its gRPC port.
    Direct(String),
    Web(WebAddress),
}

impl Route {
    pub(crate) fn server(&self) -> String {
        match self {
            Route::Direct(address) => address.clone(),
            Route::Web(web) => web.server(),
        }
    }

    pub(crate) fn timeout(&self) -> Duration {
        match self {
            Route::Direct(_) => DIRECT_TIMEOUT,
            Route::Web(_) => TUNNEL_TIMEOUT,
        }
    }
}

/// How the client verifies the identity of the coordinator.
#[derive(Debug, Clone)]
pub(crate) enum Trust {
    /// No verification: the coordinator is on this host, and the connection is plain text.
    Loopback,
    /// The coordinator's certificate must be signed by the authority in these files.
    Files(TlsFiles),
    /// The coordinator's certificate chain must lead to the root with this fingerprint.
    Pinned(String),
}

/// What the certificate of a coordinator must have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Proof {
    /// The name that the client dialled.
    Name,
    /// The role. Any member may be at the end of a tunnel, whatever the name of its start.
    Role,
}

/// The error when TLS cannot be established, for example because one side rejects the other's
/// certificate, or the server does not speak TLS. The string is a message for the user.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct Untrusted(String);

pub(crate) type Connection = TokioIo<Box<dyn Io>>;
pub(crate) type Failure = Box<dyn std::error::Error + Send + Sync>;

/// A connector for tonic. It always takes `route` and ignores the URI.
pub(crate) fn connector(
    route: Route,
    trust: Trust,
) -> impl Service<Uri, Response = Connection, Error = Failure, Future: Send> + Send + 'static {
    tower::service_fn(move |_: Uri| dial(route.clone(), trust.clone()))
}

pub(crate) async fn dial(route: Route, trust: Trust) -> Result<Connection, Failure> {
    match route {
        Route::Direct(address) => dial_direct(address, &trust).await,
        Route::Web(web) => Box::pin(dial_web(web, &trust)).await,
    }
}

async fn dial_direct(address: String, trust: &Trust) -> Result<Connection, Failure> {
    let stream = crate::last_addresses::connect(&address).await?;
    secure(address, Proof::Name, Box::new(stream), trust).await
}

/// `https://HOST:PORT` can also name a gRPC port. That is tried first, until a tunnel has opened.
async fn dial_web(web: WebAddress, trust: &Trust) -> Result<Connection, Failure> {
    static LAST_TUNNEL: Mutex<Option<Uri>> = Mutex::new(None);
    let last_tunnel = || LAST_TUNNEL.lock().unwrap_or_else(PoisonError::into_inner);
    let is_web_port = last_tunnel().as_ref() == Some(&web.url);
    let mut direct_error = None;
    if !is_web_port && let Some(address) = web.as_direct() {
        match tokio::time::timeout(DIRECT_TIMEOUT, dial_direct(address, trust)).await {
            Ok(Ok(connection)) => return Ok(connection),
            Ok(Err(error)) => direct_error = Some(error),
            Err(elapsed) => direct_error = Some(elapsed.into()),
        }
    }
    let stream = match (open(&web).await, direct_error) {
        (Ok(stream), _) => stream,
        (Err(OpenError::NoWebServer(_)), Some(error)) => return Err(error),
        (Err(error), _) => return Err(error.into()),
    };
    *last_tunnel() = Some(web.url.clone());
    secure(web.server(), Proof::Role, stream, trust).await
}

pub(crate) async fn secure(
    address: String,
    proof: Proof,
    stream: Box<dyn Io>,
    trust: &Trust,
) -> Result<Connection, Failure> {
    let (mut config, roots, authority) = match trust {
        Trust::Loopback => return Ok(TokioIo::new(stream)),
        Trust::Files(files) => (
            files.client()?,
            Authority::Known(files.roots()?),
            format!("the authority in {}", files.path("ca.crt").display()),
        ),
        Trust::Pinned(root) => (
            pinned_client(root),
            Authority::Pinned(root.clone()),
            format!("the authority with the fingerprint {root:.16}..."),
        ),
    };
    if proof == Proof::Role {
        config.dangerous().set_certificate_verifier(Arc::new(Verifier::Coordinator(roots)));
    }
    let mut stream = BufReader::new(start_tls(&address, stream, config, &authority).await?);
    // In TLS 1.3 the server checks our certificate after our side of the handshake has finished. An
    // HTTP/2 server sends its first bytes without being asked, so they show that it accepted us. By
    // waiting for them here, we learn the reason for a rejection. A rejection that is noticed later
    // would look like a broken stream.
    match stream.fill_buf().await {
        Ok([]) => Err(format!(
            "{address} closed the connection after the handshake; it may have reached its limit of \
             connections"
        )
        .into()),
        Ok(_) => Ok(TokioIo::new(Box::new(stream))),
        Err(e) => Err(match tls_error(&e).and_then(explain_alert) {
            Some(text) => Untrusted(format!("{address}: {text}")).into(),
            None => e.into(),
        }),
    }
}

async fn start_tls(
    address: &str,
    stream: Box<dyn Io>,
    config: ClientConfig,
    authority: &str,
) -> Result<tokio_rustls::client::TlsStream<Box<dyn Io>>, Failure> {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']']);
    let name = ServerName::try_from(host.to_owned()).map_err(|_| {
        Untrusted(format!(
            "{host:?} is neither a DNS name nor an IP address, so no certificate can contain it"
        ))
    })?;
    match TlsConnector::from(Arc::new(config)).connect(name, stream).await {
        Ok(stream) => Ok(stream),
        Err(e) => match tls_error(&e) {
            Some(error) => Err(Untrusted(explain(address, error, authority)).into()),
            None => Err(e.into()),
        },
    }
}

fn tls_error(error: &std::io::Error) -> Option<&rustls::Error> {
    error.get_ref()?.downcast_ref()
}

/// Translates a failed handshake into a message that says what to fix.
fn explain(address: &str, error: &rustls::Error, authority: &str) -> String {
    use rustls::Error::{InvalidCertificate, InvalidMessage};
    match error {
        InvalidCertificate(CertificateError::UnknownIssuer | CertificateError::BadSignature) => {
            format!(
                "{address}: its certificate was not signed by {authority}; check the address, or \
                 if the root was replaced, get a new token (for a prober: `probity invite --zone \
                 ZONE --name NAME`)"
            )
        }
        InvalidCertificate(
            CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
        ) => {
            format!(
                "{address}: its certificate is for other names; use a name from the certificate, \
                 or issue a new certificate (`probity ca token --coordinator`)"
            )
        }
        InvalidCertificate(CertificateError::Expired | CertificateError::ExpiredContext { .. }) => {
            format!("{address}: its certificate has expired; check the clock of this host too")
        }
        InvalidCertificate(
            CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. },
        ) => format!(
            "{address}: its certificate is not valid yet; synchronise the clock of this host with \
             that of the server"
        ),
        InvalidCertificate(CertificateError::ApplicationVerificationFailure) => {
            format!("{address}: the certificate behind this web address is not a coordinator's")
        }
        InvalidMessage(_) => format!(
            "{address}: does not speak TLS; is this the gRPC port of a coordinator that has tls \
             set?"
        ),
        _ => match explain_alert(error) {
            Some(text) => format!("{address}: {text}"),
            None => format!("{address}: {error}"),
        },
    }
}

/// Explains the server's alert in plain words. Returns `None` for other errors and unknown alerts.
fn explain_alert(error: &rustls::Error) -> Option<&'static str> {
    let rustls::Error::AlertReceived(alert) = error else { return None };
    Some(match alert {
        AlertDescription::UnknownCA => {
            "the coordinator does not know the authority of our certificate; it may belong to \
             another cluster"
        }
        AlertDescription::CertificateExpired => {
            "the coordinator rejected our certificate as expired; check both clocks too"
        }
        AlertDescription::BadCertificate
        | AlertDescription::CertificateUnknown
        | AlertDescription::UnsupportedCertificate
        | AlertDescription::DecryptError
        | AlertDescription::CertificateRevoked
        | AlertDescription::AccessDenied => "the coordinator rejected our certificate",
        AlertDescription::NoApplicationProtocol => {
            "the port speaks TLS but not gRPC; it may be the HTTP port"
        }
        _ => return None,
    })
}
