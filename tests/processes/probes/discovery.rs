//! Tests target discovery with real files, a real HTTP server and a real DNS server. It checks what
//! happens when discovery fails, when targets disappear, and when they return.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, UdpSocket};
use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use hickory_proto::op::{Message, MessageType, OpCode, ResponseCode};
use hickory_proto::rr::rdata::SRV;
use hickory_proto::rr::{Name, RData, Record};
use serde_json::{Value, json};

use crate::harness;
use crate::harness::{Client, Recorder, Response, Server, free_ports, wait_for};

/// The inventory's answer: a status and a body.
type Answer = Arc<Mutex<(u16, String)>>;

fn inventory() -> (SocketAddr, Answer) {
    let answer: Answer = Arc::new(Mutex::new((200, "[]".to_owned())));
    let served = answer.clone();
    let server = Recorder::answering(move |request| {
        if request.header("authorization") != "Bearer hush" {
            return Response::new(401, "");
        }
        let (status, body) = served.lock().expect("not poisoned").clone();
        Response::new(status, &body).header("content-type", "application/json")
    });
    (server.address, answer)
}

/// A DNS server that answers with one SRV record per port.
fn dns(ports: Vec<u16>) -> SocketAddr {
    let socket = UdpSocket::bind("127.0.0.1:0").expect("a port");
    let address = socket.local_addr().expect("its address");
    std::thread::spawn(move || {
        let mut buffer = [0; 1500];
        while let Ok((length, from)) = socket.recv_from(&mut buffer) {
            let Ok(query) = Message::from_vec(&buffer[..length]) else { continue };
            let mut reply = Message::new(query.metadata.id, MessageType::Response, OpCode::Query);
            reply.metadata.response_code = ResponseCode::NoError;
            reply.metadata.authoritative = true;
            for question in &query.queries {
                reply.add_query(question.clone());
                for port in &ports {
                    let host = Name::from_ascii("localhost.").expect("a name");
                    reply.add_answer(Record::from_rdata(
                        question.name().clone(),
                        1,
                        RData::SRV(SRV::new(1, 1, *port, host)),
                    ));
                }
            }
            let _ = socket.send_to(&reply.to_vec().expect("encodes"), from);
        }
    });
    address
}

/// Servers that accept connections. Returns their ports.
fn targets(count: usize) -> Vec<u16> {
    let listeners: Vec<TcpListener> =
        (0..count).map(|_| TcpListener::bind("127.0.0.1:0").expect("a port")).collect();
    let ports = listeners.iter().map(|l| l.local_addr().expect("its address").port()).collect();
    for listener in listeners {
        std::thread::spawn(move || listener.incoming().flatten().for_each(drop));
    }
    ports
}

fn groups(ports: &[u16]) -> String {
    let cluster = |(i, port): (usize, &u16)| {
        let labels = json!({"store": format!("s{i}"), "region": "eu", "__meta_row": i.to_string()});
        json!({"targets": [format!("127.0.0.1:{port}")], "labels": labels})
    };
    Value::from(ports.iter().enumerate().map(cluster).collect::<Vec<_>>()).to_string()
}

fn http_get(port: &str, path: &str) -> Option<String> {
    let mut stream = std::net::TcpStream::connect(format!("127.0.0.1:{port}")).ok()?;
    write!(stream, "GET {path} HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: close\r\n\r\n").ok()?;
    let mut text = String::new();
    stream.read_to_string(&mut text).ok()?;
    text.starts_with("HTTP/1.1 200").then_some(text)
}

/// A probe with these targets.
fn probe(name: &str, targets: &str) -> String {
    format!(
        "apiVersion: probity/v1\nkind: Probe\nmetadata: {{name: {name}}}\nspec:\n  interval: 1s\n  \
         targets: {{{targets}}}\n  tcp: {{}}\n  placement: {{count: 1}}\n---\n"
    )
}

/// Returns the discovery status of a probe.
fn discovery(probe: &Value) -> &Value {
    &probe["status"]["discovery"]
}

/// Whether a probe has this number of checks, and all of them are up.
fn up(probe: &Value, checks: usize) -> bool {
    probe["status"]["checks"]
        .as_array()
        .is_some_and(|c| c.len() == checks && c.iter().all(|c| c["verdict"] == "up"))
}

fn good(probe: &Value) -> u64 {
    probe["status"]["runs"]["good"].as_u64().unwrap_or(0)
}

/// A system that discovers targets from an inventory, from files and from DNS.
struct System {
    dir: tempfile::TempDir,
    data: PathBuf,
    /// The ports of four targets.
    ports: Vec<u16>,
    /// The present answer of the inventory.
    answer: Answer,
    client: Client,
    web: String,
    _server: Server,
}

