//! HTTP/3 probes against real QUIC servers, correct ones and ones that misbehave.

mod certificates;
mod exchange;
mod failures;

use std::net::SocketAddr;

use bytes::{Buf, Bytes};
use h3::server::RequestStream;
use http::{Request, Response};
use probity_prober::RunResult;
use rustls::ServerConfig;

use crate::common::quic::quic;
use crate::common::tls::Authority;
use crate::common::*;

type Stream = RequestStream<h3_quinn::BidiStream<Bytes>, Bytes>;

/// Starts an HTTP/3 server. `handler` answers each request.
async fn start_h3_server<F, Fut>(config: ServerConfig, handler: F) -> SocketAddr
where
    F: Fn(Request<()>, Stream) -> Fut + Clone + Send + Sync + 'static,
    Fut: Future<Output = ()> + Send + 'static,
{
    quic(config, move |connection| {
        let handler = handler.clone();
        async move {
            let Ok(mut connection) =
                h3::server::Connection::new(h3_quinn::Connection::new(connection)).await
            else {
                return;
            };
            while let Ok(Some(incoming)) = connection.accept().await {
                let handler = handler.clone();
                tokio::spawn(async move {
                    if let Ok((request, stream)) = incoming.resolve_request().await {
                        handler(request, stream).await;
                    }
                });
            }
        }
    })
    .await
}

async fn send_answer(stream: &mut Stream, response: http::response::Builder, body: &str) {
    let _ = stream.send_response(response.body(()).expect("an answer")).await;
    let _ = stream.send_data(Bytes::copy_from_slice(body.as_bytes())).await;
}

/// Returns the request as the body of the answer. The path `/redirect` redirects to the URL in the
/// header `x-to`.
async fn echo(request: Request<()>, mut stream: Stream) {
    let mut body = Vec::new();
    while let Ok(Some(mut data)) = stream.recv_data().await {
        body.extend_from_slice(&data.copy_to_bytes(data.remaining()));
    }
    let path = request.uri().path();
    let target = request.headers().get("x-to").and_then(|v| v.to_str().ok()).unwrap_or("/end");
    if path == "/redirect" {
        send_answer(&mut stream, Response::builder().status(302).header("location", target), "")
            .await;
    } else {
        let headers: Vec<String> = request
            .headers()
            .iter()
            .map(|(n, v)| format!("{n}: {}\n", v.to_str().unwrap_or("?")))
            .collect();
        let text = format!(
            "{} {}\n{}\n{}",
            request.method(),
            request.uri(),
            headers.concat(),
            String::from_utf8_lossy(&body)
        );
        let response =
            Response::builder().header("content-length", text.len()).header("x-kind", "echo");
        // The answer to a HEAD request announces a body that does not follow.
        if request.method() == http::Method::HEAD {
            let _ = stream.send_response(response.body(()).expect("an answer")).await;
        } else {
            send_answer(&mut stream, response, &text).await;
        }
    }
    let _ = stream.finish().await;
}

/// The YAML of an HTTP/3 probe of `shop.test`.
fn spec(
    authority: &Authority,
    address: SocketAddr,
    path: &str,
    tls: &str,
    http: &str,
    more: &str,
) -> String {
    let ca = authority.pem().trim_end().replace('\n', "\n      ");
    let lines = |text: &str, indent: &str| {
        text.lines().map(|l| format!("{indent}{l}\n")).collect::<String>()
    };
    format!(
        "hosts: {{shop.test: 127.0.0.1}}\n{more}\nhttp:\n  version: 3\n  url: \
         https://shop.test:{}{path}\n  tls:\n    ca: |\n      {ca}\n{}{}",
        address.port(),
        lines(tls, "    "),
        lines(http, "  ")
    )
}

async fn run(authority: &Authority, address: SocketAddr, http: &str, more: &str) -> RunResult {
    let more =
        if more.contains("timeout") { more.to_owned() } else { format!("timeout: 10s\n{more}") };
    probe(&spec(authority, address, "/p", "", http, &more)).await
}
