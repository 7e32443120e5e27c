//! Tests that roles limit what users may do, and that their changes appear in the audit log.

use probity_test_support::skip_without;

use super::cluster::{Secured, error_line, text};
use crate::harness::{Client, CommandOutput};

#[test]
fn roles_limit_users_and_the_audit_records_their_changes() {
    let cluster = Secured::start();
    let (admin, anna, otto) = (&cluster.admin, cluster.client("anna"), cluster.client("otto"));
    let probe = |namespace: &str, interval: &str| {
        format!(
            "apiVersion: probity/v1\nkind: Probe\nmetadata: {{name: till, namespace: \
             {namespace}}}\nspec: {{interval: {interval}, timeout: 1s, target: \"127.0.0.1:9\", \
             tcp: {{}}}}\n"
        )
    };
    let apply = |client: &Client, namespace: &str, interval: &str| {
        let file = cluster.path("probe.yaml");
        std::fs::write(&file, probe(namespace, interval)).expect("a file");
        client.run(&["apply", "-f", &text(&file)])
    };
    assert_eq!(apply(&anna, "shop", "10s").code, 0);
    assert_eq!(apply(&anna, "shop", "20s").code, 0);
    let refused = apply(&anna, "search", "10s");
    assert!(
        error_line(&refused).contains("it needs operator or admin in namespace \"search\""),
        "{refused:?}"
    );
    let refused = apply(&otto, "shop", "10s");
    assert!(
        error_line(&refused)
            .contains("otto (viewer:shop) may not do this: it needs operator or admin"),
        "{refused:?}"
    );
    assert_eq!(apply(admin, "search", "10s").code, 0);

    check_reads_and_commands(&cluster);
    let serial = check_audit(&cluster);
    // Revoke a certificate by its serial number.
    assert_eq!(admin.run(&["ca", "revoke", &serial]).code, 0);
    let refused = anna.run(&["get", "probes", "-n", "shop"]);
    assert!(error_line(&refused).contains("was revoked"), "{refused:?}");
}

/// Checks what the users Anna and Otto can read, and which commands they can run. Both have roles
/// in the namespace `shop`. The namespaces `shop` and `search` have one probe each.
fn check_reads_and_commands(cluster: &Secured) {
    let (admin, anna, otto) = (&cluster.admin, cluster.client("anna"), cluster.client("otto"));
    // Users see only the namespaces in which they have a role.
    let names = |client: &Client| {
        client.json(&["get", "probes", "-A"]).expect("a list")["items"]
            .as_array()
            .map_or(0, Vec::len)
    };
    assert_eq!((names(admin), names(&anna), names(&otto)), (2, 1, 1));
    let refused = otto.run(&["get", "probes", "-n", "search"]);
    assert!(
        error_line(&refused).contains("it needs viewer in namespace \"search\""),
        "{refused:?}"
    );
    let refused = anna.run(&["delete", "probe", "till", "-n", "search"]);
    assert_eq!(refused.code, 1, "{refused:?}");
    for (command, needs) in [
        (vec!["ca", "revoke", "me"], "admin of the whole cluster"),
        (vec!["halt", "lift"], "chaos or admin of the whole cluster"),
        (vec!["get", "tokens"], "admin of the whole cluster"),
    ] {
        let refused = anna.run(&command);
        assert!(error_line(&refused).contains(needs), "{command:?}: {refused:?}");
    }
    // Anna may start faults, so she may also halt all of them.
    assert_eq!(anna.run(&["halt", "--reason", "drill"]).code, 0);
    assert_eq!(admin.run(&["halt", "lift"]).code, 0);
    // The certificate of a prober gives no access to the commands of operators.
    let refused = cluster.client("e9").run(&["status"]);
    assert!(error_line(&refused).contains("e9 (prober) may not do this"), "{refused:?}");
}

