//! Tests `probity probe` against local services: exit codes, reasons, and phases that add up to the
//! whole duration.

use std::io::{Read, Write};
use std::net::TcpListener;
use std::process::Stdio;
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;

use crate::harness;
use crate::harness::run;

/// Answers every connection with the same bytes.
fn serve(answer: &'static [u8]) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = listener.local_addr().expect("its address").to_string();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let _ = stream.read(&mut [0; 4_096]);
            let _ = stream.write_all(answer);
        }
    });
    address
}

fn probe(args: &[&str]) -> (i32, Value) {
    let said = run(&[&["probe", "-o", "json"], args].concat());
    let value: Value = serde_json::from_str(&said.out).unwrap_or_else(|e| panic!("{e}: {said:?}"));
    (said.code, value["items"][0].clone())
}

#[test]
fn run_reports_its_reason_and_phases() {
    let ok = serve(
        b"HTTP/1.1 200 OK\r\ncontent-length: 15\r\nconnection: close\r\n\r\n{\"status\":\"ok\"}",
    );
    let broken = serve(
        b"HTTP/1.1 503 Service Unavailable\r\ncontent-length: 0\r\nconnection: close\r\n\r\n",
    );
    let noise = serve(b"\x00\x01\x02 this is not HTTP \xff\xfe\r\n\r\n");
    let closed = format!("127.0.0.1:{}", harness::free_ports(1)[0]);
    let cases: &[(&[&str], i32, &str)] = &[
        (&[&format!("http://{ok}/")], 0, "good"),
        (&[&format!("http://{ok}/"), "--expect-body", "\"ok\""], 0, "good"),
        (&[&format!("http://{ok}/"), "--expect-body", "closed"], 1, "body_mismatch"),
        (&[&format!("http://{ok}/"), "--expect-status", "204"], 1, "status_mismatch"),
        (&[&format!("http://{broken}/")], 1, "status_mismatch"),
        (&[&format!("http://{noise}/")], 1, "protocol_error"),
        (&[&format!("http://{closed}/")], 1, "connect_refused"),
        (&[&ok], 0, "good"),
        (&[&format!("tcp://{closed}")], 1, "connect_refused"),
        (&[&format!("https://{noise}/")], 1, "tls_handshake"),
    ];
    for (args, code, reason) in cases {
        let (got, item) = probe(args);
        assert_eq!((got, item["reason"].as_str()), (*code, Some(*reason)), "{args:?}: {item}");
        let phases = item["phases"].as_array().expect("phases");
        let sum: f64 = phases.iter().map(|p| p["durationSeconds"].as_f64().expect("seconds")).sum();
        let whole = item["durationSeconds"].as_f64().expect("seconds");
        assert!(
            (sum - whole).abs() < 1e-5 * phases.len() as f64,
            "phases take {sum}, the run {whole}: {item}"
        );
    }
}

#[test]
fn command_tells_when_a_probe_would_judge_differently() {
    let moved = serve(b"HTTP/1.1 302 Found\r\nlocation: /a\r\ncontent-length: 0\r\n\r\n");
    let head = b"HTTP/1.1 200 OK\r\ncontent-length: 1500000\r\n\r\n";
    let large = serve([&head[..], &vec![b'a'; 1_500_000]].concat().leak());
    let (moved, large) = (format!("http://{moved}/"), format!("http://{large}/"));
    let cases: &[(&[&str], Option<&str>)] = &[
        (&[&moved], Some("status_mismatch")),
        (&[&moved, "--expect-status", "302"], None),
        (&[&large], None),
        (&[&large, "--expect-body", "a"], Some("body_too_large")),
    ];
    for (args, reason) in cases {
        let (code, item) = probe(args);
        assert_eq!((code, item["asProbe"]["reason"].as_str()), (0, *reason), "{args:?}: {item}");
    }
    let said = run(&["probe", &moved]);
    assert!(said.out.contains("a Probe would say bad status_mismatch: status 302"), "{said:?}");
}

/// Pauses `probity probe` while it waits for the target's answer. The pause lasts longer than the
/// time-out. The outcome must be "missed" rather than "bad", because the target did not cause the
/// delay.
#[test]
fn probe_that_was_stopped_blames_no_target() {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let target = format!("http://{}/", listener.local_addr().expect("its address"));
    let child = harness::probity(&["probe", "-o", "json", "--timeout", "2s", &target])
        .stdout(Stdio::piped())
        .spawn()
        .expect("probity runs");
    let _silent = listener.accept().expect("a connection");
    let signal = |signal| kill(Pid::from_raw(child.id() as i32), signal).expect("it is sent");
    signal(Signal::SIGSTOP);
    std::thread::sleep(Duration::from_secs(3));
    signal(Signal::SIGCONT);
    let said = harness::CommandOutput::from(child.wait_with_output().expect("it ends"));
    let value: Value = serde_json::from_str(&said.out).unwrap_or_else(|e| panic!("{e}: {said:?}"));
    let item = &value["items"][0];
    assert_eq!(
        (&item["outcome"], &item["reason"]),
        (&"missed".into(), &"overloaded".into()),
        "{item}"
    );
    assert!(item["message"].as_str().is_some_and(|m| m.contains("was stalled for")), "{item}");
}

