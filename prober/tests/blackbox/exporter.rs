//! The exporter under test, and the servers that it probes.

use std::net::SocketAddr;
use std::sync::Arc;

use probity_prober::ProbeContext;
use probity_prober::blackbox::{Exporter, Options, router};
use probity_prober::kinds::ContextConfig;
use probity_prober::policy::AddressPolicy;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

const CONFIG: &str = "modules:\n  http_2xx: {prober: http}\n  post: {prober: http, http: {method: \
    POST, basic_auth: {username: u, password: hush}}}\n  regex: {prober: http, http: \
    {fail_if_body_not_matches_regexp: ['{\"status\": *\"ok']}}\n  not_regex: {prober: http, http: \
    {fail_if_body_matches_regexp: [status]}}\n  missing: {prober: http, http: {valid_status_codes: \
    [404]}}\n  host: {prober: http, http: {headers: {Host: a.example}}}\n  banner: {prober: tcp, \
    timeout: 2s, tcp: {query_response: [{expect: '^220 .*ready$'}]}}\n  talk: {prober: tcp, \
    timeout: 2s, tcp: {query_response: [{send: NICK x}, {expect: 'PING :([^ ]+)', send: 'PONG \
    ${1}'}, {expect: '^ok$'}]}}\n  silent: {prober: tcp, timeout: 50ms, tcp: {query_response: \
    [{expect: '^421'}]}}\n";

pub(crate) struct TestExporter {
    pub(crate) address: SocketAddr,
    pub(crate) config: std::path::PathBuf,
    pub(crate) _dir: tempfile::TempDir,
}

pub(crate) async fn start_exporter() -> TestExporter {
    start_exporter_with(CONFIG).await
}

pub(crate) async fn start_exporter_with(text: &str) -> TestExporter {
    start_exporter_under(AddressPolicy::Anywhere, text).await
}

pub(crate) async fn start_exporter_under(
    address_policy: AddressPolicy,
    text: &str,
) -> TestExporter {
    probity_rpc::crypto::install();
    let dir = tempfile::tempdir().expect("a directory");
    let config = dir.path().join("blackbox.yml");
    std::fs::write(&config, text).expect("it can be written");
    let context = ProbeContext::new(ContextConfig { address_policy, ..ContextConfig::default() });
    let exporter = Exporter::new(Options::new(config.clone()), Arc::new(context))
        .expect("the configuration is fine");
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("its address");
    tokio::spawn(async move { axum::serve(listener, router(Arc::new(exporter))).await });
    TestExporter { address, config, _dir: dir }
}

impl TestExporter {
    /// Sends a request. Returns the status and the body of the answer.
    pub(crate) async fn request(&self, method: &str, path: &str, headers: &str) -> (u16, String) {
        let mut stream = TcpStream::connect(self.address).await.expect("it listens");
        let request =
            format!("{method} {path} HTTP/1.1\r\nhost: x\r\nconnection: close\r\n{headers}\r\n");
        stream.write_all(request.as_bytes()).await.expect("it reads");
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await.expect("it answers");
        let (head, body) = answer.split_once("\r\n\r\n").expect("a head");
        (head[9..12].parse().expect("a status"), body.to_owned())
    }

    pub(crate) async fn probe(&self, module: &str, target: &str) -> String {
        let (status, body) =
            self.request("GET", &format!("/probe?module={module}&target={target}"), "").await;
        assert_eq!(status, 200, "a failed probe must have status 200 too: {body}");
        body
    }
}

/// Starts an HTTP server. Its answer depends on the path, and on the authorization of a POST.
pub(crate) async fn start_shop() -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("its address");
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            tokio::spawn(async move {
                let mut head = Vec::new();
                while !head.windows(4).any(|w| w == b"\r\n\r\n") {
                    let mut buffer = [0; 1_024];
                    match stream.read(&mut buffer).await {
                        Ok(n) if n > 0 => head.extend_from_slice(&buffer[..n]),
                        _ => return,
                    }
                }
                let head = String::from_utf8_lossy(&head).to_lowercase();
                let status = match head.split(' ').nth(1) {
                    Some("/missing") => "404 Not Found",
                    Some("/redirect") => "302 Found\r\nlocation: /",
                    _ if head.starts_with("post")
                        && !head.contains("authorization: basic dtpodxno") =>
                    {
                        "401 Unauthorized"
                    }
                    _ => "200 OK",
                };
                let body = "{\"status\": \"ok\"}\n";
                let answer = format!(
                    "HTTP/1.1 {status}\r\ncontent-length: {}\r\nlast-modified: Tue, 14 Nov 2023 \
                     22:13:20 GMT\r\n\r\n{body}",
                    body.len()
                );
                let _ = stream.write_all(answer.as_bytes()).await;
            });
        }
    });
    address
}

pub(crate) async fn start_banner_server() -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("its address");
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            tokio::spawn(async move {
                let _ = stream.write_all(b"hello\r\n220 shop ready\r\n").await;
                // A dialogue as in IRC.
                let mut buffer = [0; 64];
                while let Ok(n) = stream.read(&mut buffer).await {
                    let answer: &[u8] = match &buffer[..n] {
                        b"NICK x\n" => b"PING :token\r\nother\r\n",
                        b"PONG token\n" => b"ok\r\n",
                        _ => return,
                    };
                    let _ = stream.write_all(answer).await;
                }
            });
        }
    });
    address
}

#[track_caller]
pub(crate) fn assert_lines(text: &str, expected: &[&str]) {
    for line in expected {
        assert!(text.lines().any(|l| l == *line), "{line} is not in\n{text}");
    }
}

/// Probes each target with a module of its own. A case has the module's options, the target, and
/// the expected series without `probe_`, as in `success 1, no ip_`.
pub(crate) async fn assert_probes(prober: &str, cases: &[(&str, String, &str)]) {
    let module = |(i, (options, ..)): (usize, &(&str, String, &str))| {
        format!("  m{i}: {{prober: {prober}, timeout: 60s, {prober}: {{{options}}}}}\n")
    };
    let modules: String = cases.iter().enumerate().map(module).collect();
    let served = start_exporter_with(&format!("modules:\n{modules}")).await;
    for (i, (options, target, expected)) in cases.iter().enumerate() {
        let report = served.probe(&format!("m{i}&debug=true"), target).await;
        for series in expected.split(", ") {
            let holds = match series.strip_prefix("no ") {
                Some(absent) => !report.contains(&format!("\nprobe_{absent}")),
                None => report.contains(&format!("\nprobe_{series}\n")),
            };
            assert!(holds, "{options} on {target}: expected {series} in\n{report}");
        }
    }
}
