//! Tests how people handle an alert, in Probity and in PagerDuty. A fake PagerDuty server receives
//! the events of a real cluster, and the test reports back with signed webhooks.

use std::net::{SocketAddr, TcpListener};
use std::path::Path;
use std::process::Command;
use std::sync::{Arc, Mutex};

use probity_test_support::skip_without;
use ring::hmac;
use serde_json::{Value, json};

use crate::harness::{Cluster, Recorder, Response, Server, free_ports, quick_slo, wait_for};

const ROUTING_KEY: &str = "0123456789abcdef0123456789abcdef";
pub(crate) const WEBHOOK_SECRET: &str = "8f14e45fceea167a5a36dedd4bea2543";

/// A fake PagerDuty server. It stores the action and the deduplication key of each event that it
/// accepts, in order.
#[derive(Debug, Clone, Default)]
pub(crate) struct PagerDuty(Arc<Mutex<Vec<(String, String)>>>);

impl PagerDuty {
    pub(crate) fn start() -> (SocketAddr, PagerDuty) {
        let events = PagerDuty::default();
        let kept = events.clone();
        (Recorder::answering(move |request| kept.answer(&request.json())).address, events)
    }

    fn answer(&self, body: &Value) -> Response {
        let [action, key] =
            ["event_action", "dedup_key"].map(|name| body[name].as_str().unwrap_or_default());
        let is_valid = body["routing_key"] == ROUTING_KEY
            && ["trigger", "acknowledge", "resolve"].contains(&action)
            && (1..=255).contains(&key.len());
        if is_valid {
            self.0.lock().expect("not poisoned").push((action.to_owned(), key.to_owned()));
        }
        Response::new(if is_valid { 202 } else { 400 }, "")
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
pub(crate) struct OnCall {
    pub(crate) cluster: Cluster,
    _prober: Server,
}

impl OnCall {
    pub(crate) fn start(dir: &Path) -> OnCall {
        let builder = Cluster::builder(dir).members(3).tls(&["--prober", "e1"]);
        let cluster = builder.secret("key", ROUTING_KEY).secret("hook", WEBHOOK_SECRET).start();
        cluster.leader();
        let prober = cluster.prober("e1", "");
        OnCall { cluster, _prober: prober }
    }

    /// Sends a request to a member by curl, without a client certificate. Returns the status.
    pub(crate) fn post(&self, member: usize, path: &str, signature: &str, body: &str) -> String {
        let port = self.cluster.ports[3 + member];
        let output = Command::new("curl")
            .args(["--silent", "--max-time", "20", "--output", "/dev/null"])
            .args(["--write-out", "%{http_code}", "--data-binary", body])
            .arg("--cacert")
            .arg(self.cluster.dir.join("tls/ca.crt"))
            .args(["--header", "Content-Type: application/json"])
            .args(["--header", &format!("X-PagerDuty-Signature: {signature}")])
            .arg(format!("https://127.0.0.1:{port}{path}"))
            .output();
        String::from_utf8_lossy(&output.expect("curl runs").stdout).into_owned()
    }

    fn alert(&self, rule: &str, what: &str, wanted: impl Fn(&Value) -> bool) -> Value {
        let name = format!("door/{rule}");
        let list = self.cluster.client.wait_json(what, &["get", "alerts"], |list| {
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
    // The ticket fires 3 s after the page, and outlasts it by minutes.
    let ticket = "{name: ticket, severity: ticket, burnRate: 2, long: 10m, short: 5m}";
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
    let on_call = OnCall::start(dir.path());
    let client = &on_call.cluster.client;
    let (pagerduty, incidents) = PagerDuty::start();
    let (tickets, door) = (Recorder::start(), free_ports(1)[0]);
    client.apply(dir.path(), &outage(pagerduty, tickets.address, door));

    // The page arrives, and holds back its ticket.
    let episode = incidents.wait_for("trigger", 1);
    let ticket = on_call.alert("ticket", "the ticket", |a| a["heldBy"].is_array());
    assert_eq!(ticket["heldBy"][0]["what"], "page, which fires too and is more urgent");
    let status = client.run(&["status"]).out;
    assert!(status.contains("2 firing (1 suppressed), "), "{status}");
    assert!(status.contains("door/ticket is suppressed by page"), "{status}");

    // An acknowledgement in Probity is forwarded to PagerDuty.
    let said = client.run(&["ack", "door/page", "--reason", "on it"]);
    assert_eq!(said.code, 0, "{said:?}");
    assert_eq!(incidents.wait_for("acknowledge", 1), episode);
    let list = client.run(&["get", "alerts"]).out;
    assert!(list.contains("me, "), "{list}");
    assert_eq!(client.run(&["ack", "door/page", "--undo"]).code, 0);
    on_call.alert("page", "the undo", |a| a["acknowledged"].is_null());

    // An acknowledgement in PagerDuty comes back, at a member that does not lead.
    let follower = (on_call.cluster.leader() + 1) % 3;
    let hook = "/webhooks/default/oncall";
    let event = incident_event("incident.acknowledged", "2026-12-17T13:00:05.169Z", &episode);
    for (path, signature) in [
        (hook, sign("a wrong secret of 32 characters.", &event)),
        (hook, sign(WEBHOOK_SECRET, "{}")),
        (hook, String::new()),
        ("/webhooks/default/tickets", sign(WEBHOOK_SECRET, &event)),
        ("/webhooks/default/absent", sign("", &event)),
    ] {
        assert_eq!(on_call.post(follower, path, &signature, &event), "401", "{path} {signature}");
    }
    assert_eq!(on_call.post(follower, "/api/v1/alerts", "", "{}"), "405", "the rest is read-only");
    on_call.alert("page", "the alert", |a| a["acknowledged"].is_null());
    assert_eq!(on_call.post(follower, hook, &sign(WEBHOOK_SECRET, &event), &event), "200");
    let page = on_call.alert("page", "PagerDuty's news", |a| a["acknowledged"].is_object());
    assert_eq!(page["acknowledged"]["by"], "Anna Example");
    assert_eq!(page["acknowledged"]["receiver"], "oncall");
    let status = client.run(&["status"]).out;
    assert!(status.contains("(2 acknowledged, 1 suppressed)"), "one incident: {status}");
    let audit = client.run(&["audit", "--for", "Alert/door/page"]).out;
    assert!(audit.contains("Anna Example") && audit.contains("on it"), "{audit}");

    // Neither a repeated request nor an event about an unknown incident changes anything.
    assert_eq!(client.run(&["ack", "door/page", "--undo"]).code, 0);
    assert_eq!(on_call.post(follower, hook, &sign(WEBHOOK_SECRET, &event), &event), "200");
    for other in events_about_others(&episode) {
        assert_eq!(on_call.post(follower, hook, &sign(WEBHOOK_SECRET, &other), &other), "200");
    }
    on_call.alert("page", "the alert", |a| a["acknowledged"].is_null());
    assert_eq!(incidents.count(), 2, "PagerDuty hears nothing of its own news");
    assert_eq!(tickets.bodies().len(), 0);

    // The page is over, and the ticket still fires.
    let _door = TcpListener::bind(("127.0.0.1", door)).expect("the port is still free");
    assert_eq!(incidents.wait_for("resolve", 1), episode);
    let ticket = wait_for("the ticket", || tickets.bodies().first().cloned());
    assert_eq!(ticket["subject"], "door/ticket", "{ticket}");
    assert_eq!(ticket["type"], "dev.probity.alert.firing", "{ticket}");
}

#[test]
fn silence_by_label_holds_back_a_page_until_it_is_ended() {
    let dir = tempfile::tempdir().expect("a directory");
    let on_call = OnCall::start(dir.path());
    let client = &on_call.cluster.client;
    let (pagerduty, incidents) = PagerDuty::start();
    let (tickets, door) = (Recorder::start(), free_ports(1)[0]);
    let reason = ["--for", "2h", "--reason", "new lock"];
    let silence = [["silence", "--match", "service=door"].as_slice(), &reason].concat();
    let silenced = client.run(&silence);
    assert!(silenced.out.starts_with("silence s-1: alerts with service=door"), "{silenced:?}");
    client.apply(dir.path(), &outage(pagerduty, tickets.address, door));

    let page = on_call.alert("page", "the held page", |a| a["heldBy"].is_array());
    assert_eq!(page["heldBy"][0]["what"], "silence s-1 of me: new lock");
    let explained = client.run(&["alert", "explain", "door/page"]).out;
    assert!(
        explained.contains("currently suppressed by silence s-1 of me: new lock"),
        "{explained}"
    );
    let listed = client.run(&["get", "silences"]).out;
    assert!(listed.contains("service=door") && listed.contains("1h59m"), "{listed}");
    let unknown = client.run(&["silence", "door/pages"]);
    assert!(unknown.code == 1 && unknown.err.contains("there are: page, ticket"), "{unknown:?}");
    assert_eq!(incidents.count(), 0);

    assert_eq!(client.run(&["delete", "silence", "s-1"]).code, 0);
    incidents.wait_for("trigger", 1);

    on_call.alert("page", "the delivery", |a| a["receivers"][0]["delivered"] == true);
    assert_eq!(client.run(&silence).code, 0);
    let page = on_call.alert("page", "the silence of a delivered page", |a| a["heldBy"].is_array());
    assert_eq!(page["heldBy"][0]["what"], "silence s-2 of me: new lock");
}
