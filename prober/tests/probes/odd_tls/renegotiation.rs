//! Tests servers that ask for a second handshake after the request, as IIS does for client
//! certificates. The server is the program `openssl`, because the crate cannot ask for that.

use std::io::{BufRead, BufReader, Write};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use probity_proto::v1::Reason;

use super::pki::leaf;
use super::server::{assert_outcome, https, spec};
use crate::common::*;

struct Renegotiating {
    child: Child,
    port: u16,
    tls: String,
    requests: Arc<AtomicUsize>,
    _files: tempfile::TempDir,
}

impl Renegotiating {
    fn start() -> Option<Renegotiating> {
        if probity_test_support::skip_without("openssl") {
            return None;
        }
        let (own, files) = (leaf().self_signed(), tempfile::tempdir().expect("a directory"));
        let path = files.path().join("server.pem");
        std::fs::write(&path, own.pem_with_key()).expect("a file");
        let (output, input) = std::io::pipe().expect("a pipe");
        let mut child = Command::new("openssl")
            .args(["s_server", "-accept", "127.0.0.1:0", "-tls1_2", "-state", "-cert"])
            .arg(path)
            .arg("-no_resumption_on_reneg")
            .stdin(Stdio::piped())
            .stdout(input.try_clone().expect("a pipe"))
            .stderr(input)
            .spawn()
            .expect("a process");
        let mut lines = BufReader::new(output).lines().map_while(Result::ok);
        let port = lines.find_map(|line| line.strip_prefix("ACCEPT 127.0.0.1:")?.parse().ok());
        let (mut commands, requests) =
            (child.stdin.take().expect("a pipe"), Arc::new(AtomicUsize::new(0)));
        let count = requests.clone();
        std::thread::spawn(move || {
            let mut owes_answer = false;
            for line in lines {
                if line.ends_with("/ HTTP/1.1") {
                    count.fetch_add(1, Ordering::SeqCst);
                    owes_answer = true;
                    let _ = commands.write_all(b"r\n");
                } else if line.contains("before SSL initialization") {
                    owes_answer = false;
                } else if line.contains("write finished") && std::mem::take(&mut owes_answer) {
                    let _ = commands.write_all(ok("secure").as_bytes());
                }
            }
        });
        let tls = format!("tls: {{{}}}", own.as_ca());
        Some(Renegotiating { child, port: port.expect("a port"), tls, requests, _files: files })
    }

    fn take_requests(&self) -> usize {
        self.requests.swap(0, Ordering::SeqCst)
    }
}

impl Drop for Renegotiating {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

#[tokio::test]
async fn only_a_request_without_effects_is_sent_twice() {
    for (method, requests, cause) in [("GET", 2, "renegotiation"), ("POST", 1, "precaution")] {
        let Some(server) = Renegotiating::start() else { return };
        let context = context();
        let spec = https(server.port, &format!("method: {method}, {}", server.tls));
        for expected in [requests, 1] {
            let result = probe_in(&context, &spec).await;
            assert_outcome(method, &result, Reason::Good, "renegotiation");
            assert_eq!(fact(&result, "tls.openssl"), cause);
            assert_eq!(server.take_requests(), expected, "{method}");
        }
    }
}

#[tokio::test]
async fn dialogue_is_not_repeated_but_its_next_run_uses_openssl() {
    let Some(server) = Renegotiating::start() else { return };
    let kind = format!(r#"tcp: {{send: "PUT / HTTP/1.1\r\n", expect: secure, {}}}"#, server.tls);
    let (context, spec) = (context(), spec(&format!("shop.test:{}", server.port), &kind));
    let first = probe_in(&context, &spec).await;
    assert!(first.message.contains("asked to renegotiate"), "{first:?}");
    assert_eq!(server.take_requests(), 1);
    assert_outcome("second", &probe_in(&context, &spec).await, Reason::Good, "renegotiation");
    assert_eq!(server.take_requests(), 1);
}
