//! Copies of machines, with real processes.

use std::process::Command;

use serde_json::Value;

use crate::harness::{Cluster, wait_for};

/// Adds a probe of a closed port, and waits until its runs have arrived.
fn see_new_probe_fail(cluster: &Cluster, name: &str) {
    let probe = format!(
        "apiVersion: probity/v1\nkind: Probe\nmetadata: {{name: {name}}}\n\
         spec: {{interval: 250ms, timeout: 200ms, target: 'tcp://127.0.0.1:9'}}\n"
    );
    cluster.client.apply(&cluster.dir, &probe);
    let is_down = |probe: &Value| probe.to_string().contains(r#""verdict":"down""#);
    cluster.client.wait_json("its runs", &["get", "probe", name], is_down);
}

#[test]
fn coordinator_on_old_data_keeps_its_prober_and_asks_for_the_repair() {
    let dir = tempfile::tempdir().expect("a directory");
    let image = dir.path().join("image");
    let mut cluster = Cluster::start(dir.path(), 1);
    let _prober = cluster.prober("p", "");
    see_new_probe_fail(&cluster, "kept");
    cluster.server(0).kill9();
    let copied = Command::new("cp").arg("-a").args([&cluster.data(0), &image]).status();
    assert!(copied.expect("cp runs").success());
    cluster.run(0);
    cluster.leader();
    see_new_probe_fail(&cluster, "lost");

    cluster.server(0).kill9();
    std::fs::remove_dir_all(cluster.data(0)).expect("removed");
    std::fs::rename(image, cluster.data(0)).expect("moved");
    cluster.run(0);

    let asks = || cluster.client.run(&["status"]).out.contains("probity cluster repair");
    wait_for("the advice", || asks().then_some(()));
    see_new_probe_fail(&cluster, "before-repair");
    let repair = cluster.client.run(&["cluster", "repair"]);
    assert!(repair.code == 0 && repair.err.contains("probity ca revoke"), "{repair:?}");
    see_new_probe_fail(&cluster, "after-repair");
    assert!(!asks());
}

#[test]
fn second_process_of_a_prober_is_refused_until_the_first_ends() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut cluster = Cluster::start(dir.path(), 1);
    let mut first = cluster.prober("p", "");
    see_new_probe_fail(&cluster, "one");

    let _second = cluster.prober("copy", "name: p");

    cluster.server(0).wait_for_line("rejected a second process");
    first.kill9();
    see_new_probe_fail(&cluster, "two");
}
