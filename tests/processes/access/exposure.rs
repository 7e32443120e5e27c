//! Tests what is exposed to other users of a host, and to clients that connect but send nothing.

use std::io::Read;
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt;

use serde_json::Value;

use super::cluster::{Secured, text};
use crate::harness::{self, Server, free_ports, run, wait_for};

#[test]
fn data_of_a_coordinator_is_accessible_only_to_its_owner() {
    let cluster = Secured::start();
    let mode =
        |file: &str| cluster.path(file).metadata().expect("it exists").permissions().mode() & 0o777;
    assert_eq!((mode("c1"), mode("c1/coordinator.redb")), (0o700, 0o600), "only for the owner");
    let said = cluster.admin.run(&["cluster", "backup", &text(&cluster.path("backup"))]);
    assert_eq!((said.code, mode("backup")), (0, 0o600), "{said:?}");
}

/// The addresses on which some process of this host listens at a TCP port, as `/proc` shows them.
fn listening(port: u16) -> Vec<String> {
    let tables = ["/proc/net/tcp", "/proc/net/tcp6"];
    let lines = tables.map(|file| std::fs::read_to_string(file).unwrap_or_default()).concat();
    let suffix = format!(":{port:04X}");
    lines
        .lines()
        .filter_map(|line| {
            let mut fields = line.split_whitespace().skip(1);
            let (local, _, state) = (fields.next()?, fields.next()?, fields.next()?);
            (state == "0A").then(|| local.strip_suffix(&suffix).map(str::to_owned))?
        })
        .collect()
}

#[test]
fn up_listens_on_loopback_only() {
    let dir = tempfile::tempdir().expect("a directory");
    let ports = free_ports(2);
    let (http, grpc) = (ports[0].to_string(), ports[1].to_string());
    let data = text(&dir.path().join("data"));
    let args = ["up", "--data-dir", &data, "--http-port", &http, "--grpc-port", &grpc];
    let _up = Server::start(&args, &dir.path().join("up.log"));
    for port in ports {
        let found = wait_for("the port", || Some(listening(port)).filter(|all| !all.is_empty()));
        // 127.0.0.1 in the byte order of the host.
        let loopback = format!("{:08X}", u32::from_ne_bytes([127, 0, 0, 1]));
        assert_eq!(found, [loopback], "port {port}");
    }
}

#[test]
fn plain_text_needs_the_insecure_option_and_loopback() {
    let dir = tempfile::tempdir().expect("a directory");
    let write = |name: &str, text: String| {
        let path = dir.path().join(name);
        std::fs::write(&path, text).expect("a file");
        path.display().to_string()
    };
    let data = text(&dir.path().join("data"));
    let coordinator = |http: &str, grpc: &str| {
        format!(
            "cluster: t\nname: c1\ndataDir: {data}\nlisten: {{http: \"{http}\", grpc: \
             \"{grpc}\"}}\n"
        )
    };
    let near = write("near.yaml", coordinator("127.0.0.1:0", "127.0.0.1:0"));
    let far = write("far.yaml", coordinator("0.0.0.0:7600", "127.0.0.1:7601"));
    let prober = write(
        "prober.yaml",
        format!("name: e1\ncoordinators: [\"c1.example.com:7601\"]\ndataDir: {data}\n"),
    );
    for (args, code, why) in [
        (vec!["coordinator", "--check", "--config", &near], 2, "tls is not set"),
        (vec!["coordinator", "--check", "--insecure", "--config", &near], 0, ""),
        (
            vec!["coordinator", "--check", "--insecure", "--config", &far],
            2,
            "plain text is allowed on loopback only, and these are not: listen.http 0.0.0.0:7600",
        ),
        (vec!["prober", "--check", "--config", &prober], 2, "tls is not set"),
        (
            vec!["prober", "--check", "--insecure", "--config", &prober],
            2,
            "\"c1.example.com:7601\" is not on this host",
        ),
    ] {
        let said = run(&args);
        assert_eq!(said.code, code, "{args:?}: {said:?}");
        assert!(said.err.contains(why), "{args:?}: {said:?}");
    }
}

/// The server closes connections that send nothing, and other clients are not affected.
#[test]
fn silent_connections_are_closed() {
    let cluster = Secured::start();
    let port: u16 = cluster.grpc.rsplit_once(':').expect("a port").1.parse().expect("a port");
    let silent: Vec<TcpStream> =
        (0..20).map(|_| TcpStream::connect(("127.0.0.1", port)).expect("it listens")).collect();
    assert_eq!(cluster.admin.run(&["status"]).code, 0);
    for mut stream in silent {
        stream.set_read_timeout(Some(harness::PATIENCE)).expect("a time-out");
        let mut rest = Vec::new();
        let end = stream.read_to_end(&mut rest);
        assert!(
            end.is_ok() || end.is_err_and(|e| e.kind() != std::io::ErrorKind::WouldBlock),
            "the server must close the connection"
        );
    }
    let _: Value = cluster.admin.json(&["status"]).expect("the coordinator answers");
}

/// A client at another address opens as many connections as it can, and sends nothing.
#[test]
fn silent_connections_of_one_address_do_not_block_others() {
    let cluster = Secured::start();
    let address: std::net::SocketAddr = cluster.grpc.parse().expect("an address");
    let stop = std::sync::Arc::new(std::sync::atomic::AtomicBool::new(false));
    let (stopped, opened) =
        (stop.clone(), std::sync::Arc::new(std::sync::atomic::AtomicUsize::new(0)));
    let counted = opened.clone();
    let flood = std::thread::spawn(move || {
        let runtime =
            tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
        // Each task keeps its connection as long as the server allows, and then opens another one.
        let silent = async move |counted: &std::sync::atomic::AtomicUsize| loop {
            let socket = tokio::net::TcpSocket::new_v4().expect("a socket");
            socket
                .bind("127.0.0.2:0".parse().expect("an address"))
                .expect("loopback has many addresses");
            if let Ok(mut stream) = socket.connect(address).await {
                counted.fetch_add(1, std::sync::atomic::Ordering::SeqCst);
                let _ = tokio::io::AsyncReadExt::read(&mut stream, &mut [0]).await;
            }
            tokio::time::sleep(std::time::Duration::from_millis(20)).await;
        };
        runtime.block_on(async {
            for _ in 0..300 {
                let counted = counted.clone();
                tokio::spawn(async move { silent(&counted).await });
            }
            while !stopped.load(std::sync::atomic::Ordering::SeqCst) {
                tokio::time::sleep(std::time::Duration::from_millis(20)).await;
            }
        });
    });
    wait_for("many silent connections", || {
        (opened.load(std::sync::atomic::Ordering::SeqCst) > 1_000).then_some(())
    });
    for _ in 0..5 {
        // Use one call without a retry, so that a refused connection would be visible.
        let said = cluster.admin.run(&["status", "--stale"]);
        assert_eq!(said.code, 0, "{said:?}");
    }
    stop.store(true, std::sync::atomic::Ordering::SeqCst);
    flood.join().expect("it ended");
}
