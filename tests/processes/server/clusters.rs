//! `cluster create` starts a cluster, or grows `up` into one.

use std::path::Path;

use super::up::{Up, good_runs, probe, succeed};
use crate::harness::{
    Client, CommandOutput, Recorder, Server, assert_account, free_ports, run, wait_for,
};

/// A gRPC address on loopback. The port before it is free too.
pub(super) fn host() -> String {
    let ports = wait_for("two ports", || Some(free_ports(2)).filter(|p| p[0] + 1 == p[1]));
    format!("127.0.0.1:{}", ports[1])
}

fn start(dir: &Path, host: &str) -> [Server; 2] {
    ["coordinator", "prober"].map(|kind| {
        let config = dir.join(host.replace(':', "-")).join(format!("{kind}.yaml"));
        let args = [kind, "--config", config.to_str().expect("a path")];
        let server = Server::start(&args, &config.with_extension("log"));
        server.wait_for_line(&format!("{kind} started"));
        server
    })
}

#[test]
fn created_folders_form_a_cluster() {
    let (up, hosts) = (Up::new(), [host(), host(), host()]);
    let admin = Client { server: hosts.join(","), tls_dir: Some(up.path("c/tls/admin")) };

    let said = run(&["cluster", "create", "--hosts", &admin.server, "--dir", &up.text("c")]);

    assert_eq!(said.code, 0, "{said:?}");
    let _servers = hosts.map(|host| start(&up.path("c"), &host));
    succeed(&admin, &["cluster", "init"]);
    admin.wait_json("three probers", &["status"], |status| status["probers"]["alive"] == 3);
}

#[test]
fn folders_of_real_hosts_fit_the_package_and_mistakes_write_nothing() {
    let up = Up::new();
    let create = |hosts| run(&["cluster", "create", "--hosts", hosts, "--dir", &up.text("c")]);
    for (hosts, expected) in [
        ("a,b", "1, 3 or 5"),
        ("a,b,A:7701", "twice"),
        ("a,b,../c", "invalid host"),
        ("a,b,c:x", "invalid host"),
        ("a,b,localhost", "cannot reach"),
    ] {
        let said = create(hosts);
        assert!(said.code == 2 && said.err.contains(expected), "{hosts}: {said:?}");
    }

    assert_eq!(create("a.test,192.0.2.1,2001:db8::1").code, 0);

    let path = up.path("c/a.test/coordinator.yaml");
    let config = probity_coordinator::CoordinatorConfig::load(&path, false).expect("valid");
    assert_eq!(config.initial_members["c3"], "[2001:db8::1]:7601");
    assert_eq!(config.backups.expect("backups").dir, Path::new("/var/backups/probity"));
    assert_eq!(config.tls.expect("TLS").dir, Path::new("/etc/probity/tls/coordinator"));
    probity_prober::ProberConfig::load(&up.path("c/a.test/prober.yaml"), false).expect("valid");
    assert!(create("a,b,c").err.contains("exists already"));
}

#[test]
fn up_grows_into_a_cluster_that_survives_it_with_all_data() {
    let (up, hosts, port) = (Up::new(), [host(), host()], Recorder::start().address.port());
    up.write("resources/a.yaml", &probe("web", port));
    let mut plain = up.start(&[]);
    succeed(&up.admin(), &["annotate", "before the cluster"]);
    let id = up.admin().json(&["status"]).expect("a status")["cluster"]["id"].clone();
    assert_eq!(plain.stop(), 0);
    let mut server = up.start(&["--login"]);
    let (admin, list, tls) = (up.admin(), hosts.join(","), up.text("data/tls"));
    let others = Client { server: list.clone(), ..admin.clone() };

    succeed(
        &admin,
        &["cluster", "create", "--hosts", &list, "--join", &tls, "--dir", &up.text("c")],
    );
    let _servers = hosts.each_ref().map(|host| start(&up.path("c"), host));
    for host in &hosts {
        succeed(&admin, &["cluster", "join", host]);
    }
    admin.wait_json("five probers", &["status"], |status| status["probers"]["alive"] == 5);
    let good = good_runs(&admin, "web");
    server.kill9();

    let kept = good_runs(&others, "web");
    assert!(kept >= good, "{kept} of {good} runs");
    wait_for("further runs", || (good_runs(&others, "web") > kept).then_some(()));
    assert!(succeed(&others, &["get", "annotations"]).contains("before the cluster"));
    up.write("resources/b.yaml", &probe("later", port));
    let mut server = up.start(&[]);
    good_runs(&others, "later");
    let status = others.wait_json("all probers", &["status"], |s| s["probers"]["alive"] == 5);
    assert_eq!(status["cluster"]["id"], id);
    assert_account(&status);
    succeed(&others, &["cluster", "remove", "local-1"]);
    wait_for("the end of the removed member", || server.ended());
    let again = CommandOutput::from(up.command(&[]).output().expect("run"));
    assert_eq!(again.code, 2, "{again:?}");
    for said in [server.log(), again.err] {
        assert!(said.contains("data/coordinator can be deleted, but keep data/tls"), "{said}");
        assert!(!said.contains("continues with the same data"), "{said}");
    }
    let alive = |name| others.json(&["get", "prober", name])?["status"]["alive"].as_bool();
    for name in ["local-a", "local-b", "local-c"] {
        wait_for("a silent prober", || alive(name).filter(|alive| !alive));
    }
    for wrong in ["edge-2", "typo"] {
        assert_eq!(others.run(&["delete", "prober", "local-a", wrong]).code, 1, "{wrong}");
    }
    succeed(&others, &["delete", "prober", "local-a", "local-b", "local-c"]);
}

#[test]
fn empty_members_of_a_grown_cluster_form_no_second_one() {
    let (up, hosts) = (Up::new(), [host(), host()]);
    let mut server = up.start(&["--login"]);
    let (admin, list, tls) = (up.admin(), hosts.join(","), up.text("data/tls"));
    let create = ["cluster", "create", "--hosts", &list, "--join", &tls, "--dir", &up.text("c")];
    up.write("up.yaml", succeed(&admin, &create).lines().last().expect("a setting").trim());
    let _servers = hosts.each_ref().map(|host| start(&up.path("c"), host));
    let others = Client { server: list.clone(), ..admin.clone() };

    let said = others.run(&["cluster", "init"]);

    assert!(said.code == 1 && said.err.contains("its cluster exists already"), "{said:?}");
    for host in &hosts {
        succeed(&admin, &["cluster", "join", host]);
    }
    assert!(!succeed(&admin, &["cluster", "join", &hosts[0]]).contains("learner"));
    assert_eq!(server.stop(), 0);
    std::fs::remove_dir_all(up.path("data/coordinator")).expect("removed");
    up.write("resources/a.yaml", &up.probe("web"));

    let server = Server::spawn(up.command(&["-f", "resources"]), &up.path("empty.log"));

    server.wait_for_line("probity cluster replace local-1");
    succeed(&others, &["cluster", "replace", "local-1", &admin.server]);
    good_runs(&others, "web");
}