impl System {
    fn start() -> System {
        let dir = tempfile::tempdir().expect("a directory");
        let data = dir.path().join("data");
        for name in ["targets", "secrets"] {
            std::fs::create_dir_all(data.join(name)).expect("a directory");
        }
        std::fs::write(data.join("secrets/inventory"), "hush\n").expect("a secret");
        let ports = targets(4);
        let (http, answer) = inventory();
        *answer.lock().expect("not poisoned") = (200, groups(&ports));
        std::fs::write(data.join("targets/eu-1.json"), groups(&ports[..1])).expect("a file");
        std::fs::write(
            data.join("targets/eu-2.yml"),
            format!("- targets: ['127.0.0.1:{}']\n  labels: {{store: s9}}\n", ports[1]),
        )
        .expect("a file");
        let srv = dns(ports[..2].to_vec());
        let own = free_ports(2);
        let (grpc, web) = (own[0].to_string(), own[1].to_string());
        let args = [
            "up",
            "--data-dir",
            data.to_str().expect("a path"),
            "--http-port",
            &web,
            "--grpc-port",
            &grpc,
        ];
        let server = Server::start(&args, &dir.path().join("up.log"));
        let client = Client { server: format!("127.0.0.1:{grpc}"), tls_dir: None };
        client.wait_json("three probers", &["status"], |v| v["probers"]["alive"] == 3);
        let system = System { dir, data, ports, answer, client, web, _server: server };
        system.apply_probes(http, srv);
        system
    }

    /// Applies a probe for each source. `http` and `srv` are the addresses of the inventory and of
    /// the DNS server.
    fn apply_probes(&self, http: SocketAddr, srv: SocketAddr) {
        let text = [
            probe(
                "tills",
                &format!(
                    "httpSD: {{url: 'http://{http}/tills', refresh: 5s, auth: {{bearer: \
                    {{secretRef: inventory}}}}}}, key: $(target.labels.store), labels: [store], \
                    max: 10"
                ),
            ),
            probe("files", "fileSD: {files: ['eu-*.json', eu-2.yml], refresh: 5s}"),
            probe(
                "srv",
                &format!(
                    "dnsSRV: {{names: [_shop._tcp.example.test], servers: \
                ['udp://{srv}'], refresh: 5s}}, key: $(target.labels.__meta_dns_srv_record_port)"
                ),
            ),
        ]
        .concat();
        self.client.apply(self.dir.path(), &text);
    }

    /// Checks that the three probes discover their initial targets: one probe over HTTP, one from
    /// files, and one from DNS.
    fn check_first_targets(&self) {
        self.client.wait_json("four tills", &["get", "probe", "tills"], |v| up(v, 4));
        self.client.wait_json("two targets from files", &["get", "probe", "files"], |v| up(v, 2));
        let found =
            self.client.wait_json("two targets from DNS", &["get", "probe", "srv"], |v| up(v, 2));
        let mut names: Vec<String> =
            self.ports[..2].iter().map(|p| format!("default/srv/{p}")).collect();
        names.sort();
        let checks = found["status"]["checks"].as_array().expect("checks");
        assert_eq!(
            checks
                .iter()
                .map(|c| c["check"].as_str().expect("a name").to_owned())
                .collect::<Vec<_>>(),
            names
        );
        assert_eq!(
            checks[0]["target"].as_str().expect("a target").split(':').next(),
            Some("localhost")
        );
    }

    /// Makes the HTTP discovery server answer with an error, and then with an empty list. Checks
    /// both times that the probe keeps its four targets and reports the problem.
    fn check_failing_source(&self) {
        *self.answer.lock().expect("not poisoned") = (500, String::new());
        let failing = self.client.wait_json("a failure", &["get", "probe", "tills"], |v| {
            discovery(v)["error"].is_string()
        });
        assert!(
            up(&failing, 4) && discovery(&failing)["error"].as_str().expect("text").contains("500"),
            "{failing}"
        );
        let status = self.client.run(&["status"]);
        assert!(
            status.out.contains(
                "discovery of default/tills fails, 4 targets are kept: the server returned 500"
            ),
            "{status:?}"
        );
        *self.answer.lock().expect("not poisoned") = (200, "[]".to_owned());
        self.client.wait_json("an empty answer", &["get", "probe", "tills"], |v| {
            discovery(v)["held"]["targets"] == 0 && !discovery(v)["error"].is_string() && up(v, 4)
        });
    }

