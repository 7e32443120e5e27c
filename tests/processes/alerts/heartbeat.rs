//! Tests that a real coordinator keeps calling each team's dead man's switch when another team has
//! a problem. The test has two such problems: a dead man's switch never answers, and a receiver
//! rejects notifications.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::sync::{Arc, Mutex};

use crate::common::{Client, NO_SELF_CHECK, Server, free_ports, quick_slo, wait_for};

/// Counts the calls of each path. It never answers `/hangs`.
#[derive(Debug, Clone)]
struct Counter {
    address: SocketAddr,
    calls: Arc<Mutex<BTreeMap<String, usize>>>,
}

impl Counter {
    fn start() -> Counter {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let counter =
            Counter { address: listener.local_addr().expect("its address"), calls: Arc::default() };
        let server = counter.clone();
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let server = server.clone();
                std::thread::spawn(move || server.serve(stream));
            }
        });
        counter
    }

    fn serve(&self, mut stream: TcpStream) -> Option<()> {
        let mut reader = BufReader::new(stream.try_clone().ok()?);
        loop {
            let mut path = String::new();
            let mut length = 0;
            loop {
                let mut line = String::new();
                if reader.read_line(&mut line).ok()? == 0 {
                    return None;
                }
                if let Some(rest) = line.strip_prefix("POST ") {
                    path = rest.split(' ').next()?.to_owned();
                }
                if let Some(n) = line.to_ascii_lowercase().strip_prefix("content-length:") {
                    length = n.trim().parse().ok()?;
                }
                if line.trim().is_empty() {
                    break;
                }
            }
            reader.read_exact(&mut vec![0; length]).ok()?;
            *self.calls.lock().expect("not poisoned").entry(path.clone()).or_default() += 1;
            if path != "/hangs" {
                stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n").ok()?;
            }
        }
    }

    fn calls(&self, path: &str) -> usize {
        self.calls.lock().expect("not poisoned").get(path).copied().unwrap_or(0)
    }
}

/// Returns YAML resources that raise an alert within seconds. A probe tests the port `closed`, so
/// its SLO fails. A route sends the SLO's alert to a receiver, whose spec is `receiver`.
fn outage(namespace: &str, closed: u16, receiver: &str) -> String {
    let meta = |name: &str| format!("metadata: {{name: {name}, namespace: {namespace}}}");
    format!(
        r#"
apiVersion: probity/v1
kind: Probe
{}
spec: {{interval: 500ms, timeout: 400ms, target: "127.0.0.1:{closed}", tcp: {{}}}}
---
{}---
apiVersion: probity/v1
kind: Route
{}
spec: {{match: {{severity: page}}, receivers: [team]}}
---
{}"#,
        meta("door"),
        quick_slo(namespace, "door", "door"),
        meta("pages"),
        team(namespace, receiver)
    )
}

fn team(namespace: &str, receiver: &str) -> String {
    format!(
        "apiVersion: probity/v1\nkind: Receiver\nmetadata: {{name: team, namespace: \
         {namespace}}}\nspec: {receiver}\n"
    )
}

