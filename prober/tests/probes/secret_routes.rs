//! A secret whose `.allow` file has routes leaves the prober only by those.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use probity_prober::ProbeContext;
use probity_prober::policy::AddressPolicy;
use probity_prober::second_look::look_once;
use probity_proto::secret_uses::SecretUses;
use probity_proto::v1::Reason;
use probity_rpc::allow_file::AllowFile;
use tempfile::TempDir;
use tokio::io::AsyncWriteExt;

use crate::common::tls::Authority;
use crate::common::*;

const KEY: &str = "k3y-0123456789";

fn with_allow_file(text: &str) -> (TempDir, ProbeContext) {
    let dir = tempfile::tempdir().expect("a directory");
    std::fs::write(dir.path().join("key"), KEY).expect("a file");
    std::fs::write(dir.path().join("key.allow"), text).expect("a file");
    let context = context_with(AddressPolicy::Anywhere, Some(dir.path().to_owned()));
    (dir, context)
}

/// Starts a server that keeps its requests, and returns a token with this status.
async fn recording(status: u16) -> (SocketAddr, Arc<Mutex<Vec<String>>>) {
    let requests = Arc::new(Mutex::new(Vec::new()));
    let all = requests.clone();
    let address = serve(move |mut stream, _| {
        let all = all.clone();
        async move {
            let request = read_request(&mut stream).await;
            all.lock().expect("a lock").push(request);
            let response = ok(r#"{"access_token": "t0ken-123", "expires_in": 3600}"#);
            let response = response.replacen("200", &status.to_string(), 1);
            let _ = stream.write_all(response.as_bytes()).await;
        }
    })
    .await;
    (address, requests)
}

#[tokio::test]
async fn secret_is_not_sent_by_another_route() {
    let (server, requests) = recording(200).await;
    let (_dir, context) = with_allow_file("hosts: [localhost]\n#!route localhost");
    let ca = format!("{:?}", Authority::new().pem());
    let http = |more: &str| format!("http: {{url: 'https://@/?$(secrets.key)', {more}}}");
    for (spec, lacks) in [
        ("target: http://@/?$(secrets.key)".to_owned(), "plaintext"),
        (http("") + "\nhosts: {localhost: 127.0.0.1}", "hosts=localhost:127.0.0.1"),
        (http("") + "\nresolver: {servers: ['127.0.0.1:9']}", "resolver=udp://127.0.0.1:9"),
        (http("proxy: {url: 'http://@'}"), "proxy=http://localhost"),
        (http("tls: {skipVerify: true}"), "skipVerify"),
        (http("tls: {serverName: b.test}"), "serverName=b.test"),
        (http(&format!("tls: {{ca: {ca}}}")), "ca="),
        (http("headers: {host: b.test}"), "hostHeader=b.test"),
        ("websocket: {url: 'ws://@/', headers: {a: {secretRef: key}}}".to_owned(), "plaintext"),
        ("grpc: {address: '@', metadata: {a: {secretRef: key}}}".to_owned(), "plaintext"),
        ("udp: {address: '@', send: $(secrets.key), expect: a}".to_owned(), "plaintext"),
        (
            "tcp: {address: '@', dialogue: [{send: $(secrets.key)}, {startTls: true}]}".to_owned(),
            "plaintext",
        ),
    ] {
        let spec = spec.replace('@', &format!("localhost:{}", server.port()));

        let result = probe_in(&context, &spec).await;

        assert_eq!(result.reason, Reason::SecretMissing, "{spec}\n{result:#?}");
        let line = format!("`#!route localhost:{} {lacks}", server.port());
        assert!(result.message.contains(&line), "{spec}\n{}", result.message);
    }
    let requests = requests.lock().expect("a lock");
    assert!(!requests.concat().contains(KEY), "{requests:?}");
}

#[tokio::test]
async fn file_that_is_written_for_a_check_permits_it() {
    let (server, _) = recording(200).await;
    let spec = format!(
        "hosts: {{a.test: 127.0.0.1}}\nhttp: {{url: 'http://b.test/', proxy: {{url: \
         'http://a.test:{}', username: me, password: {{secretRef: key}}}}, bodyFile: \
         {{secretRef: key}}}}",
        server.port()
    );
    let to = &SecretUses::of_check(&check(&spec)).0["key"];
    let (_dir, context) = with_allow_file(&AllowFile::text(&["shop".to_owned()], to));

    assert_reason(&probe_of(&context, "shop", &spec).await, Reason::Good);
}

#[tokio::test]
async fn cached_token_and_captured_value_keep_the_route_of_their_secret() {
    let (permitted, _) = recording(200).await;
    let (other, requests) = recording(200).await;
    let (_dir, context) = with_allow_file(&format!("#!route {permitted} plaintext"));
    let with_token = format!(
        "http: {{url: 'http://@/', auth: {{oauth2: {{tokenUrl: 'http://{permitted}/', clientId: \
         me, clientSecret: {{secretRef: key}}}}}}}}"
    );
    let with_capture = format!(
        "http: {{requests: [{{name: a, url: 'http://{permitted}/?$(secrets.key)', capture: {{t: \
         {{jsonPath: $.access_token}}}}}}, {{name: b, url: 'http://@/?$(captures.t)'}}]}}"
    );
    for spec in [with_token, with_capture] {
        for (target, reason) in [(permitted, Reason::Good), (other, Reason::SecretMissing)] {
            let result = probe_in(&context, &spec.replace('@', &target.to_string())).await;

            assert_reason(&result, reason);
        }
    }
    assert_eq!(*requests.lock().expect("a lock"), [""; 0]);
}

#[tokio::test]
async fn value_that_a_later_request_captures_keeps_the_route_or_returns_to_its_source() {
    let (permitted, _) = recording(200).await;
    let (other, _) = recording(200).await;
    let (_dir, context) = with_allow_file(&format!("#!route {permitted} plaintext"));
    for (source, target, reason) in [
        (permitted, permitted, Reason::Good),
        (permitted, other, Reason::SecretMissing),
        (other, other, Reason::Good),
    ] {
        let spec = format!(
            "http: {{requests: [{{url: 'http://{permitted}/?$(secrets.key)'}}, {{url: \
             'http://{source}/', capture: {{t: {{jsonPath: $.access_token}}}}}}, {{url: \
             'http://{target}/?$(captures.t)'}}]}}"
        );

        assert_reason(&probe_in(&context, &spec).await, reason);
    }
}

#[tokio::test]
async fn value_that_is_captured_after_a_secret_does_not_follow_a_redirect() {
    for (query, expected) in [("$(secrets.key)", 0), ("public", 2)] {
        let (login, _) = recording(200).await;
        let (other, requests) = recording(200).await;
        let moved = format!("HTTP/1.1 307 X\r\nlocation: http://{other}/\r\n\r\n");
        let api = answer(moved).await;
        let (_dir, context) = with_allow_file("#!route 127.0.0.1 plaintext");
        let spec = format!(
            "http: {{requests: [{{url: 'http://{login}/?{query}', capture: {{t: {{jsonPath: \
             $.access_token}}}}}}, {{url: 'http://{api}/', method: POST, followRedirects: 1, \
             headers: {{X-Visit: $(captures.t)}}, body: $(captures.t)}}]}}"
        );

        assert_reason(&probe_in(&context, &spec).await, Reason::Good);

        let received = requests.lock().expect("a lock").concat();
        assert!(received.starts_with("POST"), "{received}");
        assert_eq!(received.matches("t0ken-123").count(), expected, "{received}");
    }
}

#[tokio::test]
async fn second_look_tries_each_address_with_the_route_of_its_run() {
    let count_requests = async |allow: &str| {
        let (server, requests) = recording(502).await;
        let (_dir, context) = with_allow_file(allow);
        let spec = format!("target: http://localhost:{}/?$(secrets.key)", server.port());
        let run = probe_in(&context, &spec).await;
        look_once(&context, &check(&spec), &run).await;
        requests.lock().expect("a lock").iter().filter(|request| request.contains(KEY)).count()
    };

    let (limited, unlimited) =
        tokio::join!(count_requests("#!route localhost plaintext"), count_requests("{}"));

    assert_eq!(limited, unlimited);
}
