//! What a stand-in answers in each protocol and mode. The wrong answers avoid words that probes
//! often look for in good ones, such as "ok", "up" and "Welcome".

use std::convert::Infallible;
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr};
use std::time::Duration;

use bytes::Bytes;
use futures_util::SinkExt;
use hickory_proto::op::{Message, ResponseCode};
use hickory_proto::rr::{RData, Record, RecordType};
use http::header::{CONTENT_TYPE, LOCATION};
use http::{HeaderMap, HeaderValue, Method, Request, Response};
use http_body_util::combinators::BoxBody;
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper::server::conn::{http1, http2};
use hyper_util::rt::{TokioExecutor, TokioIo};
use probity_proto::drill_mode::SLOW_US;
use probity_proto::v1::DrillMode;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use crate::kinds::Protocol;

/// More than the body of any probe's request.
const REQUEST_BYTES_MAX: usize = 4 << 20;
const LOGIN_PATH: &str = "/login?from=drill";
/// Addresses for documentation (RFC 5737, RFC 3849). They only appear in DNS answers.
const WRONG_V4: Ipv4Addr = Ipv4Addr::new(203, 0, 113, 254);
const WRONG_V6: Ipv6Addr = Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 0xbad);
/// A gRPC frame with a `HealthCheckResponse` that says SERVING.
const GRPC_SERVING: &[u8] = &[0, 0, 0, 0, 2, 8, 1];

/// A connection with or without TLS.
pub(super) trait Wire: AsyncRead + AsyncWrite + Unpin + Send {}
impl<T: AsyncRead + AsyncWrite + Unpin + Send> Wire for T {}

type Answer = io::Result<Response<BoxBody<Bytes, Infallible>>>;
type Handler = fn(DrillMode, &Request<Bytes>) -> Answer;

/// Waits before an answer, if the mode is the slow one.
pub(super) async fn delay(mode: DrillMode) {
    if mode == DrillMode::Slow {
        tokio::time::sleep(Duration::from_micros(SLOW_US)).await;
    }
}

/// Plays the server's side of one connection.
pub(super) async fn converse(
    wire: &mut dyn Wire,
    protocol: Protocol,
    mode: DrillMode,
    is_http2: bool,
) -> io::Result<()> {
    match protocol {
        Protocol::Http | Protocol::Http2 => serve_http(wire, page, mode, is_http2).await,
        Protocol::Grpc => serve_http(wire, health, mode, is_http2).await,
        Protocol::DnsOverHttps => serve_http(wire, dns_over_https, mode, is_http2).await,
        Protocol::DnsOverTcp => {
            let mut query = vec![0; wire.read_u16().await?.into()];
            wire.read_exact(&mut query).await?;
            delay(mode).await;
            let answer = dns(mode, &query)?;
            wire.write_u16(answer.len() as u16).await?;
            wire.write_all(&answer).await?;
            wire.flush().await
        }
        Protocol::WebSocket => {
            delay(mode).await;
            let mut socket =
                tokio_tungstenite::accept_async(wire).await.map_err(io::Error::other)?;
            socket.send(line(mode).into()).await.map_err(io::Error::other)?;
            socket.close(None).await.map_err(io::Error::other)
        }
        Protocol::Line => {
            delay(mode).await;
            wire.write_all(line(mode).as_bytes()).await?;
            wire.shutdown().await
        }
        Protocol::Silence | Protocol::Datagram | Protocol::DnsOverUdp | Protocol::Ping => Ok(()),
    }
}

/// The answer in a protocol that the stand-in does not know.
pub(super) fn line(mode: DrillMode) -> &'static str {
    match mode {
        DrillMode::WrongBody => "ERROR internal error\r\n",
        DrillMode::EmptyBody => "",
        _ => "\r\n",
    }
}