#[test]
fn waterfall_has_a_bar_for_each_phase() {
    let ok = serve(b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\nconnection: close\r\n\r\nok");
    let said = run(&["probe", &format!("http://{ok}/")]);
    assert_eq!(said.code, 0, "{said:?}");
    for phase in ["resolve", "connect", "request", "first_byte", "transfer"] {
        assert!(
            said.out.lines().any(|l| l.trim_start().starts_with(phase) && l.contains('=')),
            "{phase}: {said:?}"
        );
    }
    assert!(!said.out.contains('\u{1b}'), "there must be no colours without a terminal");
}

/// Answers every request with the request itself.
fn echo() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = listener.local_addr().expect("its address").to_string();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let mut request = vec![0; 4_096];
            let n = stream.read(&mut request).unwrap_or(0);
            let head = format!(
                "HTTP/1.1 200 OK\r\ncontent-length: {n}\r\nx-a: one\r\nconnection: close\r\n\r\n"
            );
            let _ = stream.write_all(&[head.as_bytes(), &request[..n]].concat());
        }
    });
    address
}

#[test]
fn flags_of_curl_work() {
    let echo = echo();
    let port = echo.rsplit(':').next().expect("a port");
    let moved = serve(
        b"HTTP/1.1 302 Found\r\nlocation: /elsewhere\r\ncontent-length: \
        0\r\nconnection: close\r\n\r\n",
    );
    let url = format!("http://{echo}/");
    let named = format!("http://shop.test:{port}/");
    let given = format!("shop.test:{port}:127.0.0.1");
    let directory = tempfile::tempdir().expect("a directory");
    let file = directory.path().join("body");
    std::fs::write(&file, "from a file").expect("a file");
    let file = format!("@{}", file.display());
    let cases: &[(&[&str], i32, &str)] = &[
        (&[&url, "-d", "hello", "--expect-match", "^POST .*"], 0, "good"),
        (&[&url, "-d", &file, "--expect-body", "from a file"], 0, "good"),
        (
            &[&url, "--json", "{\"a\": 1}", "--expect-body", "Content-Type: application/json"],
            0,
            "good",
        ),
        (&[&url, "-F", "a=b c", "--expect-body", "a=b+c"], 0, "good"),
        (&[&url, "-X", "PUT", "-H", "X-B: two", "--expect-body", "X-B: two"], 0, "good"),
        (&[&url, "-u", "me:pw", "--expect-body", "Basic bWU6cHc="], 0, "good"),
        (&[&url, "--expect-header", "x-a: one", "--expect-header", "x-a"], 0, "good"),
        (&[&url, "--expect-header", "x-b"], 1, "header_mismatch"),
        (&[&url, "--max-duration", "1us"], 1, "too_slow"),
        (&[&url, "--invert"], 1, "reachable"),
        (&[&url, "-6"], 1, "dns_no_address"),
        (&[&url, "--source", "127.0.0.5", "-4"], 0, "good"),
        (&[&named, "--resolve", &given, "--expect-body", "Host: shop.test"], 0, "good"),
        (
            &[&url, "--compressed", "--expect-body", "Accept-Encoding: gzip, br, zstd, deflate"],
            0,
            "good",
        ),
        (
            &[
                &url,
                "-x",
                &format!("http://{echo}"),
                "--expect-body",
                &format!("GET {url} HTTP/1.1"),
            ],
            0,
            "good",
        ),
        (&[&format!("http://{moved}/"), "-L", "--max-redirs", "2"], 1, "redirect_loop"),
        (&[&echo, "--send", "hello\\n", "--expect", "hello"], 0, "good"),
        (&[&format!("tls://{echo}"), "--min-days", "5"], 1, "tls_handshake"),
    ];
    for (args, code, reason) in cases {
        let (got, item) = probe(args);
        assert_eq!((got, item["reason"].as_str()), (*code, Some(*reason)), "{args:?}: {item}");
    }
    for wrong in [
        &["--json", "{"][..],
        &["--pin", "x"],
        &["--family", "5"],
        &["-x", "ftp://x"],
        &["--key", "x"],
        &["--cacert", "/nowhere/ca.pem"],
    ] {
        assert_eq!(run(&[&["probe", url.as_str()], wrong].concat()).code, 2, "{wrong:?}");
    }
}
