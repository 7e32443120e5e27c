//! Tests whether a receiver is reachable. The test only connects and sends no request, because a
//! request could have side effects.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use probity_error::{Context, Error};
use probity_rpc::address::AddressPolicy;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use crate::egress::{Egress, Policy, Proxy, TlsTexts, attempt};

/// Limit for the head of a proxy's answer to CONNECT.
const HEAD_BYTES_MAX: usize = 8 << 10;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Namespace and name of a receiver.
pub(super) type ReceiverName = (String, String);
/// The receivers that this host cannot reach, each with its error.
pub(crate) type Unreachable = BTreeMap<ReceiverName, String>;

/// Connects to the host of a URL, with TLS if the URL asks for it. Without TLS, a proxy takes whole
/// requests, so only the connection to the proxy can be tested.
pub(super) async fn connect(
    egress: &Egress,
    url: &reqwest::Url,
    tls: &TlsTexts,
) -> Result<(), Error> {
    let ((host, port), is_secure) = (host_and_port(url), url.scheme() == "https");
    let connect = async {
        let stream = match egress.proxy_for(url) {
            None => open(egress.policy, host, port).await?,
            Some(proxy) => {
                let policy =
                    if proxy.is_trusted { Policy(AddressPolicy::Anywhere) } else { egress.policy };
                let (host, port) = host_and_port(&proxy.url);
                let stream = open(policy, host, port).await.context("proxy")?;
                if is_secure { tunnel(stream, proxy, url).await? } else { stream }
            }
        };
        if !is_secure {
            return Ok(());
        }
        secure(stream, host, port, tls).await.map(drop)
    };
    let connected = tokio::time::timeout(CONNECT_TIMEOUT, attempt("receiver", connect));
    let seconds = CONNECT_TIMEOUT.as_secs();
    connected
        .await
        .unwrap_or_else(|_| Err(format!("{host}:{port} does not respond in {seconds} s").into()))
}

fn host_and_port(url: &reqwest::Url) -> (&str, u16) {
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
    (host, url.port_or_known_default().unwrap_or_default())
}

/// Asks a proxy for a connection to the host of `url`.
async fn tunnel(
    mut stream: TcpStream,
    proxy: &Proxy,
    url: &reqwest::Url,
) -> Result<TcpStream, Error> {
    let broken = |error: std::io::Error| format!("the connection to the proxy failed: {error}");
    let to = format!("{}:{}", url.host_str().unwrap_or_default(), host_and_port(url).1);
    let login = proxy.credentials.as_ref().map(|c| format!("Proxy-Authorization: Basic {c}\r\n"));
    let request =
        format!("CONNECT {to} HTTP/1.1\r\nHost: {to}\r\n{}\r\n", login.unwrap_or_default());
    stream.write_all(request.as_bytes()).await.map_err(broken)?;
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") && head.len() < HEAD_BYTES_MAX {
        head.push(stream.read_u8().await.map_err(broken)?);
    }
    let status = head.split(|byte| *byte == b' ').nth(1).map(http::StatusCode::from_bytes);
    match status {
        Some(Ok(status)) if status.is_success() => Ok(stream),
        Some(Ok(status)) => Err(format!("the proxy returned {status} for {to}").into()),
        Some(Err(_)) | None => Err("the proxy does not speak HTTP".into()),
    }
}

/// Resolves `host` and opens a TCP connection to it. Fails without connecting if `policy` forbids
/// any of the resolved IP addresses.
pub(super) async fn open(policy: Policy, host: &str, port: u16) -> Result<TcpStream, Error> {
    let found = tokio::net::lookup_host((host, port)).await;
    let found = found.context(format_args!("cannot find {host}"))?;
    let addresses: Vec<SocketAddr> = found.collect();
    addresses.iter().try_for_each(|address| policy.check(address.ip()))?;
    let mut error = format!("cannot find {host}");
    for address in addresses {
        let stream = tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await;
        match stream.unwrap_or_else(|elapsed| Err(elapsed.into())) {
            Ok(stream) => return Ok(stream),
            Err(e) => error = format!("cannot connect to {host}:{port}: {e}"),
        }
    }
    Err(error.into())
}

/// Starts TLS on a connection, and verifies the certificate of the host.
pub(super) async fn secure(
    stream: TcpStream,
    host: &str,
    port: u16,
    tls: &TlsTexts,
) -> Result<TlsStream<TcpStream>, Error> {
    let name = ServerName::try_from(host.to_owned()).map_err(Error::from_source)?;
    let connector = TlsConnector::from(Arc::new(tls.config()?));
    let secured = connector.connect(name, stream).await;
    secured.context(format_args!("the TLS handshake with {host}:{port} fails"))
}
