//! Tests TLS in probes, including `tls` probes, which only inspect a server's certificate. Covers
//! verification, expiry, public key pinning, OCSP, TLS versions and client certificates.

use std::net::SocketAddr;
use std::sync::Arc;

use crate::common::ocsp::{der, response};
use crate::common::tls::{Authority, Identity, acceptor};
use crate::common::*;
use probity_prober::policy::AddressPolicy;
use probity_prober::{ProbeContext, RunResult};
use probity_proto::v1::Reason;
use rustls::ServerConfig;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use tokio::io::AsyncWriteExt;
use tokio_rustls::TlsAcceptor;

/// Starts a server that accepts TLS, answers one HTTP request, and closes the connection.
async fn start_https_server(acceptor: TlsAcceptor) -> SocketAddr {
    serve(move |stream, _| {
        let acceptor = acceptor.clone();
        async move {
            let Ok(mut stream) = acceptor.accept(stream).await else { return };
            read_request(&mut stream).await;
            let _ = stream.write_all(ok("secure").as_bytes()).await;
            let _ = stream.shutdown().await;
        }
    })
    .await
}

/// Starts an HTTPS server that staples an OCSP response to its certificate.
async fn start_stapling_server(
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
    staple: Vec<u8>,
) -> SocketAddr {
    let config = probity_rpc::crypto::server_config()
        .with_no_client_auth()
        .with_single_cert_with_ocsp(chain, key, staple)
        .expect("a configuration");
    start_https_server(TlsAcceptor::from(Arc::new(config))).await
}

/// Returns the YAML of a `tls` probe that inspects the certificate of `shop.test`.
fn watch_spec(address: SocketAddr, ca: &str, more: &str) -> String {
    let ca = if ca.is_empty() {
        String::new()
    } else {
        format!("  ca: |\n    {}\n", ca.trim_end().replace('\n', "\n    "))
    };
    format!(
        "target: shop.test:{}\nhosts: {{shop.test: 127.0.0.1}}\ntimeout: 5s\ntls:\n  minDays: \
         1\n{ca}{}",
        address.port(),
        indent(more)
    )
}

fn indent(text: &str) -> String {
    text.lines().map(|l| format!("  {l}\n")).collect()
}

#[tokio::test]
async fn trust_name_and_validity_are_verified() {
    let authority = Authority::new();
    let ca = authority.pem();
    let good = start_https_server(authority.acceptor("shop.test", &[])).await;
    let result = probe(&watch_spec(good, &ca, "")).await;
    assert_reason(&result, Reason::Good);
    assert_eq!(phase_names(&result.phases), ["resolve", "connect", "tls"]);
    for (name, value) in [
        ("tls.server.subject", "CN=shop.test"),
        ("tls.server.issuer", "CN=test authority"),
        ("tls.server.names", "shop.test"),
        ("tls.server.chain", "CN=shop.test < CN=test authority"),
        ("tls.protocol.version", "1.3"),
        ("tls.server.ocsp", "none"),
    ] {
        assert_eq!(fact(&result, name), value, "{name}");
    }
    let untrusted = probe(&watch_spec(good, "", "")).await;
    assert_reason(&untrusted, Reason::TlsUntrusted);
    assert_eq!(
        fact(&untrusted, "tls.server.subject"),
        "CN=shop.test",
        "facts must be reported for untrusted certificates too"
    );
    let other = start_https_server(authority.acceptor("other.test", &[])).await;
    assert_reason(&probe(&watch_spec(other, &ca, "")).await, Reason::TlsNameMismatch);
    assert_reason(&probe(&watch_spec(other, &ca, "serverName: other.test")).await, Reason::Good);
    let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).expect("a key");
    let own = rcgen::CertificateParams::new(vec!["shop.test".to_owned()])
        .expect("a name")
        .self_signed(&key)
        .expect("a certificate");
    let key = rustls::pki_types::PrivatePkcs8KeyDer::from(key.serialize_der()).into();
    let self_signed = start_https_server(acceptor(
        Identity { chain: vec![own.der().clone()], key, pem: String::new() },
        &[],
    ))
    .await;
    assert_reason(&probe(&watch_spec(self_signed, &ca, "")).await, Reason::TlsUntrusted);
    let day = |year| {
        move |p: &mut rcgen::CertificateParams| p.not_after = rcgen::date_time_ymd(year, 1, 1)
    };
    let expired =
        start_https_server(acceptor(authority.issue_with("shop.test", day(2020)), &[])).await;
    assert_reason(&probe(&watch_spec(expired, &ca, "")).await, Reason::TlsExpired);
    let skipped = probe(
        &watch_spec(expired, &ca, "skipVerify: true\nminDays: 0").replace("  minDays: 1\n", ""),
    )
    .await;
    assert!(
        fact(&skipped, "tls.verification")
            .starts_with("skipped: invalid peer certificate: certificate expired"),
        "{skipped:?}"
    );
}

