//! Tests of `--web.config.file`. The exporter's own HTTP modules are the client.

use std::net::SocketAddr;
use std::path::Path;

use axum::Router;
use axum::routing::get;
use probity_prober::blackbox::{Web, WebOptions};
use probity_server::connections::Connections;
use probity_server::descriptors::ConnectionLimits;
use tokio::net::TcpListener;

use super::exporter::assert_probes;
use crate::common::tls::Authority;

/// The password is `open`. The hash comes from libxcrypt.
const USERS: &str =
    "basic_auth_users: {ann: $2y$04$abcdefghijklmnopqrstuu5cldSTjqTa.nw4QeJC5.F6G/ueChgIa}";
const FILES: &str = "cert_file: server.pem, key_file: server.pem";

fn web(dir: &Path, text: &str) -> Result<Web, String> {
    std::fs::write(dir.join("web.yml"), text).expect("a file");
    Web::new(WebOptions { config_file: Some(dir.join("web.yml")), ..WebOptions::default() })
        .map_err(|e| e.to_string())
}

async fn start(dir: &Path, text: &str) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("its address");
    let routes = Router::new().route("/", get(|| async { "ok" }));
    let connections = Connections::new(ConnectionLimits::of_exporter(1_024));
    let web = web(dir, text).expect(text);
    tokio::spawn(web.serve(listener, routes, connections, Default::default()));
    address
}

#[tokio::test]
async fn passwords_headers_and_limits_follow_the_file() {
    let dir = tempfile::tempdir().expect("a directory");
    let headers = "http_server_config: {http2: false, headers: {X-Frame-Options: deny}}";
    let server = start(dir.path(), &format!("{USERS}\n{headers}")).await.to_string();
    let right = "basic_auth: {username: ann, password: open}, fail_if_header_not_matches: \
        [{header: X-Frame-Options, regexp: deny}]";
    let cases = [
        (right, "success 1"),
        (right, "success 1"),
        ("", "http_status_code 401"),
        ("basic_auth: {username: ann, password: shut}", "http_status_code 401"),
        ("basic_auth: {username: bob, password: open}", "http_status_code 401"),
    ];
    assert_probes("http", &cases.map(|(options, series)| (options, server.clone(), series))).await;
    for (text, series) in [
        (&*USERS.replace("ann", "bob"), "http_status_code 401"),
        ("basic_auth_users: [", "http_status_code 500"),
        ("# nothing", "http_status_code 200"),
        ("rate_limit: {burst: 1, interval: 1h}", "http_status_code 200"),
        ("rate_limit: {burst: 1, interval: 1h}", "http_status_code 429"),
    ] {
        std::fs::write(dir.path().join("web.yml"), text).expect("a file");
        assert_probes("http", &[(right, server.clone(), series)]).await;
    }
}

#[tokio::test]
async fn clients_need_the_certificate_that_the_file_demands() {
    let (dir, ours, other) =
        (tempfile::tempdir().expect("a directory"), Authority::new(), Authority::new());
    std::fs::write(dir.path().join("server.pem"), ours.issue("127.0.0.1").pem).expect("a file");
    std::fs::write(dir.path().join("ca.pem"), ours.pem()).expect("a file");
    let shown = |pem: String| format!("cert: {pem:?}, key: {pem:?}");
    let clients = [
        String::new(),
        shown(other.issue("a.test").pem),
        shown(ours.issue("b.test").pem),
        shown(ours.issue("a.test").pem),
    ]
    .map(|client| format!("tls_config: {{ca: {:?}, {client}}}", ours.pem()));
    for (demand, admitted) in [
        ("NoClientCert", [1, 1, 1, 1]),
        ("RequestClientCert", [1, 1, 1, 1]),
        ("RequireAnyClientCert", [0, 1, 1, 1]),
        ("VerifyClientCertIfGiven, client_ca_file: ca.pem", [1, 0, 1, 1]),
        ("RequireAndVerifyClientCert, client_ca_file: ca.pem", [0, 0, 1, 1]),
        (
            "RequireAndVerifyClientCert, client_ca_file: ca.pem, client_allowed_sans: [a.test]",
            [0, 0, 0, 1],
        ),
    ] {
        let text = format!("tls_server_config: {{{FILES}, client_auth_type: {demand}}}");
        let url = format!("https://{}", start(dir.path(), &text).await);
        let series = admitted.map(|success| ["success 0", "success 1"][success]);
        let cases: Vec<_> =
            clients.iter().zip(series).map(|(c, s)| (&**c, url.clone(), s)).collect();
        assert_probes("http", &cases).await;
    }
}

#[tokio::test]
async fn renewed_certificate_is_used_and_a_broken_one_is_not() {
    let (dir, old, new) =
        (tempfile::tempdir().expect("a directory"), Authority::new(), Authority::new());
    let write = |pem: &str| std::fs::write(dir.path().join("server.pem"), pem).expect("a file");
    write(&old.issue("127.0.0.1").pem);
    let suite = "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256";
    let text =
        format!("tls_server_config: {{{FILES}, max_version: TLS12, cipher_suites: [{suite}]}}");
    let url = format!("https://{}", start(dir.path(), &text).await);
    let trust = format!("tls_config: {{ca: {:?}}}", new.pem());
    let good = format!("success 1, tls_cipher_info{{cipher=\"{suite}\"}} 1");
    for (pem, series) in [("", "success 0"), (&new.issue("127.0.0.1").pem, &good), ("", &good)] {
        write(pem);
        assert_probes("http", &[(&trust, url.clone(), series)]).await;
    }
}

#[test]
fn mistakes_in_the_file_are_named() {
    let dir = tempfile::tempdir().expect("a directory");
    let pem = Authority::new().issue("127.0.0.1").pem;
    std::fs::write(dir.path().join("server.pem"), pem).expect("a file");
    let tls = |more: &str| format!("tls_server_config: {{{FILES}, {more}}}");
    for (text, message) in [
        ("basic_auth_user: {}", "web.yml:1:1: "),
        ("basic_auth_users: {ann: open}", "expected a bcrypt hash"),
        ("http_server_config: {headers: {Server: a}}", "cannot set \"Server\""),
        ("tls_server_config: {cert_file: server.pem}", "key_file is missing"),
        ("tls_server_config: {cert_file: gone.pem}", "cannot read"),
        (&tls("client_ca_file: server.pem"), "needs a client_auth_type"),
        (&tls("min_version: TLS10, max_version: TLS11"), "neither TLS12 nor TLS13"),
    ] {
        let error = web(dir.path(), text).expect_err(text);
        assert!(error.contains(message), "{text}: {error}");
    }
}
