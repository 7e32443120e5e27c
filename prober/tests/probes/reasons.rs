//! A run names the right culprit, and reports what all of its connections found.

use std::net::SocketAddr;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use probity_proto::v1::Reason;
use tokio::io::AsyncWriteExt;

use crate::common::tls::{Authority, acceptor};
use crate::common::*;

/// An answer that leaves the connection open.
const OPEN: &str = "HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n";

/// Starts a server that answers every request of a connection with `text`. Its certificate expires
/// after `valid_s` seconds, at the returned time.
async fn https_server(authority: &Authority, valid_s: u64, text: String) -> (SocketAddr, i64) {
    let end = SystemTime::now() + Duration::from_secs(valid_s);
    let acceptor = acceptor(authority.issue_with("127.0.0.1", |p| p.not_after = end.into()), &[]);
    let address = serve(move |stream, _| {
        let (acceptor, text) = (acceptor.clone(), text.clone());
        async move {
            let Ok(mut stream) = acceptor.accept(stream).await else { return };
            while !read_request(&mut stream).await.is_empty() {
                let _ = stream.write_all(text.as_bytes()).await;
            }
        }
    })
    .await;
    (address, end.duration_since(UNIX_EPOCH).expect("a time").as_secs() as i64)
}

fn spec(authority: &Authority, target: SocketAddr, options: &str) -> String {
    format!("target: https://{target}/\nhttp: {{tls: {{ca: {:?}}}, {options}}}", authority.pem())
}

#[tokio::test]
async fn the_certificate_that_expires_first_counts() {
    let authority = Authority::new();
    let (later, _) = https_server(&authority, 9_000, OPEN.into()).await;
    let moved = format!("HTTP/1.1 302 Found\r\nlocation: https://{later}/\r\n\r\n");
    let (redirecting, first_s) = https_server(&authority, 1_000, moved).await;
    let result = probe(&spec(&authority, redirecting, "followRedirects: 1")).await;
    assert_eq!((result.reason, result.certificate_expires_s), (Reason::Good, Some(first_s)));

    let (sooner, first_s) = https_server(&authority, 1_000, OPEN.into()).await;
    let requests = format!("requests: [{{url: 'https://{sooner}/'}}, {{url: 'https://{later}/'}}]");
    let (context, spec) =
        (context(), spec(&authority, sooner, &format!("reuse: true, {requests}")));
    for reused in ["false", "true"] {
        let result = probe_in(&context, &spec).await;
        assert_eq!(fact(&result, "http.connection.reused"), reused);
        assert_eq!((result.reason, result.certificate_expires_s), (Reason::Good, Some(first_s)));
    }
}

#[tokio::test]
async fn certificate_has_its_host_only_if_the_run_has_used_another_one() {
    let authority = Authority::new();
    let (server, _) = https_server(&authority, 1_000, OPEN.into()).await;
    let moved = format!("HTTP/1.1 302 Found\r\nlocation: https://{server}/\r\n\r\n");
    let shop = format!("http://shop.test:{}", answer(moved).await.port());
    let direct = spec(&authority, server, "followRedirects: 1");
    let redirected = direct.replace(&format!("https://{server}"), &shop);
    for (spec, host) in [(direct, ""), (redirected, "127.0.0.1")] {
        let result = probe(&format!("{spec}\nhosts: {{shop.test: 127.0.0.1}}")).await;

        assert_reason(&result, Reason::Good);
        assert_eq!(result.certificates[0].source, host);
    }
}

#[tokio::test]
async fn connection_is_not_reused_after_its_certificate_has_expired() {
    let authority = Authority::new();
    let (server, _) = https_server(&authority, 5, OPEN.into()).await;
    let (context, spec) = (context(), spec(&authority, server, "reuse: true"));
    assert_reason(&probe_in(&context, &spec).await, Reason::Good);
    tokio::time::sleep(Duration::from_secs(6)).await;
    assert_reason(&probe_in(&context, &spec).await, Reason::TlsExpired);
}

#[tokio::test]
async fn request_without_an_answer_has_no_status() {
    let (first, second) = (answer(ok("")).await, closed_port().await);
    let requests = format!("[{{url: 'http://{first}/'}}, {{url: 'http://{second}/'}}]");
    let result = probe(&format!("target: http://{first}/\nhttp: {{requests: {requests}}}")).await;
    assert_reason(&result, Reason::ConnectRefused);
    assert!(result.facts.iter().all(|(name, _)| *name != "http.response.status_code"));
}

#[tokio::test]
async fn error_page_of_a_proxy_is_not_an_answer_of_the_target() {
    for (head, plain, inverted) in [
        ("503 No\r\nX-Squid-Error: ERR_CONNECT_FAIL 111", Reason::ProxyError, Reason::ProxyError),
        ("502 No\r\nProxy-Status: a; error=dns_error", Reason::ProxyError, Reason::ProxyError),
        ("407 No", Reason::ProxyError, Reason::ProxyError),
        ("503 No\r\nProxy-Status: a", Reason::StatusMismatch, Reason::Reachable),
    ] {
        let proxy = answer(format!("HTTP/1.1 {head}\r\ncontent-length: 0\r\n\r\n")).await;
        let spec = format!("target: http://shop.test/\nhttp: {{proxy: {{url: 'http://{proxy}'}}}}");
        assert_reason(&probe(&spec).await, plain);
        assert_reason(&probe(&format!("{spec}\ninvert: true")).await, inverted);
    }
}

#[tokio::test]
async fn server_without_http2_does_not_cause_a_time_out() {
    let server = serve(|mut stream, _| async move {
        let _ = stream.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n").await;
    })
    .await;
    let grpc = format!("target: {server}\ngrpc: {{}}");
    for spec in [grpc, format!("target: http://{server}/\nhttp: {{version: '2'}}")] {
        for _ in 0..20 {
            let result = probe(&spec).await;
            let ended = [Reason::ProtocolError, Reason::ConnectionClosed, Reason::ConnectionReset];
            assert!(ended.contains(&result.reason), "{spec}: {result:?}");
        }
    }
}

#[tokio::test]
async fn time_out_shows_the_greeting_that_did_not_match() {
    let server = serve(|mut stream, _| async move {
        let _ = stream.write_all(b"554 go away\r\n").await;
        read_request(&mut stream).await;
    })
    .await;
    let result = probe(&format!("target: {server}\ntimeout: 1s\ntcp: {{expect: ^220}}")).await;
    assert_eq!(result.message, "no match within 1s: the server sent \"554 go away\"");
}
