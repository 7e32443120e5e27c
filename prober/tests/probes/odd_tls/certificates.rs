//! Tests which chains are trusted, and where their expiry comes from. Each chain is served in two
//! ways, so that both TLS libraries must come to the same verdict.

use openssl::hash::MessageDigest;
use openssl::nid::Nid;
use openssl::ssl::{SslContextBuilder, SslVersion};
use probity_prober::RunResult;
use probity_proto::v1::Reason::{self, Good, TlsExpired, TlsNameMismatch, TlsUntrusted};

use super::pki::{Certificate, Draft, START_S, authority, curve, leaf, rsa};
use super::server::{Server, assert_outcome, limit, settings};
use crate::common::*;

fn usual(chain: &[&Certificate]) -> SslContextBuilder {
    let mut usual = settings(chain);
    // A key of 512 bits is too short for the signatures of TLS 1.3.
    if chain[0].key.bits() == 512 {
        limit(&mut usual, SslVersion::TLS1_2, "ECDHE+AESGCM");
    }
    usual
}

/// Probes a usual server with this chain, and one whose cipher needs OpenSSL.
async fn assert_verdict(
    case: &str,
    chain: &[&Certificate],
    tls: &str,
    reason: Reason,
    oddities: &str,
) -> RunResult {
    let mut old = settings(chain);
    limit(&mut old, SslVersion::TLS1_2, "ECDHE+AES+SHA1");
    let result = Server::start(old).await.get(tls).await;
    assert_eq!(result.reason, reason, "{case}, with an old cipher: {}", result.message);
    let result = Server::start(usual(chain)).await.get(tls).await;
    assert_outcome(case, &result, reason, oddities);
    result
}

fn days(result: &RunResult, name: &str) -> i64 {
    (fact(result, name).parse::<i64>().expect("a time") - *START_S) / 86_400
}

#[tokio::test]
async fn odd_certificates_of_servers_are_judged_as_by_curl_and_go() {
    let root = Draft { key: rsa(2_048), ..authority("root") }.self_signed();
    let p521 = || Draft { key: curve(Nid::SECP521R1), ..leaf() };
    let version_1 = || Draft { is_version_1: true, ..leaf() };
    let hashed = |digest| Draft { digest, ..leaf() };
    for (case, draft, reason, oddities) in [
        ("usual", leaf(), Good, ""),
        ("P-521", p521(), Good, "rare"),
        ("RSA 2047", Draft { key: rsa(2_047), ..leaf() }, Good, "short-key"),
        ("RSA 1024", Draft { key: rsa(1_024), ..leaf() }, TlsUntrusted, ""),
        ("RSA 512", Draft { key: rsa(512), ..leaf() }, TlsUntrusted, ""),
        ("SHA-224", hashed(MessageDigest::sha224()), Good, "rare"),
        ("SHA-1", hashed(MessageDigest::sha1()), TlsUntrusted, ""),
        ("MD5", hashed(MessageDigest::md5()), TlsUntrusted, ""),
        ("marked as a CA", Draft { is_ca: true, ..leaf() }, Good, "rare"),
        ("version 1", version_1(), TlsNameMismatch, ""),
        ("version 1, expired", Draft { days: (-9, -1), ..version_1() }, TlsExpired, ""),
        ("common name only", Draft { has_alternative_name: false, ..leaf() }, TlsNameMismatch, ""),
        ("P-521, other name", Draft { name: "a.test", ..p521() }, TlsNameMismatch, ""),
        ("P-521, expired", Draft { days: (-9, -1), ..p521() }, TlsExpired, ""),
    ] {
        let server = draft.signed_by(&root);
        assert_verdict(case, &[&server], &root.as_ca(), reason, oddities).await;
        let unknown = if reason == TlsExpired { TlsExpired } else { TlsUntrusted };
        assert_verdict(&format!("{case}, unknown root"), &[&server], "", unknown, "").await;
        let skipped = Server::start(usual(&[&server])).await.get("skipVerify: true").await;
        assert_eq!(skipped.reason, Good, "{case}, skipVerify: {}", skipped.message);
    }
}

#[tokio::test]
async fn root_must_be_current_and_allowed_to_issue() {
    let root = || authority("root");
    let p521 = || Draft { key: curve(Nid::SECP521R1), ..root() };
    let sha1 = Draft { digest: MessageDigest::sha1(), ..root() };
    for (case, draft, reason, oddities) in [
        ("expired", Draft { days: (-900, -5), ..root() }, TlsExpired, ""),
        ("not valid yet", Draft { days: (5, 900), ..root() }, TlsUntrusted, ""),
        ("not a CA", Draft { is_ca: false, ..root() }, TlsUntrusted, ""),
        ("may not sign", Draft { may_sign: false, ..root() }, TlsUntrusted, ""),
        ("version 1", Draft { is_version_1: true, ..root() }, Good, ""),
        ("signs itself with SHA-1", sha1, Good, ""),
        ("RSA 1024", Draft { key: rsa(1_024), ..root() }, TlsUntrusted, ""),
        ("P-521", p521(), Good, "rare"),
        ("P-521, expired", Draft { days: (-900, -5), ..p521() }, TlsExpired, ""),
    ] {
        let root = draft.self_signed();
        let server = leaf().signed_by(&root);
        let result = assert_verdict(case, &[&server], &root.as_ca(), reason, oddities).await;
        if reason == TlsExpired {
            assert_eq!(days(&result, "tls.server.chain.not_after"), -5, "{case}");
            assert!(result.message.contains("CN=root"), "{}", result.message);
        }
    }
    let (trusted, forger) = (p521().self_signed(), p521().self_signed());
    let forged = leaf().signed_by(&forger);
    assert_verdict("forged", &[&forged, &forger], &trusted.as_ca(), TlsUntrusted, "").await;
}

