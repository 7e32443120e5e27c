use super::*;
use crate::journal::Step;
use crate::proxy::ProxyConfig;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Instant;

use probity_proto::v1::FaultSpec;
use probity_server::connections::Connections;
use probity_server::descriptors::ConnectionLimits;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio_util::sync::CancellationToken;

async fn echo() -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("bound");
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            tokio::spawn(async move {
                let (mut read, mut write) = stream.split();
                let _ = tokio::io::copy(&mut read, &mut write).await;
            });
        }
    });
    address
}

async fn engine(
    allow: &[&str],
) -> (Engine, mpsc::Receiver<FaultEvent>, SocketAddr, tempfile::TempDir) {
    engine_for("127.0.0.1:0", echo().await, allow).await
}

async fn engine_for(
    listen: &str,
    upstream: SocketAddr,
    allow: &[&str],
) -> (Engine, mpsc::Receiver<FaultEvent>, SocketAddr, tempfile::TempDir) {
    let dir = tempfile::tempdir().expect("a directory");
    let proxies = vec![ProxyConfig {
        name: "p".to_owned(),
        listen: listen.parse().expect("valid"),
        upstream: upstream.to_string(),
    }];
    let config = EngineConfig {
        journal_dir: dir.path().to_owned(),
        proxies,
        allow: allow.iter().map(|s| (*s).to_owned()).collect(),
        toxic_age_max: Duration::from_secs(600),
        ..EngineConfig::default()
    };
    let (engine, events) = Engine::open(config).await.expect("opens");
    let address: ProxyAddress = engine.proxies()[0].listen.parse().expect("an address");
    (engine, events, address.socket, dir)
}

fn order(kind: &str, params: &[(&str, &str)], lease: Duration) -> FaultOrder {
    let mut params: BTreeMap<String, String> =
        params.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect();
    params.insert("proxy".to_owned(), "p".to_owned());
    let spec = FaultSpec { kind: kind.to_owned(), params, undo: 0 };
    FaultOrder { fault_id: format!("id-{kind}"), spec, lease, not_after: Duration::from_secs(60) }
}

async fn exchange(address: SocketAddr) -> std::io::Result<Vec<u8>> {
    let mut stream = TcpStream::connect(address).await?;
    stream.write_all(b"hello").await?;
    let mut buffer = vec![0; 5];
    stream.read_exact(&mut buffer).await?;
    Ok(buffer)
}

#[tokio::test]
async fn reset_breaks_connections_until_it_is_undone() {
    let (mut engine, mut events, address, _dir) = engine(&["proxy.*"]).await;
    let mut established = TcpStream::connect(address).await.expect("connects");
    established.write_all(b"x").await.expect("writes");
    established.read_exact(&mut [0; 1]).await.expect("echoes");
    engine.start(order("proxy.reset", &[], Duration::from_secs(30))).await;
    assert_eq!(events.recv().await.expect("an event").state, FaultState::Active);
    let error =
        established.read_exact(&mut [0; 1]).await.expect_err("the established connection is reset");
    assert_eq!(error.kind(), std::io::ErrorKind::ConnectionReset);
    assert!(exchange(address).await.is_err());
    assert_eq!(events.recv().await.expect("an event").state, FaultState::Seen);
    engine.end("id-proxy.reset", "test").await;
    let undone = events.recv().await.expect("an event");
    assert_eq!(
        (undone.state, undone.detail.as_str()),
        (FaultState::Undone, "a fresh connection passes; 2 connections affected (test)")
    );
    assert_eq!(exchange(address).await.expect("passes"), b"hello");
    engine.shutdown().await;
}

#[tokio::test]
async fn expired_lease_ends_the_fault() {
    let (engine, mut events, address, _dir) = engine(&["proxy.cut"]).await;
    engine.start(order("proxy.cut", &[], Duration::from_millis(100))).await;
    assert_eq!(events.recv().await.expect("an event").state, FaultState::Active);
    let undone = events.recv().await.expect("an event");
    assert_eq!(undone.state, FaultState::Undone);
    assert!(undone.detail.contains("lease"), "{}", undone.detail);
    assert_eq!(exchange(address).await.expect("passes"), b"hello");
}

#[tokio::test]
async fn latency_delays_responses() {
    let (engine, mut events, address, _dir) = engine(&["*"]).await;
    engine.start(order("proxy.latency", &[("delay", "200ms")], Duration::from_secs(30))).await;
    events.recv().await.expect("an event");
    let start = Instant::now();
    assert_eq!(exchange(address).await.expect("passes after the delay"), b"hello");
    assert!(start.elapsed() >= Duration::from_millis(200));
}

