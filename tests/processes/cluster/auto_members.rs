//! Tests `autoMembers`: coordinators that form and mend their cluster without a person.

use std::path::Path;

use serde_json::Value;

use crate::harness::{Cluster, answers_text, run, wait_for};

const NAMES: [&str; 3] = ["c1", "c2", "c3"];

fn configure(dir: &Path, more: &str) -> Cluster {
    Cluster::builder(dir).members(3).config(more).prepare()
}

fn start(dir: &Path) -> Cluster {
    let mut cluster = configure(dir, "autoMembers: true\n");
    (0..3).for_each(|i| cluster.run(i));
    (0..3).for_each(|i| wait_for_readyz(&cluster, i, "HTTP/1.1 200"));
    cluster
}

fn wait_for_readyz(cluster: &Cluster, i: usize, expected: &str) {
    wait_for(expected, || {
        answers_text(cluster.ports[3 + i], "/readyz").filter(|text| text.contains(expected))
    });
}

fn ids(members: &Value) -> Vec<Value> {
    let members = members["items"].as_array().expect("a list");
    members.iter().map(|member| member["status"]["id"].clone()).collect()
}

#[test]
fn members_form_their_cluster_and_replace_one_that_lost_its_data() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut cluster = start(dir.path());
    let before = ids(&cluster.wait_for_members(&NAMES));

    cluster.server(0).kill9();
    std::fs::remove_dir_all(cluster.data(0)).expect("deleted");
    cluster.run(0);

    wait_for_readyz(&cluster, 0, "HTTP/1.1 200");
    let after = ids(&cluster.wait_for_members(&NAMES));
    assert_eq!(after.iter().filter(|id| before.contains(id)).count(), 2, "{before:?}, {after:?}");
    cluster.write("the cluster works");
    cluster.assert_equal(&[0, 1, 2]);
}

#[test]
fn majority_that_lost_its_data_forms_no_second_cluster() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut cluster = start(dir.path());
    (0..3).for_each(|i| assert_eq!(cluster.server(i).stop(), 0));
    for i in [1, 0] {
        std::fs::remove_dir_all(cluster.data(i)).expect("deleted");
        std::fs::remove_file(dir.path().join(format!("{}.log", NAMES[i]))).expect("deleted");
        cluster.run(i);
    }

    let wait_for_log = |cluster: &mut Cluster, text: &str| {
        wait_for(text, || cluster.server(0).log().contains(text).then_some(()));
    };
    wait_for_log(&mut cluster, "cannot form the cluster: c3: ");
    cluster.run(2);
    wait_for_log(&mut cluster, "c3 belongs to cluster");

    (0..2).for_each(|i| wait_for_readyz(&cluster, i, "has lost its data"));
}

#[test]
fn mistakes_in_the_settings_for_pods_are_named() {
    for (settings, expected) in [
        ("serviceAccounts: {a: [coordinator]}", "serviceAccounts.a: invalid roles"),
        ("serviceAccounts: {a: [prober, admin]}", "serviceAccounts.a: invalid roles"),
        ("serviceAccounts: {a: []}", "serviceAccounts.a: invalid roles"),
        ("serviceAccounts: {a: [root]}", "invalid role \"root\""),
        ("serviceAccounts: {}, audience: ''", "audience is empty"),
        ("serviceAccounts: {}, certificateLifetime: 1s", "expected 10s to 10 years"),
    ] {
        let dir = tempfile::tempdir().expect("a directory");
        let cluster = configure(dir.path(), &format!("kubernetes: {{{settings}}}\n"));

        let said = run(&["coordinator", "--insecure", "--check", "--config", &cluster.config(0)]);

        assert!(said.code == 2 && said.err.contains(expected), "{settings}: {said:?}");
    }
}
