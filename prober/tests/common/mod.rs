//! Helpers for tests of probes: they run a probe from its YAML, and start servers on loopback.
#![allow(dead_code)]

pub(crate) mod netns;
pub(crate) mod ocsp;
#[cfg(feature = "http3")]
pub(crate) mod quic;
pub(crate) mod tls;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use probity_prober::kinds::{ContextConfig, Phase, run};
use probity_prober::policy::AddressPolicy;
use probity_prober::{ProbeContext, RunInfo, RunResult};
use probity_proto::lower;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::{CheckSpec, Reason, Target};
use probity_resources::{SourceFile, parse};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpSocket, TcpStream};

pub(crate) fn context() -> ProbeContext {
    context_with(AddressPolicy::Anywhere, None)
}

pub(crate) fn context_with(
    address_policy: AddressPolicy,
    secrets_dir: Option<PathBuf>,
) -> ProbeContext {
    probity_rpc::crypto::install();
    ProbeContext::new(ContextConfig { address_policy, secrets_dir, ..ContextConfig::default() })
}

/// Parses the YAML `spec` of a probe into a check. Panics if the YAML has mistakes.
pub(crate) fn check(spec: &str) -> CheckSpec {
    let indented: String = spec.trim_end().lines().map(|l| format!("  {l}\n")).collect();
    let text = format!(
        "apiVersion: probity/v1\nkind: Probe\nmetadata: {{name: test}}\nspec:\n  interval: \
         24h\n{indented}"
    );
    let parsed =
        parse(&[SourceFile { name: "test.yaml".to_owned(), text: text.clone() }], "default");
    let problems: Vec<String> = parsed.problems.iter().map(ToString::to_string).collect();
    assert!(problems.is_empty(), "{problems:#?}\n{text}");
    let Some(Spec::Probe(probe)) = parsed.resources[0].resource.spec.clone() else {
        panic!("no probe")
    };
    lower::check_spec(&probe, probe.targets.first().unwrap_or(&Target::default()))
        .expect("it can be lowered")
}

/// Runs a probe once.
pub(crate) async fn probe(spec: &str) -> RunResult {
    probe_in(&context(), spec).await
}

pub(crate) async fn probe_in(context: &ProbeContext, spec: &str) -> RunResult {
    run(context, &check(spec), &RunInfo::default()).await
}

/// Runs the probe `spec` once, as if the probe had been applied in `namespace`.
pub(crate) async fn probe_of(context: &ProbeContext, namespace: &str, spec: &str) -> RunResult {
    let name = format!("{namespace}/test");
    run(context, &check(spec), &RunInfo { check: &name, ..RunInfo::default() }).await
}

/// Asserts that a run ended with this reason, and that its phases add up to its duration.
#[track_caller]
pub(crate) fn assert_reason(result: &RunResult, reason: Reason) {
    assert_eq!(result.reason, reason, "{result:#?}");
    let sum: u64 = result.phases.iter().map(|p| p.duration_us).sum();
    assert_eq!(sum, result.duration.as_micros() as u64, "the phases do not add up: {result:#?}");
}

pub(crate) fn fact<'r>(result: &'r RunResult, name: &str) -> &'r str {
    result.facts.iter().find(|(n, _)| *n == name).map_or("", |(_, value)| value)
}

pub(crate) fn phase_names(phases: &[Phase]) -> Vec<&str> {
    phases.iter().map(|p| p.name).collect()
}

/// Starts a server on loopback. `handler` serves each connection.
pub(crate) async fn serve<F, Fut>(handler: F) -> SocketAddr
where
    F: Fn(TcpStream, SocketAddr) -> Fut + Send + Sync + 'static,
    Fut: Future<Output = ()> + Send + 'static,
{
    serve_on("127.0.0.1:0".parse().expect("an address"), handler).await
}

pub(crate) async fn serve_on<F, Fut>(address: SocketAddr, handler: F) -> SocketAddr
where
    F: Fn(TcpStream, SocketAddr) -> Fut + Send + Sync + 'static,
    Fut: Future<Output = ()> + Send + 'static,
{
    let listener = TcpListener::bind(address).await.expect("a free port");
    let address = listener.local_addr().expect("its address");
    let handler = Arc::new(handler);
    tokio::spawn(async move {
        while let Ok((stream, peer)) = listener.accept().await {
            tokio::spawn(handler(stream, peer));
        }
    });
    address
}

/// Reads the head of a request, and its body if it has a content-length.
pub(crate) async fn read_request(stream: &mut (impl tokio::io::AsyncRead + Unpin)) -> String {
    let mut bytes = Vec::new();
    let mut buffer = [0; 4_096];
    loop {
        let n = stream.read(&mut buffer).await.unwrap_or(0);
        bytes.extend_from_slice(&buffer[..n]);
        let text = String::from_utf8_lossy(&bytes).into_owned();
        let length = || {
            let line =
                text.lines().find(|l| l.to_ascii_lowercase().starts_with("content-length:"))?;
            line.split_once(':')?.1.trim().parse::<usize>().ok()
        };
        let is_complete = text
            .find("\r\n\r\n")
            .is_some_and(|head| bytes.len() >= head + 4 + length().unwrap_or(0));
        if n == 0 || is_complete {
            return text;
        }
    }
}

/// Starts a server that answers every request with the same text, and then closes the connection.
pub(crate) async fn answer(text: impl Into<Vec<u8>>) -> SocketAddr {
    let text: Arc<Vec<u8>> = Arc::new(text.into());
    serve(move |mut stream, _| {
        let text = text.clone();
        async move {
            read_request(&mut stream).await;
            let _ = stream.write_all(&text).await;
            let _ = stream.shutdown().await;
        }
    })
    .await
}

/// An HTTP answer with status 200.
pub(crate) fn ok(body: &str) -> String {
    format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\nconnection: close\r\n\r\n{body}", body.len())
}

/// An address on loopback where no socket listens. The port stays bound, so no other test gets it.
pub(crate) async fn closed_port() -> SocketAddr {
    let socket = Box::leak(Box::new(TcpSocket::new_v4().expect("a socket")));
    socket.bind(([127, 0, 0, 1], 0).into()).expect("a free port");
    socket.local_addr().expect("its address")
}

/// An address where connections are never accepted or refused: the accept queue is full, so the
/// kernel drops new connections. The caller must keep the returned values, because dropping them
/// frees the queue.
pub(crate) async fn blackhole(address: SocketAddr) -> (SocketAddr, Vec<TcpStream>, TcpListener) {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }
        .expect("a socket");
    socket.bind(address).expect("a free port");
    let listener = socket.listen(0).expect("it listens");
    let address = listener.local_addr().expect("its address");
    let mut connections = Vec::new();
    while let Ok(Ok(stream)) =
        tokio::time::timeout(std::time::Duration::from_millis(300), TcpStream::connect(address))
            .await
    {
        connections.push(stream);
        assert!(connections.len() < 64, "the queue never fills");
    }
    (address, connections, listener)
}
