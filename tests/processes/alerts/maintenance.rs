//! A maintenance as its users see it: the service breaks during planned work, and its receiver is
//! notified only if the service is still broken afterwards.

use std::net::TcpListener;
use std::time::{Duration, SystemTime};

use serde_json::Value;

use crate::harness::{Cluster, Recorder, assert_account, free_ports, quick_slo, wait_for};

/// A probe with an SLO that alerts within seconds, and a route to the pager.
fn resources(service: u16, pager: &Recorder) -> String {
    let probe = format!(
        "apiVersion: probity/v1\nkind: Probe\nmetadata: {{name: door}}\nspec: {{interval: 500ms, \
         timeout: 400ms, target: \"127.0.0.1:{service}\", tcp: {{}}}}\n---\n"
    );
    let route = format!(
        "---\napiVersion: probity/v1\nkind: Receiver\nmetadata: {{name: team}}\nspec: {{webhook: \
         {{url: \"http://{}/\"}}}}\n---\napiVersion: probity/v1\nkind: Route\nmetadata: {{name: \
         all}}\nspec: {{match: {{rule: page}}, receivers: [team]}}\n",
        pager.address
    );
    probe + &quick_slo("default", "door", "door") + &route
}

fn is_firing(alerts: &Value) -> bool {
    let items = alerts["items"].as_array().into_iter().flatten();
    items.filter(|a| a["metadata"]["name"] == "door/page").any(|a| a["status"]["state"] == "firing")
}

#[test]
fn receiver_hears_of_an_outage_when_the_maintenance_has_ended() {
    let dir = tempfile::tempdir().expect("a directory");
    let cluster = Cluster::start(dir.path(), 1);
    let _prober = cluster.prober("e1", "");
    let (client, pager) = (&cluster.client, Recorder::start());
    let port = free_ports(1)[0];
    let service = TcpListener::bind(("127.0.0.1", port)).expect("the port is free");
    client.apply(dir.path(), &resources(port, &pager));
    let verdict = |wanted: &'static str| move |p: &Value| p["status"]["verdict"] == wanted;
    client.wait_json("the service to be up", &["get", "probe", "door"], verdict("up"));

    let started = client.run(&["maintenance", "start", "door", "--reason", "CHG-1"]);
    assert!(started.code == 0 && started.out.contains("selects 1 probe and 1 SLO"), "{started:?}");
    drop(service);
    client.wait_json("the alert", &["get", "alerts"], is_firing);
    // Without the maintenance, the notification leaves within milliseconds.
    std::thread::sleep(Duration::from_secs(2));
    assert_eq!(pager.bodies(), [Value::Null; 0], "the maintenance still runs");

    let ended = client.run(&["maintenance", "end"]);
    assert!(ended.code == 0 && ended.out.contains("maintenance door has ended"), "{ended:?}");
    wait_for("the notification", || (!pager.bodies().is_empty()).then_some(()));
    assert_eq!(pager.bodies()[0]["data"]["status"], "firing", "{:?}", pager.bodies()[0]);
    let listed = client.run(&["get", "maintenances"]);
    assert!(listed.out.contains("over") && listed.out.contains("CHG-1"), "{listed:?}");
    let audit = client.run(&["audit", "--for", "Maintenance/door"]);
    assert!(audit.out.contains("created") && audit.out.contains("end"), "{audit:?}");
}

#[test]
fn recurring_maintenance_is_planned_and_a_paused_probe_does_not_run() {
    let dir = tempfile::tempdir().expect("a directory");
    let cluster = Cluster::start(dir.path(), 1);
    let _prober = cluster.prober("e1", "");
    let (client, pager) = (&cluster.client, Recorder::start());
    client.apply(dir.path(), &resources(free_ports(1)[0], &pager));
    let runs = |p: &Value| p["status"]["runs"]["bad"].as_u64() > Some(0);
    client.wait_json("a run", &["get", "probe", "door"], runs);

    // The present window began at the last full hour.
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).expect("after 1970");
    let hour = now.as_secs() / 3_600 % 24;
    let file = dir.path().join("daily.yaml");
    let text = format!(
        "apiVersion: probity/v1\nkind: Maintenance\nmetadata: {{name: daily}}\nspec: {{selector: \
         {{names: [door]}}, schedule: {{cron: 0 {hour} * * *, timeZone: UTC, duration: 12h}}, \
         probing: pause}}\n"
    );
    std::fs::write(&file, text).expect("a file");
    let applied = client.run(&["apply", "-f", file.to_str().expect("a path")]);
    assert!(applied.out.contains("selects 1 probe and 1 SLO"), "{applied:?}");
    let planned = |m: &Value| m["status"]["next"].as_array().is_some_and(|next| next.len() > 1);
    client.wait_json("the next windows", &["get", "maintenance", "daily"], planned);

    let paused = |s: &Value| s["checks"]["paused"] == 1;
    let status = client.wait_json("the pause", &["status"], paused);
    assert_account(&status);
    let probes = client.run(&["get", "probes"]);
    assert!(probes.out.contains("paused"), "{probes:?}");

    assert_eq!(client.run(&["maintenance", "end", "daily"]).code, 0);
    client.wait_json("the next run", &["status"], |s| s["checks"]["paused"] == 0);
    let refused = client.run(&["maintenance", "start", "dor"]);
    assert!(refused.code == 1 && refused.err.contains("matches no probe"), "{refused:?}");
}
