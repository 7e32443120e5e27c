//! Certificates are renewed across changes of the leader. The leader is killed each time renewals
//! are due.

use std::path::Path;

use probity_rpc::tls::{Certified, TlsFiles};

use crate::harness::{Cluster, Server, assert_account, run, wait_for};

/// The lifetime of the certificates. A renewal needs a leader, and the test kills the leader just
/// when renewals are due. At that time at least a third of the lifetime is left. That is enough to
/// elect a new leader, even on a busy machine.
const LIFETIME: &str = "36s";

fn text(path: &Path) -> String {
    path.display().to_string()
}

/// Enrols a host in the cluster, and writes the host's new, short-lived certificate to `dir`.
/// `host` holds the flags that name the host, such as `--prober e1`.
fn enrol(cluster: &Cluster, host: &[&str], dir: &Path) {
    let result = cluster.client.run(&[&["ca", "token", "--lifetime", LIFETIME], host].concat());
    assert_eq!(result.code, 0, "{result:?}");
    let token = dir.with_extension("token");
    std::fs::write(&token, result.out).expect("a file");
    let result = run(&[
        "ca",
        "enrol",
        "--token-file",
        &text(&token),
        "--dir",
        &text(dir),
        "--server",
        &cluster.client.server,
    ]);
    assert_eq!(result.code, 0, "{result:?}");
}

/// Gives all coordinators short-lived certificates, and starts a prober that has one, too.
fn start_with_short_certificates(dir: &Path, cluster: &Cluster) -> Server {
    let tls = dir.join("tls");
    for name in ["c1", "c2", "c3"] {
        let fresh = dir.join(format!("fresh-{name}"));
        enrol(cluster, &["--coordinator", &format!("{name}=127.0.0.1")], &fresh);
        for file in ["tls.key", "tls.crt"] {
            std::fs::rename(fresh.join(file), tls.join(name).join(file)).expect("replaced");
        }
    }
    enrol(cluster, &["--prober", "e1"], &tls.join("e1"));
    cluster.prober("e1", "")
}

#[test]
fn certificates_are_renewed_although_the_leader_dies() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut cluster = Cluster::builder(dir.path()).members(3).tls(&[]).start();
    cluster.wait_for_members(&["c1", "c2", "c3"]);
    let prober = start_with_short_certificates(dir.path(), &cluster);
    let tls = dir.path().join("tls");
    let probe = |name: &str| {
        format!(
            "apiVersion: probity/v1\nkind: Probe\nmetadata: {{name: {name}}}\nspec: {{interval: \
             1s, timeout: 1s, target: \"{}\", tcp: {{}}}}\n",
            cluster.address(0)
        )
    };
    cluster.client.apply(dir.path(), &probe("first"));
    let probes: Vec<String> = (0..2).map(|round| probe(&format!("round-{round}"))).collect();
    cluster.client.wait_json("the prober", &["status"], |s| s["probers"]["alive"] == 1);

    let own = |name: &str| -> Option<Certified> { TlsFiles::new(tls.join(name)).own().ok() };
    let names = ["c1", "c2", "c3", "e1"];
    for change in &probes {
        let before: Vec<Certified> =
            names.iter().map(|n| own(n).expect("a valid certificate")).collect();
        let due = before.iter().map(Certified::renew_at_s).min().expect("four certificates");
        wait_for("a renewal to fall due", || {
            let now = std::time::SystemTime::now()
                .duration_since(std::time::UNIX_EPOCH)
                .expect("a time")
                .as_secs();
            (now + 1 >= due.unsigned_abs()).then_some(())
        });
        let leader = cluster.leader();
        cluster.server(leader).kill9();
        // Operators can still make changes.
        cluster.client.apply(dir.path(), change);
        let renewed = |n: usize| {
            wait_for(names[n], || own(names[n]).filter(|now| now.serial != before[n].serial))
        };
        for n in (0..4).filter(|n| *n != leader) {
            let now = renewed(n);
            assert!(
                now.issued_s() < before[n].not_after_s,
                "the old certificate must still be valid"
            );
        }
        cluster.run(leader);
        renewed(leader);
        cluster.wait_for_members(&["c1", "c2", "c3"]);
        cluster.client.wait_json("the prober", &["status"], |s| s["probers"]["alive"] == 1);
    }
    let audit = cluster.client.json(&["audit"]).expect("the audit");
    for name in names {
        let renewals = audit["items"]
            .as_array()
            .into_iter()
            .flatten()
            .filter(|i| i["status"]["action"] == "renew" && i["status"]["actor"] == name)
            .count();
        assert!(renewals >= 2, "{name}: {audit}");
    }
    let status = cluster.client.json(&["status"]).expect("a status");
    assert_account(&status);
    let logs = (0..3)
        .map(|i| cluster.servers[i].as_ref().map(Server::log).unwrap_or_default())
        .chain([prober.log()]);
    for log in logs {
        assert!(!log.contains("panicked") && !log.contains("has expired"), "{log}");
    }
}
