//! The HTTP proxy of one journey. It speaks with the browser, and asks `hosts` for each connection.
//!
//! HTTPS and WebSockets come as tunnels, so the proxy sees only their hosts. If a host cannot be
//! reached, the proxy resets the connection: a test would take an error page of the proxy for a
//! page of the site, and after an orderly close, the `fetch` of Node.js connects again forever.
//!
//! Some libraries, such as axios 1.7, ask for `GET https://host/` without a tunnel. The proxy then
//! speaks TLS to the host itself.
//!
//! In that case, the proxy verifies the certificate with the authorities of its own host, and
//! ignores the library's TLS options.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use http::uri::PathAndQuery;
use http::{Method, Request, Response};
use http_body_util::{Either, Empty};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper::upgrade::OnUpgrade;
use hyper::{client, server};
use hyper_util::rt::TokioIo;
use probity_server::panics;
use socket2::SockRef;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;

use crate::net::TcpConnection;
use crate::run::TARGET;

/// Limit for the connections of one journey. Further ones wait. Chromium has the same limit.
pub(super) const CONNECTIONS_MAX: usize = 256;
/// Browsers accept more headers than hyper's default of 100.
const HEADERS_MAX: usize = 1_000;

/// Asks for a connection. If `answer` is dropped, there is none.
pub(super) struct Dial {
    pub(super) host: String,
    pub(super) port: u16,
    /// Whether the connection must have TLS, with a verified certificate.
    pub(super) needs_tls: bool,
    pub(super) answer: oneshot::Sender<TcpConnection>,
}

type Body = Either<Incoming, Empty<Bytes>>;

/// Serves until the future is dropped, which ends all connections, or until accepting fails.
pub(super) async fn serve(listener: std::net::TcpListener, dials: mpsc::Sender<Dial>) -> io::Error {
    let listener = match listener.set_nonblocking(true).and(TcpListener::from_std(listener)) {
        Ok(listener) => listener,
        Err(error) => return error,
    };
    let mut connections = JoinSet::new();
    loop {
        if connections.len() >= CONNECTIONS_MAX {
            connections.join_next().await;
        }
        match listener.accept().await {
            Ok((browser, _)) => {
                connections
                    .spawn(panics::contain(TARGET, serve_connection(browser, dials.clone())));
            }
            Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => {}
            Err(error) => return error,
        }
    }
}

async fn serve_connection(browser: TcpStream, dials: mpsc::Sender<Dial>) -> Option<()> {
    let _ = browser.set_nodelay(true);
    let (tunnels, mut opened) = mpsc::channel(1);
    let service = service_fn(move |request| answer(request, dials.clone(), tunnels.clone()));
    let mut builder = server::conn::http1::Builder::new();
    builder.preserve_header_case(true).auto_date_header(false);
    let socket = SockRef::from(&browser).try_clone().ok()?;
    if builder.serve_connection(TokioIo::new(browser), service).with_upgrades().await.is_err() {
        return socket.set_linger(Some(Duration::ZERO)).ok();
    }
    drop(socket);
    let (upgrade, mut target) = opened.try_recv().ok()?;
    let mut browser = TokioIo::new(upgrade.await.ok()?);
    tokio::io::copy_bidirectional(&mut browser, &mut target).await.ok().map(drop)
}

async fn answer(
    request: Request<Incoming>,
    dials: mpsc::Sender<Dial>,
    tunnels: mpsc::Sender<(OnUpgrade, TcpConnection)>,
) -> io::Result<Response<Body>> {
    let host = request.uri().host().ok_or(io::ErrorKind::InvalidInput)?.to_ascii_lowercase();
    let is_tunnel = request.method() == Method::CONNECT;
    let needs_tls = match request.uri().scheme_str().map(str::to_ascii_lowercase).as_deref() {
        None if is_tunnel => false,
        Some("http" | "ws") if !is_tunnel => false,
        Some("https" | "wss") if !is_tunnel => true,
        _ => return Err(io::ErrorKind::InvalidInput.into()),
    };
    let port = request.uri().port_u16().unwrap_or(if needs_tls { 443 } else { 80 });
    let (answer, target) = oneshot::channel();
    let _ = dials.send(Dial { host, port, needs_tls, answer }).await;
    let target = target.await.map_err(io::Error::other)?;
    if !is_tunnel {
        return forward(request, target).await.map_err(io::Error::other);
    }
    let _ = tunnels.try_send((hyper::upgrade::on(request), target));
    Ok(Response::new(Either::Right(Empty::new())))
}

async fn forward(
    mut request: Request<Incoming>,
    target: TcpConnection,
) -> hyper::Result<Response<Body>> {
    let path = request.uri().path_and_query().cloned();
    *request.uri_mut() = path.unwrap_or(PathAndQuery::from_static("/")).into();
    request.headers_mut().remove("proxy-connection");
    let (mut sender, connection) = client::conn::http1::Builder::new()
        .preserve_header_case(true)
        .max_headers(HEADERS_MAX)
        .allow_spaces_after_header_name_in_responses(true)
        .allow_obsolete_multiline_headers_in_responses(true)
        .ignore_invalid_headers_in_responses(true)
        .handshake(TokioIo::new(target))
        .await?;
    // The task ends when the request and its response are dropped.
    tokio::spawn(panics::contain(TARGET, connection));
    Ok(sender.send_request(request).await?.map(Either::Left))
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    #[tokio::test]
    async fn scheme_chooses_the_port_and_tls_and_an_unknown_one_is_refused() {
        for (request, expected) in [
            ("GET http://shop.test/", Some((80, false))),
            ("GET https://shop.test/", Some((443, true))),
            ("GET HTTPS://shop.test:80/", Some((80, true))),
            ("GET WSS://shop.test/", Some((443, true))),
            ("CONNECT shop.test:443", Some((443, false))),
            ("CONNECT https://shop.test/", None),
            ("GET ftps://shop.test/", None),
            ("GET shop.test:443", None),
        ] {
            let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
            let address = listener.local_addr().expect("an address");
            let mut browser = TcpStream::connect(address).await.expect("connected");
            let (sender, mut dials) = mpsc::channel(1);

            let head = format!("{request} HTTP/1.1\r\nHost: shop.test\r\n\r\n");
            browser.write_all(head.as_bytes()).await.expect("sent");
            let dial = tokio::select! {
                error = serve(listener, sender) => panic!("{error}"),
                dial = dials.recv() => dial,
                _ = browser.read_u8() => None,
            };

            assert_eq!(dial.map(|dial| (dial.port, dial.needs_tls)), expected, "{request}");
        }
    }
}
