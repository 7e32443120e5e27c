//! The result of a run never contains a secret, whatever the target sends back.

use std::net::SocketAddr;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use probity_prober::{ProbeContext, RunResult};
use probity_proto::v1::Reason;
use tokio::io::AsyncWriteExt;

use crate::common::*;

const SECRET: &str = "s3cr3t\"value/with+more=than&80-characters-so-that-every-message-\
    that-shows-a-part-of-it-cuts-it-in-the-middle";
/// A result must not contain this many consecutive bytes of the secret.
const PART: usize = 8;

fn with_secret() -> (ProbeContext, tempfile::TempDir) {
    let secrets = tempfile::tempdir().expect("a directory");
    std::fs::write(secrets.path().join("s"), SECRET).expect("a file");
    let policy = probity_prober::policy::AddressPolicy::Anywhere;
    (context_with(policy, Some(secrets.path().to_owned())), secrets)
}

#[track_caller]
fn assert_hidden(what: &str, result: &RunResult, secrets: &[&str]) {
    let shown = format!("{result:?}");
    for secret in secrets {
        let parts = secret.as_bytes().windows(PART).filter_map(|w| std::str::from_utf8(w).ok());
        for part in parts.filter(|p| !p.contains(['"', '\\'])) {
            assert!(!shown.contains(part), "{what}: {part:?} is shown: {result:#?}");
        }
    }
    assert!(result.message.contains("[secret]"), "{what}: {result:#?}");
}

/// Percent-encodes every byte, including letters and digits.
fn escape_all(text: &str) -> String {
    text.bytes().map(|byte| format!("%{byte:02X}")).collect()
}

/// A server that sends the credentials of a request back: in three headers, in a JSON body, and in
/// a redirect.
async fn echo() -> SocketAddr {
    serve(|mut stream, _| async move {
        let request = read_request(&mut stream).await;
        let value = request
            .lines()
            .find_map(|l| l.strip_prefix("Authorization: "))
            .unwrap_or_default()
            .to_owned();
        let bare = value.split_once(' ').map_or("", |(_, v)| v);
        let document = serde_json::json!({"you": value}).to_string();
        let escaped = escape_all(bare);
        let answer = format!(
            "HTTP/1.1 302 Found\r\nx-echo: {value}\r\nx-packed: {}\r\nx-escaped: \
             {escaped}\r\nlocation: ftp://x/?t={}\r\ncontent-length: {}\r\nconnection: \
             close\r\n\r\n{document}",
            STANDARD.encode(format!("?{bare}")),
            bare.replace('"', "%22"),
            document.len()
        );
        let _ = stream.write_all(answer.as_bytes()).await;
        let _ = stream.shutdown().await;
    })
    .await
}

#[tokio::test]
async fn secret_that_the_target_sends_back_is_hidden() {
    let address = echo().await;
    let (context, _dir) = with_secret();
    let bearer = "{bearer: {secretRef: s}}";
    let basic = "{basic: {username: me, password: {secretRef: s}}}";
    let basic_credentials = STANDARD.encode(format!("me:{SECRET}"));
    for (auth, more) in [
        (bearer, "expect: {status: [302], headers: [{name: x-echo, equals: nothing}]}"),
        (bearer, "expect: {status: [302], headers: [{name: x-packed, equals: nothing}]}"),
        (bearer, "expect: {status: [302], headers: [{name: x-escaped, equals: nothing}]}"),
        (basic, "expect: {status: [302], headers: [{name: x-echo, equals: nothing}]}"),
        (bearer, "expect: {status: [302], body: [{jsonPath: $.you, equals: nothing}]}"),
        (bearer, "followRedirects: 2"),
    ] {
        let spec =
            format!("target: http://{address}/\nretries: 1\nhttp:\n  auth: {auth}\n  {more}");
        let result = probe_in(&context, &spec).await;
        assert_hidden(&spec, &result, &[SECRET, &basic_credentials, &escape_all(SECRET)]);
        assert_eq!(result.failed.len(), 1, "the result must contain the first attempt too");
    }
}

#[tokio::test]
async fn fetched_token_and_captured_session_are_hidden() {
    const TOKEN: &str = "issued-token-0123456789abcdef";
    const SESSION: &str = "session-fedcba9876543210";
    let address = serve(|mut stream, _| async move {
        let request = read_request(&mut stream).await;
        let line = |name: &str| {
            request.lines().find_map(|l| l.strip_prefix(name)).unwrap_or_default().to_owned()
        };
        let (headers, body) = if request.starts_with("POST /token") {
            (String::new(), format!("{{\"access_token\":\"{TOKEN}\",\"token_type\":\"bearer\"}}"))
        } else if request.starts_with("GET /login") {
            (String::new(), format!("{{\"session\":\"{SESSION}\"}}"))
        } else {
            let echo = format!("{} {}", line("Authorization: "), line("x-session: "));
            (format!("x-echo: {echo}\r\n"), String::new())
        };
        let head = format!("HTTP/1.1 200 OK\r\n{headers}content-length: {}\r\n", body.len());
        let _ = stream.write_all(format!("{head}connection: close\r\n\r\n{body}").as_bytes()).await;
        let _ = stream.shutdown().await;
    })
    .await;
    let (context, _dir) = with_secret();
    let auth = format!(
        "{{oauth2: {{tokenUrl: \"http://{address}/token\", clientId: c, clientSecret: {{secretRef: \
         s}}}}}}"
    );
    let spec = format!(
        "http:\n  requests:\n    - {{name: login, url: \"http://{address}/login\", auth: {auth}, \
         capture: {{session: {{jsonPath: $.session}}}}}}\n    \
         - {{name: use, url: \"http://{address}/use\", auth: {auth}, \
         headers: {{x-session: $(captures.session)}}, expect: {{headers: [{{name: x-echo, \
         equals: nothing}}]}}}}"
    );
    // The second run takes its token from the cache.
    for turn in ["fetched", "cached"] {
        let result = probe_in(&context, &spec).await;
        assert_reason(&result, Reason::HeaderMismatch);
        assert_hidden(turn, &result, &[SECRET, TOKEN, SESSION]);
        assert!(result.message.contains("is \"Bearer [secret] [secret]\""), "{}", result.message);
    }
}

#[tokio::test]
async fn authorization_header_in_plain_text_is_hidden() {
    let address = echo().await;
    let spec = format!(
        "target: http://{address}/\nhttp: {{headers: {{Authorization: Bearer plain-0123456789}}, \
         expect: {{status: [302], headers: [{{name: x-echo, equals: nothing}}]}}}}"
    );
    let result = probe(&spec).await;
    assert_hidden("plain text", &result, &["plain-0123456789"]);
    assert!(result.message.contains("\"Bearer [secret]\""), "{}", result.message);
}
