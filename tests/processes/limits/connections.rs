//! Tests that a cluster keeps working while clients without a credential hold many connections: its
//! members talk to each other, its probers run their checks, and its notifications arrive.

use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::Path;

use http_body_util::Full;
use hyper::body::Bytes;
use hyper::client::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use probity_rpc::v1::ReadRequest;
use prost::Message;

use crate::harness;
use crate::harness::crowd::{Crowd, IdleConnection, Target, connect, hold, outsider};
use crate::harness::{
    Cluster, Recorder, Server, answers_text, assert_account, probity, quick_slo, wait_for,
    with_open_files,
};

/// The open-file limit for the Probity processes under test. It is low on purpose: the test opens
/// more connections than a process has file descriptors.
const OPEN_FILES_MAX: u32 = 512;
/// How many source addresses the test uses for its clients without a credential. Each address tries
/// to open `CONNECTIONS_PER_ADDRESS` connections to each port.
const ADDRESSES: u8 = 5;
const CONNECTIONS_PER_ADDRESS: usize = 110;

fn text(path: &Path) -> String {
    path.display().to_string()
}

fn local(port: u16) -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], port))
}

/// Raises the open-file limit of the test process, which holds the client ends of the connections.
fn allow_own_connections() {
    let (_, hard) = getrlimit(Resource::RLIMIT_NOFILE).expect("a limit");
    setrlimit(Resource::RLIMIT_NOFILE, hard, hard).expect("raised");
}

fn resources(target: u16, pager: SocketAddr) -> String {
    format!(
        r#"apiVersion: probity/v1
kind: Probe
metadata: {{name: door}}
spec: {{interval: 500ms, timeout: 400ms, target: "127.0.0.1:{target}", tcp: {{}},
       placement: {{count: 1}}}}
---
{}---
apiVersion: probity/v1
kind: Receiver
metadata: {{name: pager}}
spec: {{webhook: {{url: "http://{pager}/"}}}}
---
apiVersion: probity/v1
kind: Route
metadata: {{name: pages}}
spec: {{match: {{severity: page}}, receivers: [pager]}}
"#,
        quick_slo("default", "door", "door")
    )
}

#[test]
fn idle_outsiders_block_nothing() {
    let _processors = crate::harness::take_processors();
    allow_own_connections();
    let dir = tempfile::tempdir().expect("a directory");
    let mut cluster = Cluster::builder(dir.path()).members(3).tls(&["--prober", "e1"]).start();
    cluster.open_files_max = Some(OPEN_FILES_MAX);
    for i in 0..3 {
        assert_eq!(cluster.server(i).stop(), 0);
        cluster.run(i);
        cluster.wait_for_members(&["c1", "c2", "c3"]);
    }
    let scraped = harness::free_ports(1)[0];
    let prober = cluster.prober("e1", &format!("listen: {{http: '{}'}}", local(scraped)));
    let (target, pager) = (TcpListener::bind("127.0.0.1:0").expect("a port"), Recorder::start());
    let port = target.local_addr().expect("its address").port();
    cluster.client.apply(dir.path(), &resources(port, pager.address));
    cluster.client.wait_json("good runs", &["status"], |s| s["runs"]["good"].as_u64() > Some(4));

    let leader = cluster.leader();
    let grpc = Target {
        address: cluster.address(leader).parse().expect("an address"),
        name: "127.0.0.1",
        protocol: "h2",
    };
    let http = Target { address: local(cluster.ports[3 + leader]), protocol: "http/1.1", ..grpc };
    let metrics = Target { address: local(scraped), name: "probity-prober", ..http };
    let authority = cluster.tls.clone().expect("a secure group");
    let crowd =
        Crowd::start(&authority, &[grpc, http, metrics], ADDRESSES, CONNECTIONS_PER_ADDRESS);
    let all = usize::from(ADDRESSES) * CONNECTIONS_PER_ADDRESS * 3;
    wait_for("all outsiders to come", || (crowd.tried() >= all).then_some(()));

    drop(target);
    let page = wait_for("the page", || pager.bodies().first().cloned());
    assert_eq!(page["data"]["status"], "firing", "{page}");
    cluster.client.apply(dir.path(), &resources(port, "127.0.0.1:9".parse().expect("an address")));
    cluster.client.wait_json("all members", &["cluster", "status"], |m| {
        m["items"].as_array().is_some_and(|all| {
            all.len() == 3 && all.iter().all(|member| member["status"]["reachable"] == true)
        })
    });
    let status =
        cluster.client.wait_json("the prober", &["status"], |s| s["probers"]["alive"] == 1);
    assert_account(&status);
    let missed = &status["runs"]["missed"];
    assert!(missed["prober_error"].as_u64().unwrap_or(0) == 0, "{missed}");
    drop(crowd);
    let logs = (0..3).map(|i| cluster.server(i).log()).chain([prober.log()]);
    for log in logs {
        assert!(!log.contains("Too many open files"), "{log}");
        assert!(log.contains(&format!("limit={OPEN_FILES_MAX}")), "the limit is raised: {log}");
    }
}

