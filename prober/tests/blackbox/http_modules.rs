//! Tests of blackbox_exporter modules with `prober: http`.

use std::net::SocketAddr;
use std::sync::Arc;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

use super::exporter::{assert_lines, start_exporter, start_exporter_with, start_shop};
use crate::common;

#[tokio::test]
async fn http_modules_report_what_blackbox_exporter_reports() {
    let (served, shop) = (start_exporter().await, start_shop().await);
    let plain = served.probe("http_2xx", &shop.to_string()).await;
    assert_lines(
        &plain,
        &[
            "probe_success 1",
            "probe_http_status_code 200",
            "probe_http_content_length 17",
            "probe_http_uncompressed_body_length 17",
            "probe_http_redirects 0",
            "probe_http_version 1.1",
            "probe_http_ssl 0",
            "probe_http_last_modified_timestamp_seconds 1700000000",
            "probe_ip_protocol 4",
            "probe_failed_due_to_regex 0",
            "probe_timeout_seconds 119.5",
            "probe_http_duration_seconds{phase=\"tls\"} 0",
            "# TYPE probe_success gauge",
        ],
    );
    let at = |path: &str| format!("http://{shop}{path}");
    assert_lines(
        &served.probe("http_2xx", &at("/redirect")).await,
        &["probe_success 1", "probe_http_redirects 1"],
    );
    assert_lines(
        &served.probe("http_2xx", &at("/missing")).await,
        &["probe_success 0", "probe_http_status_code 404", "probe_failed_due_to_regex 0"],
    );
    assert_lines(&served.probe("missing", &at("/missing")).await, &["probe_success 1"]);
    assert_lines(&served.probe("post", &at("/")).await, &["probe_success 1"]);
    assert_lines(&served.probe("regex", &at("/")).await, &["probe_success 1"]);
    assert_lines(
        &served.probe("not_regex", &at("/")).await,
        &["probe_success 0", "probe_failed_due_to_regex 1"],
    );
    let closed =
        TcpListener::bind("127.0.0.1:0").await.expect("a port").local_addr().expect("its address");
    assert_lines(
        &served.probe("http_2xx", &closed.to_string()).await,
        &["probe_success 0", "probe_http_status_code 0", "probe_ip_protocol 4"],
    );
}

/// Starts a server that issues an OAuth token at `/token`. Other requests must carry this token and
/// two `x-a` headers. When used as a proxy, the server requires a username and a password instead.
async fn start_guarded_server() -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("its address");
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            tokio::spawn(async move {
                let mut request = String::new();
                let is_complete = |text: &str| {
                    let (head, body) = text.split_once("\r\n\r\n")?;
                    let length = head
                        .lines()
                        .find_map(|l| l.strip_prefix("content-length: ")?.parse::<usize>().ok())
                        .unwrap_or(0);
                    (body.len() >= length).then_some(())
                };
                while is_complete(&request).is_none() {
                    let mut buffer = [0; 4_096];
                    match stream.read(&mut buffer).await {
                        Ok(n) if n > 0 => {
                            request.push_str(&String::from_utf8_lossy(&buffer[..n]).to_lowercase())
                        }
                        _ => return,
                    }
                }
                let body = if request.starts_with("post /token ") {
                    "{\"access_token\": \"t0k\", \"token_type\": \"bearer\", \"expires_in\": 60}"
                } else {
                    "hello"
                };
                let is_accepted = if request.starts_with("post /token ") {
                    // The client authenticates with Basic authentication or in the body (RFC 6749,
                    // section 2.3.1).
                    request.contains("grant_type=client_credentials")
                        && request.contains("audience=shop")
                        && (request.contains("authorization: basic")
                            || request.contains("client_secret=hush"))
                } else if request.starts_with("get http://127.0.0.9:9/") {
                    // The username is `p`. The password is `%68ush` in the URL, which decodes to
                    // `hush`.
                    request.contains("proxy-authorization: basic cdpodxno")
                } else {
                    request.contains("authorization: bearer t0k")
                        && request.matches("\r\nx-a: ").count() == 2
                };
                let status = if is_accepted { "200 OK" } else { "403 No" };
                let answer = format!(
                    "HTTP/1.1 {status}\r\ncontent-type: application/json\r\ncontent-length: \
                     {}\r\nx-there: 7\r\nconnection: close\r\n\r\n{body}",
                    body.len()
                );
                let _ = stream.write_all(answer.as_bytes()).await;
            });
        }
    });
    address
}