#[tokio::test]
async fn fault_that_the_host_does_not_allow_is_refused() {
    let (engine, mut events, address, _dir) = engine(&["proxy.latency"]).await;
    engine.start(order("proxy.reset", &[], Duration::from_secs(30))).await;
    let event = events.recv().await.expect("an event");
    assert_eq!(
        (event.state, event.detail.as_str()),
        (FaultState::Refused, "proxy.reset is not allowed on this host")
    );
    assert_eq!(exchange(address).await.expect("passes"), b"hello");
    let reset = engine
        .announcement()
        .borrow()
        .capabilities
        .clone()
        .into_iter()
        .find(|c| c.name == "fault/proxy.reset")
        .expect("listed");
    assert!(!reset.available);
}

#[tokio::test]
async fn fault_of_a_dead_process_is_reported_as_undone() {
    let dir = tempfile::tempdir().expect("a directory");
    let (mut journal, left, _) = Journal::open(dir.path()).expect("opens");
    assert!(left.is_empty());
    journal.write("f1", "proxy.reset", Step::Intent).expect("writes");
    journal.write("f1", "proxy.reset", Step::Applied).expect("writes");
    drop(journal);
    // The process died an hour ago.
    let file = std::fs::File::options()
        .append(true)
        .open(dir.path().join("faults.journal"))
        .expect("the journal exists");
    file.set_modified(std::time::SystemTime::now() - Duration::from_secs(3_600)).expect("set");
    let config = EngineConfig {
        journal_dir: dir.path().to_owned(),
        proxies: Vec::new(),
        allow: Vec::new(),
        toxic_age_max: Duration::from_secs(600),
        ..EngineConfig::default()
    };
    let (_engine, mut events) = Engine::open(config).await.expect("opens");
    let event = events.recv().await.expect("an event");
    assert_eq!((event.fault_id.as_str(), event.state), ("f1", FaultState::Undone));
    assert!(event.ago >= Duration::from_secs(3_600), "{:?}", event.ago);
}

#[tokio::test]
async fn fault_of_a_process_that_still_runs_is_not_reported_as_undone() {
    let dir = tempfile::tempdir().expect("a directory");
    let (mut journal, ..) = Journal::open(dir.path()).expect("opens");
    journal.write("f1", "proxy.reset", Step::Applied).expect("writes");
    let mut other = std::process::Command::new("sleep").arg("60").spawn().expect("sleep runs");
    let other_process = crate::journal::find_process(other.id() as i32).expect("it runs");
    let path = dir.path().join("faults.journal");
    let text = std::fs::read_to_string(&path).expect("the journal");
    let mut entry: serde_json::Value = serde_json::from_str(&text).expect("an entry");
    entry["process"] = serde_json::to_value(other_process).expect("a value");
    std::fs::write(&path, format!("{entry}\n")).expect("the journal");
    let config = EngineConfig {
        journal_dir: dir.path().to_owned(),
        proxies: Vec::new(),
        allow: Vec::new(),
        toxic_age_max: Duration::from_secs(600),
        ..EngineConfig::default()
    };
    let (_engine, mut events) = Engine::open(config).await.expect("opens");
    let event = events.recv().await.expect("an event");
    assert_eq!(event.state, FaultState::Unknown, "{}", event.detail);
    other.kill().expect("it runs");
    other.wait().expect("it has ended");
}

#[tokio::test]
async fn each_fault_of_a_proxy_affects_traffic_and_ends() {
    for (kind, params) in [
        ("proxy.cut", vec![]),
        ("proxy.reset", vec![]),
        ("proxy.blackhole", vec![]),
        ("proxy.loss", vec![("stream", "upstream")]),
        ("proxy.loss", vec![("stream", "downstream")]),
        ("proxy.bandwidth", vec![("rate", "1B")]),
    ] {
        let (mut engine, mut events, address, _dir) = engine(&["proxy.*"]).await;
        engine.start(order(kind, &params, Duration::from_secs(30))).await;
        assert_eq!(events.recv().await.expect("an event").state, FaultState::Active, "{kind}");
        let answer = tokio::time::timeout(Duration::from_millis(300), exchange(address)).await;
        assert!(!matches!(answer, Ok(Ok(_))), "{kind} {params:?}: {answer:?}");
        assert_eq!(events.recv().await.expect("an event").state, FaultState::Seen, "{kind}");
        engine.end(&format!("id-{kind}"), "test").await;
        let undone = events.recv().await.expect("an event");
        assert_eq!(undone.state, FaultState::Undone, "{kind}: {}", undone.detail);
        assert_eq!(exchange(address).await.expect("passes"), b"hello", "{kind}");
        engine.shutdown().await;
    }
}