/// Starts a coordinator and a prober. The coordinator is configured to call four dead man's
/// switches. `at` is the address of the HTTP server that plays all four.
fn start(dir: &Path, at: SocketAddr, grpc: &str, http: u16) -> (Server, Server) {
    let secrets = dir.join("secrets");
    std::fs::create_dir(&secrets).expect("a directory");
    for name in ["all", "shop", "search", "hangs"] {
        std::fs::write(secrets.join(name), format!("http://{at}/{name}\n")).expect("a file");
    }
    let switch = |secret: &str, more: &str| {
        format!("  - {{url: {{secretRef: {secret}}}, every: 1s{more}}}\n")
    };
    let config = format!(
        "cluster: test\nname: c1\ndataDir: {}\nlisten: {{http: \"127.0.0.1:{}\", grpc: \
         \"{grpc}\"}}\nadvertise: \"{grpc}\"\nsecretsDir: {}\nallowLoopback: \
         true\nheartbeat:\n{}{}{}{}",
        dir.join("c1").display(),
        http,
        secrets.display(),
        switch("hangs", ", namespace: shop, receiver: team"),
        switch("all", ""),
        switch("shop", ", namespace: shop"),
        switch("search", ", namespace: search"),
    );
    let file = |name: &str, text: &str| {
        let path = dir.join(name);
        std::fs::write(&path, text).expect("a file");
        path.display().to_string()
    };
    let coordinator = Server::start(
        &["coordinator", "--insecure", "--config", &file("c1.yaml", &config)],
        &dir.join("c1.log"),
    );
    let client = Client { server: grpc.to_owned(), tls_dir: None };
    wait_for("the cluster to form", || (client.run(&["cluster", "init"]).code == 0).then_some(()));
    let prober = format!(
        "{NO_SELF_CHECK}\
         name: e1\ncoordinators: [\"{grpc}\"]\ndataDir: {}\nallowLoopback: true\n",
        dir.join("e1").display()
    );
    let prober = Server::start(
        &["prober", "--insecure", "--config", &file("e1.yaml", &prober)],
        &dir.join("e1.log"),
    );
    (coordinator, prober)
}

#[test]
fn broken_receiver_and_hanging_switch_do_not_stop_other_switches() {
    let dir = tempfile::tempdir().expect("a directory");
    let counter = Counter::start();
    let (at, ports) = (counter.address, free_ports(3));
    let (grpc, closed) = (format!("127.0.0.1:{}", ports[0]), ports[1]);
    let (coordinator, _prober) = start(dir.path(), at, &grpc, ports[2]);
    let client = Client { server: grpc.clone(), tls_dir: None };

    // All receivers work so far, so every switch is called except the one that hangs.
    wait_for("each switch", || {
        ["/all", "/shop", "/search"].iter().all(|path| counter.calls(path) >= 3).then_some(())
    });
    // One of the two Alertmanagers of `shop` is down. Notifying the other one is enough.
    client.apply(
        dir.path(),
        &outage(
            "shop",
            closed,
            &format!(
                "{{alertmanager: {{urls: [\"http://127.0.0.1:{closed}\", \"http://{at}\"]}}}}"
            ),
        ),
    );
    client.apply(
        dir.path(),
        &outage("search", closed, &format!("{{webhook: {{url: \"http://127.0.0.1:{closed}/\"}}}}")),
    );
    wait_for("shop's page", || (counter.calls("/api/v2/alerts") > 0).then_some(()));
    wait_for("search's switch to stop", || {
        let log = coordinator.log();
        log.lines()
            .any(|l| {
                l.contains("heartbeat not sent")
                    && l.contains("search")
                    && l.contains("receiver team could not be notified: see")
            })
            .then_some(())
    });
    let before = ["/all", "/shop", "/search"].map(|path| counter.calls(path));
    wait_for("the others to go on", || {
        (counter.calls("/all") >= before[0] + 5 && counter.calls("/shop") >= before[1] + 5)
            .then_some(())
    });
    assert_eq!(counter.calls("/search"), before[2], "the receiver of search cannot be notified");
    assert!(counter.calls("/hangs") >= 1);
    let alerts = client.json(&["alert", "list", "-n", "shop"]).expect("alerts").to_string();
    assert!(alerts.contains("\"delivered\":true"), "{alerts}");

    client.apply(
        dir.path(),
        &team("search", &format!("{{webhook: {{url: \"http://{at}/pages\"}}}}")),
    );
    wait_for("search's page", || (counter.calls("/pages") > 0).then_some(()));
    wait_for("search's switch again", || (counter.calls("/search") > before[2]).then_some(()));
    assert!(!coordinator.log().contains("panicked"), "{}", coordinator.log());
}
