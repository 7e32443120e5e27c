//! The proxy of an HTTP fault. It forwards HTTP/1 requests, and disturbs those that match the
//! fault's method and path. Other protocols pass unchanged.

use std::io::{self, Error};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::combinators::BoxBody;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::client::conn::http1::SendRequest;
use hyper::header::{self, HeaderName, HeaderValue};
use hyper::service::service_fn;
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use probity_scenario::host::{HttpEffect, HttpFault};
use tokio::io::copy_bidirectional;
use tokio::net::TcpStream;
use tokio::sync::Mutex;

use super::counts::Counts;
use crate::netfilter::marked::connect;

/// How long to wait for a client's first bytes. A client that stays silent expects the server to
/// speak first, so it does not speak HTTP.
const FIRST_BYTES_TIMEOUT: Duration = Duration::from_secs(1);

type Body = BoxBody<Bytes, hyper::Error>;

/// Whether the client's first bytes look like an HTTP/1 method. HTTP/2 begins with `PRI` instead.
async fn speaks_http1(client: &TcpStream) -> bool {
    let mut first = [0; 4];
    let length = tokio::time::timeout(FIRST_BYTES_TIMEOUT, client.peek(&mut first)).await;
    let Ok(Ok(length @ 1..)) = length else { return false };
    first[..length].iter().all(|byte| byte.is_ascii_uppercase() || *byte == b' ')
        && !first.starts_with(b"PRI")
}

fn full(text: &str) -> Body {
    Full::new(Bytes::copy_from_slice(text.as_bytes())).map_err(|never| match never {}).boxed()
}

/// Serves one client until it closes the connection.
pub(crate) async fn serve(
    mut client: TcpStream,
    server: SocketAddr,
    fault: Arc<HttpFault>,
    counts: Arc<Counts>,
) -> io::Result<()> {
    let is_http = speaks_http1(&client).await;
    let mut upstream = connect(server).await?;
    if !is_http {
        counts.count(false);
        return copy_bidirectional(&mut client, &mut upstream).await.map(drop);
    }
    let (sender, connection) = hyper::client::conn::http1::Builder::new()
        .preserve_header_case(true)
        .handshake(TokioIo::new(upstream))
        .await
        .map_err(Error::other)?;
    tokio::spawn(connection.with_upgrades());
    let sender = Arc::new(Mutex::new(sender));
    let service = service_fn(move |request| {
        let (fault, counts) = (Arc::clone(&fault), Arc::clone(&counts));
        let sender = Arc::clone(&sender);
        async move { answer(request, &fault, &counts, &sender).await }
    });
    hyper::server::conn::http1::Builder::new()
        .preserve_header_case(true)
        .serve_connection(TokioIo::new(client), service)
        .with_upgrades()
        .await
        .map_err(Error::other)
}

async fn answer(
    request: Request<Incoming>,
    fault: &HttpFault,
    counts: &Counts,
    server: &Mutex<SendRequest<Incoming>>,
) -> hyper::Result<Response<Body>> {
    let is_chosen = fault.matches(request.method().as_str(), request.uri().path())
        && fault.ppm.is_none_or(|ppm| rand::random_range(0..1_000_000) < ppm);
    counts.count(is_chosen);
    if !is_chosen {
        return forward(request, server).await;
    }
    match &fault.effect {
        HttpEffect::Abort(status) => {
            let mut response = Response::new(full("injected by Probity\n"));
            *response.status_mut() = StatusCode::from_u16(*status).unwrap_or_default();
            Ok(response)
        }
        HttpEffect::Latency { delay_us } => {
            tokio::time::sleep(Duration::from_micros(*delay_us)).await;
            forward(request, server).await
        }
        HttpEffect::Body(body) => {
            let (parts, mut old) = forward(request, server).await?.into_parts();
            // The connection to the server can be reused only after the old body has been read.
            tokio::spawn(async move { while let Some(Ok(_)) = old.frame().await {} });
            let mut response = Response::from_parts(parts, full(body));
            for name in
                [header::CONTENT_LENGTH, header::TRANSFER_ENCODING, header::CONTENT_ENCODING]
            {
                response.headers_mut().remove(name);
            }
            Ok(response)
        }
        HttpEffect::Header(name, value) => {
            let mut response = forward(request, server).await?;
            // The parameter parser has already validated the name and the value.
            if let (Ok(name), Ok(value)) =
                (name.parse::<HeaderName>(), HeaderValue::from_bytes(value.as_bytes()))
            {
                response.headers_mut().insert(name, value);
            }
            Ok(response)
        }
    }
}

/// Sends a request to the server. After a protocol upgrade, such as to WebSocket, all further data
/// passes unchanged.
async fn forward(
    mut request: Request<Incoming>,
    server: &Mutex<SendRequest<Incoming>>,
) -> hyper::Result<Response<Body>> {
    let of_client = hyper::upgrade::on(&mut request);
    let mut sender = server.lock().await;
    sender.ready().await?;
    let mut response = sender.send_request(request).await?;
    if response.status() == StatusCode::SWITCHING_PROTOCOLS {
        let of_server = hyper::upgrade::on(&mut response);
        tokio::spawn(async move {
            if let (Ok(client), Ok(server)) = tokio::join!(of_client, of_server) {
                let (mut client, mut server) = (TokioIo::new(client), TokioIo::new(server));
                let _ = copy_bidirectional(&mut client, &mut server).await;
            }
        });
    }
    Ok(response.map(BodyExt::boxed))
}
