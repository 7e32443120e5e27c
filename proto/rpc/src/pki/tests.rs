use super::*;
use crate::tls::{Certified, TlsFiles};

fn subject(name: &str, grants: &[&str], hosts: &[&str]) -> Subject {
    Subject {
        name: name.to_owned(),
        grants: grants.iter().map(|g| Grant::parse(g).expect("a grant")).collect(),
        hosts: hosts.iter().map(|h| (*h).to_owned()).collect(),
        lifetime: Duration::from_secs(3_600),
        after_s: 0,
        valid_from_s: i64::MAX,
        invitation: None,
        revocation_id: 0,
    }
}

fn certified(pem: &str) -> Certified {
    let chain: Vec<_> =
        CertificateDer::pem_slice_iter(pem.as_bytes()).collect::<Result<_, _>>().expect("PEM");
    Certified::of_chain(&chain).expect("a chain")
}

fn authorities(permitted: &[&str]) -> (String, Authority, Authority) {
    let (root_pem, root_key) = Authority::root(LIFETIME_MAX).expect("a root");
    let root = Authority::load(&root_pem, &root_key).expect("the root");
    let keys = request("c1").expect("a key");
    let permitted: Vec<String> = permitted.iter().map(|p| (*p).to_owned()).collect();
    let made = root
        .intermediate(Checked::read(&keys.csr_pem).expect("a request"), "c1", &permitted, LIFETIME)
        .expect("an issuer");
    let issuer = Authority::load(&made.chain_pem, &keys.key_pem).expect("the issuer");
    (root_pem, root, issuer)
}

#[test]
fn certificate_ignores_the_names_in_its_request() {
    let (_, _, issuer) = authorities(&[]);
    let keys = request("somebody-else").expect("a key");
    let serial = new_serial();
    let issued = issuer.issue(
        Checked::read(&keys.csr_pem).expect("a request"),
        &subject("me", &["viewer", "operator:shop"], &["127.0.0.1", "c1.example.com"]),
        &serial,
    );
    let read = certified(&issued.expect("a certificate").chain_pem);
    assert_eq!(
        (read.name.as_str(), read.described()),
        ("me", "viewer, operator:shop \"me\"".to_owned())
    );
    assert_eq!(read.hosts, ["127.0.0.1", "c1.example.com"]);
    assert_eq!(read.serial, serial);
    assert_eq!(read.issuer_serials.len(), 1, "the issuer's is shown too");
    assert!(read.renew_at_s() > read.not_before_s && read.renew_at_s() < read.not_after_s);
}

#[test]
fn changed_request_is_refused() {
    let keys = request("e1").expect("a key");
    let other = request("e1").expect("a key");
    for bad in [
        "",
        "nonsense",
        &keys.key_pem,
        &keys.csr_pem.replace("BEGIN CERTIFICATE", "BEGIN"),
        &"x".repeat(REQUEST_BYTES_MAX + 1),
    ] {
        assert!(Checked::read(bad).is_err(), "{bad:.40}");
    }
    let (a, b) =
        (Checked::read(&keys.csr_pem).expect("one"), Checked::read(&other.csr_pem).expect("two"));
    assert_ne!(a.key_hash(), b.key_hash());
}

/// An issuer may sign certificates only for certain host names and addresses. Checks that a client
/// rejects a certificate for any other host.
#[test]
fn issuer_is_limited_to_its_names() {
    crate::crypto::install();
    let (root_pem, _, issuer) = authorities(&["example.com", "127.0.0.1"]);
    let dir = tempfile::tempdir().expect("a directory");
    std::fs::write(dir.path().join("ca.crt"), &root_pem).expect("a file");
    let roots = TlsFiles::new(dir.path()).roots().expect("roots");
    let verifier = rustls::client::WebPkiServerVerifier::builder_with_provider(
        roots,
        crate::crypto::provider().into(),
    )
    .build()
    .expect("a verifier");
    let verify = |host: &str| {
        let keys = request("c1").expect("a key");
        let issued = issuer.issue(
            Checked::read(&keys.csr_pem).expect("a request"),
            &subject("c1", &["coordinator"], &[host]),
            &new_serial(),
        );
        let chain: Vec<_> =
            CertificateDer::pem_slice_iter(issued.expect("issued").chain_pem.as_bytes())
                .collect::<Result<_, _>>()
                .expect("PEM");
        let name = rustls::pki_types::ServerName::try_from(host.to_owned()).expect("a name");
        use rustls::client::danger::ServerCertVerifier;
        verifier
            .verify_server_cert(
                &chain[0],
                &chain[1..],
                &name,
                &[],
                rustls::pki_types::UnixTime::now(),
            )
            .is_ok()
    };
    assert!(verify("c1.example.com"));
    assert!(verify("127.0.0.1"));
    assert!(!verify("c1.example.org"));
    assert!(!verify("10.0.0.1"));
}

