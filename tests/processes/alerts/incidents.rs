//! One outage as a person on call sees it, with real processes: one page, its reminder and its
//! escalation by a new leader, one acknowledgement in PagerDuty, and one resolve.

use std::net::{SocketAddr, TcpListener};

use probity_test_support::skip_without;
use serde_json::Value;

use crate::alerts::acknowledgements::{OnCall, PagerDuty, WEBHOOK_SECRET, incident_event, sign};
use crate::harness::{Recorder, free_ports, quick_slo, wait_for};

fn document(kind: &str, metadata: &str, spec: &str) -> String {
    format!(
        "apiVersion: probity/v1\nkind: {kind}\nmetadata: {{{metadata}}}\nspec: {{{spec}}}\n---\n"
    )
}

fn probe(name: &str, port: u16, depends_on: &str) -> String {
    let spec = format!(
        "interval: 500ms, timeout: 400ms, target: '127.0.0.1:{port}', tcp: {{}}, alerts: \
         [{{downFor: 1s}}], dependsOn: [{depends_on}]"
    );
    document("Probe", &format!("name: {name}, labels: {{team: shop}}"), &spec)
}

fn pagerduty(name: &str, address: SocketAddr) -> String {
    let spec = format!(
        "pagerduty: {{url: 'http://{address}/v2/enqueue', routingKey: {{secretRef: key}}, \
         webhookSecret: {{secretRef: hook}}}}"
    );
    document("Receiver", &format!("name: {name}"), &spec)
}

fn resources(port: u16, [first, second, hook]: [SocketAddr; 3]) -> String {
    let route = "match: {team: shop}, receivers: [first, hook], groupBy: [team], groupWait: 2s, \
                 repeatEvery: 3s, escalate: [{after: 8s, receivers: [second]}]";
    let resources = [
        probe("db", port, ""),
        probe("web", port, "db"),
        pagerduty("first", first),
        pagerduty("second", second),
        document("Receiver", "name: hook", &format!("webhook: {{url: 'http://{hook}/'}}")),
        document("Route", "name: pages", route),
        quick_slo("default", "web", "web"),
    ];
    resources.concat()
}

fn kinds(incident: &Value) -> Vec<&str> {
    let timeline = incident["status"]["timeline"].as_array().expect("a timeline");
    timeline.iter().filter_map(|entry| entry["kind"].as_str()).collect()
}

#[test]
fn outage_is_one_incident_with_one_key_and_one_acknowledgement() {
    if skip_without("curl") {
        return;
    }
    let dir = tempfile::tempdir().expect("a directory");
    let mut on_call = OnCall::start(dir.path());
    let ((first_address, first), (second_address, second)) =
        (PagerDuty::start(), PagerDuty::start());
    let (hook, port) = (Recorder::start(), free_ports(1)[0]);
    on_call
        .cluster
        .client
        .apply(dir.path(), &resources(port, [first_address, second_address, hook.address]));

    let key = first.wait_for("trigger", 1);
    assert!(key.contains("default/pages#"), "{key}");
    let leader = on_call.cluster.leader();
    on_call.cluster.server(leader).kill9();
    let escalated = second.wait_for("trigger", 1);
    assert_eq!(first.wait_for("trigger", 3), key, "reminders keep the key");
    let client = &on_call.cluster.client;
    let list = client.wait_json("three alerts in one incident", &["get", "incidents"], |list| {
        list["items"]
            .as_array()
            .is_some_and(|all| all.len() == 1 && all[0]["status"]["alertCount"] == 3)
    });
    assert_eq!(list["items"][0]["status"]["probes"][0], "default/db");
    let number = list["items"][0]["metadata"]["name"].as_str().expect("a number");

    let body = incident_event("incident.acknowledged", "2026-01-01T00:00:00Z", &escalated);
    let (path, signature) = ("/webhooks/default/second", sign(WEBHOOK_SECRET, &body));
    assert_eq!(on_call.post((leader + 1) % 3, path, &signature, &body), "200");
    assert_eq!(first.wait_for("acknowledge", 1), key);
    assert_eq!(client.run(&["incident", "note", number, "the disk is full"]).code, 0);
    let shown = client.run(&["describe", "incident", number]).out;
    for part in ["db is down", "acknowledged: by Anna Example", "the disk is full", "web/page"] {
        assert!(shown.contains(part), "{part}: {shown}");
    }
    let undone = client.run(&["ack", "incident", number, "--undo"]);
    assert!(undone.out.contains("is no longer acknowledged"), "{undone:?}");
    assert_eq!(client.run(&["ack", "incident", number]).code, 0);

    let repaired = TcpListener::bind(("127.0.0.1", port)).expect("the port is still free");
    // Connections that nothing accepts would fill the queue of the port.
    std::thread::spawn(move || repaired.incoming().for_each(drop));
    assert_eq!(first.wait_for("resolve", 1), key);
    assert_eq!(second.wait_for("resolve", 1), escalated);
    let incident = client.json(&["describe", "incident", number]).expect("the incident");
    assert_eq!(incident["status"]["state"], "resolved");
    let once = ["began", "note", "unacknowledged", "recovered"];
    let counts = once.map(|wanted| kinds(&incident).iter().filter(|kind| **kind == wanted).count());
    assert_eq!(counts, [1; 4], "{incident}");
    wait_for("single alerts at the webhook", || {
        let pages = hook.bodies();
        let mut subjects: Vec<_> =
            pages.iter().filter_map(|page| page["subject"].as_str()).collect();
        subjects.sort_unstable();
        subjects.dedup();
        (subjects.len() == 3).then_some(())
    });
}