#[tokio::test]
async fn headers_oauth_tokens_and_proxies_are_supported() {
    let server = start_guarded_server().await;
    let header = |pattern: &str, name: &str, missing: bool| {
        format!(
            "fail_if_header_not_matches: [{{header: {name}, regexp: '{pattern}', allow_missing: \
             {missing}}}]"
        )
    };
    let oauth = format!(
        "oauth2: {{client_id: c, client_secret: hush, token_url: 'http://{server}/token', scopes: \
         [a], endpoint_params: {{audience: shop}}}}, http_headers: {{X-A: {{values: [one], \
         secrets: [two]}}}}"
    );
    let served = start_exporter_with(&format!(
        "modules:\n  token: {{prober: http, http: {{{oauth}}}}}\n  twice: {{prober: http, http: \
         {{{}}}}}\n  there: {{prober: http, http: {{{oauth}, {}}}}}\n  wrong: {{prober: http, \
         http: {{{oauth}, {}}}}}\n  gone: {{prober: http, http: {{{oauth}, {}}}}}\n  must: \
         {{prober: http, http: {{{oauth}, {}}}}}\n  proxy: {{prober: http, http: {{proxy_url: \
         'http://p:%68ush@{server}', skip_resolve_phase_with_proxy: true}}}}\n  stranger: \
         {{prober: http, http: {{proxy_url: 'http://{server}'}}}}\n",
        oauth.replace(", secrets: [two]", ""),
        header("^7$", "X-There", true),
        header("^8$", "X-There", true),
        header("^8$", "X-Gone", true),
        header("^8$", "X-Gone", false),
    ))
    .await;
    let target = format!("http://{server}/");
    for (module, target, good) in [
        ("token", target.as_str(), true),
        ("twice", &target, false),
        ("there", &target, true),
        ("wrong", &target, false),
        ("gone", &target, true),
        ("must", &target, false),
        ("proxy", "http://127.0.0.9:9/", true),
        ("stranger", "http://127.0.0.9:9/", false),
    ] {
        let metrics = served.probe(module, target).await;
        assert!(
            metrics.contains(&format!("probe_success {}\n", u8::from(good))),
            "{module}: {metrics}"
        );
        assert!(!metrics.contains("hush"));
    }
}

#[tokio::test]
async fn client_certificates_are_sent_when_configured() {
    let authority = common::tls::Authority::new();
    let identity = authority.issue("127.0.0.1");
    let mut roots = rustls::RootCertStore::empty();
    roots.add(identity.chain[1].clone()).expect("an authority");
    let verifier = rustls::server::WebPkiClientVerifier::builder_with_provider(
        Arc::new(roots),
        probity_rpc::crypto::provider().into(),
    )
    .build()
    .expect("a verifier");
    let config = probity_rpc::crypto::server_config()
        .with_client_cert_verifier(verifier)
        .with_single_cert(identity.chain, identity.key)
        .expect("a configuration");
    let acceptor = tokio_rustls::TlsAcceptor::from(Arc::new(config));
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let server = listener.local_addr().expect("its address");
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let acceptor = acceptor.clone();
            tokio::spawn(async move {
                let Ok(mut stream) = acceptor.accept(stream).await else { return };
                let _ = stream.read(&mut [0; 1_024]).await;
                let _ = stream
                    .write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\nconnection: close\r\n\r\n")
                    .await;
            });
        }
    });
    let dir = tempfile::tempdir().expect("a directory");
    let ours = authority.issue("probe.test").pem;
    let key_at = ours.find("-----BEGIN PRIVATE KEY-----").expect("a key");
    for (name, text) in
        [("cert.pem", &ours[..key_at]), ("key.pem", &ours[key_at..]), ("ca.pem", &authority.pem())]
    {
        std::fs::write(dir.path().join(name), text).expect("a file");
    }
    let path = |name: &str| dir.path().join(name).display().to_string();
    let ca = format!("ca_file: '{}'", path("ca.pem"));
    let served = start_exporter_with(&format!(
        "modules:\n  shown: {{prober: http, http: {{tls_config: {{{ca}, cert_file: '{}', key_file: \
         '{}'}}}}}}\n  none: {{prober: http, http: {{tls_config: {{{ca}}}}}}}\n",
        path("cert.pem"),
        path("key.pem")
    ))
    .await;
    for (module, good) in [("shown", 1), ("none", 0)] {
        let metrics = served.probe(module, &format!("https://{server}/")).await;
        assert!(metrics.contains(&format!("probe_success {good}\n")), "{module}: {metrics}");
    }
}
