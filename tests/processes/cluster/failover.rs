//! Runs a cluster of three coordinators and two probers under mutual TLS.
//! The leader is killed during a game day.

use std::net::SocketAddr;
use std::path::Path;

use serde_json::Value;

use crate::harness::{
    Client, Cluster, Recorder, Server, answers, assert_account, free_ports, quick_slo, wait_for,
};

struct Site {
    cluster: Cluster,
    probers: Vec<Server>,
    shop: Server,
    /// The address of the first prober's fault proxy, which forwards to the shop.
    proxy: SocketAddr,
    tcp: u16,
}

impl Site {
    fn start(dir: &Path) -> Site {
        let others = ["--prober", "e1", "--prober", "e2", "--viewer", "eyes"];
        let mut cluster = Cluster::builder(dir).members(3).tls(&others).prepare();
        let ports = free_ports(4);
        let [http, tcp, dns, proxy] = [0, 1, 2, 3].map(|i| format!("127.0.0.1:{}", ports[i]));
        let shop = Server::start(
            &["shop", "--http", &http, "--tcp", &tcp, "--dns", &dns],
            &dir.join("shop.log"),
        );
        // The first prober has a fault proxy in front of the shop.
        let proxies = format!("[{{name: shop-http, listen: \"{proxy}\", upstream: \"{http}\"}}]");
        let faults = "faults: {allow: [proxy.reset]}";
        let probers = vec![
            cluster.prober("e1", &format!("labels: {{zone: e1}}\n{faults}\nproxies: {proxies}")),
            cluster.prober("e2", &format!("labels: {{zone: e2}}\n{faults}")),
        ];
        // The probers wait for a cluster that does not exist yet.
        (0..3).for_each(|i| cluster.run(i));
        cluster.init();
        cluster.client.wait_json("both probers", &["status"], |s| s["probers"]["alive"] == 2);
        Site { cluster, probers, shop, proxy: proxy.parse().expect("an address"), tcp: ports[1] }
    }
}

fn resources(site: &Site, pager: &Recorder) -> String {
    format!(
        r#"
apiVersion: probity/v1
kind: Probe
metadata: {{name: shop-http}}
spec: {{interval: 500ms, timeout: 400ms, target: "http://{}", http: {{}}}}
---
apiVersion: probity/v1
kind: Probe
metadata: {{name: shop-tcp}}
spec: {{interval: 500ms, timeout: 400ms, target: "127.0.0.1:{}", tcp: {{}}}}
---
{}---
apiVersion: probity/v1
kind: Receiver
metadata: {{name: pager}}
spec: {{webhook: {{url: "http://{}/"}}}}
---
apiVersion: probity/v1
kind: Route
metadata: {{name: pages}}
spec: {{match: {{severity: page}}, receivers: [pager]}}
---
apiVersion: probity/v1
kind: Scenario
metadata: {{name: outage}}
spec:
  maxDuration: 3m
  targets: {{proxy: {{max: 1}}}}
  steadyState: [{{probe: shop-http, verdict: up}}]
  steps:
    - {{name: outage, fault: proxy.reset, target: proxy, with: {{proxy: shop-http}},
       after: 1s, for: 25s, undo: automatic}}
  expect:
    - {{probe: shop-http, verdict: down, within: 15s, recoversWithin: 30s}}
    - {{alert: shop/page, firesWithin: 25s, resolvesWithin: 60s}}
    - {{probe: shop-tcp, verdict: up}}
"#,
        site.proxy,
        site.tcp,
        quick_slo("default", "shop", "shop-http"),
        pager.address
    )
}

fn count(status: &Value, key: &str) -> u64 {
    status["runs"][key].as_u64().unwrap_or(0)
}

/// One outage causes one episode, with one notification when it fires and one when it resolves.
fn check_notifications(client: &Client, pager: &Recorder) {
    let episodes = client.json(&["get", "episodes"]).expect("episodes");
    assert_eq!(
        episodes["items"].as_array().map(Vec::len),
        Some(1),
        "one outage must cause one episode: {episodes}"
    );
    let pages = wait_for("both pages", || {
        Some(pager.bodies()).filter(|p| p.iter().any(|p| p["data"]["status"] == "resolved"))
    });
    let ids: std::collections::BTreeSet<&str> =
        pages.iter().filter_map(|p| p["id"].as_str()).collect();
    assert_eq!(
        ids.len(),
        2,
        "one firing and one resolved notification, even if each was sent several times: {pages:?}"
    );
}

