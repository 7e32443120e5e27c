//! Tests the authority and the certificates that release 4742b6e issued. Their roles have no
//! prefix, and the issuing certificate is limited to `example.com` and 127.0.0.1.

use std::path::Path;

use probity_rpc::pki::PROBER_HOST;
use probity_rpc::tls::{Certified, TlsFiles};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;

use super::cluster::{Secured, error_line, text};
use super::redated::{self, fixture};
use crate::harness::{Client, run, wait_for};

fn start() -> Secured {
    let dir = tempfile::tempdir().expect("a directory");
    redated::copy(&fixture("tls"), &dir.path().join("tls"));
    Secured::start_in(dir, "")
}

fn chain(dir: &Path) -> Vec<CertificateDer<'static>> {
    let chain = CertificateDer::pem_file_iter(dir.join("tls.crt")).expect("a file");
    chain.collect::<Result<_, _>>().expect("PEM")
}

fn own(cluster: &Secured, name: &str) -> Certified {
    Certified::of_chain(&chain(&cluster.path("tls").join(name))).expect("a certificate")
}

fn renew(cluster: &Secured, name: &str) -> Certified {
    probity_rpc::crypto::install();
    let (servers, files) = ([cluster.grpc.clone()], TlsFiles::new(cluster.path("tls").join(name)));
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    runtime.block_on(probity_rpc::enrol::renew(&servers, &files)).expect(name)
}

#[test]
fn certificates_have_their_roles() {
    for (name, described) in [
        ("c1", "coordinator \"c1\""),
        ("e1", "prober \"e1\""),
        ("me", "admin \"me\""),
        ("anna", "viewer:search, operator:shop \"anna\""),
        ("e2", "prober \"e2\""),
        ("otto", "chaos:shop \"otto\""),
    ] {
        let read = Certified::of_chain(&chain(&fixture("tls").join(name))).expect(name);
        assert_eq!(read.described(), described);
    }
}

#[test]
fn certificate_that_its_issuer_cut_short_keeps_its_intended_lifetime() {
    let otto = Certified::of_chain(&chain(&fixture("tls/otto"))).expect("a certificate");

    assert_eq!(otto.lifetime_s, 3_000 * 86_400);
    assert!(otto.not_after_s - otto.not_before_s < otto.lifetime_s, "{otto:?}");
}

/// The foreign authority uses the same library as Probity, so only its name differs.
#[test]
fn foreign_authority_gives_no_role_by_a_bare_word() {
    let roles = |authority: &str| {
        let mut root = rcgen::CertificateParams::default();
        root.distinguished_name.push(rcgen::DnType::CommonName, authority);
        let issuer = rcgen::Issuer::new(root, rcgen::KeyPair::generate().expect("a key"));
        let mut eve = rcgen::CertificateParams::default();
        eve.distinguished_name.push(rcgen::DnType::CommonName, "eve");
        eve.distinguished_name.push(rcgen::DnType::OrganizationalUnitName, "admin");
        eve.is_ca = rcgen::IsCa::ExplicitNoCa;
        let eve = eve.signed_by(&rcgen::KeyPair::generate().expect("a key"), &issuer);
        Certified::of_chain(&[eve.expect("signed").der().clone()]).expect("read").grants.len()
    };

    assert_eq!(roles("Example Corp CA"), 0);
    assert_eq!(roles("Example probity authority 0a1b2c3d"), 0);
    assert_eq!(roles("probity authority 0a1b2c3d"), 1);
}

#[test]
fn old_and_new_certificates_work_in_one_cluster() {
    let cluster = start();
    for (name, what) in [("e3", ["--prober", "e3"]), ("nina", ["--client", "nina=viewer"])] {
        let enrolled = cluster.enrol(&cluster.token("token", &what), &format!("tls/{name}"));
        assert_eq!(enrolled.code, 0, "{enrolled:?}");
    }
    let _probers = ["e1", "e2", "e3"].map(|name| cluster.inner.prober(name, ""));

    cluster.client("nina").wait_json("three probers", &["status"], |s| s["probers"]["alive"] == 3);

    let anna = cluster.client("anna");
    assert_eq!(anna.run(&["get", "probes", "-n", "search"]).code, 0);
    let refused = anna.run(&["delete", "probe", "x", "-n", "search"]);
    assert!(error_line(&refused).contains("may not do this"), "{refused:?}");
    let revoke = |what: &str, client: Client| {
        assert_eq!(client.run(&["get", "probes", "-n", "shop"]).code, 0, "{what}");
        assert_eq!(cluster.admin.run(&["ca", "revoke", what]).code, 0, "{what}");
        wait_for(what, || {
            client.run(&["get", "probes", "-n", "shop"]).err.contains("revoked").then_some(())
        });
    };
    revoke("anna", anna);
    revoke(&own(&cluster, "otto").serial, cluster.client("otto"));
}

#[test]
fn renewed_certificates_keep_their_roles_and_are_accepted() {
    let cluster = start();
    for name in ["c1", "e1", "e2", "me", "anna"] {
        let before = own(&cluster, name);
        let after = renew(&cluster, name);
        assert_ne!(after.serial, before.serial);
        assert_eq!((&after.grants, &after.hosts), (&before.grants, &before.hosts), "{name}");
    }

    let _prober = cluster.inner.prober("e1", "");

    cluster.admin.wait_json("the prober", &["status"], |s| s["probers"]["alive"] == 1);
}

#[test]
fn issuer_is_renewed_without_a_request_and_probers_then_get_their_host_name() {
    let cluster = start();
    let (tls, issuer) = (text(&cluster.path("tls")), text(&cluster.path("tls/c1/issuer.crt")));
    let sign = ["ca", "sign", "--dir", &tls, "--name", "c1", "--csr", &issuer, "--out", &issuer];

    let signed = run(&[&sign[..], &["--domain", "example.com"]].concat());
    let _prober = cluster.inner.prober("e1", "listen: {http: '127.0.0.1:0'}\n");

    assert_eq!(signed.code, 0, "{signed:?}");
    wait_for("a renewal", || (own(&cluster, "e1").hosts == [PROBER_HOST]).then_some(()));
    // The cluster accepts the new certificate, or it would not renew it.
    assert_eq!(renew(&cluster, "e1").hosts, [PROBER_HOST]);
}
