//! A server that enforces the documented rules of services such as PagerDuty and Slack: required
//! fields, lengths, credentials, and rates.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use serde_json::Value;

use super::{Recorder, Request, Response};

/// A request that the server accepted.
#[derive(Debug, Clone)]
pub struct Accepted {
    pub path: String,
    pub headers: BTreeMap<String, String>,
    pub text: String,
    pub body: Value,
}

/// The state of the fake notification server: which requests it accepted, which alerts are open,
/// and which requests it must throttle.
#[derive(Debug, Default)]
struct Memory {
    accepted: Vec<Accepted>,
    /// The alerts that are open in Opsgenie, by alias.
    open: BTreeSet<String>,
    /// For each path: the time of the last accepted message.
    last: BTreeMap<String, Instant>,
    /// For each throttled path: how many more requests get a 429, and when the next request is
    /// allowed.
    throttled: BTreeMap<String, (usize, Option<Instant>)>,
    violations: Vec<String>,
    /// The body of the successful answer to each path that has one.
    answers: BTreeMap<String, String>,
}

/// The accepted requests, in order.
#[derive(Debug, Clone, Default)]
pub struct Inbox(Arc<Mutex<Memory>>);

impl Inbox {
    pub fn all(&self) -> Vec<Accepted> {
        self.0.lock().expect("not poisoned").accepted.clone()
    }

    /// Sets the body of the answer to `path`. The server accepts any request to a path that it has
    /// no rules for.
    pub fn answer(&self, path: &str, body: &Value) {
        self.0.lock().expect("not poisoned").answers.insert(path.to_owned(), body.to_string());
    }

    /// Refuses the next requests to a path with 429 and `Retry-After: 2`.
    pub fn throttle(&self, path: &str, requests: usize) {
        let mut memory = self.0.lock().expect("not poisoned");
        memory.throttled.insert(path.to_owned(), (requests, None));
    }

    /// Returns one message for each request that arrived during a `Retry-After` pause.
    pub fn violations(&self) -> Vec<String> {
        self.0.lock().expect("not poisoned").violations.clone()
    }
}

pub fn text<'v>(value: &'v Value, path: &str) -> &'v str {
    value.pointer(path).and_then(Value::as_str).unwrap_or_default()
}

/// Returns the length of the text at `path`, in UTF-16 units. Services count characters in
/// different ways, and this way is the strictest.
fn length(value: &Value, path: &str) -> usize {
    text(value, path).encode_utf16().count()
}

/// Checks the lengths of text fields in `body`. Each limit is a field's path, its minimum length
/// and its maximum length.
fn check_lengths(body: &Value, limits: &[(&str, usize, usize)]) -> Result<(), String> {
    match limits.iter().find(|(path, min, max)| !(*min..=*max).contains(&length(body, path))) {
        Some((path, min, max)) => {
            Err(format!("{path} has {} characters, expected {min} to {max}", length(body, path)))
        }
        None => Ok(()),
    }
}

fn check_word(body: &Value, path: &str, words: &[&str]) -> Result<(), String> {
    let found = text(body, path);
    if words.contains(&found) { Ok(()) } else { Err(format!("{path} {found:?} is invalid")) }
}

/// Checks that `body` is a valid list of alerts for Alertmanager's API v2. Alertmanager's OpenAPI
/// file defines this format as `postableAlerts`.
fn check_alertmanager(body: &Value) -> Result<(), String> {
    let alerts = body.as_array().ok_or("the body is not an array")?;
    for alert in alerts {
        let labels = alert["labels"].as_object().ok_or("labels is required")?;
        if labels.is_empty() || labels.values().any(|v| v.as_str().is_none_or(str::is_empty)) {
            return Err("a label has no value".to_owned());
        }
        if alert["annotations"].as_object().is_some_and(|a| a.values().any(|v| !v.is_string())) {
            return Err("an annotation is not a text".to_owned());
        }
        if text(alert, "/startsAt") >= text(alert, "/endsAt") {
            return Err("start time must be before end time".to_owned());
        }
    }
    Ok(())
}

/// Checks that `body` is a valid event for PagerDuty's Events API v2.
fn check_pagerduty(body: &Value) -> Result<(), String> {
    if text(body, "/routing_key").len() != 32 {
        return Err("Length of 'routing_key' is incorrect (should be 32 characters)".to_owned());
    }
    check_word(body, "/event_action", &["trigger", "acknowledge", "resolve"])?;
    check_word(body, "/payload/severity", &["critical", "error", "warning", "info"])?;
    let limits =
        [("/dedup_key", 1, 255), ("/payload/summary", 1, 1_024), ("/payload/source", 1, 1_024)];
    check_lengths(body, &limits)
}