#[tokio::test]
async fn certificate_that_expires_soon_fails_the_run() {
    let authority = Authority::new();
    let soon = |days: u64| {
        move |p: &mut rcgen::CertificateParams| {
            p.not_after = (std::time::SystemTime::now()
                + std::time::Duration::from_secs(86_400 * days + 3_600))
            .into();
        }
    };
    let server =
        start_https_server(acceptor(authority.issue_with("shop.test", soon(10)), &[])).await;
    let at = |days: u32| {
        watch_spec(server, &authority.pem(), "").replace("minDays: 1", &format!("minDays: {days}"))
    };
    let good = probe(&at(10)).await;
    assert_reason(&good, Reason::Good);
    assert_eq!(fact(&good, "tls.server.days_left"), "10");
    let result = probe(&at(11)).await;
    assert_reason(&result, Reason::TlsExpiresSoon);
    assert!(
        result.message.starts_with("a certificate of the chain expires in 10d")
            && result.message.ends_with("expected at least 11d"),
        "{}",
        result.message
    );
    // Without `minDays`, a certificate watch requires 14 days.
    assert_reason(&probe(&at(11).replace("  minDays: 11\n", "")).await, Reason::TlsExpiresSoon);
}

#[tokio::test]
async fn pins_must_match_a_key_of_the_verified_chain() {
    let authority = Authority::new();
    let server = start_https_server(authority.acceptor("shop.test", &[])).await;
    let pin =
        fact(&probe(&watch_spec(server, &authority.pem(), "")).await, "tls.server.spki_sha256")
            .to_owned();
    assert_reason(
        &probe(&watch_spec(server, &authority.pem(), &format!("pins: [sha256/{pin}]"))).await,
        Reason::Good,
    );
    let result = probe(&watch_spec(
        server,
        &authority.pem(),
        "pins: ['47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU=']",
    ))
    .await;
    assert_reason(&result, Reason::TlsPinMismatch);
    assert!(result.message.contains(&pin), "{}", result.message);
    // An attacker's server can send a pinned certificate that it does not own. It must not count.
    let mut identity = Authority::new().issue("shop.test");
    identity.chain.truncate(1);
    let other = Authority::new();
    let impostor = other.issue("shop.test");
    let server_of = |chain, key| {
        probity_rpc::crypto::server_config()
            .with_no_client_auth()
            .with_single_cert(chain, key)
            .expect("a configuration")
    };
    let server = start_https_server(TlsAcceptor::from(Arc::new(server_of(
        identity.chain.clone(),
        identity.key,
    ))))
    .await;
    let pinned =
        fact(&probe(&watch_spec(server, "", "skipVerify: true")).await, "tls.server.spki_sha256")
            .to_owned();
    let chain = [impostor.chain, identity.chain].concat();
    let server =
        start_https_server(TlsAcceptor::from(Arc::new(server_of(chain, impostor.key)))).await;
    assert_reason(
        &probe(&watch_spec(server, &other.pem(), &format!("pins: [sha256/{pinned}]"))).await,
        Reason::TlsPinMismatch,
    );
}