/// An exporter accepts connections from any client, as blackbox_exporter does. Many idle
/// connections must not stop the exporter from working.
#[test]
fn idle_connections_do_not_stop_an_exporter() {
    allow_own_connections();
    let dir = tempfile::tempdir().expect("a directory");
    let modules = dir.path().join("blackbox.yml");
    std::fs::write(&modules, "modules: {tcp: {prober: tcp}}\n").expect("a file");
    let (target, port) =
        (TcpListener::bind("127.0.0.1:0").expect("a port"), harness::free_ports(1)[0]);
    let file = format!("--config.file={}", text(&modules));
    let listen = format!("--web.listen-address={}", local(port));
    let command = with_open_files(OPEN_FILES_MAX, &probity(&["blackbox", &file, &listen]));
    let server = Server::spawn(command, &dir.path().join("blackbox.log"));
    wait_for("the exporter", || TcpStream::connect(local(port)).ok());

    let idle: Vec<TcpStream> = (0..OPEN_FILES_MAX)
        .filter_map(|_| connect([127, 0, 0, 10].into(), local(port)).ok())
        .collect();
    let path = format!("/probe?module=tcp&target={}", target.local_addr().expect("its address"));
    let said = answers_text(port, &path).unwrap_or_default();
    assert!(said.contains("\nprobe_success 1"), "with {} idle: {said}", idle.len());
    assert!(!server.log().contains("Too many open files"), "{}", server.log());
}

