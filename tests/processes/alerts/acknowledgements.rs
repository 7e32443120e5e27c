//! Tests how people handle an alert, in Probity and in PagerDuty. A fake PagerDuty server receives
//! the events of a real cluster, and the test reports back with signed webhooks.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::process::Command;
use std::sync::{Arc, Mutex};

use probity_test_support::skip_without;
use ring::hmac;
use serde_json::{Value, json};

use crate::common::group::Group;
use crate::common::{Pager, Server, free_ports, quick_slo, wait_for};

const ROUTING_KEY: &str = "0123456789abcdef0123456789abcdef";
pub(crate) const WEBHOOK_SECRET: &str = "8f14e45fceea167a5a36dedd4bea2543";

/// A fake PagerDuty server. It stores the action and the deduplication key of each event that it
/// accepts, in order.
#[derive(Debug, Clone, Default)]
pub(crate) struct PagerDuty(Arc<Mutex<Vec<(String, String)>>>);

impl PagerDuty {
    pub(crate) fn start() -> (SocketAddr, PagerDuty) {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let address = listener.local_addr().expect("its address");
        let events = PagerDuty::default();
        let kept = events.clone();
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                // The server ignores a request that the client aborts.
                let _ = kept.answer(stream);
            }
        });
        (address, events)
    }

    fn answer(&self, mut stream: TcpStream) -> std::io::Result<()> {
        let mut reader = BufReader::new(stream.try_clone()?);
        let (mut line, mut length) = (String::new(), 0);
        while reader.read_line(&mut line)? > 2 {
            let header = line.to_ascii_lowercase();
            if let Some(n) = header.strip_prefix("content-length:") {
                length = n.trim().parse().unwrap_or(0);
            }
            line.clear();
        }
        let mut body = vec![0; length];
        reader.read_exact(&mut body)?;
        let body: Value = serde_json::from_slice(&body).unwrap_or_default();
        let [action, key] =
            ["event_action", "dedup_key"].map(|name| body[name].as_str().unwrap_or_default());
        let is_valid = body["routing_key"] == ROUTING_KEY
            && ["trigger", "acknowledge", "resolve"].contains(&action)
            && (1..=255).contains(&key.len());
        if is_valid {
            self.0.lock().expect("not poisoned").push((action.to_owned(), key.to_owned()));
        }
        let status = if is_valid { "202 Accepted" } else { "400 Bad Request" };
        write!(stream, "HTTP/1.1 {status}\r\ncontent-length: 0\r\nconnection: close\r\n\r\n")
    }

    /// Waits for a PagerDuty event with the given action, such as `trigger`, and returns the
    /// event's deduplication key. `times` chooses the event: 1 means the first with that action, 2
    /// the second.
    pub(crate) fn wait_for(&self, action: &str, times: usize) -> String {
        wait_for(action, || {
            let events = self.0.lock().expect("not poisoned");
            let of_action: Vec<_> = events.iter().filter(|(a, _)| a == action).collect();
            (of_action.len() >= times).then(|| of_action[times - 1].1.clone())
        })
    }

    fn count(&self) -> usize {
        self.0.lock().expect("not poisoned").len()
    }
}

/// A cluster of three coordinators and one prober, which use TLS. Each coordinator has two
/// PagerDuty secrets: a routing key and a webhook secret.
pub(crate) struct Cluster {
    pub(crate) group: Group,
    _prober: Server,
}

impl Cluster {
    pub(crate) fn start(dir: &Path) -> Cluster {
        let secrets = dir.join("secrets");
        std::fs::create_dir(&secrets).expect("a directory");
        std::fs::write(secrets.join("key"), ROUTING_KEY).expect("a file");
        std::fs::write(secrets.join("hook"), WEBHOOK_SECRET).expect("a file");
        let mut group = Group::start_secure(dir, 3, 3, &["--prober", "e1"]);
        for i in 0..3 {
            group.server(i).stop();
            let mut config = std::fs::read_to_string(group.config(i)).expect("there");
            config.push_str(&format!("secretsDir: {}\n", secrets.display()));
            std::fs::write(group.config(i), config).expect("written");
            group.run(i);
        }
        group.client.wait_json("a leader", &["status"], |s| s["leader"].is_object());
        let prober = format!(
            "name: e1\ncoordinators: [\"{}\"]\ndataDir: {}\ntls: {{dir: {}}}\nallowLoopback: \
             true\nselfCheck: {{route: false, resolver: false}}\n",
            [0, 1, 2].map(|i| group.address(i)).join("\", \""),
            dir.join("e1").display(),
            dir.join("tls/e1").display(),
        );
        let config = dir.join("e1.yaml");
        std::fs::write(&config, prober).expect("a file");
        let config = config.display().to_string();
        let prober = Server::start(&["prober", "--config", &config], &dir.join("e1.log"));
        Cluster { group, _prober: prober }
    }