/// Checks that a request is valid for Opsgenie's Alert API v2. A request creates or closes an
/// alert. This function updates the set `open`, which holds the aliases of all open alerts.
fn check_opsgenie(path: &str, body: &Value, open: &mut BTreeSet<String>) -> Result<(), String> {
    if path == "/v2/alerts" {
        check_lengths(
            body,
            &[
                ("/message", 1, 130),
                ("/alias", 0, 512),
                ("/description", 0, 15_000),
                ("/entity", 0, 512),
                ("/source", 0, 100),
            ],
        )?;
        check_word(body, "/priority", &["P1", "P2", "P3", "P4", "P5"])?;
        let tags = body["tags"].as_array().ok_or("tags is not an array")?;
        if tags.len() > 20 || tags.iter().any(|tag| !(1..=50).contains(&length(tag, ""))) {
            return Err(format!("too many or too long tags: {tags:?}"));
        }
        let details = body["details"].as_object().ok_or("details is not an object")?;
        if details.iter().map(|(name, value)| name.len() + length(value, "")).sum::<usize>() > 8_000
        {
            return Err("details are too long".to_owned());
        }
        open.insert(text(body, "/alias").to_owned());
        return Ok(());
    }
    let alias = path
        .strip_prefix("/v2/alerts/")
        .and_then(|path| path.strip_suffix("/close?identifierType=alias"))
        .ok_or("unknown path")?;
    check_lengths(body, &[("/note", 0, 25_000), ("/source", 0, 100), ("/user", 0, 100)])?;
    let alias = alias.replace("%2F", "/").replace("%23", "#").replace("%3A", ":");
    if open.remove(&alias) { Ok(()) } else { Err(format!("no open alert has the alias {alias}")) }
}

/// Checks that `body` is a valid message for an incoming webhook in Slack.
fn check_slack(body: &Value) -> Result<(), String> {
    let blocks = [&body["blocks"], &body["attachments"][0]["blocks"]];
    for blocks in blocks.into_iter().filter_map(Value::as_array) {
        if blocks.len() > 50 {
            return Err("invalid_blocks".to_owned());
        }
        for section in blocks.iter().filter(|block| block["type"] == "section") {
            check_lengths(section, &[("/text/text", 1, 3_000)])?;
        }
    }
    match text(body, "/text").chars().count() {
        0 => Err("no_text".to_owned()),
        1..=40_000 => Ok(()),
        _ => Err("msg_too_long".to_owned()),
    }
}

/// Checks that `body` is a valid message for a Workflows webhook in Microsoft Teams. The message
/// must contain an Adaptive Card (Microsoft's JSON format for rich messages), and must fit in 28
/// KiB.
fn check_teams(bytes: usize, body: &Value) -> Result<(), String> {
    if bytes > 28 * 1_024 {
        return Err(format!("request entity too large: {bytes} bytes"));
    }
    check_word(body, "/type", &["message"])?;
    let card = body.pointer("/attachments/0").ok_or("no attachment")?;
    check_word(card, "/contentType", &["application/vnd.microsoft.card.adaptive"])?;
    check_word(card, "/content/type", &["AdaptiveCard"])?;
    check_word(card, "/content/version", &["1.2", "1.3", "1.4"])?;
    let elements = card.pointer("/content/body").and_then(Value::as_array).ok_or("no body")?;
    for element in elements {
        check_word(element, "/type", &["TextBlock", "RichTextBlock"])?;
        let has_text = length(element, "/text") > 0 || length(element, "/inlines/0/text") > 0;
        if !has_text {
            return Err(format!("an element without text: {element}"));
        }
    }
    if elements.is_empty() { Err("the card is empty".to_owned()) } else { Ok(()) }
}

/// Checks that a request is a valid CloudEvents 1.0 event in structured mode, where the JSON body
/// holds the whole event.
fn check_cloud_event(content_type: &str, body: &Value) -> Result<(), String> {
    if !content_type.starts_with("application/cloudevents+json") {
        return Err(format!("wrong content type {content_type:?}"));
    }
    check_word(body, "/specversion", &["1.0"])?;
    check_lengths(body, &[("/id", 1, 1_000), ("/source", 1, 1_000), ("/type", 1, 1_000)])
}

/// Returns the minimum pause between two messages to one URL path. Slack allows one message per
/// second, and Teams allows four per second. Both services tolerate short bursts, so the pauses
/// here are a little shorter than those rates imply.
fn shortest_pause(path: &str) -> Duration {
    match path {
        "/services/T0/B0/x" => Duration::from_millis(700),
        "/workflows/x" => Duration::from_millis(150),
        _ => Duration::ZERO,
    }
}

