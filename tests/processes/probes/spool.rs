//! A prober reports without writing its results. Kills it, and restores an older copy of its disk.

use serde_json::Value;

use crate::harness::{Cluster, assert_account, wait_for};

const OLD_COPY: &str = "the data directory is an older copy";

/// Waits until the cluster has counted `count` more bad runs, and returns its status.
fn after_bad_runs(cluster: &Cluster, count: u64) -> Value {
    let bad = |status: &Value| status["runs"]["bad"].as_u64().unwrap_or(0);
    let before = bad(&cluster.client.wait_json("the status", &["status"], |_| true));
    cluster.client.wait_json("more runs", &["status"], |status| bad(status) >= before + count)
}

#[test]
fn killed_prober_continues_its_spool_and_a_restored_one_starts_another() {
    let dir = tempfile::tempdir().expect("a directory");
    let (cluster, store) = (Cluster::start(dir.path(), 1), dir.path().join("p/prober.redb"));
    let mut prober = cluster.spawn("first", cluster.prober_command("p", ""));
    let targets: Vec<String> =
        (0..20).map(|i| format!("{{address: \"127.0.0.1:9\", key: t{i}}}")).collect();
    let probe = format!(
        "apiVersion: probity/v1\nkind: Probe\nmetadata: {{name: closed}}\nspec:\n  \
         interval: 250ms\n  timeout: 200ms\n  targets: {{static: [{}]}}\n  \
         tcp: {{address: $(target.address)}}\n",
        targets.join(", ")
    );
    cluster.client.apply(dir.path(), &probe);
    after_bad_runs(&cluster, 100);

    prober.kill9();
    let copy = std::fs::read(&store).expect("the store");
    let mut prober = cluster.spawn("second", cluster.prober_command("p", ""));
    // The copy has reserved 416 rows, and nearly each run makes one.
    let status = after_bad_runs(&cluster, 900);

    assert!(!prober.log().contains(OLD_COPY), "a crash is not a restored copy");
    for reason in ["spool_dropped", "spool_replaced"] {
        assert!(status["runs"]["missed"][reason].is_null(), "{}", status["runs"]);
    }

    prober.kill9();
    std::fs::write(&store, copy).expect("restored");
    let prober = cluster.spawn("third", cluster.prober_command("p", ""));

    wait_for("the error", || prober.log().contains(OLD_COPY).then_some(()));
    let status = after_bad_runs(&cluster, 100);
    assert_account(&status);
    assert_eq!(status["runs"]["extra"].as_u64().unwrap_or(0), 0, "no run counts twice");
}