    /// Sends a request to a member by curl, without a client certificate. Returns the status.
    pub(crate) fn post(&self, member: usize, path: &str, signature: &str, body: &str) -> String {
        let port = self.group.ports[3 + member];
        let output = Command::new("curl")
            .args(["--silent", "--max-time", "20", "--output", "/dev/null"])
            .args(["--write-out", "%{http_code}", "--data-binary", body])
            .arg("--cacert")
            .arg(self.group.dir.join("tls/ca.crt"))
            .args(["--header", "Content-Type: application/json"])
            .args(["--header", &format!("X-PagerDuty-Signature: {signature}")])
            .arg(format!("https://127.0.0.1:{port}{path}"))
            .output();
        String::from_utf8_lossy(&output.expect("curl runs").stdout).into_owned()
    }

    fn alert(&self, rule: &str, what: &str, wanted: impl Fn(&Value) -> bool) -> Value {
        let name = format!("door/{rule}");
        let list = self.group.client.wait_json(what, &["alert", "list"], |list| {
            let alerts = list["items"].as_array().into_iter().flatten();
            alerts.into_iter().any(|a| a["metadata"]["name"] == name && wanted(&a["status"]))
        });
        let alerts = list["items"].as_array().expect("a list");
        alerts.iter().find(|a| a["metadata"]["name"] == name).expect("the alert")["status"].clone()
    }
}

/// Returns the JSON body that PagerDuty posts to a webhook when an incident changes. The format is
/// version 3 of PagerDuty's webhooks.
pub(crate) fn incident_event(event_type: &str, occurred_at: &str, incident_key: &str) -> String {
    let event = json!({"event": {
        "id": "01DFK6TB4JEUCH3KZSRDFQ8YZA",
        "event_type": event_type,
        "resource_type": "incident",
        "occurred_at": occurred_at,
        "agent": {"id": "PANNA01", "summary": "Anna Example", "type": "user_reference"},
        "client": null,
        "data": {
            "id": "PINC001", "type": "incident", "number": 7, "status": "acknowledged",
            "incident_key": incident_key, "title": "door is failing", "urgency": "high",
        },
    }});
    event.to_string()
}

/// Acknowledgements of alerts of another tool, and of other clusters whose keys resemble `key`.
fn events_about_others(key: &str) -> [String; 3] {
    let (_, episode) = key.split_once('/').expect("a cluster in the key");
    ["of another tool", episode, &format!("other-cluster/{episode}")]
        .map(|key| incident_event("incident.acknowledged", "2026-12-17T13:01:00Z", key))
}

pub(crate) fn sign(secret: &str, body: &str) -> String {
    let key = hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes());
    let digits = hmac::sign(&key, body.as_bytes());
    let digits: String = digits.as_ref().iter().map(|byte| format!("{byte:02x}")).collect();
    format!("v1={digits}")
}

fn outage(pagerduty: SocketAddr, tickets: SocketAddr, door: u16) -> String {
    let probe = format!(
        "apiVersion: probity/v1\nkind: Probe\nmetadata: {{name: door}}\nspec: {{interval: 500ms, \
         timeout: 400ms, target: \"127.0.0.1:{door}\", tcp: {{}}}}\n---\n"
    );
    let page = "{name: page, severity: page, burnRate: 14.4, long: 1m, short: 5s}";
    let ticket = "{name: ticket, severity: ticket, burnRate: 50, long: 1m, short: 30s}";
    let slo = quick_slo("default", "door", "door").replace(page, &format!("{page}, {ticket}"));
    let receivers = format!(
        "---\napiVersion: probity/v1\nkind: Receiver\nmetadata: {{name: oncall}}\nspec: \
         {{pagerduty: {{url: 'http://{pagerduty}/v2/enqueue', routingKey: {{secretRef: key}}, \
         webhookSecret: {{secretRef: hook}}}}}}\n---\napiVersion: probity/v1\nkind: \
         Receiver\nmetadata: {{name: tickets}}\nspec: {{webhook: {{url: \
         'http://{tickets}/'}}}}\n---\n"
    );
    let route = |severity: &str, receiver: &str| {
        format!(
            "apiVersion: probity/v1\nkind: Route\nmetadata: {{name: {severity}}}\nspec: {{match: \
             {{severity: {severity}}}, receivers: [{receiver}]}}\n---\n"
        )
    };
    [probe, slo, receivers, route("page", "oncall"), route("ticket", "tickets")].concat()
}

