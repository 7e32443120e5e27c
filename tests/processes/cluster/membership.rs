//! Members of a real cluster join, leave, hand over leadership and are replaced. A member that lost
//! its disk must not return unnoticed.

use crate::harness::{Client, Cluster, Server, run, wait_for};

#[test]
fn members_join_lead_and_leave_without_an_interruption() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut cluster = Cluster::builder(dir.path()).members(3).spares(2).start();
    cluster.write("before");
    let refused = cluster.client.run(&["cluster", "join", &cluster.address(3)]);
    assert_eq!(refused.code, 1, "no coordinator runs at this address yet: {refused:?}");
    for i in [3, 4] {
        cluster.configure(i, 0);
        cluster.run(i);
        let address = cluster.address(i);
        wait_for("the new member to listen", || std::net::TcpStream::connect(&address).ok());
        let joined = cluster.client.run(&["cluster", "join", &address]);
        assert_eq!(joined.code, 0, "{joined:?}");
        assert_eq!(
            joined.out.contains("4 voters survive the loss of 1, the same as 3"),
            i == 3,
            "{joined:?}"
        );
        cluster.write("another");
    }
    cluster.wait_for_members(&["c1", "c2", "c3", "c4", "c5"]);
    assert_eq!(cluster.client.run(&["cluster", "status"]).code, 0);
    let again = cluster.client.run(&["cluster", "join", &cluster.address(4)]);
    assert_eq!(again.code, 0, "joining twice changes nothing: {again:?}");

    let handed = cluster.client.run(&["cluster", "transfer", "c5"]);
    assert_eq!((handed.code, handed.out.as_str()), (0, "c5 is the leader\n"), "{handed:?}");
    assert_eq!(cluster.leader(), 4);
    // The leader hands over first, and stops when it learns of its removal.
    let removed = cluster.client.run(&["cluster", "remove", "c5"]);
    assert_eq!(removed.code, 0, "{removed:?}");
    cluster.wait_for_members(&["c1", "c2", "c3", "c4"]);
    wait_for("c5 to end", || cluster.servers[4].as_mut().and_then(Server::ended));
    assert!(
        cluster.server(4).log().contains("was removed from the cluster"),
        "{}",
        cluster.server(4).log()
    );
    let back = run(&["coordinator", "--insecure", "--config", &cluster.config(4)]);
    assert!(matches!(back.code, 1) || cluster.server(4).log().contains("removed"), "{back:?}");
    assert_eq!(cluster.client.run(&["cluster", "remove", "c4"]).code, 0);
    cluster.wait_for_members(&["c1", "c2", "c3"]);
    assert_eq!(cluster.client.run(&["cluster", "remove", "c9"]).code, 1);
    cluster.write("after");
    cluster.assert_equal(&[0, 1, 2]);
}

#[test]
fn first_status_after_the_end_of_a_member_reports_it() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut cluster = Cluster::start(dir.path(), 3);
    wait_for("a healthy cluster", || {
        (cluster.client.run(&["cluster", "status"]).code == 0).then_some(())
    });
    let follower = (cluster.leader() + 1) % 3;

    cluster.server(follower).kill9();
    let status = cluster.client.run(&["cluster", "status"]);

    assert_eq!(status.code, 1, "{status:?}");
}

#[test]
fn member_without_its_disk_is_refused_until_it_is_replaced() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut cluster = Cluster::start(dir.path(), 3);
    cluster.write("before");
    let lost = (cluster.leader() + 1) % 3;
    let name = format!("c{}", lost + 1);
    cluster.server(lost).kill9();
    std::fs::remove_dir_all(cluster.data(lost)).expect("the data directory is deleted");
    cluster.run(lost);
    let replace_command = format!("probity cluster replace {name} {}", cluster.address(lost));
    wait_for("its refusal", || cluster.server(lost).log().contains(&replace_command).then_some(()));
    // The member's error gives every client the replace command. It takes no part in the group.
    let alone = Client { server: cluster.address(lost), tls_dir: None };
    let asked = alone.run(&["status"]);
    assert!(asked.code == 1 && asked.err.contains(&replace_command), "{asked:?}");
    let init = alone.run(&["cluster", "init"]);
    assert!(init.code == 1 && init.err.contains(&replace_command), "{init:?}");
    let join = cluster.client.run(&["cluster", "join", &cluster.address(lost)]);
    assert!(join.code == 1 && join.err.contains("cluster replace"), "{join:?}");
    wait_for("the status to say that it is missing", || {
        (cluster.client.run(&["cluster", "status"]).code == 1).then_some(())
    });

    // Clients that ask this member first still find the others.
    let others: Vec<String> = (0..3).filter(|i| *i != lost).map(|i| cluster.address(i)).collect();
    let client =
        Client { server: format!("{},{}", cluster.address(lost), others.join(",")), tls_dir: None };
    let replaced = client.run(&["cluster", "replace", &name, &cluster.address(lost)]);
    assert_eq!(replaced.code, 0, "{replaced:?}");
    cluster.wait_for_members(&["c1", "c2", "c3"]);
    cluster.write("after");
    cluster.assert_equal(&[0, 1, 2]);
    // The replaced member counts towards the quorum, so another member may fail.
    let other = (lost + 1) % 3;
    cluster.server(other).kill9();
    cluster.leader();
    cluster.write("with two of three");
    // The last member is alone. Its clients learn that the quorum is missing, although two of the
    // three addresses do not answer.
    let last = cluster.leader();
    cluster.server(last).kill9();
    let alone = wait_for("the last member to notice the missing quorum", || {
        Some(cluster.client.run(&["status"])).filter(|s| s.err.contains("there is no quorum now"))
    });
    assert!(
        alone.code == 3
            && alone.err.contains("no response from")
            && alone.err.contains(&cluster.address(last)),
        "{alone:?}"
    );
}

