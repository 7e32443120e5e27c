//! Servers and people whose certificates have expired, or are not valid yet.

use crate::harness::{Cluster, probity, run, wait_for};

/// Replaces a certificate with one that is valid in these years.
fn redate(cluster: &Cluster, name: &str, [from, until]: [i32; 2]) {
    let mut params = rcgen::CertificateParams::default();
    params.not_before = rcgen::date_time_ymd(from, 1, 1);
    params.not_after = rcgen::date_time_ymd(until, 1, 1);
    let made = params.self_signed(&rcgen::KeyPair::generate().expect("a key")).expect("signed");
    std::fs::write(cluster.dir.join(format!("tls/{name}/tls.crt")), made.pem()).expect("a file");
}

#[test]
fn early_prober_waits_and_expired_prober_uses_a_token() {
    let dir = tempfile::tempdir().expect("a directory");
    let probers = ["--prober", "early", "--prober", "late"];
    let cluster = Cluster::builder(dir.path()).tls(&probers).start();
    let path = |name: &str| dir.path().join(name);
    std::fs::copy(path("tls/early/tls.crt"), path("valid")).expect("a copy");
    redate(&cluster, "early", [2200, 2201]);
    redate(&cluster, "late", [2019, 2020]);
    let token = cluster.client.run(&["ca", "token", "--prober", "late"]).out;
    std::fs::write(path("token"), token).expect("a file");

    let early = cluster.prober("early", "");
    wait_for("the wait", || early.log().contains("waiting until the certificate").then_some(()));
    std::fs::rename(path("valid"), path("tls/early/tls.crt")).expect("moved");
    let mut command = cluster.prober_command("late", "");
    command.arg("--token-file").arg(path("token"));
    let _late = cluster.spawn("late", command);

    cluster.client.wait_json("both probers", &["status"], |s| s["probers"]["alive"] == 2);
}

#[test]
fn advice_for_an_expired_coordinator_and_admin_works_without_a_cluster() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut cluster = Cluster::builder(dir.path()).tls(&[]).prepare();
    let succeed = |words: &str| {
        let output = probity(&[]).args(words.split(' ')).current_dir(&dir).output();
        assert!(output.as_ref().is_ok_and(|output| output.status.success()), "{words}: {output:?}");
    };
    succeed("ca issue --coordinator c1=127.0.0.1 --out tls/c1 --replace --lifetime 10s");
    succeed("ca issue --client me=admin --out tls/me --replace --lifetime 10s");
    std::thread::sleep(std::time::Duration::from_secs(12));

    let check = run(&["coordinator", "--check", "--config", &cluster.config(0)]);
    for said in [check, cluster.client.run(&["status"])] {
        let advice = said.err.split('`').find_map(|part| part.strip_prefix("probity "));
        succeed(&advice.expect(&said.err).replace("--dir DIR", "--dir tls"));
    }

    cluster.run(0);
    cluster.init();
}