#[test]
fn people_acknowledge_a_page_here_or_in_pagerduty_while_its_ticket_waits() {
    if skip_without("curl") {
        return;
    }
    let dir = tempfile::tempdir().expect("a directory");
    let cluster = Cluster::start(dir.path());
    let client = &cluster.group.client;
    let (pagerduty, incidents) = PagerDuty::start();
    let (tickets, door) = (Pager::start(), free_ports(1)[0]);
    client.apply(dir.path(), &outage(pagerduty, tickets.address, door));

    // The page arrives, and holds back its ticket.
    let episode = incidents.wait_for("trigger", 1);
    let ticket = cluster.alert("ticket", "the ticket", |a| a["heldBy"].is_array());
    assert_eq!(ticket["heldBy"][0]["what"], "page, which fires too and is more urgent");
    let status = client.run(&["status"]).out;
    assert!(status.contains("2 firing (1 held back), "), "{status}");
    assert!(status.contains("held back door/ticket by page"), "{status}");

    // An acknowledgement in Probity is forwarded to PagerDuty.
    let said = client.run(&["alert", "ack", "door/page", "--reason", "on it"]);
    assert_eq!(said.code, 0, "{said:?}");
    assert_eq!(incidents.wait_for("acknowledge", 1), episode);
    let list = client.run(&["alert", "list"]).out;
    assert!(list.contains("me, "), "{list}");
    assert_eq!(client.run(&["alert", "ack", "door/page", "--undo"]).code, 0);
    cluster.alert("page", "the undo", |a| a["acknowledged"].is_null());

    // An acknowledgement in PagerDuty comes back, at a member that does not lead.
    let follower = (cluster.group.leader() + 1) % 3;
    let hook = "/webhooks/default/oncall";
    let event = incident_event("incident.acknowledged", "2026-12-17T13:00:05.169Z", &episode);
    for (path, signature) in [
        (hook, sign("a wrong secret of 32 characters.", &event)),
        (hook, sign(WEBHOOK_SECRET, "{}")),
        (hook, String::new()),
        ("/webhooks/default/tickets", sign(WEBHOOK_SECRET, &event)),
        ("/webhooks/default/absent", sign("", &event)),
    ] {
        assert_eq!(cluster.post(follower, path, &signature, &event), "401", "{path} {signature}");
    }
    assert_eq!(cluster.post(follower, "/api/v1/alerts", "", "{}"), "405", "the rest is read-only");
    cluster.alert("page", "the alert", |a| a["acknowledged"].is_null());
    assert_eq!(cluster.post(follower, hook, &sign(WEBHOOK_SECRET, &event), &event), "200");
    let page = cluster.alert("page", "PagerDuty's news", |a| a["acknowledged"].is_object());
    assert_eq!(page["acknowledged"]["by"], "Anna Example");
    assert_eq!(page["acknowledged"]["receiver"], "oncall");
    let status = client.run(&["status"]).out;
    assert!(status.contains("(2 acknowledged, 1 held back)"), "one incident: {status}");
    let audit = client.run(&["audit", "--for", "Alert/door/page"]).out;
    assert!(audit.contains("Anna Example") && audit.contains("on it"), "{audit}");

    // Neither a repeated request nor an event about an unknown incident changes anything.
    assert_eq!(client.run(&["alert", "ack", "door/page", "--undo"]).code, 0);
    assert_eq!(cluster.post(follower, hook, &sign(WEBHOOK_SECRET, &event), &event), "200");
    for other in events_about_others(&episode) {
        assert_eq!(cluster.post(follower, hook, &sign(WEBHOOK_SECRET, &other), &other), "200");
    }
    cluster.alert("page", "the alert", |a| a["acknowledged"].is_null());
    assert_eq!(incidents.count(), 2, "PagerDuty hears nothing of its own news");
    assert_eq!(tickets.pages().len(), 0);

    // The page is over, and the ticket still fires.
    let _door = TcpListener::bind(("127.0.0.1", door)).expect("the port is still free");
    assert_eq!(incidents.wait_for("resolve", 1), episode);
    let ticket = wait_for("the ticket", || tickets.pages().first().cloned());
    assert_eq!(ticket["subject"], "door/ticket", "{ticket}");
    assert_eq!(ticket["type"], "dev.probity.alert.firing", "{ticket}");
}

#[test]
fn silence_by_label_holds_back_a_page_until_it_is_ended() {
    let dir = tempfile::tempdir().expect("a directory");
    let cluster = Cluster::start(dir.path());
    let client = &cluster.group.client;
    let (pagerduty, incidents) = PagerDuty::start();
    let (tickets, door) = (Pager::start(), free_ports(1)[0]);
    let reason = ["--for", "2h", "--reason", "new lock"];
    let silence = [["alert", "silence", "--match", "service=door"].as_slice(), &reason].concat();
    let silenced = client.run(&silence);
    assert!(silenced.out.starts_with("silence s-1: alerts with service=door"), "{silenced:?}");
    client.apply(dir.path(), &outage(pagerduty, tickets.address, door));

    let page = cluster.alert("page", "the held page", |a| a["heldBy"].is_array());
    assert_eq!(page["heldBy"][0]["what"], "silence s-1 of me: new lock");
    let explained = client.run(&["alert", "explain", "door/page"]).out;
    assert!(explained.contains("held back now by silence s-1 of me: new lock"), "{explained}");
    let listed = client.run(&["alert", "silences"]).out;
    assert!(listed.contains("service=door") && listed.contains("1h59m"), "{listed}");
    let unknown = client.run(&["alert", "silence", "door/pages"]);
    assert!(unknown.code == 1 && unknown.err.contains("there are: page, ticket"), "{unknown:?}");
    assert_eq!(incidents.count(), 0);

    assert_eq!(client.run(&["alert", "unsilence", "s-1"]).code, 0);
    incidents.wait_for("trigger", 1);
}