/// Sends a request to the API of an engine. Returns the answer with its header.
async fn call_api(address: SocketAddr, request: &str, body: &str) -> String {
    let mut stream = TcpStream::connect(address).await.expect("connects");
    let length = body.len();
    let request = format!(
        "{request} HTTP/1.1\r\nhost: x\r\nconnection: close\r\ncontent-length: \
         {length}\r\n\r\n{body}"
    );
    stream.write_all(request.as_bytes()).await.expect("writes");
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.expect("answers");
    answer
}

#[tokio::test]
async fn game_days_and_clients_of_the_api_do_not_disturb_the_same_proxy() {
    let (mut engine, mut events, address, _dir) = engine(&["proxy.*"]).await;
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let api = listener.local_addr().expect("bound");
    let connections = Connections::new(ConnectionLimits::of_prober(1_000));
    tokio::spawn(engine.api().serve(listener, connections, CancellationToken::new()));
    let toxic = r#"{"type": "timeout"}"#;

    let added = call_api(api, "POST /proxies/p/toxics", toxic).await;
    assert!(added.starts_with("HTTP/1.1 200"), "{added}");
    engine.start(order("proxy.reset", &[], Duration::from_secs(30))).await;
    let refused = events.recv().await.expect("an event");
    let why = "a client of Toxiproxy's API disturbs fault proxy \"p\"";
    assert_eq!((refused.state, refused.detail.as_str()), (FaultState::Refused, why));
    call_api(api, "POST /reset", "").await;

    engine.start(order("proxy.reset", &[], Duration::from_secs(30))).await;
    assert_eq!(events.recv().await.expect("an event").state, FaultState::Active);
    for (request, body) in [
        ("POST /proxies/p/toxics", toxic),
        ("POST /proxies/p", r#"{"enabled": false}"#),
        ("DELETE /proxies/p", ""),
    ] {
        let refused = call_api(api, request, body).await;
        assert!(refused.starts_with("HTTP/1.1 409"), "{request}: {refused}");
    }
    call_api(api, "POST /reset", "").await;
    assert!(exchange(address).await.is_err(), "the fault of the game day stays");
    assert_eq!(events.recv().await.map(|e| e.state), Some(FaultState::Seen));

    engine.end("id-proxy.reset", "test").await;
    assert_eq!(events.recv().await.map(|e| e.state), Some(FaultState::Undone));
    assert_eq!(exchange(address).await.expect("passes"), b"hello");
    let refused = call_api(api, "DELETE /proxies/p", "").await;
    assert!(refused.contains("the prober's configuration defines this proxy"), "{refused}");
    engine.shutdown().await;
}

#[tokio::test]
async fn datagrams_can_have_faults_too() {
    let upstream = UdpSocket::bind("127.0.0.1:0").await.expect("a port");
    let upstream_address = upstream.local_addr().expect("bound");
    let (mut engine, mut events, address, _dir) =
        engine_for("udp://127.0.0.1:0", upstream_address, &["proxy.*"]).await;
    let client = UdpSocket::bind("127.0.0.1:0").await.expect("a port");
    client.connect(address).await.expect("connects");
    let mut buffer = [0; 10];

    engine.start(order("proxy.reset", &[], Duration::from_secs(30))).await;
    let refused = events.recv().await.expect("an event");
    assert_eq!(refused.state, FaultState::Refused);
    assert!(refused.detail.contains("works only for TCP"), "{}", refused.detail);

    for (kind, params) in [("proxy.loss", vec![("percent", "100%")]), ("proxy.blackhole", vec![])] {
        engine.start(order(kind, &params, Duration::from_secs(30))).await;
        assert_eq!(events.recv().await.expect("an event").state, FaultState::Active, "{kind}");
        client.send(b"lost").await.expect("sends");
        assert_eq!(events.recv().await.expect("an event").state, FaultState::Seen, "{kind}");
        engine.end(&format!("id-{kind}"), "test").await;
        assert_eq!(events.recv().await.expect("an event").state, FaultState::Undone, "{kind}");
        client.send(kind.as_bytes()).await.expect("sends");
        let received = upstream.recv(&mut buffer).await.expect("a datagram");
        assert_eq!(&buffer[..received], &kind.as_bytes()[..10], "the first one that is not lost");
    }
    engine.shutdown().await;
}