/// The answer to a DNS query.
pub(super) fn dns(mode: DrillMode, query: &[u8]) -> io::Result<Vec<u8>> {
    let query = Message::from_vec(query).map_err(io::Error::other)?;
    let mut answer = Message::response(query.metadata.id, query.metadata.op_code);
    answer.metadata.recursion_desired = query.metadata.recursion_desired;
    answer.metadata.recursion_available = true;
    if mode == DrillMode::DnsFailure {
        answer.metadata.response_code = ResponseCode::ServFail;
    }
    if let Some(question) = query.queries.first() {
        answer.add_query(question.clone());
        if mode == DrillMode::WrongAddress {
            let is_v6 = question.query_type() == RecordType::AAAA;
            let data = if is_v6 { RData::AAAA(WRONG_V6.into()) } else { RData::A(WRONG_V4.into()) };
            answer.add_answer(Record::from_rdata(question.name().clone(), 300, data));
        }
    }
    answer.to_vec().map_err(io::Error::other)
}

async fn serve_http(
    wire: &mut dyn Wire,
    handler: Handler,
    mode: DrillMode,
    is_http2: bool,
) -> io::Result<()> {
    let service = hyper::service::service_fn(move |request: Request<Incoming>| async move {
        let (head, body) = request.into_parts();
        let body =
            Limited::new(body, REQUEST_BYTES_MAX).collect().await.map_err(io::Error::other)?;
        delay(mode).await;
        handler(mode, &Request::from_parts(head, body.to_bytes()))
    });
    let wire = TokioIo::new(wire);
    let served = if is_http2 {
        http2::Builder::new(TokioExecutor::new()).serve_connection(wire, service).await
    } else {
        http1::Builder::new().serve_connection(wire, service).await
    };
    served.map_err(io::Error::other)
}

fn page(mode: DrillMode, request: &Request<Bytes>) -> Answer {
    let html = |title: &str, text: &str| {
        format!(
            "<!DOCTYPE html>\n<html><head><title>{title}</title></head>\n\
             <body>{text}</body></html>\n"
        )
    };
    let error = || html("Error", "<h1>Internal Server Error</h1>An error occurred.");
    let is_login = request.uri().path_and_query().is_some_and(|path| path == LOGIN_PATH);
    let head = Response::builder().header(CONTENT_TYPE, "text/html; charset=utf-8");
    let (head, mut body) = match mode {
        DrillMode::PartialErrors => (head.status(500), error()),
        DrillMode::WrongBody => (head, error()),
        DrillMode::LoginRedirect if is_login => {
            (head, html("Login", "<form>Sign in <input type=\"password\"></form>"))
        }
        DrillMode::LoginRedirect => (head.status(302).header(LOCATION, LOGIN_PATH), String::new()),
        DrillMode::WrongAddress => (head, html("Another site", "No site has this name here.")),
        _ => (head, String::new()),
    };
    let head = head.header(http::header::CONTENT_LENGTH, body.len());
    if request.method() == Method::HEAD {
        body.clear();
    }
    head.body(Full::from(body).boxed()).map_err(io::Error::other)
}

fn health(mode: DrillMode, _: &Request<Bytes>) -> Answer {
    // 14 is UNAVAILABLE.
    let (code, body) =
        if mode == DrillMode::PartialErrors { (14, &[][..]) } else { (0, GRPC_SERVING) };
    let mut trailers = HeaderMap::new();
    trailers.insert("grpc-status", HeaderValue::from(code));
    let body = Full::from(body).with_trailers(std::future::ready(Some(Ok(trailers))));
    let head = Response::builder().header(CONTENT_TYPE, "application/grpc");
    head.body(body.boxed()).map_err(io::Error::other)
}

fn dns_over_https(mode: DrillMode, request: &Request<Bytes>) -> Answer {
    let head = Response::builder().header(CONTENT_TYPE, "application/dns-message");
    head.body(Full::from(dns(mode, request.body())?).boxed()).map_err(io::Error::other)
}
