//! Tests HTTP/3 probes: sending requests, checking responses, following redirects and reusing
//! connections.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use http::{Request, Response};
use probity_prober::policy::AddressPolicy;
use probity_proto::v1::Reason;
use tokio::net::UdpSocket;

use super::{Stream, echo, run, spec, start_h3_server};
use crate::common::quic::{quic, tls};
use crate::common::tls::Authority;
use crate::common::*;

#[tokio::test]
async fn requests_and_expectations_work_over_http3() {
    let authority = Authority::new();
    let a = start_h3_server(tls(authority.issue("shop.test"), b"h3"), echo).await;
    let good = run(
        &authority,
        a,
        "expect: {version: ['3'], headers: [{name: x-kind, equals: \
        echo}], body: [{contains: 'GET https://shop.test'}, {contains: 'user-agent: probity/'}]}",
        "",
    )
    .await;
    assert_reason(&good, Reason::Good);
    assert_eq!(
        phase_names(&good.phases),
        ["resolve", "connect", "tls", "request", "first_byte", "transfer"]
    );
    assert_eq!(good.peer, a.to_string());
    for (name, value) in [
        ("network.protocol.version", "3"),
        ("network.transport", "quic"),
        ("network.type", "ipv4"),
        ("tls.protocol.version", "1.3"),
        ("http.response.status_code", "200"),
    ] {
        assert_eq!(fact(&good, name), value, "{name}: {good:#?}");
    }
    assert!(!fact(&good, "tls.server.not_after").is_empty(), "{good:#?}");
    let cases = [
        (
            "method: PUT\nbody: 'a b'\nexpect: {body: [{contains: 'PUT '}, {contains: \
             'content-length: 3'}, {contains: 'a b'}]}",
            Reason::Good,
        ),
        (
            "json: {n: 1}\nexpect: {body: [{contains: 'application/json'}, {contains: \
             '{\"n\":1}'}]}",
            Reason::Good,
        ),
        (
            "headers: {Host: other.test, Connection: close}\nexpect: {body: [{contains: \
             'https://other.test/p'}]}",
            Reason::Good,
        ),
        ("method: HEAD\nmaxBodyBytes: 1", Reason::Good),
        ("maxBodyBytes: 10", Reason::BodyTooLarge),
        ("expect: {status: [404]}", Reason::StatusMismatch),
        ("expect: {version: ['2']}", Reason::VersionMismatch),
        ("expect: {body: [{contains: nowhere}]}", Reason::BodyMismatch),
        ("expect: {headers: [{name: x-kind, equals: other}]}", Reason::HeaderMismatch),
    ];
    for (http, reason) in cases {
        let result = run(&authority, a, http, "").await;
        assert_eq!(result.reason, reason, "{http}\n{result:#?}");
    }
    // Request and answer have bodies of many frames.
    let long = "x".repeat(300_000);
    let result = run(
        &authority,
        a,
        &format!(
            "body: {long}\nexpect: {{size: {{min: 300KB}}, body: [{{matches: 'x{{900}}$'}}]}}"
        ),
        "",
    )
    .await;
    assert_reason(&result, Reason::Good);
}

#[tokio::test]
async fn empty_frames_and_trailers_do_not_change_the_body() {
    let authority = Authority::new();
    let body = |body: &'static [&'static str]| {
        move |_: Request<()>, mut stream: Stream| async move {
            let _ = stream.send_response(Response::new(())).await;
            for part in body {
                let _ = stream.send_data(Bytes::from_static(part.as_bytes())).await;
            }
            let mut trailers = http::HeaderMap::new();
            trailers.insert("x-sum", "1".parse().expect("a value"));
            let _ = stream.send_trailers(trailers).await;
            let _ = stream.finish().await;
        }
    };
    // An empty frame does not end a body, wherever it appears.
    for parts in [&["a", "", "b"][..], &["", "", "ab"], &["ab", ""], &["ab"]] {
        let server = start_h3_server(tls(authority.issue("shop.test"), b"h3"), body(parts)).await;
        let result = run(
            &authority,
            server,
            "expect: {size: {min: 2, max: 2}, body: [{matches: '^ab$'}]}",
            "",
        )
        .await;
        assert_reason(&result, Reason::Good);
    }
}

#[tokio::test]
async fn redirects_follow_limits_and_address_policy() {
    let authority = Authority::new();
    let a = start_h3_server(tls(authority.issue("shop.test"), b"h3"), echo).await;
    let follow = |to: &str| {
        spec(
            &authority,
            a,
            "/redirect",
            "",
            &format!("followRedirects: 3\nheaders: {{X-To: '{to}'}}"),
            "timeout: 10s",
        )
    };
    let result = probe(&follow("/end")).await;
    assert_reason(&result, Reason::Good);
    assert_eq!(fact(&result, "http.redirects"), "1");
    assert_reason(&probe(&follow("/redirect")).await, Reason::RedirectLoop);
    assert_reason(&probe(&follow("http://shop.test/")).await, Reason::VersionMismatch);
    let strict = context_with(AddressPolicy::Remote, None);
    assert_reason(&probe_in(&strict, &follow("/end")).await, Reason::AddressForbidden);
}