#[tokio::test]
async fn staple_signed_by_another_issuer_with_the_same_name_is_invalid() {
    let (authority, other_authority) = (Authority::new(), Authority::new());
    let identity = authority.issue("shop.test");
    let chain =
        vec![identity.chain[0].clone(), other_authority.issue("other.test").chain[1].clone()];
    let response = response(&chain, &der(0x80, &[]), "20990101000000Z", &[], |bytes| {
        other_authority.sign(bytes)
    });
    let server = start_stapling_server(chain, identity.key, response).await;
    let result = probe(&watch_spec(server, &authority.pem(), "requireStaple: true")).await;
    assert_reason(&result, Reason::TlsNotStapled);
    assert!(result.message.contains("did not send its issuer's certificate"), "{}", result.message);
}

#[tokio::test]
async fn tls_version_limits_are_enforced() {
    let authority = Authority::new();
    let only = |version: &'static rustls::SupportedProtocolVersion| {
        let Identity { chain, key, .. } = authority.issue("shop.test");
        let config = ServerConfig::builder_with_provider(probity_rpc::crypto::provider().into())
            .with_protocol_versions(&[version])
            .expect("a supported version")
            .with_no_client_auth()
            .with_single_cert(chain, key);
        TlsAcceptor::from(Arc::new(config.expect("a configuration")))
    };
    let old = start_https_server(only(&rustls::version::TLS12)).await;
    let new = start_https_server(only(&rustls::version::TLS13)).await;
    let ca = authority.pem();
    let result = probe(&watch_spec(old, &ca, "")).await;
    assert_reason(&result, Reason::Good);
    assert_eq!(fact(&result, "tls.protocol.version"), "1.2");
    assert_reason(&probe(&watch_spec(old, &ca, "minVersion: '1.3'")).await, Reason::TlsHandshake);
    assert_reason(&probe(&watch_spec(new, &ca, "maxVersion: '1.2'")).await, Reason::TlsHandshake);
    assert_reason(&probe(&watch_spec(new, &ca, "minVersion: '1.3'")).await, Reason::Good);
}

/// An HTTPS server that requires a client certificate, and a prober with several secrets.
struct ClientCertificates {
    authority: Authority,
    server: SocketAddr,
    context: ProbeContext,
    _secrets: tempfile::TempDir,
}

impl ClientCertificates {
    async fn new() -> ClientCertificates {
        let authority = Authority::new();
        let secrets = tempfile::tempdir().expect("a directory");
        let client = authority.issue("prober.test");
        let (chain, key) =
            client.pem.split_at(client.pem.find("-----BEGIN PRIVATE KEY").expect("a key"));
        for (name, content) in
            [("whole", client.pem.as_str()), ("chain", chain), ("key", key), ("broken", "nothing")]
        {
            std::fs::write(secrets.path().join(name), content).expect("a file");
        }
        let mut roots = rustls::RootCertStore::empty();
        roots.add(client.chain[1].clone()).expect("an authority");
        let Identity { chain, key, .. } = authority.issue("shop.test");
        let verifier = WebPkiClientVerifier::builder_with_provider(
            Arc::new(roots),
            probity_rpc::crypto::provider().into(),
        )
        .build()
        .expect("a verifier");
        let config = probity_rpc::crypto::server_config()
            .with_client_cert_verifier(verifier)
            .with_single_cert(chain, key)
            .expect("a configuration");
        let server = start_https_server(TlsAcceptor::from(Arc::new(config))).await;
        let context = context_with(AddressPolicy::Anywhere, Some(secrets.path().to_owned()));
        ClientCertificates { authority, server, context, _secrets: secrets }
    }

    /// An HTTP probe of the server, with these TLS options.
    fn spec(&self, options: &str) -> String {
        let watch =
            watch_spec(self.server, &self.authority.pem(), options).replace("  minDays: 1\n", "");
        let (head, options) = watch.split_once("tls:\n").expect("its options");
        format!(
            "{}http:\n  url: https://shop.test:{}/\n  tls:\n{}",
            head.replace("target: ", "# "),
            self.server.port(),
            indent(options)
        )
    }

    async fn probe(&self, spec: &str) -> RunResult {
        probe_in(&self.context, spec).await
    }
}

/// Asserts that the server rejected the client. Several reasons are accepted, because a TLS 1.3
/// server rejects the client only after the client has finished its handshake. The connection may
/// then close before the server's TLS alert arrives.
fn assert_rejected(result: &RunResult) {
    let reasons = [Reason::TlsHandshake, Reason::ConnectionClosed, Reason::ConnectionReset];
    assert!(reasons.contains(&result.reason), "{result:?}");
}

