//! Tests how hosts and people get access with a token, and what clients without access see.

use std::io::Write;
use std::net::TcpStream;
use std::path::PathBuf;

use super::cluster::{Secured, ca_init, error_line, serial, text};
use crate::harness::{Client, wait_for};

#[test]
fn prober_enrols_renews_is_revoked_and_returns() {
    let cluster = Secured::start();
    let admin = &cluster.admin;
    let token = cluster.token("token-e1", &["--prober", "e1", "--lifetime", "20s"]);
    let tls = cluster.path("tls-e1");
    let mut prober = cluster.prober("e1", &["--token-file", &token]);
    admin.wait_json("the prober", &["status"], |s| s["probers"]["alive"] == 1);
    let first = serial(&tls);
    assert!(tls.join("tls.key").exists() && !tls.join("tls.key.new").exists());

    // The certificate is replaced before it expires, and the prober stays connected.
    wait_for("a renewal", || (serial(&tls) != first).then_some(()));
    let second = serial(&tls);
    wait_for("another", || (serial(&tls) != second).then_some(()));
    admin.wait_json("the prober to stay connected", &["status"], |s| s["probers"]["alive"] == 1);
    admin.wait_json("the audit", &["audit", "--for", "Certificate/e1"], |a| {
        let of = |action: &str| {
            a["items"]
                .as_array()
                .into_iter()
                .flatten()
                .filter(|i| i["status"]["action"] == action)
                .count()
        };
        of("enrol") == 1 && of("renew") >= 2
    });

    check_used_token(&cluster, &token);
    let refused = admin.run(&["delete", "prober", "e1"]);
    assert!(error_line(&refused).contains("is alive: stop it first"), "{refused:?}");

    // Revoking closes the prober's stream and refuses new ones, although the certificate has not
    // expired.
    assert_eq!(admin.run(&["ca", "revoke", "e1", "--reason", "stolen"]).code, 0);
    wait_for("the prober to be told", || prober.log().contains("was revoked").then_some(()));
    admin.wait_json("the silence", &["status"], |s| s["probers"]["alive"] == 0);
    prober.kill9();
    // Removing the prober deletes its record, and the audit says who did it.
    let removed = wait_for("the prober to be removed", || {
        Some(admin.run(&["delete", "prober", "e1"])).filter(|said| said.code == 0)
    });
    assert!(removed.out.contains("prober e1 is removed"), "{removed:?}");
    assert_eq!(
        admin.json(&["get", "probers"]).expect("a list")["items"].as_array().map(Vec::len),
        Some(0)
    );
    let audit = admin.json(&["audit", "--for", "Prober/e1"]).expect("the audit");
    assert_eq!(
        (&audit["items"][0]["status"]["actor"], &audit["items"][0]["status"]["action"]),
        (&"me".into(), &"remove".into())
    );

    // A new token gives the name access again.
    std::fs::remove_dir_all(&tls).expect("the files of the thief");
    let token = cluster.token("token-e1b", &["--prober", "e1"]);
    let _prober = cluster.prober("e1", &["--token-file", &token]);
    admin.wait_json("the prober to be back", &["status"], |s| s["probers"]["alive"] == 1);
    let log = cluster.coordinator.log();
    assert!(!log.contains("panicked"), "{log}");
}

/// Checks that a second use of a token fails with "used already", and that the cluster never shows
/// the token's secret.
fn check_used_token(cluster: &Secured, token: &str) {
    let secret = std::fs::read_to_string(token).expect("the token");
    let again = cluster.enrol(token, "tls-thief");
    assert_eq!(again.code, 1, "{again:?}");
    assert!(error_line(&again).contains("was used already, from 127.0.0.1:"), "{again:?}");
    assert!(!cluster.path("tls-thief").join("tls.crt").exists());
    let tokens = cluster.admin.run(&["get", "tokens", "-o", "json"]);
    let secret = secret.trim().split('.').nth(1).expect("a secret").to_owned();
    assert!(tokens.out.contains("\"for\": \"e1\"") && !tokens.out.contains(&secret), "{tokens:?}");
    assert!(!cluster.coordinator.log().contains(&secret));
}

