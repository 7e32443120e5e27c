//! What `up` does with the requests of load balancers and reverse proxies.

use std::io::{Read, Write};
use std::net::TcpStream;

use super::up::{Up, good_runs};
use crate::harness::wait_for;

/// Sends a request with exactly these headers, and returns the status of the response.
pub(super) fn status_of(up: &Up, request: &str, headers: &str) -> u16 {
    let mut stream = TcpStream::connect(("127.0.0.1", up.http)).expect("it listens");
    stream.write_all(format!("{request} HTTP/1.0\r\n{headers}\r\n").as_bytes()).expect("sent");
    let mut response = String::new();
    stream.read_to_string(&mut response).expect("a response");
    response.split(' ').nth(1).and_then(|status| status.parse().ok()).expect(&response)
}

#[test]
fn only_health_checks_and_the_tunnel_accept_any_host() {
    let up = Up::new();
    let _server = up.start(&["--login"]);

    for headers in ["", "Host: backend\r\n"] {
        for (request, status) in [
            ("OPTIONS /", 200),
            ("OPTIONS /readyz", 200),
            ("GET /readyz", 200),
            ("GET /healthz", 200),
            ("GET /api/tunnel", 426),
            ("GET /", 421),
            ("GET /api/v1/status", 421),
        ] {
            assert_eq!(status_of(&up, request, headers), status, "{request} {headers}");
        }
    }
}

#[test]
fn server_without_a_login_warns_about_a_proxy() {
    let up = Up::new();
    let mut server = up.start(&[]);

    let headers = "Host: localhost\r\nX-Forwarded-For: 192.0.2.9\r\n";
    assert_eq!(status_of(&up, "GET /api/v1/status", headers), 200);

    server.wait_for_line("X-Forwarded-For");
    let status = || up.admin().run(&["status"]).out;
    wait_for("the warning", || status().contains("X-Forwarded-For").then_some(()));

    server.stop();
    up.write("resources/web.yaml", &up.probe("web"));
    let mut server = up.start(&[]);
    wait_for("some runs", || (good_runs(&up.admin(), "web") >= 3).then_some(()));
    assert!(status().contains("X-Forwarded-For"), "a restart does not end it");

    server.stop();
    let _server = up.start(&["--login"]);
    wait_for("its end", || (!status().contains("X-Forwarded-For")).then_some(()));
}
