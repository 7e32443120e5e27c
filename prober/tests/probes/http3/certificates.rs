//! Certificates of servers and clients.

use std::sync::Arc;

use probity_prober::policy::AddressPolicy;
use probity_proto::v1::Reason;
use rustls::server::WebPkiClientVerifier;

use super::{echo, spec, start_h3_server};
use crate::common::quic::tls;
use crate::common::tls::{Authority, Identity};
use crate::common::{ocsp, *};

#[tokio::test]
async fn certificates_are_verified_and_reported() {
    let authority = Authority::new();
    let good = start_h3_server(tls(authority.issue("shop.test"), b"h3"), echo).await;
    let named = start_h3_server(tls(authority.issue("other.test"), b"h3"), echo).await;
    let expired = authority.issue_with("shop.test", |p| {
        p.not_before = rcgen::date_time_ymd(2020, 1, 1);
        p.not_after = rcgen::date_time_ymd(2021, 1, 1);
    });
    let expired = start_h3_server(tls(expired, b"h3"), echo).await;
    let soon = authority.issue_with("shop.test", |p| {
        p.not_after = time::OffsetDateTime::now_utc() + time::Duration::hours(30)
    });
    let soon = start_h3_server(tls(soon, b"h3"), echo).await;
    let untrusted = start_h3_server(tls(Authority::new().issue("shop.test"), b"h3"), echo).await;
    let pin = format!("sha256/{}", "A".repeat(43) + "=");
    let context = context();
    for (address, options, reason) in [
        (good, "", Reason::Good),
        (named, "", Reason::TlsNameMismatch),
        (named, "serverName: other.test", Reason::Good),
        (expired, "", Reason::TlsExpired),
        (expired, "skipVerify: true", Reason::Good),
        (untrusted, "", Reason::TlsUntrusted),
        (good, "minDays: 2", Reason::Good),
        (soon, "minDays: 2", Reason::TlsExpiresSoon),
        (good, "requireStaple: true", Reason::TlsNotStapled),
        (good, &format!("pins: ['{pin}']"), Reason::TlsPinMismatch),
    ] {
        let result =
            probe_in(&context, &spec(&authority, address, "/", options, "", "timeout: 10s")).await;
        assert_eq!(result.reason, reason, "{options}\n{result:#?}");
        assert!(
            !fact(&result, "tls.server.not_after").is_empty(),
            "facts of the certificate are missing: {result:#?}"
        );
        assert_eq!(phase_names(&result.phases)[..3], ["resolve", "connect", "tls"], "{result:#?}");
    }
    // With the server's own pin the run succeeds. With another pin, the message contains the
    // server's own.
    let server_pin = probe_in(&context, &spec(&authority, good, "/", "", "", "timeout: 10s")).await;
    let server_pin = fact(&server_pin, "tls.server.spki_sha256").to_owned();
    let pinned = probe_in(
        &context,
        &spec(&authority, good, "/", &format!("pins: ['sha256/{server_pin}']"), "", "timeout: 10s"),
    )
    .await;
    assert_reason(&pinned, Reason::Good);
    let other = probe_in(
        &context,
        &spec(&authority, good, "/", &format!("pins: ['{pin}']"), "", "timeout: 10s"),
    )
    .await;
    assert!(other.message.contains(&server_pin), "{}", other.message);
    // The remaining validity is reported.
    let left =
        probe_in(&context, &spec(&authority, soon, "/", "minDays: 1", "", "timeout: 10s")).await;
    assert_reason(&left, Reason::Good);
    assert_eq!(fact(&left, "tls.server.days_left"), "1");
    // Many runs at once, on any thread: each must see the certificate of its own server.
    let runs = (0..40).map(|i| {
        let spec =
            spec(&authority, if i % 2 == 0 { good } else { named }, "/", "", "", "timeout: 10s");
        let context = &context;
        async move { (i, probe_in(context, &spec).await.reason) }
    });
    for (i, reason) in futures_util::future::join_all(runs).await {
        assert_eq!(reason, if i % 2 == 0 { Reason::Good } else { Reason::TlsNameMismatch });
    }
}

#[tokio::test]
async fn stapled_ocsp_status_is_checked() {
    let authority = Authority::new();
    for (status, required, word) in [
        (&[0x80, 0][..], Reason::Good, "good"),
        (b"\xa1\x11\x18\x0f20260101000000Z", Reason::TlsRevoked, "revoked"),
    ] {
        let Identity { chain, key, .. } = authority.issue("shop.test");
        let response =
            ocsp::response(&chain, status, "20990101000000Z", &[], |bytes| authority.sign(bytes));
        let mut config = probity_rpc::crypto::server_config()
            .with_no_client_auth()
            .with_single_cert_with_ocsp(chain, key, response)
            .expect("a configuration");
        config.alpn_protocols = vec![b"h3".to_vec()];
        let server = start_h3_server(config, echo).await;
        let result =
            probe(&spec(&authority, server, "/", "requireStaple: true", "", "timeout: 10s")).await;
        assert_eq!(
            (result.reason, fact(&result, "tls.server.ocsp")),
            (required, word),
            "{result:#?}"
        );
    }
}

#[tokio::test]
async fn client_certificates_are_sent_when_configured() {
    let authority = Authority::new();
    let mut roots = rustls::RootCertStore::empty();
    let identity = authority.issue("shop.test");
    roots.add(identity.chain[1].clone()).expect("an authority");
    let verifier = WebPkiClientVerifier::builder_with_provider(
        Arc::new(roots),
        probity_rpc::crypto::provider().into(),
    )
    .build()
    .expect("a verifier");
    let mut config = probity_rpc::crypto::server_config()
        .with_client_cert_verifier(verifier)
        .with_single_cert(identity.chain, identity.key)
        .expect("a configuration");
    config.alpn_protocols = vec![b"h3".to_vec()];
    let a = start_h3_server(config, echo).await;
    let secrets = tempfile::tempdir().expect("a directory");
    std::fs::write(secrets.path().join("me"), authority.issue("probe.test").pem).expect("a file");
    let context = context_with(AddressPolicy::Anywhere, Some(secrets.path().to_owned()));
    let with = probe_in(
        &context,
        &spec(&authority, a, "/", "clientCertificate: {secretRef: me}", "", "timeout: 10s"),
    )
    .await;
    assert_reason(&with, Reason::Good);
    let without = probe_in(&context, &spec(&authority, a, "/", "", "", "timeout: 10s")).await;
    assert_reason(&without, Reason::TlsHandshake);
}
