//! Tests servers that rustls cannot talk to, the change to OpenSSL, and the end of a connection.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use openssl::bn::BigNum;
use openssl::dh::Dh;
use openssl::nid::Nid;
use openssl::ssl::{
    AlpnError, NameType, SniError, SslContextBuilder, SslOptions, SslVerifyMode, SslVersion,
    select_next_proto,
};
use probity_prober::policy::AddressPolicy;
use probity_proto::v1::Reason::{self, Good, TlsHandshake};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::pki::{Certificate, Draft, authority, curve, leaf, rsa};
use super::server::{Server, accept, assert_outcome, https, limit, settings, spec};
use crate::common::*;

const RSA_EXCHANGE: &str = "AES256-GCM-SHA384";
const OLD: &str = "minVersion: '1.0'";

fn device() -> Certificate {
    Draft { key: rsa(2_048), ..leaf() }.self_signed()
}

fn limited(own: &Certificate, version: SslVersion, ciphers: &str) -> SslContextBuilder {
    let mut settings = settings(&[own]);
    limit(&mut settings, version, ciphers);
    settings
}

fn with_group(own: &Certificate, ciphers: &str, prime: BigNum) -> SslContextBuilder {
    let mut settings = limited(own, SslVersion::TLS1_2, ciphers);
    let group = Dh::from_pqg(prime, None, BigNum::from_u32(2).unwrap()).unwrap();
    settings.set_tmp_dh(&group).unwrap();
    settings.set_groups_list("P-256:ffdhe2048").unwrap();
    settings.set_options(SslOptions::CIPHER_SERVER_PREFERENCE);
    settings
}

#[tokio::test]
async fn old_and_rare_servers_are_reached_as_by_curl_or_go() {
    let own = device();
    let tls12 = |ciphers| limited(&own, SslVersion::TLS1_2, ciphers);
    let tls10 = || limited(&own, SslVersion::TLS1, "ECDHE-RSA-AES128-SHA");
    let tls11 = || limited(&own, SslVersion::TLS1_1, "AES128-SHA");
    let short = |ciphers| with_group(&own, ciphers, BigNum::get_rfc2409_prime_1024().unwrap());
    let long = || with_group(&own, "DHE+AESGCM", BigNum::get_rfc3526_prime_2048().unwrap());
    let group = |name| {
        let mut settings = settings(&[&own]);
        settings.set_groups_list(name).unwrap();
        settings
    };
    let sha1 = || {
        let mut settings = tls12("ECDHE+AESGCM");
        settings.set_sigalgs_list("RSA+SHA1").unwrap();
        settings
    };
    // Only then does the server use its own group.
    let (to_12, old_to_12) = ("maxVersion: '1.2'", "minVersion: '1.0', maxVersion: '1.2'");
    let only_11 = "minVersion: '1.1', maxVersion: '1.1'";
    for (case, settings, tls, reason, oddities) in [
        ("RSA key exchange", tls12(RSA_EXCHANGE), "", Good, "rsa-key-exchange"),
        ("CBC", tls12("ECDHE-RSA-AES128-SHA256"), "", Good, "old-cipher"),
        ("DHE", long(), "", Good, "dhe"),
        ("DHE, own group", long(), to_12, Good, "dhe"),
        ("short DHE", short("DHE+AESGCM"), to_12, TlsHandshake, ""),
        ("short DHE, allowed", short("DHE+AESGCM"), old_to_12, Good, "dhe short-key"),
        ("short DHE first", short("DHE+AESGCM:ECDHE-RSA-AES128-SHA"), to_12, Good, "old-cipher"),
        ("P-521", group("P-521"), "", Good, "rare"),
        ("X448", group("X448"), "", Good, "rare"),
        ("ML-KEM", group("X25519MLKEM768"), "", Good, "rare"),
        ("SHA-1", sha1(), "", TlsHandshake, ""),
        ("SHA-1, allowed", sha1(), OLD, Good, "rare"),
        ("CCM", tls12("AES128-CCM"), "", TlsHandshake, ""),
        ("no encryption", tls12("NULL-SHA256"), OLD, TlsHandshake, ""),
        ("no certificate", tls12("AECDH-AES128-SHA"), OLD, TlsHandshake, ""),
        ("TLS 1.0", tls10(), "", TlsHandshake, ""),
        ("TLS 1.0, allowed", tls10(), OLD, Good, "old-version old-cipher"),
        ("TLS 1.0, below 1.1", tls10(), "minVersion: '1.1'", TlsHandshake, ""),
        ("TLS 1.1", tls11(), only_11, Good, "old-version rsa-key-exchange old-cipher"),
        ("TLS 1.2, above 1.1", tls12("DEFAULT"), only_11, TlsHandshake, ""),
        ("usual, old allowed", settings(&[&own]), OLD, Good, ""),
    ] {
        let result = Server::start(settings).await.get(&format!("{}, {tls}", own.as_ca())).await;
        assert_outcome(case, &result, reason, oddities);
        let uses_openssl = !fact(&result, "tls.openssl").is_empty();
        assert_eq!(uses_openssl, !oddities.is_empty(), "{case}");
    }
    let refused = Server::start(tls10()).await.get("").await;
    assert!(refused.message.contains("minVersion"), "{}", refused.message);
}

