//! A prober reports without writing its results. Kills it, and restores an older copy of its disk.

use std::path::Path;

use serde_json::Value;

use crate::common::group::Group;
use crate::common::{NO_SELF_CHECK, Server, assert_account, wait_for};

const OLD_COPY: &str = "the data directory is an older copy";

fn start_prober(dir: &Path, group: &Group, log: &str) -> Server {
    let config = format!(
        "{NO_SELF_CHECK}name: p\ncoordinators: [\"{}\"]\ndataDir: {}\nallowLoopback: true\n",
        group.address(0),
        dir.join("p").display(),
    );
    let path = dir.join("p.yaml");
    std::fs::write(&path, config).expect("a file");
    let args = ["prober", "--insecure", "--config", &path.display().to_string()];
    Server::start(&args, &dir.join(log))
}

/// Waits until the cluster has counted `count` more bad runs, and returns its status.
fn after_bad_runs(group: &Group, count: u64) -> Value {
    let bad = |status: &Value| status["runs"]["bad"].as_u64().unwrap_or(0);
    let before = bad(&group.client.wait_json("the status", &["status"], |_| true));
    group.client.wait_json("more runs", &["status"], |status| bad(status) >= before + count)
}

#[test]
fn killed_prober_continues_its_spool_and_a_restored_one_starts_another() {
    let dir = tempfile::tempdir().expect("a directory");
    let (group, store) = (Group::start(dir.path(), 1, 1), dir.path().join("p/prober.redb"));
    let mut prober = start_prober(dir.path(), &group, "first.log");
    let targets: Vec<String> =
        (0..20).map(|i| format!("{{address: \"127.0.0.1:9\", key: t{i}}}")).collect();
    let probe = format!(
        "apiVersion: probity/v1\nkind: Probe\nmetadata: {{name: closed}}\nspec:\n  \
         interval: 250ms\n  timeout: 200ms\n  targets: {{static: [{}]}}\n  \
         tcp: {{address: $(target.address)}}\n",
        targets.join(", ")
    );
    group.client.apply(dir.path(), &probe);
    after_bad_runs(&group, 100);

    prober.kill9();
    let copy = std::fs::read(&store).expect("the store");
    let mut prober = start_prober(dir.path(), &group, "second.log");
    // The copy has reserved 416 rows, and nearly each run makes one.
    let status = after_bad_runs(&group, 900);

    assert!(!prober.log().contains(OLD_COPY), "a crash is not a restored copy");
    for reason in ["spool_dropped", "spool_replaced"] {
        assert!(status["runs"]["missed"][reason].is_null(), "{}", status["runs"]);
    }

    prober.kill9();
    std::fs::write(&store, copy).expect("restored");
    let prober = start_prober(dir.path(), &group, "third.log");

    wait_for("the error", || prober.log().contains(OLD_COPY).then_some(()));
    let status = after_bad_runs(&group, 100);
    assert_account(&status);
    assert_eq!(status["runs"]["extra"].as_u64().unwrap_or(0), 0, "no run counts twice");
}
