//! Tests that no log, trace, store, backup or page contains a secret, even if a target sends it
//! back or an expectation fails (rule R11).

use std::collections::HashSet;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::Path;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};

use crate::harness;
use crate::harness::collector::Collector;
use crate::harness::{Client, Cluster, Server, answers_text, free_ports};

/// A secret token that is long enough to be truncated in messages.
const TOKEN: &str =
    "tok-5f1d9c7e3b2a4860-91c4e7d20b6f35a8-c0ffee11deadbeef-7a6b5c4d3e2f1098-and-its-last-part";
const PASSWORD: &str = "Zw0lf-Boxk\u{e4}mpfer+jagen/Viktor";
const WEBHOOK: &str = "whsec-8c1f4ab09e7d5362";
/// If this many consecutive bytes of a secret appear anywhere, the test counts that as a leak.
const PART_BYTES: usize = 10;

/// Starts a server that sends the credentials of each request back, in a header and in the body.
fn echo() -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = listener.local_addr().expect("its address");
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            std::thread::spawn(move || send_back(stream));
        }
    });
    address
}

fn send_back(mut stream: TcpStream) {
    let mut request = Vec::new();
    let mut buffer = [0; 4_096];
    while !request.windows(4).any(|w| w == b"\r\n\r\n") {
        match stream.read(&mut buffer) {
            Ok(n) if n > 0 => request.extend_from_slice(&buffer[..n]),
            _ => return,
        }
    }
    let text = String::from_utf8_lossy(&request).into_owned();
    let header = |name: &str| {
        let mut headers = text.lines().filter_map(|line| line.split_once(": "));
        headers.find(|(found, _)| found.eq_ignore_ascii_case(name)).map(|(_, value)| value)
    };
    let credentials = header("authorization").unwrap_or("none");
    if let Some(key) = header("sec-websocket-key").filter(|_| text.starts_with("GET /talk ")) {
        return send_as_message(stream, key, credentials);
    }
    let body = format!("{{\"you\":{credentials:?}}}");
    let _ = write!(
        stream,
        "HTTP/1.1 500 {credentials}\r\nx-echo: {credentials}\r\ncontent-length: {}\r\nconnection: \
         close\r\n\r\n{body}",
        body.len()
    );
}

/// Accepts a WebSocket, and sends one message, which tungstenite logs at the level `trace`.
fn send_as_message(mut stream: TcpStream, key: &str, credentials: &str) {
    let key = format!("{key}258EAFA5-E914-47DA-95CA-C5AB0DC85B11");
    let accept = STANDARD.encode(digest(&SHA1_FOR_LEGACY_USE_ONLY, key.as_bytes()));
    let head = format!(
        "HTTP/1.1 101 Switching\r\nconnection: upgrade\r\nupgrade: websocket\r\n\
         sec-websocket-accept: {accept}\r\n\r\n"
    );
    let message = format!("you sent {credentials}");
    let frame = [0x81, message.len() as u8];
    let _ = stream.write_all(&[head.as_bytes(), &frame, message.as_bytes()].concat());
}

/// Returns every fragment of the test's secrets that counts as a leak. A fragment is any
/// `PART_BYTES` consecutive bytes. The base64 form of the HTTP Basic credentials counts as a secret
/// too.
fn parts() -> HashSet<Vec<u8>> {
    let basic = STANDARD.encode(format!("me:{PASSWORD}"));
    [TOKEN, PASSWORD, WEBHOOK, &basic]
        .iter()
        .flat_map(|secret| secret.as_bytes().windows(PART_BYTES).map(<[u8]>::to_vec))
        .collect()
}

fn assert_clean(what: &str, bytes: &[u8]) {
    let parts = parts();
    if let Some(at) = bytes.windows(PART_BYTES).position(|w| parts.contains(w)) {
        let around = &bytes[at.saturating_sub(80)..(at + 80).min(bytes.len())];
        panic!("{what} has a part of a secret: {}", String::from_utf8_lossy(around));
    }
}

fn assert_clean_files(dir: &Path, of: &[&str]) {
    for name in of {
        let path = dir.join(name);
        if path.is_dir() {
            for entry in std::fs::read_dir(&path).expect("a directory").flatten() {
                assert_clean(
                    &entry.path().display().to_string(),
                    &std::fs::read(entry.path()).expect("read"),
                );
            }
        } else {
            assert_clean(name, &std::fs::read(&path).expect("read"));
        }
    }
}

/// Starts a prober that also serves the paths of blackbox_exporter at the port `http`.
fn start_prober(dir: &Path, cluster: &Cluster, http: u16) -> Server {
    let blackbox = dir.join("blackbox.yml");
    std::fs::write(
        &blackbox,
        format!(
            "modules:\n  m:\n    prober: http\n    http:\n      authorization: {{credentials: \
            {TOKEN}}}\n      valid_status_codes: [500]\n      fail_if_header_not_matches: \
            [{{header: x-echo, regexp: nothing}}]\n"
        ),
    )
    .expect("written");
    let config = format!(
        "secretsDir: {}\nlisten: {{http: '127.0.0.1:{http}'}}\nblackbox: {{config: {}}}",
        dir.join("secrets").display(),
        blackbox.display()
    );
    cluster.prober("p1", &config)
}