    /// Makes the HTTP discovery server list only two of its four targets. Checks that an alert
    /// fires, and that the probe keeps all four targets until an operator accepts the shorter list.
    fn check_held_set(&self) {
        *self.answer.lock().expect("not poisoned") = (200, groups(&self.ports[..2]));
        let held = self.client.wait_json("a held set", &["get", "probe", "tills"], |v| {
            discovery(v)["held"]["targets"] == 2
        });
        assert!(up(&held, 4));
        assert_eq!(discovery(&held)["held"]["lostFirst"], json!(["s2", "s3"]));
        let alerts = self.client.json(&["get", "alerts"]).expect("alerts");
        assert!(
            alerts["items"]
                .as_array()
                .expect("items")
                .iter()
                .any(|a| a["metadata"]["name"] == "targets:tills/held"),
            "{alerts}"
        );
        let described = self.client.run(&["describe", "probe", "tills"]);
        assert!(
            described.out.contains("HELD")
                && described.out.contains("without s2, s3")
                && described.out.contains("probity targets accept tills"),
            "{described:?}"
        );
        let metrics = wait_for("the metrics", || http_get(&self.web, "/metrics"));
        for line in [
            r#"probity_discovery_targets{namespace="default",probe="tills"} 4"#,
            r#"probity_discovery_held_targets{namespace="default",probe="tills"} 2"#,
            r#"probity_discovery_failing{namespace="default",probe="tills"} 0"#,
        ] {
            assert!(metrics.contains(line), "{line}\n{metrics}");
        }
    }

    /// Approves a shorter list of targets with `probity targets accept`. Discovery has found only
    /// two of the probe's four targets, and Probity holds that change back until an operator
    /// approves it. Returns how many good runs the probe had before the approval.
    fn accept_held_set(&self) -> u64 {
        let before = good(&self.client.json(&["get", "probe", "tills"]).expect("a probe"));
        let accepted = self.client.run(&["targets", "accept", "tills", "--yes"]);
        assert_eq!(
            (accepted.code, accepted.out.contains("accepted: 2 targets")),
            (0, true),
            "{accepted:?}"
        );
        self.client.wait_json("two tills", &["get", "probe", "tills"], |v| {
            up(v, 2) && discovery(v)["held"].is_null()
        });
        assert_eq!(self.client.run(&["targets", "accept", "tills", "--yes"]).code, 1);
        before
    }

    /// Makes the HTTP discovery server list all four targets again, and checks that the probe uses
    /// them. The probe must also keep its history: its count of good runs must not fall below the
    /// earlier count, `before`.
    fn check_returned_targets(&self, before: u64) {
        *self.answer.lock().expect("not poisoned") = (200, groups(&self.ports));
        let back =
            self.client.wait_json("four tills again", &["get", "probe", "tills"], |v| up(v, 4));
        assert!(good(&back) >= before, "{} >= {before}", good(&back));
        let generations: Vec<u64> = back["status"]["checks"]
            .as_array()
            .expect("checks")
            .iter()
            .map(|c| c["generation"].as_u64().expect("a number"))
            .collect();
        assert_eq!(
            generations,
            [1, 1, 2, 2],
            "a returned check keeps its record but has a new schedule"
        );
        harness::assert_account(&self.client.json(&["status"]).expect("a status"));
    }

    /// Deletes one of two discovery files, and checks that the probe keeps both targets. Losing
    /// more than 30 % of the targets needs an operator's approval. Also checks that a malformed
    /// file is reported.
    fn check_files(&self) {
        std::fs::remove_file(self.data.join("targets/eu-1.json")).expect("removed");
        self.client.wait_json("a held set of files", &["get", "probe", "files"], |v| {
            discovery(v)["held"]["targets"] == 1 && up(v, 2)
        });
        std::fs::write(self.data.join("targets/eu-3.json"), "[{\"targets\": [\"half")
            .expect("a file");
        let broken = self.client.wait_json("a broken file", &["get", "probe", "files"], |v| {
            discovery(v)["error"].is_string()
        });
        assert!(
            discovery(&broken)["error"]
                .as_str()
                .expect("text")
                .starts_with("eu-3.json: invalid YAML or JSON"),
            "{broken}"
        );
    }
}

#[test]
fn targets_survive_failures_and_return() {
    let system = System::start();
    system.check_first_targets();
    system.check_failing_source();
    system.check_held_set();
    let before = system.accept_held_set();
    system.check_returned_targets(before);
    system.check_files();
}

/// `coordinator/src/leader/discovery/kubernetes.rs` tests the discovery of a build with the
/// feature.
#[cfg(not(feature = "kubernetes"))]
#[test]
fn build_without_kubernetes_refuses_to_discover_there() {
    let dir = tempfile::tempdir().expect("a directory");
    let cluster = harness::Cluster::start(dir.path(), 1);
    let file = dir.path().join("kubernetes.yaml");
    std::fs::write(&file, probe("k8s", "kubernetes: {role: service}")).expect("a file");

    let applied = cluster.client.run(&["apply", "-f", file.to_str().expect("a path")]);

    assert_eq!(applied.code, 1, "{applied:?}");
    assert!(applied.err.contains("kubernetes.yaml:6:"), "{applied:?}");
    assert!(applied.err.contains("cargo feature kubernetes"), "{applied:?}");
    let stored = cluster.client.json(&["get", "probes"]).expect("a list");
    assert_eq!(stored["items"], serde_json::json!([]), "{stored}");
}
