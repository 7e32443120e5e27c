//! Expectations on the head and the body of an answer.

use probity_proto::v1::Reason;
use tokio::io::AsyncWriteExt;

use super::{assert_reasons, ok_with, start_server};
use crate::common::*;

/// The response body that the test server sends. The tests in this file match their `expect`
/// options against it.
const STATUS_BODY: &str =
    r#"{"status": "ok", "items": [{"price": 5}, {"price": 9}], "text": "abc"}"#;

/// Starts a server. Returns a function that takes expectations and builds the YAML of a probe for
/// that server.
async fn start_status_server() -> impl Fn(&str) -> String {
    let server =
        start_server(|_| ok_with(STATUS_BODY.as_bytes(), "x-a: one\r\nx-a: two\r\n")).await;
    move |expect| format!("target: http://{server}/\nhttp: {{expect: {{{expect}}}}}")
}

#[tokio::test]
async fn expectations_on_the_head_can_hold_and_fail() {
    let expect = start_status_server().await;
    let mut cases = Vec::new();
    for (good, bad, reason) in [
        ("status: [200-204]", "status: [204, 3xx]", Reason::StatusMismatch),
        (
            "headers: [{name: x-a, equals: two}]",
            "headers: [{name: x-a, equals: three}]",
            Reason::HeaderMismatch,
        ),
        (
            "headers: [{name: x-a, matches: ^t}]",
            "headers: [{name: x-a, matches: ^x}]",
            Reason::HeaderMismatch,
        ),
        (
            "headers: [{name: x-a, notMatches: ^x}]",
            "headers: [{name: x-a, notMatches: ^o}]",
            Reason::HeaderMismatch,
        ),
        (
            "headers: [{name: x-a, present: true}]",
            "headers: [{name: x-b, present: true}]",
            Reason::HeaderMismatch,
        ),
        (
            "headers: [{name: x-b, absent: true}]",
            "headers: [{name: x-a, absent: true}]",
            Reason::HeaderMismatch,
        ),
        ("version: ['1.1']", "version: ['2']", Reason::VersionMismatch),
    ] {
        cases.push((expect(good), Reason::Good));
        cases.push((expect(bad), reason));
    }
    // A server that supports only HTTP/1.0.
    let old = serve(|mut stream, _| async move {
        read_request(&mut stream).await;
        let _ = stream.write_all(b"HTTP/1.0 200 OK\r\n\r\nuntil it closes").await;
    })
    .await;
    let old_spec = |e: &str| format!("target: http://{old}/\nhttp: {{expect: {{{e}}}}}");
    cases.push((old_spec("version: ['1.0'], body: [{contains: closes}]"), Reason::Good));
    cases.push((old_spec("version: ['1.1', '2']"), Reason::VersionMismatch));
    assert_reasons(&cases).await;
}

#[tokio::test]
#[cfg_attr(not(feature = "json-schema"), ignore = "needs the feature json-schema")]
async fn expectations_on_the_body_can_hold_and_fail() {
    let expect = start_status_server().await;
    let mut cases = Vec::new();
    for (good, bad) in [
        ("body: [{contains: ok}]", "body: [{contains: no}]"),
        ("body: [{notContains: no}]", "body: [{notContains: ok}]"),
        ("body: [{matches: 'o.\"'}]", "body: [{matches: ^ok}]"),
        ("body: [{notMatches: ^ok}]", "body: [{notMatches: ok}]"),
        ("body: [{jsonPath: $.status, equals: ok}]", "body: [{jsonPath: $.status, equals: no}]"),
        (
            "body: [{jsonPath: '$.items[*].price', below: 10}]",
            "body: [{jsonPath: '$.items[*].price', atLeast: 6}]",
        ),
        (
            "body: [{jsonPath: '$.items[?@.price>5]', count: 1}]",
            "body: [{jsonPath: '$.items', count: 2}]",
        ),
        ("body: [{jsonPath: $.none, exists: false}]", "body: [{jsonPath: $.none, exists: true}]"),
        ("body: [{jsonPath: $.text, matches: ^a}]", "body: [{jsonPath: $.text, matches: ^b}]"),
        (
            "body: [{schema: {type: object, required: [status]}}]",
            "body: [{schema: {properties: {status: {type: integer}}}}]",
        ),
        ("size: {min: 10, max: 1KiB}", "size: {max: 10}"),
    ] {
        cases.push((expect(good), Reason::Good));
        cases.push((expect(bad), Reason::BodyMismatch));
    }
    let sha = ring::digest::digest(&ring::digest::SHA256, STATUS_BODY.as_bytes())
        .as_ref()
        .iter()
        .map(|b| format!("{b:02x}"))
        .collect::<String>();
    cases.push((expect(&format!("body: [{{sha256: {sha}}}]")), Reason::Good));
    cases.push((expect(&format!("body: [{{sha256: {}}}]", "0".repeat(64))), Reason::BodyMismatch));
    assert_reasons(&cases).await;
    let result = probe(&expect("body: [{schema: {properties: {status: {type: integer}}}}]")).await;
    assert!(result.message.contains("/status"), "the message lacks the path: {}", result.message);
}

#[tokio::test]
#[cfg_attr(not(feature = "json-schema"), ignore = "needs the feature json-schema")]
async fn large_bodies_are_checked_like_small_ones() {
    let a = start_server(|_| {
        let rows: Vec<String> =
            (0..20_000).map(|n| format!("{{\"id\": {n}, \"status\": \"ok\"}}")).collect();
        ok_with(format!("[{}]", rows.join(",")).as_bytes(), "")
    })
    .await;
    let expect = |body: &str| {
        format!("http:\n  url: http://{a}/\n  expect: {{body: [{body}]}}\ntimeout: 30s")
    };
    let cases = [
        (
            expect(
                "{jsonPath: '$[19999].status', equals: ok}, {schema: {type: array, items: \
                 {required: [id]}}}",
            ),
            Reason::Good,
        ),
        (
            expect("{schema: {type: array, items: {properties: {id: {maximum: 19998}}}}}"),
            Reason::BodyMismatch,
        ),
        (expect("{matches: '\"id\": 19999,'}"), Reason::Good),
        (expect("{notContains: '\"id\": 19999,'}"), Reason::BodyMismatch),
    ];
    assert_reasons(&cases).await;
}