/// Checks the audit log. It must show that Anna created a probe and then changed it, and that all
/// faults were halted. Returns the serial number of Anna's certificate.
fn check_audit(cluster: &Secured) -> String {
    let (admin, otto) = (&cluster.admin, cluster.client("otto"));
    let audit = admin.json(&["audit", "-n", "shop", "--for", "Probe/till"]).expect("the audit");
    let items = audit["items"].as_array().expect("items");
    assert_eq!(items.len(), 2, "{audit}");
    let (made, changed) = (&items[0]["status"], &items[1]["status"]);
    assert_eq!((made["actor"].as_str(), made["action"].as_str()), (Some("anna"), Some("created")));
    assert!(made["origin"].as_str().is_some_and(|o| o.starts_with("127.0.0.1:")), "{made}");
    assert!(made["credential"].as_str().is_some_and(|c| c.starts_with("certificate ")), "{made}");
    assert_eq!(
        (
            changed["before"]["spec"]["interval"].as_str(),
            changed["after"]["spec"]["interval"].as_str()
        ),
        (Some("10s"), Some("20s"))
    );
    let table = admin.run(&["audit"]);
    for word in ["anna", "spec.interval", "halt", "lift halt", "Cluster/cluster"] {
        assert!(table.out.contains(word), "{word}: {}", table.out);
    }
    assert!(
        !otto.run(&["audit"]).out.contains("lift halt"),
        "records of the whole cluster need a role for the whole cluster"
    );

    let credential = made["credential"].as_str();
    credential.and_then(|c| c.strip_prefix("certificate ")).expect("a serial").to_owned()
}

/// Creates a certificate with openssl, as docs/how-to/certificates.md describes, signed by the
/// cluster's root.
fn by_openssl(cluster: &Secured, dir: &str, subject: &str, extensions: &str) -> Client {
    let dir = cluster.path(dir);
    std::fs::create_dir_all(&dir).expect("a directory");
    let ca = cluster.path("tls");
    std::fs::copy(ca.join("ca.crt"), dir.join("ca.crt")).expect("a copy");
    let usage = "keyUsage=digitalSignature\nextendedKeyUsage=clientAuth\n";
    std::fs::write(dir.join("ext"), format!("{usage}{extensions}")).expect("a file");
    let openssl = |args: &[&str]| {
        let done = std::process::Command::new("openssl").args(args).current_dir(&dir).output();
        let said: CommandOutput = done.expect("openssl runs").into();
        assert_eq!(said.code, 0, "{args:?}: {said:?}");
    };
    let (ca_crt, ca_key) = (text(&ca.join("ca.crt")), text(&ca.join("ca.key")));
    let curve = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes"];
    let files = ["-keyout", "tls.key", "-out", "csr", "-subj", subject];
    openssl(&[&["req", "-new"], curve.as_slice(), &files].concat());
    let by = ["-CA", &ca_crt, "-CAkey", &ca_key, "-days", "1", "-extfile", "ext"];
    openssl(&[&["x509", "-req", "-in", "csr", "-out", "tls.crt"], by.as_slice()].concat());
    Client { server: cluster.grpc.clone(), tls_dir: Some(dir) }
}

#[test]
fn organisational_unit_must_match_a_role_exactly() {
    if skip_without("openssl") {
        return;
    }
    let cluster = Secured::start();
    let units =
        ["Database admin", "admin", "viewer,admin", "operator:shop", "probity:admin viewer"];
    for (i, unit) in units.into_iter().enumerate() {
        let eve = by_openssl(&cluster, &format!("eve-{i}"), &format!("/CN=eve/OU={unit}"), "");
        for command in [vec!["status"], vec!["get", "tokens"], vec!["ca", "revoke", "me"]] {
            let said = eve.run(&command);
            let said = error_line(&said);
            assert!(said.contains("eve (no role) may not do this"), "{unit}: {said}");
            assert!(said.contains("an organisational unit such as \"probity:"), "{unit}: {said}");
        }
    }
    let units = "/CN=anna/OU=Shop/OU=probity:viewer:search/OU=probity:operator:shop";
    let anna = by_openssl(&cluster, "anna-1", units, "");
    let uri = "subjectAltName=URI:probity:operator:shop\n";
    let otto = by_openssl(&cluster, "otto-1", "/CN=otto/OU=Shop", uri);
    for person in [&anna, &otto] {
        assert_eq!(person.run(&["get", "probes", "-n", "shop"]).code, 0);
        let refused = person.run(&["delete", "probe", "x", "-n", "search"]);
        assert!(error_line(&refused).contains("in namespace \"search\""), "{refused:?}");
    }
    assert_eq!(anna.run(&["get", "probes", "-n", "search"]).code, 0);
}