#[test]
fn certificate_of_an_authority_below_an_issuer_is_refused() {
    crate::crypto::install();
    let (root_pem, _, issuer) = authorities(&[]);
    let dir = tempfile::tempdir().expect("a directory");
    std::fs::write(dir.path().join("ca.crt"), &root_pem).expect("a file");
    let roots = TlsFiles::new(dir.path()).roots().expect("roots");
    let verifier = rustls::server::WebPkiClientVerifier::builder_with_provider(
        roots,
        crate::crypto::provider().into(),
    )
    .build()
    .expect("a verifier");
    let accepted = |chain_pem: &str| {
        let chain: Vec<_> = CertificateDer::pem_slice_iter(chain_pem.as_bytes())
            .collect::<Result<_, _>>()
            .expect("PEM");
        let now = rustls::pki_types::UnixTime::now();
        verifier.verify_client_cert(&chain[0], &chain[1..], now).is_ok()
    };
    let issue = |issuer: &Authority| {
        let keys = request("eve").expect("a key");
        let asked = Checked::read(&keys.csr_pem).expect("a request");
        issuer.issue(asked, &subject("eve", &["admin"], &[]), &new_serial()).expect("issued")
    };
    // The thief of an issuing key creates another authority with it.
    let keys = request("x").expect("a key");
    let asked = Checked::read(&keys.csr_pem).expect("a request");
    let below = issuer.intermediate(asked, "x", &[], LIFETIME).expect("issued");
    let below = Authority::load(&below.chain_pem, &keys.key_pem).expect("an authority");

    assert!(accepted(&issue(&issuer).chain_pem));
    assert!(!accepted(&(issue(&below).chain_pem + &issuer.certificate_pem)));
}

#[test]
fn a_revoked_name_gets_a_later_certificate() {
    let (_, root, _) = authorities(&[]);
    let keys = request("e1").expect("a key");
    let now = jiff::Timestamp::now().as_second();
    let asked = Subject { after_s: now - 10, ..subject("e1", &["prober"], &[]) };
    let issued = root
        .issue(Checked::read(&keys.csr_pem).expect("a request"), &asked, &new_serial())
        .expect("issued");
    assert!(certified(&issued.chain_pem).not_before_s > now - 10);
}

#[test]
fn certificate_is_valid_from_the_time_of_the_first_request() {
    let (_, root, _) = authorities(&[]);
    let keys = request("e1").expect("a key");
    let now = jiff::Timestamp::now().as_second();
    let issue = |after_s: i64, valid_from_s: i64| {
        let asked = Subject { after_s, valid_from_s, ..subject("e1", &["prober"], &[]) };
        certified(
            &root
                .issue(Checked::read(&keys.csr_pem).expect("a request"), &asked, &new_serial())
                .expect("issued")
                .chain_pem,
        )
    };
    let late = issue(0, now - 900);
    assert_eq!(late.not_before_s, now - 900, "the answer to a retry is of the first try");
    assert!(
        late.not_after_s > now + 3_000 && late.lifetime_s == 3_600,
        "and lives as long as any: {late:?}"
    );
    assert_eq!(issue(now - 10, now - 5).not_before_s, now - 9);
}

/// If the issuer expires soon, the certificate gets a shorter lifetime. The renewed certificate has
/// the intended lifetime again.
#[test]
fn renewal_restores_the_lifetime_that_an_issuer_shortened() {
    let (_, root, _) = authorities(&[]);
    let keys = request("c1").expect("a key");
    let made = root
        .intermediate(
            Checked::read(&keys.csr_pem).expect("a request"),
            "c1",
            &[],
            Duration::from_secs(600),
        )
        .expect("an issuer");
    let ending = Authority::load(&made.chain_pem, &keys.key_pem).expect("the issuer");
    let issue = |by: &Authority, lifetime_s: i64| {
        let lifetime = Duration::from_secs(lifetime_s.unsigned_abs());
        let asked = Subject { lifetime, ..subject("e1", &["prober"], &[]) };
        certified(
            &by.issue(
                Checked::read(&request("e1").expect("a key").csr_pem).expect("a request"),
                &asked,
                &new_serial(),
            )
            .expect("issued")
            .chain_pem,
        )
    };
    let cut = issue(&ending, 3_600);
    assert_eq!(
        (cut.not_after_s, cut.lifetime_s, cut.described().as_str()),
        (ending.not_after_s(), 3_600, "prober \"e1\"")
    );
    let whole = issue(&root, cut.lifetime_s);
    assert_eq!((whole.not_after_s - whole.not_before_s, whole.lifetime_s), (3_600, 3_600));
}

