//! Tests with identity providers that serve their keys on this host.

use std::sync::atomic::{AtomicUsize, Ordering};

use base64::Engine;
use base64::engine::general_purpose::{URL_SAFE, URL_SAFE_NO_PAD};
use probity_rpc::access::Grant;
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair};
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::token::{Key, TOKEN_BYTES_MAX, check_claims, split_token};
use super::*;

const NOW: i64 = 1_780_000_100;

fn config(issuer: &str) -> OpenIdConfig {
    let grants = |texts: &[&str]| texts.iter().map(|t| Grant::parse(t).expect("a grant")).collect();
    OpenIdConfig {
        issuer: issuer.to_owned(),
        audience: "probity".to_owned(),
        name_claim: "email".to_owned(),
        roles_claim: "groups".to_owned(),
        login: None,
        roles: [
            ("sre".to_owned(), grants(&["viewer"])),
            ("payments".to_owned(), grants(&["viewer:payments", "operator:payments"])),
        ]
        .into(),
    }
}

/// Checks that a token signed by a different JWT implementation is accepted. The token below is a
/// fixed sample. It cannot be signed again, because its private key was deleted.
#[test]
fn signature_of_another_implementation_is_accepted() {
    let jwk = json!({"kty": "RSA", "kid": "r1", "use": "sig", "alg": "RS256", "e": "AQAB", "n":
        "\
            qgegl-TsQ4q2k4_Uz4a7gV2mBF0Uo5-l-SMCUVF2WPigZpmnmqsU7_KCDHJd1EZC1lYhiPWDQbox5fHQW-9YZV\
            _puGYnc9e5iNhlfVBpUfGAuzMIMWZvhZz9PDYbcOO0qDEFGw3Li-ENlWSIozRJE5GKpfxREYJKUm2KPdtjXznC\
            8XItIvm0zsN7Keuzp8WJFTSsEjZFNx76d_z-4qSGTWmbXVLNPA8_IUz2roc46qDjt4cn-tj4wb7HwT9Xkz-ZT6\
            OrsCfjEkAFZ_XEN-V-boV58JEcigmZQ1BM58zcfqF3rjhJSFDrpkgmsJ6Vy_yXUWuWTL1hEi4OwiWy3UuoXw"});
    let token = "\
        eyJhbGciOiAiUlMyNTYiLCAia2lkIjogInIxIiwgInR5cCI6ICJKV1QifQ.eyJpc3MiOiAiaHR0cHM6Ly9pZC5leGF\
        tcGxlLmNvbSIsICJhdWQiOiBbIm90aGVyIiwgInByb2JpdHkiXSwgInN1YiI6ICJ1MSIsICJlbWFpbCI6ICJhbm5hQ\
        GV4YW1wbGUuY29tIiwgImdyb3VwcyI6IFsicGF5bWVudHMiLCAic3JlIl0sICJpYXQiOiAxNzgwMDAwMDAwLCAiZXh\
        wIjogMTc4MDAwMzYwMH0.X8Ij2LXvJsNoTDHZALBKmdk-GdLOtx5-ykSZV_0zld_dVJ0rTvg_8SysgVm4fNv-iFQ-D\
        rtgyz4EslWFvbf4sC8byokDBSJ7VjDj-s9ptS6fqj8JeDIXEJEALlgtjE7I4MhMuTepKmz9eC4Z6dh6na9Tf66SnYz\
        A1X3lCTIqNCwSfhahEMwJvY33MO3_CJDcKzJMAICTUlbakIN0sXm8GT1Gk1mihh5weuD_c1p3-3M73PPKvICARWJg2\
        Q5Hx-QbsjQilGHA49QptJODNmnEdqGJAEQ8tWXAi0NoFSNqow2GzxmCmaZLDO8GnNEmEhLRSkJx9cJ6M2nCEFOlNyE\
        JaQ";
    let (kid, key) = Key::read(&jwk).expect("a key");
    let parts = split_token(token).expect("a token");
    assert_eq!((kid.as_str(), parts.key_id.as_str(), key.algorithm()), ("r1", "r1", "RS256"));
    assert!(key.verifies(parts.message.as_bytes(), &parts.signature));
    assert!(!key.verifies(&parts.message.as_bytes()[1..], &parts.signature));
    let mut careless = jwk.clone();
    let modulus = URL_SAFE_NO_PAD.decode(jwk["n"].as_str().expect("a text")).expect("base64");
    careless["n"] = URL_SAFE.encode([&[0], &modulus[..]].concat()).into();
    assert_eq!(Key::read(&careless), Some((kid, key)), "with a zero byte and padding");
    let caller = check_claims(&config("https://id.example.com"), &parts.claims, NOW, String::new())
        .expect("known");
    assert_eq!(caller.described(), "anna@example.com (viewer, viewer:payments, operator:payments)");
}