#[tokio::test]
async fn connections_are_reused_when_configured() {
    let authority = Authority::new();
    let count = Arc::new(AtomicUsize::new(0));
    let counter = count.clone();
    let a = quic(tls(authority.issue("shop.test"), b"h3"), move |connection| {
        counter.fetch_add(1, Ordering::Relaxed);
        async move {
            let Ok(mut server) =
                h3::server::Connection::new(h3_quinn::Connection::new(connection.clone())).await
            else {
                return;
            };
            while let Ok(Some(incoming)) = server.accept().await {
                let Ok((request, stream)) = incoming.resolve_request().await else { return };
                let last = request.uri().path() == "/last";
                echo(request, stream).await;
                if last {
                    // Wait until the client has read the answer.
                    tokio::time::sleep(Duration::from_millis(300)).await;
                    connection.close(0x100u32.into(), b"");
                }
            }
        }
    })
    .await;
    let context = context();
    let ask = |path: &str| spec(&authority, a, path, "", "reuse: true", "timeout: 10s");
    let first = probe_in(&context, &ask("/")).await;
    assert_reason(&first, Reason::Good);
    assert_eq!(fact(&first, "http.connection.reused"), "false");
    let second = probe_in(&context, &ask("/last")).await;
    assert_reason(&second, Reason::Good);
    assert_eq!(fact(&second, "http.connection.reused"), "true");
    assert_eq!(phase_names(&second.phases), ["request", "first_byte", "transfer"]);
    tokio::time::sleep(Duration::from_millis(800)).await;
    let third = probe_in(&context, &ask("/")).await;
    assert_reason(&third, Reason::Good);
    assert_eq!(fact(&third, "http.connection.reused"), "false");
    assert_eq!(count.load(Ordering::Relaxed), 2);
}

#[tokio::test]
async fn request_on_a_closed_connection_is_repeated_only_if_safe() {
    let authority = Authority::new();
    let closing = quic(tls(authority.issue("shop.test"), b"h3"), |connection| async move {
        let Ok(mut server) =
            h3::server::Connection::new(h3_quinn::Connection::new(connection.clone())).await
        else {
            return;
        };
        let Ok(Some(first)) = server.accept().await else { return };
        let Ok((request, stream)) = first.resolve_request().await else { return };
        echo(request, stream).await;
        if let Ok(Some(second)) = server.accept().await {
            drop(second.resolve_request().await);
            connection.close(0x100u32.into(), b"");
        }
    })
    .await;
    let context = context();
    let ask = |method: &str| {
        spec(
            &authority,
            closing,
            "/",
            "",
            &format!("reuse: true\nmethod: {method}"),
            "timeout: 10s",
        )
    };
    assert_reason(&probe_in(&context, &ask("GET")).await, Reason::Good);
    let again = probe_in(&context, &ask("GET")).await;
    assert_reason(&again, Reason::Good);
    assert_eq!(
        (fact(&again, "http.connection.reused"), fact(&again, "http.connection.retried")),
        ("false", "connection_closed")
    );
    // A POST is not repeated, because it could take effect twice.
    let posted = probe_in(&context, &ask("POST")).await;
    assert!(
        matches!(posted.reason, Reason::ConnectionClosed | Reason::ConnectionReset),
        "{posted:#?}"
    );
}

#[tokio::test]
async fn source_and_address_options_apply_to_quic() {
    let authority = Authority::new();
    let a = start_h3_server(tls(authority.issue("shop.test"), b"h3"), echo).await;
    let from = run(&authority, a, "", "source: {address: 127.0.0.9}").await;
    assert_reason(&from, Reason::Good);
    assert_reason(&run(&authority, a, "", "source: {interface: lo}").await, Reason::Good);
    assert_reason(
        &run(&authority, a, "", "source: {address: 192.0.2.1}").await,
        Reason::ProberError,
    );
    // The first address is silent, so the second one is tried after the delay.
    let local = start_h3_server(tls(authority.issue("localhost"), b"h3"), echo).await;
    let _silent = UdpSocket::bind(("::1", local.port())).await.expect("a free port");
    let localhost_spec = |more: &str| {
        spec(&authority, local, "/", "", "", more).replace("https://shop.test", "https://localhost")
    };
    let result = probe(&localhost_spec("timeout: 10s\nattemptDelay: 120ms")).await;
    assert_reason(&result, Reason::Good);
    assert_eq!(result.peer, local.to_string());
    assert!(result.duration.as_millis() >= 120, "IPv4 was tried before the delay: {result:?}");
    assert_reason(
        &probe(&localhost_spec("timeout: 300ms\nfamily: 6")).await,
        Reason::ConnectTimeout,
    );
}