/// Returns the YAML of the test's resources. They include five probes and a receiver, which all
/// send secrets to `target`.
fn resources(target: SocketAddr) -> String {
    let probe = |name: &str, kind: &str| {
        format!(
            "apiVersion: probity/v1\nkind: Probe\nmetadata: {{name: {name}}}\nspec:\n  interval: \
             1s\n  timeout: 900ms\n  {kind}\n---\n"
        )
    };
    let bearer = "auth: {bearer: {secretRef: token}}";
    [
        probe(
            "header",
            &format!(
                "http: {{url: \"http://{target}/\", {bearer}, expect: {{status: \
            [500], headers: [{{name: x-echo, equals: nothing}}]}}}}"
            ),
        ),
        probe(
            "body",
            &format!(
                "http: {{url: \"http://{target}/\", auth: {{basic: {{username: me, \
            password: {{secretRef: password}}}}}}, expect: {{status: [500], body: [{{jsonPath: \
            $.you, equals: nothing}}]}}}}"
            ),
        ),
        probe(
            "chat",
            &format!(
                "websocket: {{url: \"ws://{target}/\", headers: {{authorization: \
            {{secretRef: token, prefix: 'Bearer '}}}}}}"
            ),
        ),
        probe(
            "talk",
            &format!(
                "websocket: {{url: \"ws://{target}/talk\", dialogue: [{{expect: nothing}}], \
                 headers: {{authorization: {{secretRef: token, prefix: 'Bearer '}}}}}}"
            ),
        ),
        probe(
            "call",
            &format!(
                "target: {target}\n  grpc: {{metadata: {{authorization: \
            {{secretRef: token, prefix: 'Bearer '}}}}}}"
            ),
        ),
        format!(
            "apiVersion: probity/v1\nkind: Receiver\nmetadata: {{name: pager}}\nspec: \
            {{webhook: {{url: \"http://{target}/\", token: {{secretRef: webhook}}}}}}\n---\n"
        ),
        "apiVersion: probity/v1\nkind: Route\nmetadata: {name: all}\nspec: {receivers: \
         [pager]}\n---\n"
            .to_owned(),
        harness::quick_slo("default", "header", "header"),
    ]
    .concat()
}

/// Waits until each probe has failed, and checks that the output about it contains no secret.
fn check_probes(client: &Client) {
    for name in ["header", "body", "chat", "talk", "call"] {
        let reported =
            client.wait_json(&format!("a bad run of {name}"), &["get", "probe", name], |p| {
                p["status"]["runs"]["bad"].as_u64() > Some(0)
            });
        assert_clean(name, reported.to_string().as_bytes());
        let said = client.run(&["describe", "probe", name]);
        assert_clean("describe", said.out.as_bytes());
        if name == "header" {
            assert!(
                said.out.contains("[secret]"),
                "the message says that something is hidden: {}",
                said.out
            );
        }
    }
}

#[test]
fn secrets_that_a_target_sends_back_never_appear() {
    let dir = tempfile::tempdir().expect("a directory");
    let secrets = dir.path().join("secrets");
    std::fs::create_dir(&secrets).expect("a directory");
    for (name, value) in [("token", TOKEN), ("password", PASSWORD), ("webhook", WEBHOOK)] {
        std::fs::write(secrets.join(name), value).expect("a file");
    }
    let target = echo();
    let collector = Collector::start();
    let mut trace = collector.environment();
    trace.push(("RUST_LOG".to_owned(), "trace".to_owned()));
    let cluster = Cluster::builder(dir.path()).environment(trace).start();
    let http = free_ports(1)[0];
    let _prober = start_prober(dir.path(), &cluster, http);
    cluster.client.apply(dir.path(), &resources(target));
    check_probes(&cluster.client);
    cluster.client.wait_json("a delivery that fails", &["status"], |s| {
        s.to_string().contains("the receiver returned 500")
            || std::fs::read_to_string(dir.path().join("c1.log"))
                .is_ok_and(|log| log.contains("the receiver returned 500"))
    });
    let page = answers_text(http, &format!("/probe?module=m&target={target}&debug=true"))
        .expect("an answer");
    assert!(page.contains("[secret]"), "{page}");
    assert_clean("blackbox", page.as_bytes());
    let backup = dir.path().join("backup");
    let said = cluster.client.run(&["cluster", "backup", backup.to_str().expect("a path")]);
    assert_eq!(said.code, 0, "{said:?}");
    assert_clean_files(dir.path(), &["c1.log", "p1.log", "c1", "p1", "backup"]);
    collector.wait_for_span("attempt");
    assert_clean("the traces", &collector.bytes());
    let log = std::fs::read_to_string(dir.path().join("p1.log")).expect("read");
    let mut of_library = log.lines().filter(|line| line.contains("TRACE"));
    assert!(
        of_library.any(|line| line.contains("Received message you sent Bearer [secret]")),
        "the library logs each message, so the log's writer must have hidden the token"
    );
}
