//! Tests of the rules of HTTP modules. The expected series are those of blackbox_exporter 0.28.

use std::io::Write;
use std::net::SocketAddr;

use flate2::write::GzEncoder;
use tokio::io::AsyncWriteExt;

use super::exporter::assert_probes;
use crate::common::tls::Authority;
use crate::common::{read_request, serve};

const JSON: &[u8] = br#"{"state": "ok", "load": 2}"#;

fn answer(request: &str) -> Vec<u8> {
    let mut gzip = GzEncoder::new(Vec::new(), Default::default());
    gzip.write_all(JSON).expect("memory");
    let gzip = gzip.finish().expect("memory");
    let target = request.split(' ').nth(1).unwrap_or_default();
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let has = |part: &str| if request.contains(part) { 200 } else { 400 };
    let (status, body): (u16, &[u8]) = match path {
        "/latin" => (200, b"caf\xe9 <b>"),
        "/gzip" => (200, &gzip),
        "/cut-gzip" => (200, &gzip[..gzip.len() - 4]),
        "/negotiate" if request.contains("Accept-Encoding: gzip") => (200, &gzip),
        "/cut" => return b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nok".to_vec(),
        "/get" => (has("GET /"), b""),
        _ if request.matches("Authorization:").count() > 1 => (400, b""),
        "/empty" => (200, b""),
        "/basic" => (has("Authorization: Basic dTpw\r\n"), b""),
        "/bearer" => (has("Authorization: Bearer t0k\r\n"), b""),
        "/case" => (has("X-Api-Key: k\r\n"), b""),
        "/binary" => (has("\r\n\r\na\u{fffd}\0"), b""),
        "/token" => (has("\r\n\r\ngrant_type=own"), br#"{"access_token": "t0k"}"#),
        "/loop" => return b"HTTP/1.1 302 Found\r\nLocation: /loop\r\n\r\n".to_vec(),
        _ => (path[1..].parse().unwrap_or(200), JSON),
    };
    let length = body.len();
    let head = format!("HTTP/1.1 {status} X\r\nLocation: {query}\r\nContent-Length: {length}");
    [head.as_bytes(), b"\r\n\r\n", body].concat()
}

async fn start_server() -> SocketAddr {
    serve(|mut stream, _| async move {
        let request = read_request(&mut stream).await;
        let _ = stream.write_all(&answer(&request)).await;
    })
    .await
}

async fn start_secure_server(authority: &Authority) -> SocketAddr {
    let acceptor = authority.acceptor("127.0.0.1", &[]);
    serve(move |stream, _| {
        let accepting = acceptor.accept(stream);
        async move {
            let Ok(mut stream) = accepting.await else { return };
            let request = read_request(&mut stream).await;
            let _ = stream.write_all(&answer(&request)).await;
            let _ = stream.shutdown().await;
        }
    })
    .await
}

async fn assert_paths(cases: &[(&str, &str, &str)]) {
    let server = start_server().await;
    let cases =
        cases.iter().map(|(options, path, series)| (*options, format!("{server}{path}"), *series));
    assert_probes("http", &cases.collect::<Vec<_>>()).await;
}

#[tokio::test]
async fn patterns_mean_what_they_mean_in_go() {
    assert_paths(&[
        (r"fail_if_body_not_matches_regexp: ['^caf. \<b\>$']", "/latin", "success 1"),
        ("fail_if_body_not_matches_regexp: [café]", "/latin", "success 0, failed_due_to_regex 1"),
        ("fail_if_body_matches_regexp: [z]", "/cut", "failed_due_to_regex 1"),
        ("fail_if_body_matches_regexp: [ok]", "/500", "success 0, failed_due_to_regex 0"),
        (
            "fail_if_header_matches: [{header: X-Gone, regexp: a}]",
            "/",
            "failed_due_to_regex 1, http_uncompressed_body_length 26",
        ),
    ])
    .await;
}

#[tokio::test]
async fn compression_describes_the_body_and_is_not_requested() {
    assert_paths(&[
        ("compression: gzip", "/gzip", "success 1, http_uncompressed_body_length 26"),
        ("compression: gzip", "/", "success 0, http_uncompressed_body_length 0"),
        ("compression: gzip", "/cut-gzip", "success 0"),
        ("compression: deflate", "/gzip", "success 0"),
        ("compression: br", "/gzip", "success 0"),
        ("compression: br", "/empty", "success 0"),
        ("compression: gzip", "/negotiate", "success 0"),
        ("compression: gzip, headers: {accept-encoding: gzip}", "/negotiate", "success 1"),
        ("compression: gzip, body_size_limit: 26B", "/gzip", "success 1"),
        ("compression: gzip, body_size_limit: 9B", "/gzip", "http_uncompressed_body_length 9"),
    ])
    .await;
}

#[tokio::test]
#[cfg_attr(not(feature = "cel"), ignore = "needs the feature cel")]
async fn cel_judges_a_json_body() {
    let wanted = "fail_if_body_json_not_matches_cel: body.state == 'ok' && body.load < 3";
    let with_pattern = format!("{wanted}, fail_if_body_matches_regexp: [ok]");
    assert_paths(&[
        (wanted, "/", "success 1, failed_due_to_cel 0"),
        (wanted, "/latin", "success 0, failed_due_to_cel 1"),
        (wanted, "/500", "success 0, failed_due_to_cel 0"),
        (&with_pattern, "/", "failed_due_to_regex 1, failed_due_to_cel 0"),
        ("fail_if_body_json_matches_cel: body.load == 2", "/", "success 0, failed_due_to_cel 1"),
        ("fail_if_body_json_matches_cel: body.gone == 2", "/", "success 0, failed_due_to_cel 1"),
        ("", "/", "success 1, no failed_due_to_cel"),
    ])
    .await;
}

#[tokio::test]
async fn requests_and_redirects_are_those_of_go() {
    assert_paths(&[
        ("headers: {x-api-KEY: k}", "/case", "success 1"),
        ("method: POST, body: !!binary Yf8A", "/307?/binary", "success 1"),
        ("method: PUT", "/302?/get", "success 1, http_redirects 1"),
        ("", "/300?/", "success 0, http_status_code 300, http_redirects 0"),
        ("valid_status_codes: [300], fail_if_body_matches_regexp: [ok]", "/300?/", "success 0"),
        ("basic_auth: {username: u, password: p}", "/302?/basic", "success 1"),
        ("", "/loop", "success 0, http_status_code 302, http_redirects 11"),
        ("", "/cut", "success 0, http_status_code 200, http_uncompressed_body_length 2"),
        ("body_size_limit: 4B", "/", "success 0, http_uncompressed_body_length 4"),
        ("valid_http_versions: [HTTP/2.0]", "/", "success 0, failed_due_to_regex 0"),
        ("valid_status_codes: [404]", "/", "success 0"),
        ("fail_if_not_ssl: true", "/", "success 0"),
        ("fail_if_ssl: true", "/", "success 1"),
        (
            "follow_redirects: false, valid_status_codes: [302]",
            "/302?/",
            "success 1, http_redirects 1, http_uncompressed_body_length 0",
        ),
    ])
    .await;
}

#[tokio::test]
async fn metrics_describe_the_last_answer() {
    let authority = Authority::new();
    let (plain, secure) = (start_server().await, start_secure_server(&authority).await);
    let closing = serve(|_, _| async {}).await;
    let trust = format!("tls_config: {{ca: {:?}}}", authority.pem());
    let basic = format!("{trust}, basic_auth: {{username: u, password: p}}");
    let oauth = format!(
        "oauth2: {{client_id: c, token_url: 'https://{secure}/token', {trust}, endpoint_params: \
         {{grant_type: own}}}}"
    );
    let cases = [
        (&*trust, format!("https://{secure}/302?http://{plain}/"), "no ssl_, http_ssl 0"),
        (&trust, format!("{plain}/302?http://{closing}/"), "http_status_code 0, http_redirects 1"),
        (
            "",
            format!("{plain}/302?http://{closing}/"),
            "http_duration_seconds{phase=\"transfer\"} 0",
        ),
        (&basic, format!("{plain}/301?https://{secure}/basic"), "success 1, http_ssl 1"),
        (&basic, format!("https://{secure}/301?http://{plain}/basic"), "http_status_code 400"),
        (&format!("{trust}, fail_if_ssl: true"), format!("https://{secure}"), "success 0"),
        (&oauth, format!("{plain}/bearer"), "success 1, http_ssl 0"),
        ("", format!("https://{secure}"), "http_ssl 0, http_duration_seconds{phase=\"tls\"} 0"),
        ("", "http://[::1".to_owned(), "success 0, no ip_, no http_duration"),
    ];
    assert_probes("http", &cases).await;
}

#[tokio::test]
async fn proxy_options_decide_the_route() {
    let (authority, direct) = (Authority::new(), start_server().await);
    let acceptor = authority.acceptor("localhost", &[]);
    // The proxy plays the target too. The status tells whether it got a name or an address.
    let proxy = serve(move |mut stream, _| {
        let acceptor = acceptor.clone();
        async move {
            let request = read_request(&mut stream).await;
            if !request.contains("\r\nX-Pass: hush\r\n") {
                return drop(stream.write_all(&answer("GET /203")).await);
            }
            let _ = stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await;
            let Ok(mut stream) = acceptor.accept(stream).await else { return };
            read_request(&mut stream).await;
            let path = if request.starts_with("CONNECT 127.0.0.1:9 ") { "/201" } else { "/202" };
            let _ = stream.write_all(&answer(&format!("GET {path}"))).await;
            let _ = stream.shutdown().await;
        }
    })
    .await;
    let resolving = format!(
        "proxy_url: 'http://{proxy}/', preferred_ip_protocol: ip4, proxy_connect_header: {{X-Pass: \
         [hush]}}, tls_config: {{ca: {:?}}}",
        authority.pem()
    );
    let skipping = format!("{resolving}, skip_resolve_phase_with_proxy: true");
    let excepting = format!("{skipping}, no_proxy: other.test");
    let cases = [
        (&*resolving, "https://localhost:9".to_owned(), "http_status_code 201, ip_protocol 4"),
        (&skipping, "https://localhost:9".to_owned(), "http_status_code 202, no ip_"),
        (&skipping, direct.to_string(), "http_status_code 203"),
        (&excepting, direct.to_string(), "http_status_code 200"),
        (&excepting, "shop.test".to_owned(), "http_status_code 203"),
    ];
    assert_probes("http", &cases).await;
}
