//! A member that runs, but cannot do its job, does not count as well.

use std::process::Command;
use std::time::Duration;

use serde_json::Value;

use super::any_member::{apply_outage, notified, route, transfer, wait_until_notified};
use crate::harness::{Cluster, Recorder, Response, free_ports, wait_for};

const DOWN: &str = "ProbityProbeDown";

#[test]
fn member_whose_secret_hangs_is_named_and_gets_no_turn() {
    let dir = tempfile::tempdir().expect("a directory");
    let pager = Recorder::start();
    let url = format!("http://{}/pager", pager.address);
    let mut cluster = Cluster::builder(dir.path()).members(3).secret("url", &url).prepare();
    let own = dir.path().join("own-secrets");
    std::fs::create_dir(&own).expect("a directory");
    assert!(Command::new("mkfifo").arg(own.join("url")).status().expect("mkfifo runs").success());
    let config = std::fs::read_to_string(cluster.config(0)).expect("a file");
    std::fs::write(cluster.config(0), config.replace("/secrets", "/own-secrets")).expect("a file");
    (0..3).for_each(|i| cluster.run(i));
    cluster.init();
    transfer(&cluster, "c2");
    apply_outage(&cluster, &pager);
    let by_secret = route("pager", "team: shop", "URL").replace("'URL'", "{secretRef: url}");
    cluster.client.apply(dir.path(), &by_secret);
    transfer(&cluster, "c1");

    let _prober = cluster.prober("e1", "");

    wait_until_notified(&pager, DOWN, "firing");
    let names_it = |status: &Value| status.to_string().contains("a read has hung");
    cluster.client.wait_json("the secret", &["status"], names_it);
}

#[test]
fn leader_whose_attempt_hangs_hands_over() {
    let dir = tempfile::tempdir().expect("a directory");
    let pager = Recorder::start();
    let mut cluster = Cluster::builder(dir.path()).members(3).prepare();
    let mut stuck = cluster.coordinator_command(0);
    stuck.env("PROBITY_TEST_STUCK_ATTEMPTS", "1");
    let _stuck = cluster.spawn("c1", stuck);
    (1..3).for_each(|i| cluster.run(i));
    cluster.init();
    transfer(&cluster, "c1");
    apply_outage(&cluster, &pager);

    let _prober = cluster.prober("e1", "");

    // The attempt has 45 s.
    std::thread::sleep(Duration::from_secs(50));
    wait_until_notified(&pager, DOWN, "firing");
}

#[test]
fn pager_that_answers_late_gets_one_copy_more() {
    let dir = tempfile::tempdir().expect("a directory");
    let pager = Recorder::answering(|_| {
        std::thread::sleep(Duration::from_secs(11));
        Response::new(202, "")
    });
    let cluster = Cluster::builder(dir.path()).secret("key", &"k".repeat(32)).start();
    let _prober = cluster.prober("e1", "");
    apply_outage(&cluster, &pager);
    let slow = format!(
        "apiVersion: probity/v1\nkind: Receiver\nmetadata: {{name: pd}}\n\
         spec: {{pagerduty: {{routingKey: {{secretRef: key}}, url: 'http://{}/pd'}}}}\n---\n\
         apiVersion: probity/v1\nkind: Route\nmetadata: {{name: pager}}\n\
         spec: {{match: {{team: shop}}, receivers: [pd]}}\n",
        pager.address
    );

    cluster.client.apply(dir.path(), &slow);

    wait_for("the second attempt", || (pager.count("/pd") == 2).then_some(()));
    let is_delivered = |list: &Value| list["items"].as_array().is_some_and(Vec::is_empty);
    cluster.client.wait_json("the delivery", &["get", "undelivered"], is_delivered);
    assert_eq!(pager.count("/pd"), 2);
}