#[tokio::test]
async fn client_certificate_is_read_from_one_or_two_secrets() {
    let test = ClientCertificates::new().await;
    for options in [
        "clientCertificate: {secretRef: whole}",
        "clientCertificate: {secretRef: chain}\nclientKey: {secretRef: key}",
    ] {
        assert_reason(&test.probe(&test.spec(options)).await, Reason::Good);
    }
    assert_rejected(&test.probe(&test.spec("")).await);
    for secret in ["broken", "chain", "nosuch"] {
        let options = format!("clientCertificate: {{secretRef: {secret}}}");
        let result = test.probe(&test.spec(&options)).await;
        assert_eq!(result.reason, Reason::SecretMissing, "{result:?}");
        assert!(!result.message.contains("nothing"), "{}", result.message);
    }
}

/// The client certificate and the expected server identity apply only to the target. They do not
/// apply after a redirect to another host.
#[tokio::test]
async fn client_certificates_are_sent_only_to_the_target() {
    let test = ClientCertificates::new().await;
    let port = test.server.port();
    let from = crate::common::answer(format!(
        "HTTP/1.1 302 Found\r\nlocation: https://shop.test:{port}/\r\ncontent-length: 0\r\n\r\n"
    ))
    .await;
    let redirected = |host: &str| {
        let options = test.spec("clientCertificate: {secretRef: whole}");
        let url = format!("http://{host}:{}/\n  followRedirects: 1", from.port());
        options
            .replace(&format!("https://shop.test:{port}/"), &url)
            .replace("hosts: {", "hosts: {www.test: 127.0.0.1, ")
    };
    assert_reason(&test.probe(&redirected("shop.test")).await, Reason::Good);
    assert_rejected(&test.probe(&redirected("www.test")).await);
}

#[tokio::test]
async fn stapled_ocsp_status_is_checked() {
    let (authority, other_authority) = (Authority::new(), Authority::new());
    let ca = authority.pem();
    let (good, later, past) = (der(0x80, &[]), "20990101000000Z", "20260102000000Z");
    let revoked = der(0xa1, &[der(0x18, &[b"20260101000000Z".to_vec()])]);
    type BuildResponse<'a> = Box<dyn Fn(&Identity) -> Vec<u8> + 'a>;
    let by = |status: &Vec<u8>, until: &'static str, signer: &'static str| -> BuildResponse<'_> {
        let (status, authority, other_authority) = (status.clone(), &authority, &other_authority);
        Box::new(move |identity| {
            let signing = if signer == "issuer" { authority } else { other_authority };
            response(&identity.chain, &status, until, &[], |bytes| signing.sign(bytes))
        })
    };
    let other = authority.issue("other.test");
    let of_another: BuildResponse<'_> = Box::new(|_| {
        response(&other.chain, &der(0x80, &[]), later, &[], |bytes| authority.sign(bytes))
    });
    let cases: [(BuildResponse<'_>, &str, &str, Reason, Reason); 7] = [
        (by(&good, later, "issuer"), "good", "valid", Reason::Good, Reason::Good),
        (
            by(&good, later, "stranger"),
            "good",
            "invalid: it is not signed by the certificate's issuer",
            Reason::Good,
            Reason::TlsNotStapled,
        ),
        (
            by(&good, past, "issuer"),
            "good",
            "invalid: it has expired",
            Reason::Good,
            Reason::TlsNotStapled,
        ),
        (
            of_another,
            "good",
            "invalid: it is about another certificate",
            Reason::Good,
            Reason::TlsNotStapled,
        ),
        (by(&revoked, later, "issuer"), "revoked", "valid", Reason::TlsRevoked, Reason::TlsRevoked),
        (
            Box::new(|_| b"no response".to_vec()),
            "unknown",
            "invalid: it is not a successful OCSP response",
            Reason::Good,
            Reason::TlsNotStapled,
        ),
        (Box::new(|_| Vec::new()), "none", "", Reason::Good, Reason::TlsNotStapled),
    ];
    for (build_response, word, signature, plain, required) in cases {
        let identity = authority.issue("shop.test");
        let response = build_response(&identity);
        let server = start_stapling_server(identity.chain, identity.key, response).await;
        let result = probe(&watch_spec(server, &ca, "")).await;
        assert_reason(&result, plain);
        assert_eq!(fact(&result, "tls.server.ocsp"), word);
        if !signature.is_empty() {
            assert_eq!(fact(&result, "tls.server.ocsp_signature"), signature, "{word}");
        }
        assert_reason(&probe(&watch_spec(server, &ca, "requireStaple: true")).await, required);
    }
}

