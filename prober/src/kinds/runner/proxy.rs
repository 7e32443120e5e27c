//! The HTTP proxy of one journey. It speaks with the browser, and asks `hosts` for each connection.
//!
//! HTTPS and WebSockets come as tunnels, so the proxy sees only their hosts. If a host cannot be
//! reached, the proxy resets the connection: a test would take an error page of the proxy for a
//! page of the site, and after an orderly close, the `fetch` of Node.js connects again forever.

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
use socket2::SockRef;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;

/// Limit for the connections of one journey. Further ones wait. Chromium has the same limit.
pub(super) const CONNECTIONS_MAX: usize = 256;
/// Browsers accept more headers than hyper's default of 100.
const HEADERS_MAX: usize = 1_000;

/// Asks for a connection. If `answer` is dropped, there is none.
pub(super) struct Dial {
    pub(super) host: String,
    pub(super) port: u16,
    pub(super) answer: oneshot::Sender<TcpStream>,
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
                connections.spawn(serve_connection(browser, dials.clone()));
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
    tunnels: mpsc::Sender<(OnUpgrade, TcpStream)>,
) -> io::Result<Response<Body>> {
    let host = request.uri().host().ok_or(io::ErrorKind::InvalidInput)?.to_ascii_lowercase();
    let port = request.uri().port_u16().unwrap_or(80);
    let (answer, target) = oneshot::channel();
    let _ = dials.send(Dial { host, port, answer }).await;
    let target = target.await.map_err(io::Error::other)?;
    if request.method() != Method::CONNECT {
        return forward(request, target).await.map_err(io::Error::other);
    }
    let _ = tunnels.try_send((hyper::upgrade::on(request), target));
    Ok(Response::new(Either::Right(Empty::new())))
}

async fn forward(
    mut request: Request<Incoming>,
    target: TcpStream,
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
    tokio::spawn(connection);
    Ok(sender.send_request(request).await?.map(Either::Left))
}
