//! Real coordinators whose states differ: the operator is told, and the minority repairs itself.

use std::fs::File;

use probity_core::State;
use probity_replica::{Config, LOG_FILE_NAMES, LogFile, Replica, StoreFiles};
use redb::backends::FileBackend;
use serde_json::Value;

use crate::harness::{Cluster, Recorder, wait_for};

/// Stops a member, changes its stored state outside the log, and starts it again.
fn tamper(cluster: &mut Cluster, i: usize, change: impl FnOnce(&mut State)) {
    assert_eq!(cluster.server(i).stop(), 0);
    let dir = cluster.data(i);
    let log = LOG_FILE_NAMES.map(|name| -> LogFile {
        let file = File::options().read(true).write(true).open(dir.join(name)).expect(name);
        Box::new(FileBackend::new(file))
    });
    let state = redb::Database::open(dir.join("coordinator.redb")).expect("the database");
    let mut replica =
        Replica::open(Config::default(), StoreFiles { state, log }, 1).expect("a store");
    replica.damage_state(change);
    replica.flush().expect("written");
    drop(replica);
    cluster.run(i);
}

fn set_silence_counter(cluster: &mut Cluster, i: usize, value: u64) {
    tamper(cluster, i, |state| state.meta_mut().next_silence = value);
}

/// Waits until `cluster status` says this of every member's state.
fn wait_for_states(cluster: &Cluster, wanted: &str) {
    wait_for(&format!("states that are all {wanted:?}"), || {
        // Members compare their states after changes.
        cluster.write("a change");
        std::thread::sleep(std::time::Duration::from_millis(500));
        let members = cluster.client.json(&["cluster", "status"])?;
        let is_wanted =
            |m: &Value| m["status"]["state"] == wanted && m["status"]["reachable"] == true;
        members["items"].as_array()?.iter().all(is_wanted).then_some(())
    });
}

#[test]
fn states_that_differ_page_and_are_repaired_once_there_is_a_majority() {
    let dir = tempfile::tempdir().expect("a directory");
    let (mut cluster, pager) = (Cluster::start(dir.path(), 3), Recorder::start());
    let resources = format!(
        "apiVersion: probity/v1\nkind: Receiver\nmetadata: {{name: pager}}\n\
         spec: {{webhook: {{url: \"http://{}/\"}}}}\n---\n\
         apiVersion: probity/v1\nkind: Route\nmetadata: {{name: pages}}\n\
         spec: {{match: {{severity: page}}, receivers: [pager]}}\n",
        pager.address
    );
    cluster.client.apply(dir.path(), &resources);
    wait_for_states(&cluster, "equal");

    // With c3 stopped, c1 finds no majority to repair itself from before c2 is damaged too.
    assert_eq!(cluster.server(2).stop(), 0);
    set_silence_counter(&mut cluster, 0, 100);
    set_silence_counter(&mut cluster, 1, 200);
    cluster.run(2);
    wait_for_states(&cluster, "differs");
    let said = cluster.client.run(&["cluster", "status"]);
    assert!(said.code == 1 && said.out.contains("no majority had the same state"), "{said:?}");
    wait_for("a page", || {
        pager
            .bodies()
            .iter()
            .find(|page| page.to_string().contains("ProbityStateDiffers"))
            .map(drop)
    });

    set_silence_counter(&mut cluster, 1, 0);
    wait_for_states(&cluster, "equal");
    cluster.server(0).wait_for_line("replaced the state of this member");
    assert_eq!(cluster.client.run(&["cluster", "status"]).code, 0);
    cluster.assert_equal(&[0, 1, 2]);
}