#[test]
fn clients_without_access_get_one_clear_line() {
    let cluster = Secured::start();
    let port = cluster.grpc.rsplit_once(':').expect("a port").1.to_owned();
    // An authority of another cluster, with the same names.
    let other = cluster.path("other");
    ca_init(&other, &["--coordinator", "c1=127.0.0.1", "--admin", "me"]);
    let theirs = |dir: PathBuf, server: &str| {
        Client { server: server.to_owned(), tls_dir: Some(dir) }.run(&["status"])
    };
    let said = theirs(other.join("me"), &cluster.grpc);
    assert!(
        error_line(&said).contains("its certificate was not signed by the authority in"),
        "{said:?}"
    );
    // This client trusts the cluster's authority, but its own certificate is from the other one.
    let mixed = cluster.path("mixed");
    std::fs::create_dir(&mixed).expect("a directory");
    for (name, from) in [
        ("ca.crt", cluster.path("tls/me")),
        ("tls.crt", other.join("me")),
        ("tls.key", other.join("me")),
    ] {
        std::fs::copy(from.join(name), mixed.join(name)).expect("a copy");
    }
    let said = theirs(mixed, &cluster.grpc);
    assert!(
        error_line(&said).contains("does not know the authority of our certificate"),
        "{said:?}"
    );
    // The certificate does not have this host name.
    let said = theirs(cluster.path("tls/me"), &format!("localhost:{port}"));
    assert!(error_line(&said).contains("its certificate is for other names"), "{said:?}");
    // TLS to a plain-text port, and plain text to a TLS port.
    let said = theirs(cluster.path("tls/me"), &format!("127.0.0.1:{}", cluster.http));
    assert_eq!(said.code, 3, "the HTTP port does not speak gRPC: {said:?}");
    let said = Client { server: cluster.grpc.clone(), tls_dir: None }.run(&["status"]);
    assert_ne!(said.code, 0, "{said:?}");
    let said = Client { server: "c1.invalid:7601".to_owned(), tls_dir: None }.run(&["status"]);
    assert!(error_line(&said).contains("plain text is allowed on loopback only"), "{said:?}");
    // A client without a certificate.
    let said = cluster.client_without_certificate().run(&["status"]);
    assert!(error_line(&said).contains("a client certificate is required"), "{said:?}");

    // Garbage, and half a handshake. The coordinator must keep working.
    for (port, bytes) in [
        (port.parse::<u16>().expect("a port"), vec![0x16, 3, 1, 0xff, 0xff, 1, 2, 3]),
        (cluster.http, vec![0u8; 4_096]),
    ] {
        let mut stream = TcpStream::connect(("127.0.0.1", port)).expect("it listens");
        let _ = stream.write_all(&bytes);
    }
    assert_eq!(cluster.admin.run(&["status"]).code, 0);
    assert!(!cluster.coordinator.log().contains("panicked"), "{}", cluster.coordinator.log());
}

#[test]
fn unusable_tokens_get_one_clear_line() {
    let cluster = Secured::start();
    let token = cluster.token("short", &["--client", "late=viewer", "--valid", "1s"]);
    std::thread::sleep(std::time::Duration::from_millis(1_500));
    let said = cluster.enrol(&token, "late");
    assert!(error_line(&said).contains("has expired"), "{said:?}");
    let token = cluster.token("right", &["--client", "bob=viewer"]);
    let right = std::fs::read_to_string(&token).expect("the token");
    let parts: Vec<&str> = right.trim().split('.').collect();
    let (id, root) = (parts[0], parts[2]);
    let stranger = "0".repeat(64);
    for (wrong, why) in [
        (format!("{id}.AAAA.{root}"), "is not known here, or its secret is wrong"),
        (
            right.replace(root, &stranger),
            "its certificate was not signed by the authority with the fingerprint",
        ),
        ("nonsense".to_owned(), "not a join token"),
    ] {
        let path = cluster.path("wrong");
        std::fs::write(&path, &wrong).expect("a file");
        let said = cluster.enrol(&text(&path), "nobody");
        assert!(error_line(&said).contains(why), "{said:?}");
        assert!(!said.err.contains(parts[1]), "an error must not contain the secret: {said:?}");
    }
    // The right token works once, for its name and role.
    assert_eq!(cluster.enrol(&token, "bob").code, 0);
    let bob = Client { server: cluster.grpc.clone(), tls_dir: Some(cluster.path("bob")) };
    assert_eq!(bob.run(&["get", "probes"]).code, 0);
    assert_eq!(bob.run(&["halt"]).code, 1);
}

#[test]
fn expired_certificate_is_reported_before_connecting() {
    let cluster = Secured::start();
    let token = cluster.token("brief", &["--client", "ann=viewer", "--lifetime", "10s"]);
    assert_eq!(cluster.enrol(&token, "ann").code, 0);
    let ann = Client { server: cluster.grpc.clone(), tls_dir: Some(cluster.path("ann")) };
    std::thread::sleep(std::time::Duration::from_secs(11));
    let said = wait_for("the certificate's end", || {
        Some(ann.run(&["status"])).filter(|said| said.code != 0)
    });
    assert!(
        error_line(&said).contains("the certificate of \"ann\"")
            && said.err.contains("has expired at 20"),
        "{said:?}"
    );
}

#[test]
fn prober_needs_a_certificate_of_its_own_name() {
    let cluster = Secured::start();
    let mut prober =
        cluster.prober("e2", &["--token-file", &cluster.token("t9", &["--prober", "e3"])]);
    wait_for("the prober to give up", || {
        prober
            .log()
            .contains("the certificate is for prober \"e3\", not for prober \"e2\"")
            .then_some(())
    });
    prober.kill9();
}

#[test]
fn enrolment_goes_on_after_an_address_that_never_answers() {
    let cluster = Secured::start();
    let token = cluster.token("token", &["--prober", "e1"]);
    let dead = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
    let server = format!("{},{}", dead.local_addr().expect("its address"), cluster.grpc);
    let dir = text(&cluster.path("tls-e1"));

    let client = Client { server, tls_dir: None };
    let said = client.run(&["ca", "enrol", "--token-file", &token, "--dir", &dir]);

    assert_eq!(said.code, 0, "{said:?}");
}

#[test]
fn root_key_issues_a_certificate_but_overwrites_none_unasked() {
    let cluster = Secured::start();
    let (root, out) = (text(&cluster.path("tls")), cluster.path("new"));
    let issue = ["ca", "issue", "--dir", &root, "--client", "ci=viewer", "--out", &text(&out)];

    assert_eq!(crate::harness::run(&issue).code, 0);

    let client = Client { server: cluster.grpc.clone(), tls_dir: Some(out.clone()) };
    assert_eq!(client.run(&["get", "probes"]).code, 0);
    let again = crate::harness::run(&issue);
    assert!(error_line(&again).contains("--replace"), "{again:?}");
}
