//! Tests `autoMembers`: coordinators that form and mend their cluster without a person.

use std::path::Path;

use serde_json::Value;

use crate::common::group::Group;
use crate::common::{answers_text, run, wait_for};

const NAMES: [&str; 3] = ["c1", "c2", "c3"];

fn configure(dir: &Path, more: &str) -> Group {
    let group = Group::prepare(dir, 3, None, Vec::new());
    for i in 0..3 {
        group.configure(i, 3);
        let config = std::fs::read_to_string(group.config(i)).expect("a file");
        std::fs::write(group.config(i), config + more).expect("written");
    }
    group
}

fn start(dir: &Path) -> Group {
    let mut group = configure(dir, "autoMembers: true\n");
    (0..3).for_each(|i| group.run(i));
    (0..3).for_each(|i| wait_for_readyz(&group, i, "HTTP/1.1 200"));
    group
}

fn wait_for_readyz(group: &Group, i: usize, expected: &str) {
    wait_for(expected, || {
        answers_text(group.ports[3 + i], "/readyz").filter(|text| text.contains(expected))
    });
}

fn ids(members: &Value) -> Vec<Value> {
    let members = members["items"].as_array().expect("a list");
    members.iter().map(|member| member["status"]["id"].clone()).collect()
}

#[test]
fn members_form_their_cluster_and_replace_one_that_lost_its_data() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut group = start(dir.path());
    let before = ids(&group.wait_for_members(&NAMES));

    group.server(0).kill9();
    std::fs::remove_dir_all(group.data(0)).expect("deleted");
    group.run(0);

    wait_for_readyz(&group, 0, "HTTP/1.1 200");
    let after = ids(&group.wait_for_members(&NAMES));
    assert_eq!(after.iter().filter(|id| before.contains(id)).count(), 2, "{before:?}, {after:?}");
    group.write("the cluster works");
    group.assert_equal(&[0, 1, 2]);
}

#[test]
fn majority_that_lost_its_data_forms_no_second_cluster() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut group = start(dir.path());
    (0..3).for_each(|i| assert_eq!(group.server(i).stop(), 0));
    for i in [1, 0] {
        std::fs::remove_dir_all(group.data(i)).expect("deleted");
        std::fs::remove_file(dir.path().join(format!("{}.log", NAMES[i]))).expect("deleted");
        group.run(i);
    }

    let wait_for_log = |group: &mut Group, text: &str| {
        wait_for(text, || group.server(0).log().contains(text).then_some(()));
    };
    wait_for_log(&mut group, "cannot form the cluster: c3: ");
    group.run(2);
    wait_for_log(&mut group, "c3 belongs to cluster");

    (0..2).for_each(|i| wait_for_readyz(&group, i, "has lost its data"));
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
        let group = configure(dir.path(), &format!("kubernetes: {{{settings}}}\n"));

        let said = run(&["coordinator", "--insecure", "--check", "--config", &group.config(0)]);

        assert!(said.code == 2 && said.err.contains(expected), "{settings}: {said:?}");
    }
}
