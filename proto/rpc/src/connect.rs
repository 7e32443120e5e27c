//! Opens one connection to a coordinator: TCP, then TLS with the current certificate files.
//!
//! It also translates TLS errors into messages that say what to fix.

use std::sync::Arc;

use hyper_util::rt::TokioIo;
use rustls::pki_types::ServerName;
use rustls::{AlertDescription, CertificateError, ClientConfig};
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
    let stream = TcpStream::connect(&*crate::last_addresses::resolve(&address).await?).await?;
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
        Err(e) => Err(match tls_error(&e).and_then(explain_alert) {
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
