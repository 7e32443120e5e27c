//! Secrets and captured values reach their places, and no others.

use std::sync::atomic::{AtomicU32, Ordering};

use probity_prober::RunResult;
use probity_prober::policy::AddressPolicy;
use probity_proto::v1::Reason;
use probity_test_support::{Recorder, Response};

use crate::common::*;

const KEY: &str = "k3y &\"$1+0123456789";

async fn probe_with_secrets(spec: &str) -> RunResult {
    let dir = tempfile::tempdir().unwrap();
    for (name, text) in [("key", KEY), ("far", KEY), ("far.allow", "hosts: [far.test]")] {
        std::fs::write(dir.path().join(name), format!("{text}\n")).unwrap();
    }
    let result =
        probe_in(&context_with(AddressPolicy::Anywhere, Some(dir.path().into())), spec).await;
    assert!(!format!("{result:?}").contains("0123456789"), "{result:?}");
    result
}

#[tokio::test]
async fn secret_is_encoded_for_its_place_and_does_not_follow_a_redirect() {
    for (body, sent) in [
        ("json: {a: [{secretRef: key}]}", r#"{"a":["k3y &\"$1+0123456789"]}"#),
        (r#"body: '{"a": "$(secrets.key)"}'"#, r#"{"a": "k3y &\"$1+0123456789"}"#),
        ("form: {a: {secretRef: key}}", "a=k3y+%26%22%241%2B0123456789"),
    ] {
        let other = Recorder::answering(|_| Response::new(500, KEY));
        let next = format!("http://{}/", other.address);
        let site = Recorder::answering(move |_| Response::new(307, "").header("location", &next));

        probe_with_secrets(&format!(
            "targets: ['http://{}/?k=$(secrets.key)']\n\
             http: {{followRedirects: 1, headers: {{X-Key: {{secretRef: key}}}}, {body}}}",
            site.address
        ))
        .await;

        let (first, second) = (&site.requests()[0], &other.requests()[0]);
        assert_eq!(first.path, "/?k=k3y%20%26%22%241%2B0123456789");
        assert_eq!((first.header("x-key"), &*first.body), (KEY, sent.as_bytes()));
        assert_eq!((second.header("x-key"), second.body.len()), ("", 0));
    }
}

#[tokio::test]
async fn allow_file_holds_in_each_place() {
    let site = Recorder::start();
    for (scheme, fields) in [
        ("http", "http: {url: '$(target.address)/$(secrets.far)'}"),
        ("http", "http: {headers: {A: 'b $(secrets.far)'}}"),
        ("http", "http: {json: {secretRef: far}}"),
        ("http", "http: {auth: {basic: {username: {secretRef: far}, password: {secretRef: key}}}}"),
        ("tcp", "tcp: {send: {secretRef: far}}"),
        ("tcp", "tcp: {lines: [{send: {secretRef: far}}]}"),
        ("udp", "udp: {send: {secretRef: far}}"),
        ("grpc", "grpc: {metadata: {a: $(secrets.far)}}"),
        ("ws", "websocket: {headers: {a: $(secrets.far)}}"),
        ("ws", "websocket: {url: '$(target.address)/?k=$(secrets.far)'}"),
    ] {
        let result =
            probe_with_secrets(&format!("target: {scheme}://{}\n{fields}", site.address)).await;
        assert!(result.message.contains("may not be sent to this host"), "{fields}: {result:?}");
    }
}

#[tokio::test]
async fn dialogues_send_secrets() {
    let echo = serve(|mut stream, _| async move {
        let (mut from, mut to) = stream.split();
        let _ = tokio::io::copy(&mut from, &mut to).await;
    })
    .await;
    for steps in [
        r"dialogue: [{send: AUTH $(secrets.key)}, {expect: 'AUTH k3y &.\$1'}]",
        r"lines: [{send: a}, {expect: (a), send: $1 $(secrets.key)}, {expect: 'a k3y &.\$1'}]",
    ] {
        let result = probe_with_secrets(&format!("target: tcp://{echo}\ntcp: {{{steps}}}")).await;
        assert_reason(&result, Reason::Good);
    }
}

#[tokio::test]
async fn capture_from_a_later_header_works_in_assertions() {
    let site = Recorder::answering(|_| {
        let page = Response::new(200, r#"[{"id": "A+17"}]"#).header("set-cookie", "a=1");
        page.header("set-cookie", "id=A+17").header("set-cookie", "z=1")
    });
    for (expect, reason) in [
        ("body: [{notContains: $(captures.id)}]", Reason::BodyMismatch),
        ("body: [{matches: $(captures.id)}]", Reason::Good),
        ("body: [{jsonPath: '$[0].id', equals: $(captures.id)}]", Reason::Good),
        (r#"body: [{jsonPath: "$[?@.id=='$(captures.id)']", count: 1}]"#, Reason::Good),
        ("headers: [{name: set-cookie, equals: id=$(captures.id)}]", Reason::Good),
    ] {
        let first = "{capture: {id: {header: set-cookie, matches: 'id=(.*)'}}}";
        let requests = format!("[{first}, {{expect: {{{expect}}}}}]");
        let spec = format!("target: http://{}\nhttp: {{requests: {requests}}}", site.address);
        assert_eq!(probe(&spec).await.reason, reason, "{expect}");
    }
}

#[tokio::test]
async fn token_that_ends_early_is_replaced_within_the_run() {
    let calls = AtomicU32::new(0);
    let site = Recorder::answering(move |request| match request.path.as_str() {
        "/token" => Response::new(200, r#"{"access_token": "token"}"#),
        _ => Response::new(if calls.fetch_add(1, Ordering::Relaxed) == 1 { 401 } else { 200 }, ""),
    });
    let url = format!("http://{}", site.address);
    let oauth = format!("tokenUrl: '{url}/token', clientId: a, clientSecret: {{secretRef: key}}");
    let request = format!("{{auth: {{oauth2: {{{oauth}}}}}}}");

    let spec = format!("target: {url}\nhttp: {{requests: [{request}, {request}]}}");
    let result = probe_with_secrets(&spec).await;

    assert_reason(&result, Reason::Good);
    assert_eq!(site.count("/token"), 2);
}