#[test]
fn members_can_form_a_new_cluster_when_the_old_one_is_gone() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut cluster = Cluster::start(dir.path(), 3);
    // The survivor rejects c1 and c2 only if it has applied their member records, so wait for that.
    let survivor = Client { server: cluster.address(2), tls_dir: None };
    survivor.wait_json("all names", &["cluster", "status", "--stale"], |members| {
        let items = members["items"].as_array().into_iter().flatten();
        items.filter(|m| matches!(m["metadata"]["name"].as_str(), Some("c1" | "c2"))).count() == 2
    });
    for i in 0..2 {
        cluster.server(i).kill9();
        std::fs::remove_dir_all(cluster.data(i)).expect("the data directory is deleted");
        cluster.run(i);
    }
    wait_for("the refusal", || cluster.server(0).log().contains("belongs to member").then_some(()));
    let client = Client { server: cluster.address(0), tls_dir: None };
    assert!(client.run(&["cluster", "init"]).err.contains("belongs to member"));
    cluster.server(2).kill9();
    std::fs::remove_dir_all(cluster.data(2)).expect("the data directory is deleted");
    cluster.run(2);
    // No member knows the old cluster any more, so these three may form a new one.
    wait_for("a new cluster", || (client.run(&["cluster", "init"]).code == 0).then_some(()));
    cluster.wait_for_members(&["c1", "c2", "c3"]);
}

#[test]
fn removal_that_breaks_the_quorum_is_refused() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut cluster = Cluster::start(dir.path(), 3);
    let leader = cluster.leader();
    let (dead, alive) = ((leader + 1) % 3, (leader + 2) % 3);
    cluster.server(dead).kill9();
    cluster.client.wait_json("its silence", &["cluster", "status"], |m| {
        m["items"]
            .as_array()
            .is_some_and(|items| items.iter().any(|m| m["status"]["reachable"] == false))
    });
    let refused = cluster.client.run(&["cluster", "remove", &format!("c{}", alive + 1)]);
    assert!(refused.code == 1 && refused.err.contains("not a quorum"), "{refused:?}");
    let refused = cluster.client.run(&["cluster", "transfer", &format!("c{}", dead + 1)]);
    assert!(refused.code == 1 && refused.err.contains("cannot take over"), "{refused:?}");
    let removed = cluster.client.run(&["cluster", "remove", &format!("c{}", dead + 1)]);
    assert!(
        removed.code == 0 && removed.out.contains("2 voters survive the loss of 0, the same as 1"),
        "{removed:?}"
    );
}

