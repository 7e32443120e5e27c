//! HTTP probes. This file has the servers that several tests use.

mod compression;
mod connections;
mod error_pages;
mod expectations;
mod inserted_values;
mod logins;
mod odd_answers;
mod page_text;
mod proxies;
mod redirects;
mod requests;
mod secrets;
mod sequences;

use std::net::SocketAddr;
use std::sync::Arc;

use probity_proto::v1::Reason;
use tokio::io::AsyncWriteExt;

use crate::common::*;

/// Starts a server that answers with `handler`, which gets the text of each request. It keeps
/// connections open until the client closes them.
async fn start_server(handler: impl Fn(&str) -> Vec<u8> + Send + Sync + 'static) -> SocketAddr {
    let handler = Arc::new(handler);
    serve(move |mut stream, _| {
        let handler = handler.clone();
        async move {
            loop {
                let request = read_request(&mut stream).await;
                if request.is_empty() || stream.write_all(&handler(&request)).await.is_err() {
                    return;
                }
                if request.to_ascii_lowercase().contains("connection: close") {
                    let _ = stream.shutdown().await;
                    return;
                }
            }
        }
    })
    .await
}

/// Starts a server that returns each request as the body of its answer.
async fn start_echo_server() -> SocketAddr {
    start_server(|request| ok_with(request.as_bytes(), "")).await
}

/// An answer with status 200. Each of the additional headers must end with a line break.
fn ok_with(body: &[u8], headers: &str) -> Vec<u8> {
    [format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n{headers}\r\n", body.len()).as_bytes(), body]
        .concat()
}

fn empty_answer(line: &str, headers: &str) -> Vec<u8> {
    format!("HTTP/1.1 {line}\r\ncontent-length: 0\r\n{headers}\r\n").into_bytes()
}

async fn assert_reasons(cases: &[(String, Reason)]) {
    let context = context();
    for (spec, reason) in cases {
        let result = probe_in(&context, spec).await;
        assert_eq!(result.reason, *reason, "{spec}\n{result:#?}");
    }
}

fn spec_expecting_body(address: SocketAddr, http: &str, contains: &[&str]) -> String {
    let asserts: Vec<String> = contains.iter().map(|c| format!("{{contains: {c:?}}}")).collect();
    format!(
        "http:\n  url: http://{address}/p\n{}  expect: {{body: [{}]}}",
        http.lines().map(|l| format!("  {l}\n")).collect::<String>(),
        asserts.join(", ")
    )
}