#[tokio::test]
async fn expiry_comes_from_the_path_that_lasts_longest() {
    let draft = Draft { days: (-900, 20), ..authority("root") };
    let (root, renewed) = (draft.self_signed(), Draft { days: (-1, 40), ..draft.clone() });
    let old_root = Draft { days: (-4_000, -30), ..authority("old root") }.self_signed();
    let cross = Draft { days: (-900, -30), ..draft }.signed_by(&old_root);
    let both = format!("ca: {:?}", old_root.pem() + &root.pem() + &renewed.self_signed().pem());
    let p521 = Draft { key: curve(Nid::SECP521R1), ..authority("issuer") };
    for (issuer, odd) in [(authority("issuer"), ""), (p521, "rare ")] {
        let issuer = issuer.signed_by(&root);
        let chain = [&leaf().signed_by(&issuer), &issuer, &cross];
        let oddities = format!("{odd}unused-expired-certificate");
        let result = assert_verdict("cross", &chain, &root.as_ca(), Good, &oddities).await;
        assert_eq!(days(&result, "tls.server.chain.not_after"), 20);
        assert_eq!(days(&result, "tls.server.sent.not_after"), -30);
        let soon = format!("minDays: 21, {}", root.as_ca());
        assert_verdict("minDays", &chain, &soon, Reason::TlsExpiresSoon, "").await;
        assert_verdict("old root", &chain, &old_root.as_ca(), TlsExpired, "").await;
        if odd.is_empty() {
            let result = assert_verdict("renewed", &chain, &both, Good, &oddities).await;
            assert_eq!(days(&result, "tls.server.chain.not_after"), 40);
        }
    }
}

#[tokio::test]
async fn self_signed_certificate_works_as_its_own_authority() {
    let ca = || Draft { is_ca: true, ..leaf() };
    let version_1 = Draft { is_version_1: true, ..leaf() };
    for (case, draft, reason, oddities) in [
        ("not a CA", leaf(), Good, ""),
        ("a CA", ca(), Good, ""),
        ("RSA 1024", Draft { key: rsa(1_024), ..ca() }, Good, "short-key"),
        ("SHA-1", Draft { digest: MessageDigest::sha1(), ..ca() }, Good, ""),
        ("common name", Draft { has_alternative_name: false, ..ca() }, Good, "common-name"),
        ("version 1", version_1, Good, "version-1-certificate common-name"),
        ("other name", Draft { name: "a.test", ..ca() }, TlsNameMismatch, ""),
        ("expired", Draft { days: (-9, -1), ..ca() }, TlsExpired, ""),
    ] {
        let own = draft.self_signed();
        assert_verdict(case, &[&own], &own.as_ca(), reason, oddities).await;
    }
    let other = ca().self_signed().as_ca();
    assert_verdict("same name, other key", &[&ca().self_signed()], &other, TlsUntrusted, "").await;
}

#[tokio::test]
async fn skipped_verification_accepts_any_certificate_but_keeps_pins() {
    let weak = Draft { key: rsa(512), digest: MessageDigest::md5(), days: (-9, -1), ..leaf() };
    let own = Draft { is_version_1: true, name: "device", ..weak }.self_signed();
    let oddities = "short-key weak-signature version-1-certificate";
    assert_verdict("weak", &[&own], "skipVerify: true", Good, oddities).await;
    let pinned = |to: &Certificate| format!("skipVerify: true, pins: ['{}']", to.pin());
    assert_verdict("own pin", &[&own], &pinned(&own), Good, oddities).await;
    let other = pinned(&leaf().self_signed());
    assert_verdict("other pin", &[&own], &other, Reason::TlsPinMismatch, "").await;
}

#[tokio::test]
async fn pin_may_name_a_root_that_the_server_does_not_send() {
    let root = authority("root").self_signed();
    let tls = format!("pins: ['{}'], {}", root.pin(), root.as_ca());
    assert_verdict("pinned root", &[&leaf().signed_by(&root)], &tls, Good, "").await;
}

#[tokio::test]
async fn size_of_the_key_is_exact() {
    let root = authority("root").self_signed();
    for (draft, oddities, size) in [
        (leaf(), "", "256 bits"),
        (Draft { key: curve(Nid::SECP521R1), ..leaf() }, "rare", "521 bits"),
        (Draft { key: rsa(2_047), ..leaf() }, "short-key", "2047 bits"),
    ] {
        let server = draft.signed_by(&root);
        let result = assert_verdict(size, &[&server], &root.as_ca(), Good, oddities).await;
        assert_eq!(fact(&result, "tls.server.key"), size);
    }
}