#[test]
fn deleted_data_directories_are_a_ticket_and_then_a_page() {
    let dir = tempfile::tempdir().expect("a directory");
    let pager = Recorder::start();
    let cluster = Cluster::start(dir.path(), 3);
    apply_outage(&cluster, &pager);
    let pages = || {
        let all = notified(&pager, "ProbityStoreDeleted", "firing");
        all.iter().filter(|alert| alert["labels"]["severity"] == "page").count()
    };

    std::fs::remove_dir_all(cluster.data(2)).expect("removed");

    wait_until_notified(&pager, "ProbityStoreDeleted", "firing");
    assert_eq!(pages(), 0);
    let members = cluster.client.run(&["cluster", "status"]);
    assert!(members.code == 1 && members.out.contains("its files are deleted"), "{members:?}");

    std::fs::remove_dir_all(cluster.data(1)).expect("removed");

    // The last member has its turn after 35 s.
    std::thread::sleep(Duration::from_secs(15));
    wait_for("the page", || (pages() > 0).then_some(()));
    let file = dir.path().join("last.backup").display().to_string();
    let saved = cluster.client.run(&[
        "--server",
        &cluster.address(2),
        "--stale",
        "cluster",
        "backup",
        &file,
    ]);
    assert_eq!(saved.code, 0, "{saved:?}");
}

#[test]
fn member_that_has_moved_gets_its_new_address_with_one_command() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut cluster = Cluster::start(dir.path(), 3);
    let (old, new) = (cluster.address(2), format!("127.0.0.1:{}", free_ports(1)[0]));
    cluster.server(2).kill9();
    let config = std::fs::read_to_string(cluster.config(2)).expect("a file");
    std::fs::write(cluster.config(2), config.replace(&old, &new)).expect("a file");
    cluster.run(2);
    let advises = |status: &Value| status.to_string().contains("cluster replace c3 ADDRESS");
    cluster.client.wait_json("the silent member", &["status"], advises);

    let replace = || cluster.client.run(&["cluster", "replace", "c3", &new]);
    let said = wait_for("the change", || Some(replace()).filter(|said| said.code == 0));

    assert!(said.out.contains(&format!("c3 is reachable at {new}")), "{said:?}");
    cluster.wait_for_members(&["c1", "c2", "c3"]);
}

#[test]
fn halt_through_a_former_leader_counts_each_prober_once() {
    let dir = tempfile::tempdir().expect("a directory");
    let cluster = Cluster::start(dir.path(), 3);
    transfer(&cluster, "c1");
    let _prober = cluster.prober("e1", "");
    cluster.client.wait_json("the prober", &["status"], |s| s["probers"]["alive"] == 1);
    transfer(&cluster, "c2");

    // Time for the prober to find the new leader.
    std::thread::sleep(Duration::from_secs(3));
    let halt = ["--server", &cluster.address(0), "halt"];
    let said = cluster.client.wait_json("the commit", &halt, |s| s["committed"] == true);

    assert_eq!(said["probersTold"], 1);
}

#[test]
fn restore_resolves_the_page_about_the_quorum_and_names_the_receivers() {
    let dir = tempfile::tempdir().expect("a directory");
    let pager = Recorder::start();
    let mut cluster = Cluster::start(dir.path(), 3);
    apply_outage(&cluster, &pager);
    cluster.assert_equal(&[0, 1, 2]);
    [1, 2].into_iter().for_each(|i| cluster.server(i).kill9());
    std::thread::sleep(Duration::from_secs(55));
    let page = wait_until_notified(&pager, "ProbityNoQuorum", "firing");
    let file = dir.path().join("last.backup").display().to_string();
    let own = cluster.address(0);
    let saved = cluster.client.run(&["--server", &own, "--stale", "cluster", "backup", &file]);
    assert_eq!(saved.code, 0, "{saved:?}");
    cluster.server(0).kill9();
    std::fs::remove_dir_all(cluster.data(0)).expect("removed");

    let config = cluster.config(0);
    let said =
        cluster.client.run(&["cluster", "restore", &file, "--config", &config, "--insecure"]);
    cluster.run(0);

    assert!(said.err.contains("close them at default/chat, default/pager"), "{said:?}");
    assert_eq!(
        wait_until_notified(&pager, "ProbityNoQuorum", "resolved")["episode"],
        page["episode"]
    );
}