/// A provider that serves its discovery document and keys over HTTP, and signs tokens.
struct Provider {
    issuer: String,
    key: EcdsaKeyPair,
    asked: std::sync::Arc<std::sync::atomic::AtomicUsize>,
}

impl Provider {
    async fn start() -> Provider {
        let random = SystemRandom::new();
        let pkcs8 =
            EcdsaKeyPair::generate_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, &random).expect("a key");
        let key =
            EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, pkcs8.as_ref(), &random)
                .expect("the key");
        let point = key.public_key().as_ref().to_vec();
        let part = |range: std::ops::Range<usize>| URL_SAFE_NO_PAD.encode(&point[range]);
        let (x, y) = (part(1..33), part(33..65));
        let jwks = json!({"keys": [
            {"kty": "oct", "kid": "symmetric", "k": "AAAA"},
            {"kty": "EC", "crv": "P-256", "kid": "e1", "use": "enc", "x": x, "y": y},
            {"kty": "EC", "crv": "P-256", "kid": "e1", "x": x, "y": y},
        ]});
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let issuer = format!("http://{}", listener.local_addr().expect("its address"));
        let asked: std::sync::Arc<std::sync::atomic::AtomicUsize> = Default::default();
        let (served_issuer, counted) = (issuer.clone(), asked.clone());
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                let mut buffer = vec![0; 4_096];
                let n = stream.read(&mut buffer).await.unwrap_or(0);
                let body = if buffer[..n].starts_with(b"GET /.well-known/openid-configuration ") {
                    json!({"issuer": served_issuer, "jwks_uri": format!("{served_issuer}/keys")})
                } else {
                    counted.fetch_add(1, std::sync::atomic::Ordering::SeqCst);
                    jwks.clone()
                };
                let body = body.to_string();
                let head = format!(
                    "HTTP/1.1 200 OK\r\ncontent-length: {}\r\nconnection: close\r\n\r\n",
                    body.len()
                );
                let _ = stream.write_all((head + &body).as_bytes()).await;
            }
        });
        Provider { issuer, key, asked }
    }

    fn token(&self, header: Value, claims: Value) -> String {
        let part = |v: &Value| URL_SAFE_NO_PAD.encode(v.to_string());
        let message = format!("{}.{}", part(&header), part(&claims));
        let signature = self.key.sign(&SystemRandom::new(), message.as_bytes()).expect("signed");
        format!("{message}.{}", URL_SAFE_NO_PAD.encode(signature))
    }
}

fn header() -> Value {
    json!({"alg": "ES256", "kid": "e1"})
}

fn claims(provider: &Provider) -> Value {
    json!({
        "iss": provider.issuer, "aud": "probity", "sub": "u1", "email": "anna@example.com",
        "groups": "payments", "exp": NOW + 60,
    })
}

/// A token in which one claim has a different value.
fn token_with(provider: &Provider, claim: &str, value: Value) -> String {
    let mut changed = claims(provider);
    changed[claim] = value;
    provider.token(header(), changed)
}

#[tokio::test]
async fn groups_of_a_user_decide_what_it_may_read() {
    probity_rpc::crypto::install();
    let provider = Provider::start().await;
    let openid = open_id(&provider.issuer);
    let check = async |token: &str| {
        openid.caller(token, NOW, "10.0.0.1:5".to_owned()).await.expect("a known user")
    };

    let anna = check(&provider.token(header(), claims(&provider))).await;
    assert_eq!(anna.described(), "anna@example.com (viewer:payments, operator:payments)");
    assert_eq!(anna.credential.to_string(), format!("openid {}", provider.issuer));
    let cleaner = check(&token_with(&provider, "groups", json!(["cleaning"]))).await;
    assert_eq!(cleaner.grants, [], "a group without a role");
    for groups in ["sre payments", "sre,payments", "Database sre"] {
        let user = check(&token_with(&provider, "groups", json!(groups))).await;
        assert_eq!(user.grants, [], "a word of {groups:?} is not the whole group");
    }
    assert_eq!(check(&token_with(&provider, "email", Value::Null)).await.name, "u1");
}

