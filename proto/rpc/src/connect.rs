//! Opens one connection to a coordinator: TCP, then TLS with the current certificate files.
//!
//! It also translates TLS errors into messages that say what to fix.

use std::sync::Arc;

use hyper_util::rt::TokioIo;
use rustls::pki_types::ServerName;
use rustls::{CertificateError, ClientConfig};
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncWrite, BufReader};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tonic::transport::Uri;
use tower::Service;

use crate::tls::{TlsFiles, pinned_client};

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

/// The error when TLS cannot be established, for example because one side rejects the other's
/// certificate, or the server does not speak TLS. The string is a message for the user.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct Untrusted(String);

pub(crate) trait Io: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Io for T {}

type Connection = TokioIo<Box<dyn Io>>;
type Failure = Box<dyn std::error::Error + Send + Sync>;

/// A connector for tonic. It always dials `address` and ignores the URI.
pub(crate) fn connector(
    address: String,
    trust: Trust,
) -> impl Service<Uri, Response = Connection, Error = Failure, Future: Send> + Send + 'static {
    tower::service_fn(move |_: Uri| dial(address.clone(), trust.clone()))
}

async fn dial(address: String, trust: Trust) -> Result<Connection, Failure> {
    let (config, authority) = match &trust {
        Trust::Loopback => (None, String::new()),
        Trust::Files(files) => {
            (Some(files.client()?), format!("the authority in {}", files.path("ca.crt").display()))
        }
        Trust::Pinned(root) => {
            (Some(pinned_client(root)), format!("the authority with the fingerprint {root:.16}..."))
        }
    };
    let stream = TcpStream::connect(&address).await?;
    stream.set_nodelay(true)?;
    let Some(config) = config else { return Ok(TokioIo::new(Box::new(stream))) };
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
        Err(e) => Err(match explain_alert(&e.to_string()) {
            Some(text) => Untrusted(format!("{address}: {text}")).into(),
            None => e.into(),
        }),
    }
}

async fn start_tls(
    address: &str,
    stream: TcpStream,
    config: ClientConfig,
    authority: &str,
) -> Result<tokio_rustls::client::TlsStream<TcpStream>, Failure> {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']']);
    let name = ServerName::try_from(host.to_owned()).map_err(|_| {
        Untrusted(format!(
            "{host:?} is neither a DNS name nor an IP address, so no certificate can contain it"
        ))
    })?;
    match TlsConnector::from(Arc::new(config)).connect(name, stream).await {
        Ok(stream) => Ok(stream),
        Err(e) => match e.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>()) {
            Some(error) => Err(Untrusted(explain(address, error, authority)).into()),
            None => Err(e.into()),
        },
    }
}

/// Translates a failed handshake into a message that says what to fix.
fn explain(address: &str, error: &rustls::Error, authority: &str) -> String {
    use rustls::Error::{AlertReceived, InvalidCertificate, InvalidMessage};
    match error {
        InvalidCertificate(CertificateError::UnknownIssuer | CertificateError::BadSignature) => {
            format!("{address}: its certificate was not signed by {authority}")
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
        InvalidMessage(_) => format!(
            "{address}: does not speak TLS; is this the gRPC port of a coordinator that has tls \
             set?"
        ),
        AlertReceived(_) => match explain_alert(&error.to_string()) {
            Some(text) => format!("{address}: {text}"),
            None => format!("{address}: {error}"),
        },
        other => format!("{address}: {other}"),
    }
}

/// Looks for a TLS alert in the error message `text`, and explains the alert in plain words.
/// Returns `None` if it finds no alert that it knows.
///
/// In TLS 1.3, the server's alert arrives after the handshake, and is then only available as text
/// inside another error.
pub(crate) fn explain_alert(text: &str) -> Option<&'static str> {
    let (_, alert) = text.split_once("received fatal alert: ")?;
    Some(match alert.split_whitespace().next().unwrap_or_default() {
        "UnknownCA" => {
            "the coordinator does not know the authority of our certificate; it may belong to \
             another cluster"
        }
        "CertificateExpired" => {
            "the coordinator rejected our certificate as expired; check both clocks too"
        }
        "BadCertificate"
        | "CertificateUnknown"
        | "UnsupportedCertificate"
        | "DecryptError"
        | "CertificateRevoked"
        | "AccessDenied" => "the coordinator rejected our certificate",
        "NoApplicationProtocol" => "the port speaks TLS but not gRPC; it may be the HTTP port",
        _ => return None,
    })
}