#[test]
fn backup_becomes_a_new_cluster_without_the_old_members() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut cluster = Cluster::builder(dir.path()).members(3).spares(1).start();
    cluster.client.apply(
        dir.path(),
        "apiVersion: probity/v1\nkind: Probe\nmetadata: {name: \
        kept}\nspec: {interval: 1s, target: \"127.0.0.1:9\", tcp: {}}\n",
    );
    let file = dir.path().join("b").display().to_string();
    let made = cluster.client.run(&["cluster", "backup", &file]);
    assert_eq!(made.code, 0, "{made:?}");
    let again = cluster.client.run(&["cluster", "backup", &file]);
    assert!(again.code == 1 && again.err.contains("exists already"), "{again:?}");
    let old = cluster.client.json(&["status"]).expect("a status");
    assert!(made.out.contains(old["cluster"]["id"].as_str().expect("an id")), "{made:?}");
    cluster.configure(3, 0);
    let checked = run(&[
        "cluster",
        "restore",
        &file,
        "--insecure",
        "--check",
        "--config",
        &cluster.config(3),
    ]);
    assert!(checked.code == 0 && checked.out.contains("is intact"), "{checked:?}");

    // All old members are lost for good.
    for i in 0..3 {
        cluster.server(i).kill9();
        std::fs::remove_dir_all(cluster.data(i)).expect("the data directory is deleted");
    }
    let restored =
        run(&["cluster", "restore", &file, "--insecure", "--config", &cluster.config(3)]);
    assert_eq!(restored.code, 0, "{restored:?}");
    let twice = run(&["cluster", "restore", &file, "--insecure", "--config", &cluster.config(3)]);
    assert!(twice.code == 1 && twice.err.contains("exists already"), "{twice:?}");
    cluster.run(3);
    let client = Client { server: cluster.address(3), tls_dir: None };
    let new = client.wait_json("the new cluster", &["status"], |s| s["leader"]["name"] == "c4");
    assert_ne!(new["cluster"]["id"], old["cluster"]["id"]);
    assert!(
        new["halt"]["reason"].as_str().is_some_and(|r| r.contains("restored from a backup")),
        "{new}"
    );
    assert_eq!(client.run(&["get", "probe", "kept"]).code, 0);
    assert_eq!(client.run(&["halt", "lift"]).code, 0);
    cluster.configure(0, 0);
    cluster.run(0);
    wait_for("c1 to listen", || std::net::TcpStream::connect(cluster.address(0)).ok());
    let joined = client.run(&["cluster", "join", &cluster.address(0)]);
    assert_eq!(joined.code, 0, "{joined:?}");

    let mut bytes = std::fs::read(&file).expect("the backup");
    let at = bytes.len() / 2;
    bytes[at] ^= 1;
    std::fs::write(&file, bytes).expect("written");
    let damaged = run(&[
        "cluster",
        "restore",
        &file,
        "--insecure",
        "--check",
        "--config",
        &cluster.config(3),
    ]);
    assert!(damaged.code == 1 && damaged.err.contains("wrong checksum at byte"), "{damaged:?}");
}

#[test]
fn rolling_upgrade_works_and_a_downgrade_is_refused() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut cluster = Cluster::builder(dir.path()).members(3).spares(1).start();
    let version = |s: &serde_json::Value| s["cluster"]["version"].as_u64().unwrap_or(0);
    let old = version(&cluster.client.wait_json("a status", &["status"], |s| version(s) > 0));
    let next = (old + 1).to_string();
    // The members switch to the next version one by one. The cluster switches after the last one.
    cluster.environment = vec![("PROBITY_TEST_COMMAND_VERSION".to_owned(), next.clone())];
    for i in 0..3 {
        assert_eq!(
            version(
                &cluster
                    .client
                    .wait_json("a status", &["status"], |s| s["leader"]["name"].is_string())
            ),
            old
        );
        cluster.server(i).stop();
        cluster.run(i);
        let upgraded =
            |m: &serde_json::Value| m["status"]["commandVersion"].as_u64() == next.parse().ok();
        cluster.client.wait_json("the upgraded members", &["get", "members"], |m| {
            m["items"].as_array().is_some_and(|m| m.iter().filter(|m| upgraded(m)).count() == i + 1)
        });
        cluster.write("during the upgrade");
    }
    cluster.client.wait_json("the next version", &["status"], |s| version(s) == old + 1);
    cluster.write("under the next version");
    cluster.assert_equal(&[0, 1, 2]);

    cluster.environment.clear();
    let follower = (cluster.leader() + 1) % 3;
    assert_eq!(cluster.server(follower).stop(), 0);
    cluster.run(follower);
    let code =
        wait_for("its refusal", || cluster.servers[follower].as_mut().and_then(Server::ended));
    let log = cluster.server(follower).log();
    assert!(
        code == 1
            && log.contains(&format!(
                "the cluster runs command version {next}, this build understands {old}"
            )),
        "{code}: {log}"
    );
    cluster.configure(3, 0);
    cluster.run(3);
    wait_for("the new member to listen", || std::net::TcpStream::connect(cluster.address(3)).ok());
    let joined = cluster.client.run(&["cluster", "join", &cluster.address(3)]);
    assert!(joined.code == 1 && joined.err.contains("upgrade it first"), "{joined:?}");
}