/// Whether the server must refuse a request with 429. It refuses a request that comes too soon
/// after the last accepted message on `path`. It also refuses as many requests as the test has
/// asked for. The refusal asks the client to wait 2 s.
fn is_throttled(memory: &mut Memory, path: &str) -> bool {
    let now = Instant::now();
    if memory.last.get(path).is_some_and(|last| now - *last < shortest_pause(path)) {
        return true;
    }
    let Some((left, not_before)) = memory.throttled.get_mut(path) else { return false };
    if not_before.is_some_and(|at| now < at) {
        memory.violations.push(format!("{path} got a request during the pause"));
    }
    if *left == 0 {
        return false;
    }
    *left -= 1;
    // The sender's pause starts when it gets the answer, so it ends a little later than this.
    *not_before = Some(now + Duration::from_secs(2));
    true
}

/// Answers a request. Requests to `/secured` and to the Alertmanager path must have `credential` as
/// their Authorization header.
fn answer(request: &Request, credential: &str, inbox: &Inbox) -> Response {
    let Request { path, headers, body: bytes, .. } = request.clone();
    let header = |name: &str| request.header(name);
    let text = String::from_utf8_lossy(&bytes).into_owned();
    let body = request.json();
    let mut memory = inbox.0.lock().expect("not poisoned");
    let is_authorized = match path.as_str() {
        "/base/api/v2/alerts" | "/secured" => header("authorization") == credential,
        path if path.starts_with("/v2/alerts") => header("authorization") == "GenieKey genie",
        _ => true,
    };
    let is_throttled = is_throttled(&mut memory, &path);
    let (status, checked) = match path.as_str() {
        _ if is_throttled => (429, Err("slow down".to_owned())),
        _ if !is_authorized => (401, Err("who are you?".to_owned())),
        "/base/api/v2/alerts" => (200, check_alertmanager(&body)),
        "/v2/enqueue" => (202, check_pagerduty(&body)),
        "/services/T0/B0/x" => (200, check_slack(&body)),
        "/workflows/x" => (202, check_teams(bytes.len(), &body)),
        "/hook" | "/secured" => (200, check_cloud_event(header("content-type"), &body)),
        path if path != "/v2/alerts" && memory.answers.contains_key(path) => (200, Ok(())),
        path if path.starts_with("/v2/alerts") => {
            (202, check_opsgenie(path, &body, &mut memory.open))
        }
        "/internal" => (403, Err(format!("{}private", "x".repeat(512)))),
        _ => (404, Err("page not found".to_owned())),
    };
    let (status, answer) = match checked {
        Ok(()) => {
            memory.last.insert(path.clone(), Instant::now());
            let usual = if path.starts_with("/services/") { "ok" } else { "" };
            let answer = memory.answers.get(&path).map_or(usual, String::as_str).to_owned();
            memory.accepted.push(Accepted { path, headers, text, body });
            (status, answer)
        }
        Err(error) if status < 300 => (400, error),
        Err(error) => (status, error),
    };
    let response = Response::new(status, &answer);
    if is_throttled { response.header("retry-after", "2") } else { response }
}

/// Starts an HTTP server that imitates services such as PagerDuty and Slack. The server rejects any
/// request that breaks the service's documented rules.
///
/// To require TLS and a client certificate, set `tls` to a directory that `probity ca init`
/// created.
pub fn strict_server(credential: &str, tls: Option<&Path>) -> (SocketAddr, Inbox) {
    let credential = credential.to_owned();
    let inbox = Inbox::default();
    let kept = inbox.clone();
    let tls = tls.map(|tls| server_config(tls, true));
    let server =
        Recorder::listen("127.0.0.1:0", tls, move |request| answer(request, &credential, &kept));
    (server.address, inbox)
}

/// The TLS configuration of a server with the certificate of coordinator c1.
pub fn server_config(dir: &Path, demands_certificate: bool) -> Arc<rustls::ServerConfig> {
    probity_rpc::crypto::install();
    let certificates = |file: &str| {
        let all = CertificateDer::pem_file_iter(dir.join(file)).expect("PEM");
        all.collect::<Result<Vec<_>, _>>().expect("certificates")
    };
    let mut roots = rustls::RootCertStore::empty();
    roots.add_parsable_certificates(certificates("c1/ca.crt"));
    let builder = probity_rpc::crypto::server_config();
    let builder = if demands_certificate {
        let verifier = rustls::server::WebPkiClientVerifier::builder_with_provider(
            Arc::new(roots),
            probity_rpc::crypto::provider().into(),
        )
        .build();
        builder.with_client_cert_verifier(verifier.expect("a verifier"))
    } else {
        builder.with_no_client_auth()
    };
    let key = PrivateKeyDer::from_pem_file(dir.join("c1/tls.key")).expect("a key");
    Arc::new(builder.with_single_cert(certificates("c1/tls.crt"), key).expect("a configuration"))
}