#[test]
fn leader_dies_in_a_game_day_without_a_loss() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut site = Site::start(dir.path());
    let pager = Recorder::start();
    let client = site.cluster.client.clone();
    client.apply(dir.path(), &resources(&site, &pager));
    client.wait_json("verdicts", &["status"], |s| s["checks"]["up"] == 2);
    assert!(answers(site.proxy), "the shop answers through the proxy");

    let refused = site.cluster.client_of("eyes").run(&["gameday", "run", "outage", "--yes"]);
    assert_eq!(refused.code, 1, "a viewer must not start a game day: {refused:?}");
    assert!(site.cluster.client_of("eyes").json(&["status"]).is_some());

    assert_eq!(client.run(&["gameday", "run", "outage", "--yes", "--detach"]).code, 0);
    client.wait_json("the outage", &["get", "probe", "shop-http"], |p| {
        p["status"]["verdict"] == "down"
    });
    assert!(!answers(site.proxy), "the fault must block the proxy");
    let before = client.json(&["status"]).expect("a status");
    let leader = before["leader"]["name"].as_str().expect("a leader").to_owned();
    let killed = leader.trim_start_matches('c').parse::<usize>().expect("c1, c2 or c3") - 1;
    site.cluster.server(killed).kill9();

    let after = client.wait_json("a new leader", &["status"], |s| {
        s["leader"]["name"].as_str().is_some_and(|l| l != leader)
    });
    assert!(after["term"].as_u64() > before["term"].as_u64());
    for key in ["planned", "good", "bad"] {
        assert!(
            count(&after, key) >= count(&before, key),
            "acknowledged runs ({key}) are missing: {before}, then {after}"
        );
    }
    site.cluster.run(killed);

    let day = client.wait_json("the end", &["gameday", "report", "outage-1"], |d| {
        d["status"]["phase"] == "ended"
    });
    assert_eq!(day["status"]["result"], "passed", "{day}");
    for fault in day["status"]["faults"].as_array().expect("faults") {
        assert_eq!(fault["state"], "undone", "{day}");
    }
    assert!(answers(site.proxy), "the fault has ended");
    check_notifications(&client, &pager);

    let caught_up = |s: &Value| {
        s["members"]
            .as_array()
            .is_some_and(|m| m.len() == 3 && m.iter().all(|m| m["lagEntries"].as_u64() < Some(50)))
    };
    let status = client.wait_json("three members", &["status"], caught_up);
    assert_account(&status);
    for server in
        site.cluster.servers.iter_mut().flatten().chain(&mut site.probers).chain([&mut site.shop])
    {
        assert_eq!(server.stop(), 0, "{}", server.log());
        assert!(!server.log().contains("panicked"), "{}", server.log());
    }
}

#[test]
fn fault_ends_when_its_prober_dies() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut site = Site::start(dir.path());
    let pager = Recorder::start();
    let client = site.cluster.client.clone();
    client.apply(dir.path(), &resources(&site, &pager));
    client.wait_json("verdicts", &["status"], |s| s["checks"]["up"] == 2);
    assert_eq!(client.run(&["gameday", "run", "outage", "--yes", "--detach"]).code, 0);
    wait_for("the fault", || (!answers(site.proxy)).then_some(()));
    site.probers[0].kill9();
    // The prober stays off for two intervals. After a faster restart, it might miss no slot.
    std::thread::sleep(std::time::Duration::from_secs(2));
    site.probers[0] = site.cluster.restart_prober("e1");
    wait_for("the proxy without its fault", || answers(site.proxy).then_some(()));
    let day = client.wait_json("the end", &["gameday", "report", "outage-1"], |d| {
        d["status"]["phase"] == "ended"
    });
    assert_ne!(day["status"]["result"], "passed", "{day}");
    assert!(answers(site.proxy), "a fault that ended must not start again");
    let off =
        |s: &Value| s["runs"]["missed"]["prober_off"].as_u64() > Some(0) && s["checks"]["up"] == 2;
    assert_account(&client.wait_json("the account of the crash", &["status"], off));
}