#[tokio::test]
async fn only_valid_tokens_of_the_provider_are_accepted() {
    probity_rpc::crypto::install();
    let provider = Provider::start().await;
    let openid = open_id(&provider.issuer);
    let with = |claim: &str, value: Value| token_with(&provider, claim, value);
    let with_header = |header: Value| provider.token(header, claims(&provider));

    let good = with_header(header());
    let (message, signature) = good.rsplit_once('.').expect("a signature");
    let forged = format!("{}.{signature}", message.replace('a', "b"));
    let unsigned = format!("{}.", message);
    for (token, why) in [
        (with("iss", json!("https://evil.example")), "the token was not issued by"),
        (with("aud", json!(["other"])), "is not for audience \"probity\""),
        (with("aud", Value::Null), "is not for audience \"probity\""),
        (with("exp", json!(NOW - 61)), "expired at 2026-"),
        (with("exp", Value::Null), "has no expiry time"),
        (with("nbf", json!(NOW + 120)), "not valid yet"),
        (with_header(json!({"alg": "none", "kid": "e1"})), "names algorithm \"none\""),
        (with_header(json!({"alg": "HS256", "kid": "e1"})), "names algorithm \"HS256\""),
        (with_header(json!({"alg": "RS256", "kid": "e1"})), "names algorithm \"RS256\""),
        (with_header(json!({"alg": "ES256", "kid": "e1", "crit": ["x"]})), "is not a signed JWT"),
        (with_header(json!({"alg": "ES256", "kid": "unknown"})), "has no key \"unknown\""),
        (with_header(json!({"alg": "ES256", "kid": "symmetric"})), "has no key \"symmetric\""),
        (forged, "the token"),
        (unsigned, "the token"),
        ("a.b.c".to_owned(), "is not a signed JWT"),
        ("x".repeat(TOKEN_BYTES_MAX + 1), "is not a signed JWT"),
    ] {
        let error = openid.caller(&token, NOW, String::new()).await.expect_err(why);
        assert!(error.contains(why), "{error:?} does not contain {why:?}");
    }
    assert_eq!(provider.asked.load(Ordering::SeqCst), 1, "unknown key ids cause no further fetch");
}

#[tokio::test]
async fn token_is_rejected_if_its_provider_is_unreachable() {
    probity_rpc::crypto::install();
    let provider = Provider::start().await;
    let token = provider.token(json!({"alg": "ES256", "kid": "e1"}), json!({"iss": "x"}));
    let gone = open_id("http://127.0.0.1:1");
    let error = gone.caller(&token, NOW, String::new()).await.expect_err("no provider");
    assert!(error.contains("cannot fetch the keys of http://127.0.0.1:1"), "{error}");
}

/// A provider whose key document never ends: it sends `part` again and again. Returns the
/// issuer and the number of requests for the keys.
async fn endless_provider(part: Vec<u8>) -> (String, Arc<AtomicUsize>) {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let issuer = format!("http://{}", listener.local_addr().expect("its address"));
    let (served, asked) = (issuer.clone(), Arc::new(AtomicUsize::new(0)));
    let counted = asked.clone();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let (served, counted, part) = (served.clone(), counted.clone(), part.clone());
            tokio::spawn(async move {
                let mut buffer = vec![0; 4_096];
                let n = stream.read(&mut buffer).await.unwrap_or(0);
                if buffer[..n].starts_with(b"GET /.well-known/openid-configuration ") {
                    let body =
                        json!({"issuer": served, "jwks_uri": format!("{served}/keys")}).to_string();
                    let head = format!("HTTP/1.0 200 OK\r\ncontent-length: {}\r\n\r\n", body.len());
                    let _ = stream.write_all((head + &body).as_bytes()).await;
                    return;
                }
                counted.fetch_add(1, Ordering::SeqCst);
                let _ = stream.write_all(b"HTTP/1.0 200 OK\r\n\r\n").await;
                while stream.write_all(&part).await.is_ok() {
                    tokio::time::sleep(Duration::from_millis(1)).await;
                }
            });
        }
    });
    (issuer, asked)
}

#[tokio::test]
async fn endless_key_documents_are_given_up() {
    probity_rpc::crypto::install();
    let signer = Provider::start().await;
    let token = signer.token(json!({"alg": "ES256", "kid": "e1"}), json!({}));
    let size = format!("more than {DOCUMENT_BYTES_MAX} bytes");
    for (part, why) in [(vec![b' '; 64 << 10], size.as_str()), (vec![b' '], "timed out")] {
        let (issuer, _) = endless_provider(part).await;
        let openid = open_id(&issuer);
        let error = openid.caller(&token, NOW, String::new()).await.expect_err("no keys");
        assert!(error.contains(why), "{error:?} does not contain {why:?}");
    }
}

