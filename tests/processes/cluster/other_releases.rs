//! A coordinator beside members that are more than one release behind it.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use crate::harness::*;

fn files(dir: &Path) -> BTreeMap<PathBuf, Option<Vec<u8>>> {
    let paths = std::fs::read_dir(dir).expect("a directory").flatten().map(|entry| entry.path());
    paths.map(|path| (path.clone(), std::fs::read(path).ok())).collect()
}

#[test]
fn build_that_cannot_join_changes_no_file_and_starts_after_a_full_stop() {
    let dir = tempfile::tempdir().expect("a directory");
    let old = vec![("PROBITY_TEST_COMMAND_VERSION".to_owned(), "1".to_owned())];
    let mut cluster = Cluster::builder(dir.path()).members(3).environment(old).start();
    cluster.server(0).stop();
    std::fs::remove_file(cluster.data(0).join("format")).expect("the old format has no number");
    let before = files(&cluster.data(0));

    cluster.environment.clear();
    cluster.run(0);
    let code = wait_for("its refusal", || cluster.server(0).ended());
    let log = cluster.server(0).log();
    assert!(code == 1 && log.contains("its release has command version 1"), "{code}: {log}");
    assert!(files(&cluster.data(0)) == before, "a file has changed");

    cluster.server(1).stop();
    cluster.server(2).stop();
    cluster.run(0);
    cluster.run(1);
    let apply = ["apply", "-f", concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios/demo.yaml")];
    wait_for("a refusal that names the last old member", || {
        cluster.client.run(&apply).err.contains("upgrade or remove c3").then_some(())
    });
    cluster.run(2);
    cluster.client.wait_json("the new version", &["status"], |status| {
        status["cluster"]["version"] == probity_core::COMMAND_VERSION
    });
}
