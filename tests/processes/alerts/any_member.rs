//! Any member can tell: for a leader that cannot reach the pager, and without a quorum.

use std::time::{Duration, Instant};

use serde_json::Value;

use crate::harness::net::Net;
use crate::harness::{Cluster, Recorder, Response, free_ports, wait_for};

/// A receiver, and a route to it.
pub(super) fn route(name: &str, labels: &str, url: &str) -> String {
    format!(
        "apiVersion: probity/v1\nkind: Receiver\nmetadata: {{name: {name}}}\n\
         spec: {{webhook: {{url: '{url}'}}}}\n---\n\
         apiVersion: probity/v1\nkind: Route\nmetadata: {{name: {name}}}\n\
         spec: {{match: {{{labels}}}, receivers: [{name}]}}\n---\n"
    )
}

/// A probe that fails. Only a route by team leads to `/pager`, and tickets go to `/chat`.
pub(super) fn apply_outage(cluster: &Cluster, pager: &Recorder) {
    let probe = format!(
        "apiVersion: probity/v1\nkind: Probe\nmetadata: {{name: web, labels: {{team: shop}}}}\n\
         spec: {{interval: 1s, target: '127.0.0.1:{}', tcp: {{}}, \
         alerts: [{{downFor: 1s, severity: page}}]}}\n",
        free_ports(1)[0]
    );
    let pages = route("pager", "team: shop", &format!("http://{}/pager", pager.address));
    let tickets = route("chat", "severity: ticket", &format!("http://{}/chat", pager.address));
    cluster.client.apply(&cluster.dir, &[pages, tickets, probe].concat());
}

pub(super) fn notified(pager: &Recorder, alert: &str, status: &str) -> Vec<Value> {
    let all = pager.bodies().into_iter().map(|mut body| body["data"].take());
    all.filter(|data| data["labels"]["alertname"] == alert && data["status"] == status).collect()
}

pub(super) fn wait_until_notified(pager: &Recorder, alert: &str, status: &str) -> Value {
    wait_for(&format!("{alert} {status}"), || notified(pager, alert, status).pop())
}

pub(super) fn transfer(cluster: &Cluster, to: &str) {
    wait_for("the transfer", || {
        (cluster.client.run(&["cluster", "transfer", to]).code == 0).then_some(())
    });
}

/// Starts three members. `c1` leads, and reaches only these hosts past its proxy, which is closed.
fn start_with_confined_leader(
    dir: &std::path::Path,
    switch: &Recorder,
    closed: &str,
    hosts: &str,
) -> Cluster {
    let mut cluster = Cluster::builder(dir)
        .members(3)
        .tls(&["--prober", "e1"])
        .secret("switch", &format!("http://localhost:{}/", switch.address.port()))
        .config("heartbeat: {url: {secretRef: switch}, every: 1s}")
        .prepare();
    let config = std::fs::read_to_string(cluster.config(0)).expect("a file");
    let config = format!("{config}proxy: {{url: '{closed}', except: [{hosts}]}}\n");
    std::fs::write(cluster.config(0), config).expect("a file");
    (0..3).for_each(|i| cluster.run(i));
    cluster.init();
    transfer(&cluster, "c1");
    cluster
}

#[test]
fn leader_that_reaches_neither_the_pager_nor_the_switch_hands_over() {
    let dir = tempfile::tempdir().expect("a directory");
    let pager = Recorder::start();
    let switch = Recorder::start();
    let closed = format!("http://127.0.0.1:{}", free_ports(1)[0]);
    let cluster = start_with_confined_leader(dir.path(), &switch, &closed, "other.test");
    let _prober = cluster.prober("e1", "");

    apply_outage(&cluster, &pager);

    wait_until_notified(&pager, "ProbityProbeDown", "firing");
    let beats = switch.count("/");
    wait_for("more heartbeats", || (switch.count("/") > beats + 2).then_some(()));
}