/// Reads until the server closes the connection, and passes the received bytes to `each`.
fn read_to_end(stream: &mut impl Read, mut each: impl FnMut(&[u8])) {
    let mut buffer = [0; 4_096];
    loop {
        match stream.read(&mut buffer) {
            Ok(0) => return,
            Ok(n) => each(&buffer[..n]),
            Err(e) if matches!(e.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => {
                panic!("the server did not close the connection")
            }
            Err(_) => return,
        }
    }
}

const SETTINGS: u8 = 4;
const PING: u8 = 6;
const ACK: u8 = 1;

/// Plays an HTTP/2 client that answers pings and settings, but opens no stream.
fn answer_pings(held: &mut IdleConnection) {
    let frame = |kind: u8, flags: u8, payload: &[u8]| {
        let mut bytes = vec![0, 0, payload.len() as u8, kind, flags, 0, 0, 0, 0];
        bytes.extend_from_slice(payload);
        bytes
    };
    let mut bytes = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec();
    bytes.extend(frame(SETTINGS, 0, &[]));
    held.write_all(&bytes).expect("the preface is taken");
    let mut head = [0; 9];
    while held.read_exact(&mut head).is_ok() {
        let length = u32::from_be_bytes([0, head[0], head[1], head[2]]) as usize;
        let mut payload = vec![0; length];
        if held.read_exact(&mut payload).is_err() {
            return;
        }
        let answer = match (head[3], head[4] & ACK) {
            (SETTINGS, 0) => frame(SETTINGS, ACK, &[]),
            (PING, 0) => frame(PING, ACK, &payload),
            _ => continue,
        };
        if held.write_all(&answer).is_err() {
            return;
        }
    }
}

/// One way for a client to stall: its name, and a function that stalls until the server closes the
/// connection.
type Way = (&'static str, Box<dyn FnOnce() + Send>);

/// The server must close the connection of a client that stalls. Several clients without a
/// credential connect at once, and each stalls in a different way.
#[test]
fn clients_that_stall_are_closed() {
    let dir = tempfile::tempdir().expect("a directory");
    let cluster = Cluster::builder(dir.path()).tls(&[]).start();
    let authority = cluster.tls.clone().expect("a secure group");
    let (grpc, http) = (local(cluster.ports[0]), local(cluster.ports[1]));
    let shake_hands = |to: SocketAddr, protocols: &[&str]| {
        let config = outsider(&authority, protocols);
        let held = hold([127, 0, 0, 1].into(), to, "127.0.0.1", &config).expect("a connection");
        held.sock.set_read_timeout(Some(harness::PATIENCE)).expect("set");
        held
    };
    let sends = |mut held: IdleConnection, bytes: &'static [u8]| {
        move || {
            held.write_all(bytes).expect("it is taken");
            read_to_end(&mut held, |_| {});
        }
    };
    let partial_record = |to: SocketAddr| {
        move || {
            let mut stream = TcpStream::connect(to).expect("a connection");
            stream.set_read_timeout(Some(harness::PATIENCE)).expect("set");
            // Announce a handshake record of 512 bytes, and send only three of them.
            stream.write_all(&[22, 3, 1, 2, 0, 1, 0, 1]).expect("it is taken");
            read_to_end(&mut stream, |_| {});
        }
    };
    let mut pings = shake_hands(grpc, &["h2"]);
    let ways: Vec<Way> = vec![
        ("gRPC: silence after the handshake", Box::new(sends(shake_hands(grpc, &["h2"]), b""))),
        ("gRPC: a part of the preface", Box::new(sends(shake_hands(grpc, &["h2"]), b"PRI * HT"))),
        ("gRPC: HTTP/1", Box::new(sends(shake_hands(grpc, &[]), b"GET / HTTP/1.1\r\nHost: x\r\n"))),
        ("gRPC: HTTP/2 without a stream", Box::new(move || answer_pings(&mut pings))),
        ("gRPC: a part of a TLS record", Box::new(partial_record(grpc))),
        (
            "HTTP: silence after the handshake",
            Box::new(sends(shake_hands(http, &["http/1.1"]), b"")),
        ),
        (
            "HTTP: a part of the headers",
            Box::new(sends(
                shake_hands(http, &["http/1.1"]),
                b"GET / HTTP/1.1\r\nHost: 127.0.0.1\r\n",
            )),
        ),
        (
            "HTTP: a request whose body does not come",
            Box::new(sends(
                shake_hands(http, &["http/1.1"]),
                b"GET / HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: 9\r\n\r\n",
            )),
        ),
        ("HTTP: a part of a TLS record", Box::new(partial_record(http))),
    ];
    let threads: Vec<_> =
        ways.into_iter().map(|(way, hold)| (way, std::thread::spawn(hold))).collect();
    for (way, thread) in threads {
        assert!(thread.join().is_ok(), "{way}: the server did not close the connection");
    }
}

/// An HTTP/2 client makes a call and never reads the response. The connection still looks healthy,
/// but the server must close it anyway.
#[test]
fn call_that_is_never_read_ends_its_connection() {
    let dir = tempfile::tempdir().expect("a directory");
    let cluster = Cluster::start(dir.path(), 1);
    let receiver = |n: usize| {
        format!(
            "apiVersion: probity/v1\nkind: Receiver\nmetadata: {{name: r{n}}}\nspec: {{webhook: \
             {{url: \"http://127.0.0.1:9/\"}}}}\n"
        )
    };
    cluster.client.apply(dir.path(), &(0..500).map(receiver).collect::<Vec<_>>().join("---\n"));
    let read = ReadRequest { path: "/api/v1/receivers".to_owned(), ..ReadRequest::default() };
    let mut message = vec![0; 5];
    message[4] = read.encoded_len() as u8;
    message.extend(read.encode_to_vec());
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    runtime.block_on(async {
        let stream =
            tokio::net::TcpStream::connect(cluster.address(0)).await.expect("a connection");
        let (mut calls, connection) = http2::Builder::new(TokioExecutor::new())
            .initial_stream_window_size(1_000)
            .handshake(TokioIo::new(stream))
            .await
            .expect("HTTP/2");
        let connection = tokio::spawn(connection);
        let request = http::Request::post("http://127.0.0.1/probity.v1.Operator/Read")
            .header("content-type", "application/grpc")
            .header("te", "trailers")
            .body(Full::new(Bytes::from(message)));
        let unread = calls.send_request(request.expect("a request")).await.expect("an answer");
        assert!(!unread.headers().contains_key("grpc-status"), "{unread:?}");
        let end = tokio::time::timeout(2 * harness::PATIENCE, connection).await;
        assert!(end.is_ok(), "the server did not close the connection");
    });
}

/// An authorised client keeps sending HTTP requests, but never reads the responses. The server must
/// close the connection.
#[test]
fn client_that_never_reads_is_closed() {
    let dir = tempfile::tempdir().expect("a directory");
    let cluster = Cluster::start(dir.path(), 1);
    let mut stream = TcpStream::connect(local(cluster.ports[1])).expect("a connection");
    stream.set_write_timeout(Some(harness::PATIENCE)).expect("set");
    let request = b"GET / HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n".repeat(1_000);
    // The server stops reading when the client does not read its answers. So this loop ends when
    // the server closes the connection.
    let error = loop {
        if let Err(error) = stream.write_all(&request) {
            break error;
        }
    };
    assert!(!matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut), "{error}");
}
