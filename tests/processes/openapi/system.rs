//! A coordinator and a prober that have something of every kind: firing and silenced alerts, a
//! dead receiver, discovered targets, a maintenance, tokens and game days.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::sync::Arc;

use probity_rpc::tls::TlsFiles;
use serde_json::Value;

use crate::harness::{
    Client, Cluster, PATIENCE, Recorder, Server, free_ports, quick_slo, wait_for,
};

pub(super) struct System {
    _servers: (Cluster, Server),
    dir: tempfile::TempDir,
    admin: Client,
    http_port: u16,
}

impl System {
    pub(super) fn start() -> System {
        probity_rpc::crypto::install();
        let (dir, ports) = (tempfile::tempdir().expect("a directory"), free_ports(4));
        let [http, proxy, closed] = [0, 2, 3].map(|i| format!("127.0.0.1:{}", ports[i]));
        let (at, pager) = (dir.path().display().to_string(), Recorder::start().address.to_string());
        let targets = format!(r#"[{{"targets": ["{closed}"], "labels": {{"a": "b"}}}}]"#);
        std::fs::write(dir.path().join("targets.json"), targets).expect("a file");
        let prober = format!(
            "labels: {{zone: a}}\nfaults: {{allow: [proxy.*]}}\n\
             proxies: [{{name: web, listen: '{proxy}', upstream: '{pager}'}}]\n"
        );
        let cluster = Cluster::builder(dir.path())
            .ports(&[ports[1], ports[0]])
            .tls(&["--prober", "e1"])
            .config(&format!("targetsDir: {at}\n"))
            .start();
        let prober = cluster.prober("e1", &prober);
        let admin = cluster.client.clone();
        admin.wait_json("the prober", &["status"], |status| status["probers"]["alive"] == 1);
        let places = [("PROXY", proxy), ("CLOSED", closed), ("PAGER", pager), ("HTTPS", http)];
        let resources = include_str!("resources.yaml").to_owned();
        let resources = places.iter().fold(resources, |text, (word, to)| text.replace(word, to));
        let slo = quick_slo("default", "web", "web").replace("14.4", "2");
        // The alert must still cool down when the game day has seen its ten good runs.
        let slo = slo.replace("short: 5s", "short: 10s");
        admin.apply(dir.path(), &format!("{resources}---\n{slo}"));
        let system = System { _servers: (cluster, prober), dir, admin, http_port: ports[0] };
        system.act();
        system
    }

    /// Does once what people do during an incident.
    fn act(&self) {
        let actions: [&[&str]; 7] = [
            &["drill", "web", "--quick", "--detach"],
            &["ack", "broken/down", "--reason", "on it"],
            &["silence", "broken/down", "--reason", "known"],
            &["annotate", "v2", "--for=probe/web", "--url=https://example.com", "--rollback=undo"],
            &["ca", "token", "--coordinator", "c2=127.0.0.1", "--lifetime", "1d"],
            &["token", "create", "wall"],
            &["ca", "revoke", "eve", "--reason", "left"],
        ];
        for action in actions {
            wait_for(&action.join(" "), || (self.admin.run(action).code == 0).then_some(()));
        }
        self.admin
            .wait_json("web", &["get", "probe", "web"], |web| web["status"]["verdict"] == "up");
        // On a busy host, a game day can end before its fault begins.
        wait_for("a game day with a fault", || {
            self.admin.run(&["gameday", "run", "outage", "--yes"]);
            self.get("/api/v1/faults")["items"].get(0).map(drop)
        });
        // The status has the fields of a halt only while it lasts.
        assert_eq!(self.admin.run(&["halt"]).code, 0);
    }

    /// Sends one request as the admin. Returns the status and the body.
    pub(super) fn request(&self, method: &str, path: &str, body: &str) -> (u16, String) {
        let tcp = TcpStream::connect(("127.0.0.1", self.http_port)).expect("a port");
        tcp.set_read_timeout(Some(PATIENCE)).expect("a time limit");
        let request = format!(
            "{method} {path} HTTP/1.0\r\nhost: localhost\r\ncontent-type: application/json\r\n\
             content-length: {}\r\n\r\n{body}",
            body.len()
        );
        let mut config = TlsFiles::new(self.dir.path().join("tls/me")).client().expect("files");
        config.alpn_protocols.clear();
        let tls = rustls::ClientConnection::new(
            Arc::new(config),
            "127.0.0.1".try_into().expect("a name"),
        );
        exchange(&mut rustls::StreamOwned::new(tls.expect("a client"), tcp), &request)
    }

    pub(super) fn get(&self, path: &str) -> Value {
        let (status, body) = self.request("GET", path, "");
        serde_json::from_str(&body).ok().filter(|_| status == 200).unwrap_or_default()
    }
}

fn exchange(stream: &mut (impl Read + Write), request: &str) -> (u16, String) {
    stream.write_all(request.as_bytes()).expect("the request is sent");
    let mut answer = Vec::new();
    // A server may close the connection without ending TLS first.
    let _ = stream.read_to_end(&mut answer);
    let answer = String::from_utf8_lossy(&answer);
    let (head, body) = answer.split_once("\r\n\r\n").unwrap_or_else(|| panic!("{request}"));
    (head.split(' ').nth(1).and_then(|s| s.parse().ok()).expect("a status"), body.to_owned())
}