/// Certificates that are created together are renewed at different times.
#[test]
fn renewals_are_spread() {
    let (_, root, _) = authorities(&[]);
    let due: Vec<i64> = (0..32)
        .map(|_| {
            let issued = root.issue(
                Checked::read(&request("e1").expect("a key").csr_pem).expect("a request"),
                &subject("e1", &["prober"], &[]),
                &new_serial(),
            );
            let read = certified(&issued.expect("issued").chain_pem);
            let left = read.not_after_s - read.renew_at_s();
            assert!(
                (1_200..=1_500).contains(&left),
                "from five twelfths to a third of its life: {left}"
            );
            left
        })
        .collect();
    let distinct: std::collections::BTreeSet<i64> = due.iter().copied().collect();
    assert!(distinct.len() > 8, "{due:?}");
}

#[test]
fn error_says_why_files_are_not_usable() {
    crate::crypto::install();
    let (root_pem, root, _) = authorities(&[]);
    let dir = tempfile::tempdir().expect("a directory");
    let files = TlsFiles::new(dir.path());
    let write =
        |name: &str, text: &str| std::fs::write(dir.path().join(name), text).expect("a file");
    let said =
        |files: &TlsFiles| files.server(&["h2"]).map(|_| ()).expect_err("of no use").to_string();
    assert!(said(&files).contains("cannot read"));
    write("tls.crt", "nonsense");
    assert!(said(&files).contains("contains no PEM certificate"), "{}", said(&files));
    write("ca.crt", &root_pem);
    let keys = request("c1").expect("a key");
    let old =
        Subject { lifetime: Duration::ZERO, ..subject("c1", &["coordinator"], &["127.0.0.1"]) };
    let issued = root
        .issue(Checked::read(&keys.csr_pem).expect("a request"), &old, &new_serial())
        .expect("issued");
    write("tls.crt", &issued.chain_pem);
    write("tls.key", &request("x").expect("a key").key_pem);
    std::thread::sleep(Duration::from_millis(1_100));
    assert!(said(&files).contains("has expired at 20"), "{}", said(&files));
    let fresh = subject("c1", &["coordinator"], &["127.0.0.1"]);
    let issued = root
        .issue(Checked::read(&keys.csr_pem).expect("a request"), &fresh, &new_serial())
        .expect("issued");
    write("tls.crt", &issued.chain_pem);
    assert!(said(&files).contains("does not match tls.crt"), "{}", said(&files));
    write("tls.key", &keys.key_pem);
    assert!(files.server(&["h2"]).is_ok());
    let other = files.own_as(Role::Coordinator, "c2").expect_err("another name").to_string();
    assert!(
        other.ends_with("the certificate is for coordinator \"c1\", not for coordinator \"c2\""),
        "{other}"
    );
}

#[test]
fn only_default_lifetimes_are_renewed_early() {
    let (_, root, _) = authorities(&[]);
    let issue = |lifetime: Duration| {
        let key = Checked::read(&request("e1").expect("a key").csr_pem).expect("a request");
        let asked = Subject { lifetime, valid_from_s: 1_000, ..subject("e1", &["prober"], &[]) };
        certified(&root.issue(key, &asked, "4000").expect("issued").chain_pem)
    };
    let of_last_release = Certified { lifetime_s: 30 * 86_400, ..issue(FORMER_LIFETIME) };

    for (own, days) in [
        (issue(LIFETIME), Some(30)),
        (of_last_release, Some(1)),
        (issue(FORMER_LIFETIME), None),
        (issue(LIFETIME / 2), None),
    ] {
        let found = own.renew_early_at_s().map(|at_s| (at_s - own.issued_s()) / 86_400);
        assert_eq!(found, days, "{own:?}");
        assert!(own.renew_at_s() > jiff::Timestamp::now().as_second(), "{own:?}");
    }
}

#[test]
fn certificate_carries_its_revocation_id() {
    let (_, root, _) = authorities(&[]);
    for revocation_id in [0, 1_800_000_000_000_001] {
        let key = Checked::read(&request("e1").expect("a key").csr_pem).expect("a request");
        let asked = Subject { revocation_id, ..subject("e1", &["prober"], &[]) };

        let read = certified(&root.issue(key, &asked, "4000").expect("issued").chain_pem);

        assert_eq!(read.revocation_id, revocation_id);
        assert_eq!(read.grants, asked.grants);
    }
}

#[test]
fn new_keys_use_the_curve_p256() {
    let (_, root_key) = Authority::root(LIFETIME_MAX).expect("a root");
    for pem in [root_key, request("a").expect("a request").key_pem] {
        let key = rcgen::KeyPair::from_pem(&pem).expect("a key");

        assert_eq!(key.algorithm(), &rcgen::PKCS_ECDSA_P256_SHA256);
    }
}