#[tokio::test]
async fn check_remembers_its_library_and_shows_one_handshake() {
    let own = device();
    let server = Server::start(limited(&own, SslVersion::TLS1_2, RSA_EXCHANGE)).await;
    let (context, spec) = (context(), https(server.port, &format!("tls: {{{}}}", own.as_ca())));
    let first = probe_of(&context, "a", &spec).await;
    assert_eq!(server.take_log(), ["connect", "connect", "GET"]);
    let second = probe_of(&context, "a", &spec).await;
    assert_eq!(server.take_log(), ["connect", "GET"]);
    assert_reason(&first, Good);
    assert_eq!(phase_names(&first.phases), phase_names(&second.phases));
    assert_eq!(first.facts, second.facts);
    assert_eq!(fact(&first, "tls.cipher"), "TLS_RSA_WITH_AES_256_GCM_SHA384");
    assert_eq!(fact(&first, "tls.server.spki_sha256"), own.pin());
    probe_of(&context, "other", &spec).await;
    assert_eq!(server.take_log(), ["connect", "connect", "GET"]);
}

#[tokio::test]
async fn earlier_request_is_not_repeated_when_a_later_one_needs_openssl() {
    let own = device();
    let usual = Server::start(settings(&[&own])).await;
    let old = Server::start(limited(&own, SslVersion::TLS1_2, RSA_EXCHANGE)).await;
    let step =
        |name, port| format!("{{name: {name}, method: POST, url: 'https://shop.test:{port}/'}}");
    let steps = format!("[{}, {}]", step("a", usual.port), step("b", old.port));
    let result = probe(&format!(
        "hosts: {{shop.test: 127.0.0.1}}\ntimeout: 20s\nhttp: {{tls: {{{}}}, requests: {steps}}}",
        own.as_ca()
    ))
    .await;
    assert_reason(&result, Good);
    assert_eq!(usual.take_log(), ["connect", "POST"]);
    assert_eq!(old.take_log(), ["connect", "connect", "POST"]);
}

#[tokio::test]
async fn hangup_is_a_failure_unless_the_server_needs_openssl() {
    let own = device();
    for (ciphers, reason) in [(RSA_EXCHANGE, Good), ("ECDHE+AESGCM", TlsHandshake)] {
        let context = limited(&own, SslVersion::TLS1_2, ciphers).build();
        let count = Arc::new(AtomicUsize::new(0));
        let address = serve(move |mut tcp, _| {
            let (context, is_first) = (context.clone(), count.fetch_add(1, Ordering::SeqCst) == 0);
            async move {
                if is_first {
                    let _ = tcp.read(&mut [0; 4_096]).await;
                } else if let Some(mut stream) = accept(&context, tcp).await {
                    let _ = stream.read(&mut [0]).await;
                }
            }
        });
        let target = format!("shop.test:{}", address.await.port());
        assert_reason(&probe(&spec(&target, &format!("tls: {{{}}}", own.as_ca()))).await, reason);
    }
}

#[tokio::test]
async fn openssl_sends_the_name_the_protocols_and_the_client_certificate() {
    let (own, clients) = (device(), authority("clients").self_signed());
    let secrets = tempfile::tempdir().expect("a directory");
    let context = context_with(AddressPolicy::Anywhere, Some(secrets.path().to_owned()));
    let rare = Draft { key: curve(Nid::SECP521R1), ..leaf() };
    // In the second case, only the client's key needs OpenSSL.
    for (name, client, ciphers) in [("usual", leaf(), RSA_EXCHANGE), ("rare", rare, "DEFAULT")] {
        std::fs::write(secrets.path().join(name), client.signed_by(&clients).pem_with_key())
            .expect("a file");
        let mut settings = limited(&own, SslVersion::TLS1_2, ciphers);
        settings.cert_store_mut().add_cert(clients.x509.clone()).unwrap();
        settings.set_verify(SslVerifyMode::PEER | SslVerifyMode::FAIL_IF_NO_PEER_CERT);
        settings.set_servername_callback(|ssl, _| match ssl.servername(NameType::HOST_NAME) {
            Some("shop.test") => Ok(()),
            _ => Err(SniError::ALERT_FATAL),
        });
        settings.set_alpn_select_callback(|_, offered| {
            select_next_proto(b"\x08http/1.1", offered).ok_or(AlpnError::ALERT_FATAL)
        });
        let server = Server::start(settings).await;
        let tls = format!("tls: {{clientCertificate: {{secretRef: {name}}}, {}}}", own.as_ca());
        assert_reason(&probe_in(&context, &https(server.port, &tls)).await, Good);
        assert_reason(&server.get(&own.as_ca()).await, TlsHandshake);
    }
}

