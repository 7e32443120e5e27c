//! What `up` does with the requests of load balancers and reverse proxies.

use std::io::{Read, Write};
use std::net::TcpStream;

use super::up::Up;

/// Sends a request with exactly these headers, and returns the response.
fn response_to(up: &Up, request: &str, headers: &str) -> String {
    let mut stream = TcpStream::connect(("127.0.0.1", up.http)).expect("it listens");
    stream.write_all(format!("{request} HTTP/1.0\r\n{headers}\r\n").as_bytes()).expect("sent");
    let mut response = String::new();
    stream.read_to_string(&mut response).expect("a response");
    response
}

/// Like [`response_to`], but returns only the status.
pub(super) fn status_of(up: &Up, request: &str, headers: &str) -> u16 {
    let response = response_to(up, request, headers);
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
fn server_without_a_login_rejects_a_proxy() {
    let up = Up::new();
    let _server = up.start(&[]);

    for header in ["X-Forwarded-For: 192.0.2.9", "Forwarded: for=192.0.2.9"] {
        let headers = format!("Host: localhost\r\n{header}\r\n");
        for (request, status) in [
            ("GET /", 403),
            ("GET /api/v1/status", 403),
            ("GET /login/key?key=wrong", 403),
            ("GET /healthz", 200),
        ] {
            assert_eq!(status_of(&up, request, &headers), status, "{request} {header}");
        }
        assert_ne!(status_of(&up, "GET /push/unknown", &headers), 403, "its token decides");
        let response = response_to(&up, "GET /", &headers);
        assert!(response.contains("--external-url"), "{response}");
    }
}

#[test]
fn admin_link_admits_a_browser_also_after_a_restart() {
    let up = Up::new();
    let mut server = up.start(&[]);
    let headers = "Host: localhost:8000\r\nX-Forwarded-For: 192.0.2.9\r\n";

    let response = response_to(&up, &format!("GET /login/key?key={}", up.admin_key()), headers);

    let cookie = format!("probity-key-8000={}", up.admin_key());
    assert!(response.contains(&format!("set-cookie: {cookie};")), "{response}");
    assert!(response.contains("location: /\r\n"), "{response}");
    server.stop();
    let _server = up.start(&[]);
    let headers = format!("{headers}Cookie: {cookie}\r\n");
    assert_eq!(status_of(&up, "GET /api/v1/status", &headers), 200);
}