/// A certificate's issuer can let a delegate sign OCSP responses. The delegate needs its own
/// certificate for OCSP signing (RFC 6960, section 4.2.2.2).
#[tokio::test]
async fn staple_may_be_signed_by_a_valid_delegate() {
    let (authority, other_authority) = (Authority::new(), Authority::new());
    let ca = authority.pem();
    let for_ocsp = |p: &mut rcgen::CertificateParams| {
        p.extended_key_usages = vec![rcgen::ExtendedKeyUsagePurpose::OcspSigning]
    };
    let expired = |p: &mut rcgen::CertificateParams| {
        for_ocsp(p);
        p.not_before = rcgen::date_time_ymd(2020, 1, 1);
        p.not_after = rcgen::date_time_ymd(2021, 1, 1);
    };
    let invalid_signature = "invalid: it is not signed by the certificate's issuer";
    for (name, delegate, included, expected) in [
        ("certified by the issuer", authority.issue_with("ocsp.test", for_ocsp), true, "valid"),
        ("certified for another purpose", authority.issue("ocsp.test"), true, invalid_signature),
        ("expired", authority.issue_with("ocsp.test", expired), true, invalid_signature),
        (
            "certified by another issuer with the same name",
            other_authority.issue_with("ocsp.test", for_ocsp),
            true,
            invalid_signature,
        ),
        (
            "certificate not included",
            authority.issue_with("ocsp.test", for_ocsp),
            false,
            invalid_signature,
        ),
    ] {
        let identity = authority.issue("shop.test");
        let included = if included { vec![delegate.chain[0].clone()] } else { Vec::new() };
        let staple =
            response(&identity.chain, &der(0x80, &[]), "20990101000000Z", &included, |bytes| {
                delegate.sign(bytes)
            });
        let server = start_stapling_server(identity.chain, identity.key, staple).await;
        let result = probe(&watch_spec(server, &ca, "requireStaple: true")).await;
        assert_eq!(fact(&result, "tls.server.ocsp_signature"), expected, "{name}");
        assert_reason(
            &result,
            if expected == "valid" { Reason::Good } else { Reason::TlsNotStapled },
        );
    }
    // A delegate's certificate does not make another key's signature valid.
    let (delegate, identity) =
        (authority.issue_with("ocsp.test", for_ocsp), authority.issue("shop.test"));
    let staple = response(
        &identity.chain,
        &der(0x80, &[]),
        "20990101000000Z",
        &[delegate.chain[0].clone()],
        |bytes| other_authority.sign(bytes),
    );
    let server = start_stapling_server(identity.chain, identity.key, staple).await;
    assert_reason(
        &probe(&watch_spec(server, &ca, "requireStaple: true")).await,
        Reason::TlsNotStapled,
    );
}

#[tokio::test]
async fn simultaneous_handshakes_see_their_own_certificates() {
    let authority = Authority::new();
    let context = context();
    let mut specs = Vec::new();
    for i in 0..8 {
        let name = format!("s{i}.test");
        let server = start_https_server(authority.acceptor(&name, &[])).await;
        // All runs share one TLS configuration, because it does not contain the server's name.
        specs.push((
            name.clone(),
            watch_spec(server, &authority.pem(), "").replace("shop.test", &name),
        ));
    }
    let runs = (0..40).map(|i| {
        let (name, spec) = &specs[i % specs.len()];
        let context = &context;
        async move { (name, probe_in(context, spec).await) }
    });
    for (name, result) in futures_util::future::join_all(runs).await {
        assert_reason(&result, Reason::Good);
        assert_eq!(fact(&result, "tls.server.subject"), format!("CN={name}"));
    }
}
