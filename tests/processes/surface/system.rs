//! A coordinator and a prober that have something of every kind: firing and silenced alerts, a
//! dead receiver, discovered targets, a maintenance, tokens and game days.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::PathBuf;
use std::sync::Arc;

use probity_rpc::pki::PROBER_HOST;
use probity_rpc::tls::TlsFiles;
use serde_json::Value;

use crate::harness::{
    Client, Cluster, PATIENCE, Recorder, Server, free_ports, quick_slo, wait_for,
};

/// The HTTP ports of the system.
#[derive(Debug, Clone, Copy)]
pub(super) enum Site {
    Coordinator,
    StatusPage,
    Prober,
}

pub(super) struct System {
    _servers: (Cluster, Server),
    dir: tempfile::TempDir,
    pub(super) admin: Client,
    /// The ports of each `Site`, then those of gRPC and of the fault proxy, then a closed port.
    ports: Vec<u16>,
}

impl System {
    pub(super) fn start() -> System {
        probity_rpc::crypto::install();
        let (dir, ports) = (tempfile::tempdir().expect("a directory"), free_ports(6));
        let [http, public, prober, proxy, closed] =
            [0, 1, 2, 4, 5].map(|i| format!("127.0.0.1:{}", ports[i]));
        let (at, pager) = (dir.path().display().to_string(), Recorder::start().address.to_string());
        let write = |name: &str, text: &str| {
            std::fs::write(dir.path().join(name), text).expect("a file");
            format!("{at}/{name}")
        };
        write("targets.json", &format!(r#"[{{"targets": ["{closed}"], "labels": {{"a": "b"}}}}]"#));
        let blackbox = write("blackbox.yml", "modules: {tcp: {prober: tcp}}\n");
        let coordinator = format!(
            "targetsDir: {at}\n\
             statusPage: {{listen: '{public}', title: Shop, services: [{{name: Web, probes: \
             [default/web]}}, {{name: Mail, probes: [default/broken]}}]}}\n"
        );
        let prober = format!(
            "listen: {{http: '{prober}'}}\nlabels: {{zone: a}}\n\
             faults: {{allow: [proxy.*]}}\nblackbox: {{config: {blackbox}}}\n\
             proxies: [{{name: web, listen: '{proxy}', upstream: '{pager}'}}]\n"
        );
        let cluster = Cluster::builder(dir.path())
            .ports(&[ports[3], ports[0]])
            .tls(&["--prober", "e1"])
            .config(&coordinator)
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
        let system = System { _servers: (cluster, prober), dir, admin, ports };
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
    }

    /// An address that refuses connections.
    pub(super) fn closed_address(&self) -> String {
        format!("127.0.0.1:{}", self.ports[5])
    }

    /// The file with all resources.
    pub(super) fn resources(&self) -> PathBuf {
        self.dir.path().join("applied.yaml")
    }

    /// Sends one request as the admin. Returns the status and the body.
    pub(super) fn request(
        &self,
        site: Site,
        method: &str,
        path: &str,
        body: &str,
    ) -> (u16, String) {
        let mut tcp = TcpStream::connect(("127.0.0.1", self.ports[site as usize])).expect("a port");
        tcp.set_read_timeout(Some(PATIENCE)).expect("a time limit");
        let request = format!(
            "{method} {path} HTTP/1.0\r\nhost: localhost\r\ncontent-type: application/json\r\n\
             content-length: {}\r\n\r\n{body}",
            body.len()
        );
        let name = match site {
            Site::StatusPage => return exchange(&mut tcp, &request),
            Site::Coordinator => "127.0.0.1",
            Site::Prober => PROBER_HOST,
        };
        let mut config = TlsFiles::new(self.dir.path().join("tls/me")).client().expect("files");
        config.alpn_protocols.clear();
        let tls = rustls::ClientConnection::new(Arc::new(config), name.try_into().expect("a name"));
        exchange(&mut rustls::StreamOwned::new(tls.expect("a client"), tcp), &request)
    }

    pub(super) fn get(&self, site: Site, path: &str) -> Value {
        let (status, body) = self.request(site, "GET", path, "");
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
