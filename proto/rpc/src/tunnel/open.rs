//! Opens the client's end of a tunnel: the proxy, the web server's TLS, then the WebSocket.
//!
//! If the host name has several addresses, the client tries the next one after a failure, a status
//! of 429 or 5xx, or `HEAD_START`. With `HTTPS_PROXY`, the proxy chooses the address.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use hyper::StatusCode;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsConnector;
use tokio_tungstenite::tungstenite::Error;

use super::address::WebAddress;
use super::proxy;
use super::stream::{ByteStream, io_error, limits};
use crate::last_addresses;
use crate::verifiers::Verifier;

/// How long one host of a web address is tried before the next one is tried too.
const HEAD_START: Duration = Duration::from_millis(500);

pub(crate) trait Io: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Io for T {}

#[derive(Debug, thiserror::Error)]
pub(crate) enum OpenError {
    #[error("{0}")]
    Proxy(io::Error),
    #[error(transparent)]
    NoWebServer(#[from] io::Error),
    #[error("the web server returns {0}: {advice}", advice = advice_for(*.0))]
    Refused(StatusCode),
}

/// The server is not verified yet, so its own text is not shown.
fn advice_for(status: StatusCode) -> &'static str {
    match status.as_u16() {
        426 => {
            "a proxy does not pass WebSockets on; nginx needs `proxy_http_version 1.1; \
             proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection upgrade;`"
        }
        421 => "add this host name to httpNames of the coordinators",
        409 => "this Probity has no login; start it with --external-url or --login",
        300..=399 | 401 | 403 => {
            "the path /api/tunnel must reach Probity 0.5 or newer, without a redirect or a \
             proxy's login"
        }
        429 | 500.. => "no coordinator behind it takes the connection now",
        _ => "expected the web address of Probity 0.5 or newer, with its path",
    }
}

/// An open tunnel. The wrapper keeps the lifetime of the trait object out of generic futures.
struct Tunnel(Box<dyn Io>);

pub(crate) async fn open(web: &WebAddress) -> Result<Box<dyn Io>, OpenError> {
    let server = web.server();
    let chosen = proxy::choose(web, &|name| std::env::var(name).ok());
    let tunnel = if let Some(proxy) = chosen {
        let stream = proxy::connect(&proxy, &server).await.map_err(OpenError::Proxy)?;
        upgrade(web, Box::new(stream)).await?
    } else {
        let hosts = last_addresses::resolve(&server).await?;
        open_at_any(web, hosts).await?
    };
    Ok(tunnel.0)
}

/// A web server can outlive its coordinator, so a host counts only when its WebSocket is open.
async fn open_at_any(web: &WebAddress, hosts: Vec<SocketAddr>) -> Result<Tunnel, OpenError> {
    let web = web.clone();
    let first = last_addresses::race(hosts, HEAD_START, move |host| open_at(web.clone(), host));
    first.await.unwrap_or_else(|errors| {
        let clearest = errors.into_iter().max_by_key(|e| matches!(e, OpenError::Refused(_)));
        Err(clearest.unwrap_or_else(|| last_addresses::no_address().into()))
    })
}

/// The outer error concerns only this host. The inner one is a wrong set-up, which ends the search.
async fn open_at(
    web: WebAddress,
    host: SocketAddr,
) -> Result<Result<Tunnel, OpenError>, OpenError> {
    let stream = last_addresses::connect_to(host).await?;
    match upgrade(&web, Box::new(stream)).await {
        Err(OpenError::Refused(status)) if !matches!(status.as_u16(), 429 | 500..) => {
            Ok(Err(OpenError::Refused(status)))
        }
        result => result.map(Ok),
    }
}

async fn upgrade(web: &WebAddress, mut stream: Box<dyn Io>) -> Result<Tunnel, OpenError> {
    if web.has_tls() {
        let host = web.url.host().unwrap_or_default().trim_matches(['[', ']']);
        let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
        let config = Verifier::Carrier.into_client("http/1.1");
        stream = Box::new(TlsConnector::from(Arc::new(config)).connect(name, stream).await?);
    }
    let url = web.socket_url();
    match tokio_tungstenite::client_async_with_config(url, stream, Some(limits())).await {
        Ok((socket, _)) => Ok(Tunnel(Box::new(ByteStream::new(socket)))),
        Err(Error::Http(response)) => Err(OpenError::Refused(response.status())),
        Err(error) => Err(io_error(error).into()),
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
    use tokio::net::TcpListener;

    use super::*;

    /// A web server that responds to one request.
    async fn host(status: u16) -> SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("an address");
        tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.expect("a client");
            if status == 101 {
                tokio_tungstenite::accept_async(stream).await.expect("a WebSocket");
                return;
            }
            let mut lines = BufReader::new(&mut stream).lines();
            while lines.next_line().await.expect("a line").is_some_and(|line| !line.is_empty()) {}
            let response = format!("HTTP/1.1 {status} Failed\r\ncontent-length: 0\r\n\r\n");
            stream.write_all(response.as_bytes()).await.expect("sent");
        });
        address
    }

    #[tokio::test]
    async fn next_host_is_tried_after_a_bad_gateway() {
        let web = WebAddress::parse("http://localhost/").expect("valid");

        let working = open_at_any(&web, vec![host(502).await, host(101).await]).await;
        let failing = open_at_any(&web, vec![host(502).await, host(502).await]).await;

        assert_eq!(working.err().map(|error| error.to_string()), None);
        assert!(failing.is_err_and(|error| error.to_string().contains("502")));
    }
}
