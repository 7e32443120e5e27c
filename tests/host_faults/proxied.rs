//! Tests that HTTP and TLS faults work without any proxy settings in the program that they disturb.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::time::Duration;

use nix::sys::signal::Signal;
use probity_test_support::skip_without;

use crate::authority::Authority;
use crate::harness::{Recorder, Request, Response};
use crate::host::{RunningFault, connect, echo_server, on_own_host, packet_filter};

const LIMIT: Duration = Duration::from_secs(10);

/// An HTTP server that answers each request with its method and path.
fn http_server(address: &str) -> SocketAddr {
    let echo =
        |request: &Request| Response::new(200, &format!("{} {}", request.method, request.path));
    Recorder::listen(address, None, echo).address
}

/// Sends a request on an open connection. Returns the head and the body of the answer.
fn ask(stream: &mut TcpStream, request: &str) -> (String, String) {
    write!(stream, "{request} HTTP/1.1\r\nHost: shop\r\n\r\n").expect("it is sent");
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        let mut byte = [0];
        stream.read_exact(&mut byte).expect("the head");
        head.push(byte[0]);
    }
    let head = String::from_utf8(head).expect("text").to_ascii_lowercase();
    let length = head.split("content-length: ").nth(1).expect("a length");
    let length = length.lines().next().expect("a line").parse().expect("a number");
    let mut body = vec![0; length];
    stream.read_exact(&mut body).expect("the body");
    (head, String::from_utf8(body).expect("text"))
}

fn undo(fault: RunningFault, effect: &str) {
    fault.signal(Signal::SIGINT);
    let finished = fault.finish();
    assert!(finished.output.contains(effect), "expected {effect:?} in {}", finished.output);
    assert_eq!(packet_filter(), "");
}

#[test]
fn requests_are_disturbed_by_method_and_path() {
    on_own_host(|| {
        let records = tempfile::tempdir().expect("a directory");
        for address in ["127.0.0.1:0", "[::1]:0"] {
            let server = http_server(address);
            let run = format!("--to {server} --method GET --path /api/* --for 1m");
            for (fault, status, body) in [
                ("http.abort --status 502", "502", "injected by Probity\n"),
                ("http.latency --delay 10ms", "200", "GET /api/x"),
                ("http.body --body {}", "200", "{}"),
                ("http.headers --header Retry-After:60", "200", "GET /api/x"),
            ] {
                let adds_header = fault.starts_with("http.headers");
                let fault = RunningFault::start(records.path(), &format!("{fault} {run}"));
                // All requests use one connection.
                let mut stream = connect(server, LIMIT).expect("a connection");
                let (head, found) = ask(&mut stream, "GET /api/x");
                assert!(head.contains(&format!(" {status} ")), "{head}");
                assert_eq!(found, body, "{head}");
                assert_eq!(head.contains("retry-after: 60"), adds_header, "{head}");
                assert_eq!(ask(&mut stream, "POST /api/x").1, "POST /api/x");
                assert_eq!(ask(&mut stream, "GET /other").1, "GET /other");
                undo(fault, "seen: 1 of 3 requests affected");
                let end = stream.read(&mut [0]).expect("the client notices the end of the proxy");
                assert_eq!(end, 0);
            }
            let mut stream = connect(server, LIMIT).expect("a connection");
            assert_eq!(ask(&mut stream, "GET /api/x").1, "GET /api/x");
        }
    });
}

#[test]
fn other_protocols_pass_the_http_proxy() {
    on_own_host(|| {
        let records = tempfile::tempdir().expect("a directory");
        let server = echo_server("127.0.0.1:0");
        let run = format!("http.abort --to {server} --for 1m");
        let fault = RunningFault::start(records.path(), &run);
        let mut stream = connect(server, LIMIT).expect("a connection");
        stream.write_all(b"\x16\x03 not HTTP").expect("it is sent");
        let mut echo = [0; 11];
        stream.read_exact(&mut echo).expect("the echo");
        assert_eq!(&echo, b"\x16\x03 not HTTP");
        undo(fault, "matched without effect");
    });
}

/// The error of a TLS client that trusts only the test authority.
fn tls_error(server: SocketAddr, authority: &Authority) -> String {
    let mut roots = rustls::RootCertStore::empty();
    roots.add(authority.certificate.der().clone()).expect("a valid certificate");
    let provider = Arc::new(probity_rpc::crypto::provider());
    let config = rustls::ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .expect("the versions")
        .with_root_certificates(roots)
        .with_no_client_auth();
    let name = "shop.example".try_into().expect("a name");
    let mut client = rustls::ClientConnection::new(Arc::new(config), name).expect("a client");
    let mut stream = connect(server, LIMIT).expect("a connection");
    stream.set_read_timeout(Some(Duration::from_secs(1))).expect("a time-out");
    client.complete_io(&mut stream).expect_err("no handshake").to_string()
}

#[test]
fn tls_servers_have_a_bad_certificate_or_do_not_answer() {
    on_own_host(|| {
        let records = tempfile::tempdir().expect("a directory");
        let server = echo_server("127.0.0.1:0");
        let authority = Authority::new();
        let normal = tls_error(server, &authority);
        for (fault, expected) in [
            ("tls.expired", "certificate expired"),
            ("tls.wrong-name", "not valid for name \"shop.example\""),
            ("tls.untrusted", "UnknownIssuer"),
            ("tls.stalled", "temporarily unavailable"),
        ] {
            let run =
                format!("{fault} --to {server} --for 1m --test-authority {}", authority.path());
            let fault = RunningFault::start(records.path(), &run);
            let error = tls_error(server, &authority);
            assert!(error.contains(expected), "{run}: {error}");
            undo(fault, "seen: 1 of 1 requests affected");
            assert_eq!(tls_error(server, &authority), normal);
        }
    });
}

#[test]
fn wrong_name_has_an_effect_only_on_a_client_that_checks_it() {
    if skip_without("curl") {
        return;
    }
    on_own_host(|| {
        let (records, authority) = (tempfile::tempdir().expect("a directory"), Authority::new());
        let file = authority.path();
        for (check, effect) in [("--no-insecure", "seen: 1 of 1"), ("--insecure", "without effect")]
        {
            let run = format!("tls.wrong-name --to 127.0.0.1:443 --for 1m --test-authority {file}");
            let fault = RunningFault::start(records.path(), &run);
            let mut curl = std::process::Command::new("curl");
            curl.args([check, "--noproxy", "*", "--cacert", &file, "https://127.0.0.1"]);
            curl.output().expect("curl runs");
            undo(fault, effect);
        }
    });
}
