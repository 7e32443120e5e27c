//! What the commands say about one outage that fires the alerts of two probes and an SLO.

use std::net::TcpListener;

use crate::harness::{Cluster, Recorder, free_ports, quick_slo};

fn probe(name: &str, targets: &str, depends_on: &str) -> String {
    format!(
        "apiVersion: probity/v1\nkind: Probe\nmetadata: {{name: {name}, labels: {{team: shop}}}}\n\
         spec: {{interval: 500ms, timeout: 400ms, {targets}, alerts: [{{downFor: 1s}}], \
         tcp: {{address: $(target.address)}}, dependsOn: [{depends_on}]}}\n---\n"
    )
}

#[test]
fn outage_is_one_incident_with_one_acknowledgement_and_one_length() {
    let dir = tempfile::tempdir().expect("a directory");
    let cluster = Cluster::start(dir.path(), 1);
    let _prober = cluster.prober("e1", "");
    let (client, port) = (&cluster.client, free_ports(1)[0]);
    let target = |name: &str| format!("{{key: {name}, address: '127.0.0.1:{port}'}}");
    let resources = [
        probe("db", &format!("targets: {{static: [{}, {}]}}", target("a"), target("b")), ""),
        probe("web", &format!("target: '127.0.0.1:{port}'"), "db"),
        quick_slo("default", "web", "web"),
    ];
    client.apply(dir.path(), &resources.concat());

    let list = client.wait_json("four alerts in one incident", &["get", "incidents"], |list| {
        let all = list["items"].as_array();
        all.is_some_and(|all| all.len() == 1 && all[0]["status"]["alertCount"] == 4)
    });
    assert_eq!(list["items"][0]["status"]["probes"][0], "default/db", "{list}");
    let number = list["items"][0]["metadata"]["name"].as_str().expect("a number");
    let db = client.json(&["get", "probe", "db"]).expect("the probe");
    assert_eq!(db["status"]["proberCount"], 1, "two targets share one prober: {db}");
    let described = client.run(&["describe", "alert", "db/down"]);
    assert!(described.code == 0 && described.out.contains("is down"), "{described:?}");

    let silenced = client.run(&["silence", "db/down", "--for", "1h", "--reason", "x"]);
    assert_eq!(silenced.code, 0, "{silenced:?}");
    let listed = client.run(&["get", "alerts"]).out;
    let row = listed.lines().find(|row| row.starts_with("probe:db/a/down")).expect("the alert");
    assert!(row.contains("none") && row.contains("silence"), "{listed}");

    for (flags, verb) in [(&[][..], ""), (&["--undo"], "no longer "), (&[], "")] {
        let said = client.run(&[&["ack", "web/down"], flags].concat());
        let others = "probe:db/a/down, probe:db/b/down, web/page";
        let expected = format!("also {verb}acknowledged, as part of incident {number}: {others}");
        assert_eq!(said.out.lines().nth(1), Some(expected.as_str()), "{said:?}");
    }
    assert_eq!(client.run(&["incident", "note", number, "the disk is full"]).code, 0);
    let shown = client.run(&["describe", "incident", number]).out;
    for part in ["is down", "  acknowledged: by ", "the disk is full", "web/page"] {
        assert!(shown.contains(part), "{part}: {shown}");
    }
    let undone = client.run(&["ack", "incident", number, "--undo"]);
    assert!(undone.out.contains("is no longer acknowledged"), "{undone:?}");

    let repaired = TcpListener::bind(("127.0.0.1", port)).expect("the port is still free");
    // A listener that accepts nothing fails again when its queue is full.
    std::thread::spawn(move || repaired.incoming().take(10_000).count());
    let incident = client.wait_json("the end", &["describe", "incident", number], |incident| {
        incident["status"]["state"] == "resolved"
    });
    let timeline = incident["status"]["timeline"].as_array().expect("a timeline");
    let times = |kind: &str| -> Vec<_> {
        timeline.iter().filter(|entry| entry["kind"] == kind).map(|entry| &entry["at"]).collect()
    };
    let outage = &incident["status"]["outage"];
    assert_eq!(times("began"), [&outage["startedAt"]], "{incident}");
    assert_eq!(times("recovered"), [&outage["endedAt"]], "{incident}");
    assert_eq!([times("acknowledged").len(), times("unacknowledged").len()], [2, 2], "{incident}");
}

#[test]
fn apply_and_status_name_a_route_that_can_match_nothing() {
    let dir = tempfile::tempdir().expect("a directory");
    let cluster = Cluster::start(dir.path(), 1);
    cluster.leader();
    let (pager, file) = (Recorder::start(), dir.path().join("routes.yaml"));
    let route = |team: &str| {
        format!(
            "---\napiVersion: probity/v1\nkind: Route\nmetadata: {{name: {team}}}\nspec: {{match: \
             {{team: {team}}}, receivers: [hook]}}\n"
        )
    };
    let receiver = format!(
        "apiVersion: probity/v1\nkind: Receiver\nmetadata: {{name: hook}}\nspec: {{webhook: {{url: \
         'http://{}/'}}}}\n",
        pager.address
    );
    let web = probe("web", &format!("target: '{}'", pager.address), "");
    std::fs::write(&file, [web, receiver, route("shop"), route("shpo")].concat()).expect("a file");

    for args in [&["apply", "-f", file.to_str().expect("a path")][..], &["status"]] {
        let said = cluster.client.run(args);
        let text = format!("{}{}", said.out, said.err);
        assert!(text.contains("no alert of namespace default has `team: shpo`"), "{said:?}");
        assert!(!text.contains("`team: shop`"), "{said:?}");
    }
}