#[test]
fn follower_sends_for_the_leader_and_the_heartbeat_needs_an_urgent_receiver() {
    let dir = tempfile::tempdir().expect("a directory");
    let pager = Recorder::start();
    let switch = Recorder::start();
    let closed = format!("http://127.0.0.1:{}", free_ports(1)[0]);
    let mut cluster = start_with_confined_leader(dir.path(), &switch, &closed, "localhost");
    let _prober = cluster.prober("e1", "");

    apply_outage(&cluster, &pager);

    wait_until_notified(&pager, "ProbityProbeDown", "firing");
    let names_c1 = |status: &Value| status.to_string().contains("pager cannot be notified by c1");
    cluster.client.wait_json("the broken way", &["status"], names_c1);
    let beats = switch.count("/");
    wait_for("more heartbeats", || (switch.count("/") > beats + 2).then_some(()));

    let logs = |cluster: &mut Cluster| [0, 1, 2].map(|i| cluster.server(i).log()).concat();
    let stops = |log: String| log.matches("none of 1 receivers can be notified").count();
    let before = stops(logs(&mut cluster));
    cluster.client.apply(dir.path(), &route("pager", "team: shop", &closed));
    wait_for("the heartbeat to stop", || (stops(logs(&mut cluster)) > before).then_some(()));
}

#[test]
fn last_member_pages_after_the_announced_stop_and_resolves_after_a_restart() {
    let dir = tempfile::tempdir().expect("a directory");
    let pager = Recorder::start();
    let mut cluster = Cluster::start(dir.path(), 3);
    apply_outage(&cluster, &pager);
    let refused = cluster.client.run(&["cluster", "announce-stop", "--for", "2h"]);
    assert!(refused.code != 0 && refused.err.contains("at most 1h"), "{refused:?}");
    let last = (cluster.leader() + 1) % 3;
    let others = [(last + 1) % 3, (last + 2) % 3];
    let announced = Instant::now();
    let said = cluster.client.run(&["cluster", "announce-stop", "--for", "75s"]);
    assert_eq!(said.code, 0, "{said:?}");
    let stale = ["--server", &cluster.address(last), "status", "--stale"];
    cluster.client.wait_json("the stop", &stale, |s| s.to_string().contains("a stop is announced"));

    (0..3).for_each(|i| cluster.server(i).kill9());
    cluster.run(last);

    std::thread::sleep(Duration::from_secs(55));
    let page = wait_until_notified(&pager, "ProbityNoQuorum", "firing");
    assert!(announced.elapsed() >= Duration::from_secs(74), "it paged during the stop");
    assert!(page.to_string().contains(&format!("c{} reaches no majority", last + 1)), "{page}");
    cluster.server(last).wait_for_line("this member reaches no majority");

    cluster.server(last).kill9();
    others.into_iter().chain([last]).for_each(|i| cluster.run(i));

    let resolve = wait_until_notified(&pager, "ProbityNoQuorum", "resolved");
    assert_eq!(resolve["episode"], page["episode"]);
}

/// c4 can still call c2. Only the prober reaches c5.
#[test]
fn members_that_are_cut_off_stay_quiet_while_a_peer_or_a_prober_vouches() {
    let net = Net::start(6);
    if !net.has_links() {
        return;
    }
    let dir = tempfile::tempdir().expect("a directory");
    let pager = Recorder::listen(&format!("{}:0", net.here()), None, |_| Response::new(200, ""));
    let cluster = Cluster::builder(dir.path())
        .members(5)
        .hosts((0..5).map(|host| net.address(host)))
        .tls(&["--prober", "e1"])
        .prepare();
    let start =
        |i| cluster.spawn(&format!("c{}", i + 1), net.on(i, cluster.coordinator_command(i)));
    let _members: Vec<_> = (0..5).map(start).collect();
    cluster.init();
    let _prober = cluster.spawn("e1", net.on(5, cluster.prober_command("e1", "")));
    apply_outage(&cluster, &pager);
    transfer(&cluster, "c1");
    wait_until_notified(&pager, "ProbityProbeDown", "firing");

    for (a, b) in [(3, 0), (3, 2), (3, 5), (4, 0), (4, 1), (4, 2), (4, 3)] {
        net.cut(a, b, true);
        net.cut(b, a, true);
    }

    // This ticket takes 90 s, and the page would take 60 s.
    std::thread::sleep(Duration::from_secs(80));
    wait_until_notified(&pager, "ProbityMemberSilent", "firing");
    assert_eq!(notified(&pager, "ProbityNoQuorum", "firing"), [Value::Null; 0]);
}
