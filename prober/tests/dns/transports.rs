//! Tests of DNS probes over UDP, TCP, TLS and HTTPS.

use std::net::SocketAddr;
use std::sync::Arc;

use hickory_proto::op::Message;
use probity_proto::v1::Reason;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::server::{
    AnswerFn, answer_stream, answer_to, encode, start_https2_server, start_udp_and_tcp_server,
    start_udp_server, zone_answer,
};
use crate::common::tls::Authority;
use crate::common::*;

#[tokio::test]
async fn truncated_answers_are_queried_again_over_tcp() {
    let cut = |q: &Message| {
        let mut answer = answer_to(q);
        answer.metadata.truncation = true;
        encode(&answer)
    };
    let server = start_udp_and_tcp_server(cut, |q| encode(&zone_answer(q))).await;
    let result =
        probe(&format!("target: {server}\ndns: {{name: shop.example, expect: {{minAnswers: 2}}}}"))
            .await;
    assert_reason(&result, Reason::Good);
    assert_eq!(
        (fact(&result, "dns.truncated"), phase_names(&result.phases)),
        ("true", vec!["resolve", "first_byte", "connect", "first_byte", "transfer"])
    );
    let tcp =
        probe(&format!("target: {server}\ndns: {{name: shop.example, transport: tcp}}")).await;
    assert_reason(&tcp, Reason::Good);
    assert_eq!(phase_names(&tcp.phases), ["resolve", "connect", "first_byte", "transfer"]);
    // Without a server on the TCP port, the run fails.
    let alone = start_udp_server(cut).await;
    assert_reason(
        &probe(&format!("target: {alone}\ndns: {{name: shop.example}}")).await,
        Reason::ConnectRefused,
    );
}

/// Returns the YAML of a DNS probe that asks `server` for `shop.example`. The probe trusts
/// certificates issued by `authority`.
fn spec(authority: &Authority, server: SocketAddr, transport: &str, more: &str) -> String {
    let ca: String = authority.pem().lines().map(|l| format!("      {l}\n")).collect();
    format!(
        "target: {server}\ndns:\n  name: shop.example\n  transport: {transport}\n  expect: \
         {{minAnswers: 2}}\n{more}  tls:\n    serverName: dns.example\n    ca: |\n{ca}"
    )
}

#[tokio::test]
async fn queries_work_over_tls() {
    let authority = Authority::new();
    let acceptor = authority.acceptor("dns.example", &[]);
    let answer_fn: AnswerFn = Arc::new(|q| encode(&zone_answer(q)));
    let tls = serve(move |stream, _| {
        let (acceptor, answer_fn) = (acceptor.clone(), answer_fn.clone());
        async move {
            let Ok(mut stream) = acceptor.accept(stream).await else { return };
            answer_stream(&mut stream, &answer_fn).await;
        }
    })
    .await;
    let result = probe(&spec(&authority, tls, "tls", "")).await;
    assert_reason(&result, Reason::Good);
    assert_eq!(
        phase_names(&result.phases),
        ["resolve", "connect", "tls", "first_byte", "transfer"]
    );
    assert_reason(
        &probe(&format!("target: {tls}\ndns: {{name: shop.example, transport: tls}}")).await,
        Reason::TlsUntrusted,
    );
}

/// Starts a server for DNS over HTTPS that supports only HTTP/1.1.
async fn start_https_server(authority: &Authority) -> SocketAddr {
    let acceptor = authority.acceptor("dns.example", &[]);
    serve(move |stream, _| {
        let acceptor = acceptor.clone();
        async move {
            let Ok(mut stream) = acceptor.accept(stream).await else { return };
            let mut request = Vec::new();
            let mut buffer = [0; 1_024];
            let body = loop {
                let Ok(n) = stream.read(&mut buffer).await else { return };
                request.extend_from_slice(&buffer[..n]);
                let Some(head) = request.windows(4).position(|w| w == b"\r\n\r\n") else {
                    continue;
                };
                // Wait for the body, which has at least a DNS header.
                if request.len() >= head + 4 + 12 {
                    break request.split_off(head + 4);
                }
            };
            let query = Message::from_vec(&body).expect("a query");
            assert_eq!(query.metadata.id, 0, "RFC 8484, section 4.1");
            let path_is_right = request.starts_with(b"POST /dns-query HTTP/1.1\r\n");
            let answer = zone_answer(&query).to_vec().expect("it encodes");
            let status = if path_is_right { "200 OK" } else { "404 Not Found" };
            let _ = stream
                .write_all(
                    format!(
                        "HTTP/1.1 {status}\r\ncontent-type: \
                    application/dns-message\r\ncontent-length: {}\r\n\r\n",
                        answer.len()
                    )
                    .as_bytes(),
                )
                .await;
            let _ = stream.write_all(&answer).await;
            let _ = stream.flush().await;
        }
    })
    .await
}

#[tokio::test]
async fn queries_work_over_https() {
    let authority = Authority::new();
    let https = start_https_server(&authority).await;
    let spec = |server: SocketAddr, more: &str| spec(&authority, server, "https", more);
    assert_reason(&probe(&spec(https, "")).await, Reason::Good);
    assert_reason(&probe(&spec(https, "  path: /other\n")).await, Reason::StatusMismatch);

    // HTTP/2 is used if the server offers it.
    let (https2, _) = start_https2_server(&authority, zone_answer).await;
    let result = probe(&spec(https2, "")).await;
    assert_reason(&result, Reason::Good);
    assert_eq!(fact(&result, "network.protocol.version"), "2");
    assert_eq!(phase_names(&result.phases), ["resolve", "connect", "tls", "request", "transfer"]);
    assert_reason(&probe(&spec(https2, "  path: /other\n")).await, Reason::StatusMismatch);
}

#[tokio::test]
async fn target_name_is_queried_through_the_resolver() {
    let server = start_udp_server(|q| encode(&zone_answer(q))).await;
    let result = probe(&format!(
        "target: shop.example\ndns: {{server: system, expect: \
        {{minAnswers: 2}}}}\nresolver: {{servers: ['{server}']}}"
    ))
    .await;
    assert_reason(&result, Reason::Good);
    assert_eq!(result.peer, server.to_string());
}