#[tokio::test]
async fn callers_that_disconnect_cause_one_request_to_the_provider() {
    probity_rpc::crypto::install();
    let signer = Provider::start().await;
    let token = signer.token(json!({"alg": "ES256", "kid": "e1"}), json!({}));
    let (issuer, asked) = endless_provider(vec![b' ']).await;
    let openid = open_id(&issuer);
    for _ in 0..10 {
        let caller = openid.caller(&token, NOW, String::new());
        let waited = tokio::time::timeout(Duration::from_millis(100), caller).await;
        assert!(waited.is_err(), "the caller goes away before the answer");
    }
    assert_eq!(asked.load(Ordering::SeqCst), 1);
}

#[test]
fn groups_can_be_in_a_nested_claim() {
    let claims = json!({
        "iss": "https://a.test", "aud": "probity", "sub": "u1", "exp": NOW,
        "realm_access": {"roles": ["sre"]},
        "resource_access": {"probity.example.com": {"roles": ["sre"]}},
        "https://example.com/groups": ["sre"],
    });
    for (path, grants) in [
        ("realm_access.roles", 1),
        ("resource_access.probity.example.com.roles", 1),
        ("https://example.com/groups", 1),
        ("realm_access", 0),
        ("realm_access.roles.sre", 0),
    ] {
        let config = OpenIdConfig { roles_claim: path.to_owned(), ..config("https://a.test") };
        let caller = check_claims(&config, &claims, NOW, String::new()).expect("valid");
        assert_eq!(caller.grants.len(), grants, "{path}");
    }
}

#[test]
fn unverified_address_gets_no_role_in_a_token_or_its_session() {
    let mut config = config("https://a.test");
    config.roles_claim = "email".to_owned();
    for (verified, grants) in [
        (json!(true), 1),
        (json!("true"), 1),
        (Value::Null, 1),
        (json!(false), 0),
        (json!("false"), 0),
    ] {
        let claims = json!({
            "iss": "https://a.test", "aud": "probity", "sub": "u1", "exp": NOW,
            "email": "sre", "email_verified": verified,
        });
        for claims in [reduce_claims(&config, &claims), claims] {
            let caller = check_claims(&config, &claims, NOW, String::new()).expect("valid");
            assert_eq!(caller.grants.len(), grants, "{claims}");
        }
    }
}

#[test]
fn session_keeps_only_the_groups_that_add_a_role() {
    let mut config = config("https://a.test");
    config.roles_claim = "realm.roles".to_owned();
    config.roles.insert("ops".to_owned(), config.roles["sre"].clone());
    let claims = json!({
        "iss": "https://a.test", "aud": ["probity"], "sub": "u1", "exp": NOW, "email": "anna",
        "email_verified": false, "realm": {"roles": ["cleaning", "sre", "ops", "payments"]},
    });

    let reduced = reduce_claims(&config, &claims);

    assert_eq!(reduced["realm.roles"], json!(["sre", "payments"]));
    let check = |claims, now_s| {
        check_claims(&config, claims, now_s, String::new()).map(|caller| caller.described())
    };
    assert_eq!(check(&reduced, NOW), check(&claims, NOW));
    assert!(check(&reduced, NOW + 61).is_err_and(|why| why.contains("expired")));
}

#[test]
fn only_a_client_without_a_secret_names_itself_in_the_body() {
    let attempt = Attempt::new("https://a.test/login/callback".to_owned());
    assert!(attempt.token_request(Some("probity"), "c").contains("&client_id=probity"));
    assert!(!attempt.token_request(None, "c").contains("client_id"));
}

#[tokio::test]
async fn refusal_has_the_explanation_of_the_provider_without_the_secret() {
    probity_rpc::crypto::install();
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let url = format!("http://{}/token", listener.local_addr().expect("its address"));
    let body = json!({"error": "invalid_client", "error_description": "K9vTq2LmXw81 has expired"});
    let refuse = move || async move { (reqwest::StatusCode::BAD_REQUEST, body.to_string()) };
    tokio::spawn(async move { axum::serve(listener, axum::Router::new().fallback(refuse)).await });
    let hidden = Redactor::default();
    hidden.add("K9vTq2LmXw81");
    let client = reqwest::Client::builder().no_proxy().build().expect("a client");

    let error = read_json(&url, client.post(&url), &hidden).await.expect_err("a refusal");

    assert!(error.to_string().contains("returned 400 Bad Request (invalid_client: "), "{error}");
    assert!(
        error.to_string().ends_with(" has expired)") && !error.to_string().contains("K9vTq2"),
        "{error}"
    );
}

fn open_id(issuer: &str) -> Arc<OpenId> {
    let egress = crate::egress::Policy(Default::default()).into();
    Arc::new(OpenId::new(config(issuer), &egress).expect("a client"))
}
