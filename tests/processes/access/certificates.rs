//! Certificates that are renewed or replaced while the cluster runs.

use probity_test_support::skip_without;

use super::cluster::{Secured, error_line, serial, text};
use crate::harness::{Client, run, wait_for};

#[test]
fn issuing_certificate_of_ca_init_can_be_renewed() {
    let cluster = Secured::start();
    let (root, own) = (cluster.path("tls"), cluster.path("tls/c1"));
    let (csr, out) = (own.join("issuer.csr"), own.join("issuer.crt"));
    let old = std::fs::read_to_string(&out).expect("the first one");
    // `probity status` suggests this command when the certificate is about to expire.
    let signed = run(&[
        "ca",
        "sign",
        "--dir",
        &text(&root),
        "--name",
        "c1",
        "--csr",
        &text(&csr),
        "--out",
        &text(&out),
    ]);
    assert_eq!(signed.code, 0, "{signed:?}");
    assert_ne!(std::fs::read_to_string(&out).expect("the new one"), old);
    let token = cluster.token("t", &["--client", "eve=viewer"]);
    assert_eq!(cluster.enrol(&token, "eve").code, 0);
    let eve = Client { server: cluster.grpc.clone(), tls_dir: Some(cluster.path("eve")) };
    assert_eq!(eve.run(&["status"]).code, 0, "the new certificate fits issuer.key");
}

#[test]
fn certificate_of_a_user_is_renewed_when_used() {
    let cluster = Secured::start();
    let token = cluster.token("t", &["--client", "ann=viewer", "--lifetime", "30s"]);
    assert_eq!(cluster.enrol(&token, "ann").code, 0);
    let dir = cluster.path("ann");
    let ann = Client { server: cluster.grpc.clone(), tls_dir: Some(dir.clone()) };
    let (first, ca) = (serial(&dir), std::fs::read(dir.join("ca.crt")).expect("a file"));
    let said = ann.run(&["get", "probes", "-o", "json"]);
    assert!(
        said.code == 0 && said.err.is_empty() && serial(&dir) == first,
        "the certificate was renewed too early: {said:?}"
    );
    let said = wait_for("the renewal", || {
        let run = ann.run(&["get", "probes", "-o", "json"]);
        (serial(&dir) != first).then_some(run)
    });
    assert!(
        said.code == 0
            && said.err.contains("the certificate of ann was renewed: it is valid until 20"),
        "{said:?}"
    );
    assert!(
        serde_json::from_str::<serde_json::Value>(&said.out).is_ok(),
        "the output for programs must not change: {said:?}"
    );
    assert_eq!(std::fs::read(dir.join("ca.crt")).expect("a file"), ca);
    let said = ann.run(&["get", "probes"]);
    assert!(said.code == 0 && said.err.is_empty(), "{said:?}");
    let audit = cluster.admin.run(&["audit", "--for", "Certificate/ann"]);
    assert!(audit.out.contains("renew"), "{audit:?}");
}

/// Returns the certificate that the gRPC port shows in a TLS handshake.
fn server_certificate(cluster: &Secured) -> String {
    let said = std::process::Command::new("openssl")
        .args(["s_client", "-connect", &cluster.grpc, "-showcerts", "-alpn", "h2"])
        .stdin(std::process::Stdio::null())
        .output()
        .map(|o| String::from_utf8_lossy(&o.stdout).into_owned())
        .expect("openssl runs");
    let start = said.find("-----BEGIN").unwrap_or(0);
    said[start..].chars().take(600).collect()
}

#[test]
fn changed_tls_files_are_read_again() {
    if skip_without("openssl") {
        return;
    }
    let cluster = Secured::start();
    // The coordinator gets a new certificate of the same authority. Only its files change.
    let before = server_certificate(&cluster);
    let tls = cluster.path("tls/c1");
    let token = cluster.token("t", &["--coordinator", "c1=127.0.0.1,localhost"]);
    assert_eq!(cluster.enrol(&token, "fresh").code, 0);
    let fresh = cluster.path("fresh");
    for name in ["tls.key", "tls.crt"] {
        std::fs::rename(fresh.join(name), tls.join(name)).expect("replaced");
    }
    assert_ne!(
        wait_for("the new certificate", || Some(server_certificate(&cluster))
            .filter(|now| *now != before)),
        before
    );
    let port = cluster.grpc.rsplit_once(':').expect("a port").1;
    let by_name = Client { server: format!("localhost:{port}"), ..cluster.admin.clone() };
    assert_eq!(by_name.run(&["status"]).code, 0, "the new certificate has another name");
    // Invalid files are ignored, and the log says so.
    std::fs::write(tls.join("tls.crt"), "nonsense").expect("a file");
    assert_eq!(cluster.admin.run(&["status"]).code, 0);
    wait_for("the problem to be reported", || {
        cluster.coordinator.log().contains("cannot use the changed TLS files").then_some(())
    });
}

#[test]
fn issuing_certificate_can_be_replaced() {
    let cluster = Secured::start();
    let tls = cluster.path("tls/c1");
    let token = cluster.token("t", &["--coordinator", "c1=127.0.0.1"]);
    assert_eq!(cluster.enrol(&token, "fresh").code, 0);
    let fresh = cluster.path("fresh");
    assert!(
        fresh.join("issuer.csr").exists(),
        "a coordinator that enrols also writes a request for an issuing certificate"
    );
    // The holder of the root key signs the issuing certificate for the new member.
    let out = cluster.path("issuer.crt");
    let (dir, csr) = (text(&cluster.path("tls")), text(&fresh.join("issuer.csr")));
    let said = run(&[
        "ca",
        "sign",
        "--dir",
        &dir,
        "--name",
        "c1",
        "--csr",
        &csr,
        "--out",
        &text(&out),
        "--domain",
        "127.0.0.1",
    ]);
    assert_eq!(said.code, 0, "{said:?}");
    std::fs::copy(&out, tls.join("issuer.crt")).expect("a copy");
    std::fs::copy(fresh.join("issuer.key"), tls.join("issuer.key")).expect("a copy");
    let token = cluster.token("t2", &["--client", "eve=viewer"]);
    assert_eq!(cluster.enrol(&token, "eve").code, 0);
    let eve = Client { server: cluster.grpc.clone(), tls_dir: Some(cluster.path("eve")) };
    assert_eq!(eve.run(&["status"]).code, 0, "the cluster trusts certificates of the new issuer");
    // Without an issuing certificate, the error comes when a token is created, not when it is used.
    std::fs::remove_file(tls.join("issuer.key")).expect("gone");
    let said = cluster.admin.run(&["ca", "token", "--prober", "e7"]);
    assert!(error_line(&said).contains("coordinator c1 has no issuing certificate"), "{said:?}");
    // The status shows the problem until the certificate is back.
    let admin = &cluster.admin;
    let why = |s: &serde_json::Value| {
        s["degraded"].as_array().is_some_and(|d| {
            d.iter().any(|r| r.as_str().is_some_and(|r| r.contains("cannot issue")))
        })
    };
    admin.wait_json("the problem to be reported", &["status"], why);
    let listed = admin.run(&["cluster", "status"]);
    assert!(listed.out.contains("cannot issue certificates while it leads"), "{listed:?}");
    std::fs::copy(fresh.join("issuer.key"), tls.join("issuer.key")).expect("a copy");
    admin.wait_json("the problem to disappear", &["status"], |s| !why(s));
    let events = admin.run(&["events", "--for", "Member/c1"]);
    assert!(events.out.contains("can issue certificates again"), "{events:?}");
}
