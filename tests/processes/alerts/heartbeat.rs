//! Tests that a real coordinator keeps calling each team's dead man's switch when another team has
//! a problem. The test has two such problems: a dead man's switch never answers, and a receiver
//! rejects notifications.

use std::net::SocketAddr;
use std::path::Path;

use crate::harness::{Cluster, Recorder, Response, free_ports, quick_slo, wait_for};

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

/// Starts a coordinator that calls four dead man's switches. The server at `at` plays all four.
fn start(dir: &Path, at: SocketAddr) -> Cluster {
    let mut builder = Cluster::builder(dir).config("heartbeat:");
    for (name, scope) in [
        ("hangs", ", namespace: shop, receiver: team"),
        ("all", ""),
        ("shop", ", namespace: shop"),
        ("search", ", namespace: search"),
    ] {
        builder = builder
            .secret(name, &format!("http://{at}/{name}\n"))
            .config(&format!("  - {{url: {{secretRef: {name}}}, every: 1s{scope}}}"));
    }
    builder.start()
}

#[test]
fn broken_receiver_and_hanging_switch_do_not_stop_other_switches() {
    let dir = tempfile::tempdir().expect("a directory");
    let counter = Recorder::answering(|request| match request.path.as_str() {
        "/hangs" => Response::never(),
        _ => Response::new(200, ""),
    });
    let at = counter.address;
    let closed = free_ports(1)[0];
    let mut cluster = start(dir.path(), at);
    let _prober = cluster.prober("e1", "");
    let client = cluster.client.clone();
    let coordinator = cluster.server(0);

    // All receivers work so far, so every switch is called except the one that hangs.
    wait_for("each switch", || {
        ["/all", "/shop", "/search"].iter().all(|path| counter.count(path) >= 3).then_some(())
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
    wait_for("shop's page", || (counter.count("/api/v2/alerts") > 0).then_some(()));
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
    let before = ["/all", "/shop", "/search"].map(|path| counter.count(path));
    wait_for("the others to go on", || {
        (counter.count("/all") >= before[0] + 5 && counter.count("/shop") >= before[1] + 5)
            .then_some(())
    });
    assert_eq!(counter.count("/search"), before[2], "the receiver of search cannot be notified");
    assert!(counter.count("/hangs") >= 1);
    let alerts = client.json(&["get", "alerts", "-n", "shop"]).expect("alerts").to_string();
    assert!(alerts.contains("\"delivered\":true"), "{alerts}");

    client.apply(
        dir.path(),
        &team("search", &format!("{{webhook: {{url: \"http://{at}/pages\"}}}}")),
    );
    wait_for("search's page", || (counter.count("/pages") > 0).then_some(()));
    wait_for("search's switch again", || (counter.count("/search") > before[2]).then_some(()));
    assert!(!coordinator.log().contains("panicked"), "{}", coordinator.log());
}
