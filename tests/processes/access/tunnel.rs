//! The web address as the only way in, for probers and commands.

use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};

use probity_rpc::tunnel::ByteStream;

use super::cluster::{Secured, ca_init, error_line, text};
use super::probers::listen_as_prober;
use crate::harness::{Client, Cluster, run, wait_for};

/// The headers of a request for a WebSocket, for curl.
const UPGRADE: [&str; 4] = [
    "-HConnection: upgrade",
    "-HUpgrade: websocket",
    "-HSec-WebSocket-Version: 13",
    "-HSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==",
];

fn listen() -> (TcpListener, SocketAddr) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = listener.local_addr().expect("an address");
    (listener, address)
}

/// A proxy that demands the login `anna:pw`, and knows only the server status.example.com.
fn start_proxy(server: SocketAddr) -> SocketAddr {
    let (listener, address) = listen();
    std::thread::spawn(move || {
        for mut client in listener.incoming().flatten().take(200) {
            let lines = BufReader::new(&client).lines().map_while(Result::ok);
            let head: String = lines.take_while(|line| !line.is_empty()).collect();
            if !head.starts_with("CONNECT status.example.com:443 ") || !head.contains("YW5uYTpwdw")
            {
                let _ = client.write_all(b"HTTP/1.1 407 No\r\nContent-Length: 0\r\n\r\n");
                continue;
            }
            client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").expect("an answer");
            let server = TcpStream::connect(server).expect("a connection");
            for ends in [[&client, &server], [&server, &client]] {
                let [mut from, mut to] = ends.map(|end| end.try_clone().expect("a copy"));
                std::thread::spawn(move || std::io::copy(&mut from, &mut to));
            }
        }
    });
    address
}

#[test]
fn prober_enrols_at_the_web_address_of_a_follower_and_outlives_it() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut cluster = Cluster::builder(dir.path()).members(3).tls(&[]).start();
    cluster.wait_for_members(&["c1", "c2", "c3"]);
    let follower = (cluster.leader() + 1) % 3;
    let web = format!("https://{}/", cluster.http(follower));
    let admin = Client { server: web.clone(), ..cluster.client.clone() };
    let token = admin.run(&["ca", "token", "--prober", "e1"]);
    assert_eq!(token.code, 0, "{token:?}");
    std::fs::write(dir.path().join("token"), token.out).expect("a file");

    let mut command = cluster.prober_command("e1", &format!("coordinators: [{web:?}]"));
    command.arg("--token-file").arg(dir.path().join("token"));
    let mut prober = cluster.spawn("e1", command);
    admin.wait_json("e1", &["status"], |status| status["probers"]["alive"] == 1);
    wait_for("the members", || dir.path().join("e1/members.json").exists().then_some(()));

    prober.kill9();
    cluster.server(follower).kill9();
    cluster.client.wait_json("silence", &["status"], |status| status["probers"]["alive"] == 0);
    let _prober = cluster.restart_prober("e1");
    cluster.client.wait_json("e1 again", &["status"], |status| status["probers"]["alive"] == 1);
}

#[test]
fn url_with_a_port_names_either_port() {
    let cluster = Secured::start();
    for port in [cluster.grpc.clone(), cluster.inner.http(0).to_string()] {
        let admin = Client { server: format!("https://{port}"), ..cluster.admin.clone() };
        let said = admin.run(&["get", "probes"]);
        assert_eq!(said.code, 0, "{said:?}");
    }
}

#[test]
fn command_passes_the_proxy_of_the_environment() {
    let cluster = Secured::start();
    let proxy = start_proxy(cluster.inner.http(0));
    let admin = Client { server: "https://status.example.com".into(), ..cluster.admin.clone() };
    let get = |login: &str| {
        let mut command = admin.command(&["get", "probes"]);
        command.env("HTTPS_PROXY", format!("http://{login}@{proxy}")).env("NO_PROXY", "none");
        command.output().expect("it runs")
    };
    let passed = get("anna:pw");
    assert!(passed.status.success(), "{passed:?}");
    let refused = String::from_utf8(get("anna:hunter2").stderr).expect("text");
    assert!(refused.contains("it returns 407") && !refused.contains("hunter2"), "{refused}");
}

#[test]
fn tunnel_leads_only_to_members_and_carries_no_coordinator() {
    let cluster = Secured::start();
    let (stranger, address) = listen();
    let (status, said) = cluster.http(&format!("/api/tunnel?member={address}"), &UPGRADE);
    assert_eq!(status, 503, "{said}");
    stranger.set_nonblocking(true).expect("a socket");
    assert!(stranger.accept().is_err(), "the coordinator connected to a stranger");

    let from_page = [&UPGRADE[..], &["-HOrigin: https://status.example.com"]].concat();
    assert_eq!(cluster.http("/api/tunnel", &from_page).0, 403);
    assert_eq!(cluster.http("/api/tunnel", &[]).0, 426);

    let server = format!("https://{}/", cluster.inner.http(0));
    let outsider = Client { server: server.clone(), ..cluster.client_without_certificate() };
    let said = outsider.run(&["get", "probes"]);
    assert!(error_line(&said).contains("a client certificate is required"), "{said:?}");
    let said = Client { server, ..cluster.client("c1") }.run(&["get", "probes"]);
    assert!(error_line(&said).contains("no coordinator responds"), "{said:?}");
    cluster.coordinator.wait_for_line("rejected a coordinator in a tunnel");
}

#[test]
fn server_without_a_login_opens_no_tunnel() {
    let dir = tempfile::tempdir().expect("a directory");
    let cluster = Cluster::start(dir.path(), 1);
    ca_init(&dir.path().join("tls"), &["--coordinator", "c1=127.0.0.1", "--admin", "me"]);
    let web = format!("http://{}/", cluster.http(0));
    let said = run(&["status", "--server", &web, "--tls-dir", &text(&dir.path().join("tls/me"))]);
    assert!(error_line(&said).contains("this Probity has no login"), "{said:?}");
}

#[test]
fn proxy_with_the_key_of_a_prober_cannot_pretend_to_be_a_coordinator() {
    probity_rpc::crypto::install();
    let dir = tempfile::tempdir().expect("a directory");
    ca_init(dir.path(), &["--coordinator", "c1=127.0.0.1", "--admin", "me", "--prober", "e9"]);
    let impostor = listen_as_prober(&dir.path().join("e9"));
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let listener = runtime.block_on(tokio::net::TcpListener::bind("127.0.0.1:0")).expect("a port");
    let server = format!("http://{}/", listener.local_addr().expect("an address"));
    runtime.spawn(async move {
        let (mut client, _) = listener.accept().await?;
        tokio_tungstenite::accept_async(&mut client).await.expect("a WebSocket");
        let mut port = tokio::net::TcpStream::connect(impostor).await?;
        tokio::io::copy_bidirectional(&mut ByteStream::of_server(client).await, &mut port).await
    });
    let said = Client { server, tls_dir: Some(dir.path().join("me")) }.run(&["status"]);
    assert!(error_line(&said).contains("is not a coordinator's"), "{said:?}");
}
