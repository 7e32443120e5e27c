//! Opens the client's end of a tunnel: the proxy, the web server's TLS, then the WebSocket.

use std::io;
use std::sync::Arc;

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

pub(crate) trait Io: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Io for T {}

#[derive(Debug, thiserror::Error)]
pub(crate) enum OpenError {
    #[error("{0}")]
    Proxy(io::Error),
    #[error(transparent)]
    NoWebServer(#[from] io::Error),
    #[error("the web server answers {0}: {advice}", advice = advice_for(*.0))]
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

pub(crate) async fn open(web: &WebAddress) -> Result<Box<dyn Io>, OpenError> {
    let server = web.server();
    let mut stream: Box<dyn Io> = match proxy::choose(web, &|name| std::env::var(name).ok()) {
        Some(proxy) => Box::new(proxy::connect(&proxy, &server).await.map_err(OpenError::Proxy)?),
        None => Box::new(last_addresses::connect(&server).await?),
    };
    if web.has_tls() {
        let host = web.url.host().unwrap_or_default().trim_matches(['[', ']']);
        let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
        let config = Verifier::Carrier.into_client("http/1.1");
        stream = Box::new(TlsConnector::from(Arc::new(config)).connect(name, stream).await?);
    }
    let url = web.socket_url();
    match tokio_tungstenite::client_async_with_config(url, stream, Some(limits())).await {
        Ok((socket, _)) => Ok(Box::new(ByteStream::new(socket))),
        Err(Error::Http(response)) => Err(OpenError::Refused(response.status())),
        Err(error) => Err(io_error(error).into()),
    }
}