#[tokio::test]
async fn openssl_reports_a_stapled_response() {
    let root = authority("root").self_signed();
    let own = leaf().signed_by(&root);
    let chain = [&own, &root].map(|c| c.x509.to_der().unwrap().into());
    let sign = |bytes: &[u8]| {
        let digest = openssl::hash::MessageDigest::sha256();
        openssl::sign::Signer::new(digest, &root.key).unwrap().sign_oneshot_to_vec(bytes).unwrap()
    };
    let revoked = ocsp::der(0xa1, &[ocsp::der(0x18, &[b"20200101000000Z".to_vec()])]);
    for (status, reason) in [(ocsp::der(0x80, &[]), Good), (revoked, Reason::TlsRevoked)] {
        let staple = ocsp::response(&chain, &status, "20990101000000Z", &[], sign);
        let mut settings = settings(&[&own, &root]);
        limit(&mut settings, SslVersion::TLS1_2, "ECDHE+AES+SHA1");
        settings
            .set_status_callback(move |ssl| ssl.set_ocsp_status(&staple).map(|()| true))
            .unwrap();
        let tls = format!("requireStaple: true, {}", root.as_ca());
        assert_reason(&Server::start(settings).await.get(&tls).await, reason);
    }
}

#[tokio::test]
async fn starttls_is_repeated_for_openssl_and_both_libraries_send_close_notify() {
    let own = device();
    for ciphers in ["DEFAULT", RSA_EXCHANGE] {
        let context = limited(&own, SslVersion::TLS1_2, ciphers).build();
        let (ends, mut ended) = tokio::sync::mpsc::unbounded_channel();
        let address = serve(move |mut tcp, _| {
            let (context, ends) = (context.clone(), ends.clone());
            async move {
                tcp.write_all(b"+OK ready\r\n").await.unwrap();
                tcp.read_exact(&mut [0; 6]).await.unwrap();
                tcp.write_all(b"+OK go\r\n").await.unwrap();
                let Some(mut stream) = accept(&context, tcp).await else { return };
                // Without close_notify, OpenSSL reports an error.
                let mut said = String::new();
                let read = stream.read_to_string(&mut said).await;
                let _ = ends.send(read.map(|_| said).map_err(|e| e.to_string()));
            }
        });
        let target = format!("shop.test:{}", address.await.port());
        for kind in ["tls: {starttls: pop3, CA}", "tcp: {starttls: pop3, tls: {CA}}"] {
            assert_reason(&probe(&spec(&target, &kind.replace("CA", &own.as_ca()))).await, Good);
            assert_eq!(ended.recv().await, Some(Ok("QUIT\r\n".to_owned())), "{ciphers}, {kind}");
        }
    }
}

#[tokio::test]
async fn body_may_end_without_close_notify_unless_it_is_cut() {
    let own = device();
    let (whole, short) =
        ("HTTP/1.0 200 OK\r\n\r\nok", "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nok");
    let half_record: &[u8] = b"\x17\x03\x03\x00\x40half";
    for ciphers in ["DEFAULT", RSA_EXCHANGE] {
        for (answer, rest, is_good) in
            [(whole, &b""[..], true), (short, b"", false), (whole, half_record, false)]
        {
            let context = limited(&own, SslVersion::TLS1_2, ciphers).build();
            let address = serve(move |tcp, _| {
                let context = context.clone();
                async move {
                    let Some(mut stream) = accept(&context, tcp).await else { return };
                    read_request(&mut stream).await;
                    stream.write_all(answer.as_bytes()).await.unwrap();
                    stream.get_mut().write_all(rest).await.unwrap();
                }
            });
            let tls = format!("tls: {{{}}}", own.as_ca());
            let result = probe(&https(address.await.port(), &tls)).await;
            assert_eq!(result.reason == Good, is_good, "{ciphers}, {answer:?}, {rest:?}");
            let is_noted = fact(&result, "oddities").contains("tls-no-close-notify");
            assert_eq!(is_noted, rest.is_empty(), "{ciphers}, {answer:?}, {rest:?}");
        }
    }
}

#[tokio::test]
async fn websocket_grpc_and_dns_probes_change_to_openssl() {
    let own = device();
    let context = limited(&own, SslVersion::TLS1_2, RSA_EXCHANGE).build();
    // The server speaks none of the protocols, so the runs end after the handshake.
    let address = serve(move |tcp, _| {
        let context = context.clone();
        async move { drop(accept(&context, tcp).await) }
    });
    let port = address.await.port();
    for (target, kind) in [
        (format!("wss://shop.test:{port}/"), "websocket: {tls: {CA}}"),
        (format!("shop.test:{port}"), "grpc: {tls: {CA}}"),
        (format!("shop.test:{port}"), "dns: {name: a.test, transport: tls, tls: {CA}}"),
    ] {
        let result = probe(&spec(&target, &kind.replace("CA", &own.as_ca()))).await;
        assert_eq!(fact(&result, "tls.openssl"), "handshake", "{kind}: {result:?}");
    }
}
