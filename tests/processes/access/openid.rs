//! Tests what a token from an OpenID identity provider may do.

use probity_test_support::skip_without;

use super::cluster::{Secured, error_line};
use crate::harness::{CommandOutput, Recorder, Response};

/// A fake OpenID identity provider. It serves discovery, has one signing key, and issues tokens.
struct Provider {
    issuer: String,
    key: ring::signature::EcdsaKeyPair,
}

impl Provider {
    fn start() -> Provider {
        use base64::Engine;
        use base64::engine::general_purpose::URL_SAFE_NO_PAD;
        use ring::signature::KeyPair;
        let algorithm = &ring::signature::ECDSA_P256_SHA256_FIXED_SIGNING;
        let random = ring::rand::SystemRandom::new();
        let pkcs8 =
            ring::signature::EcdsaKeyPair::generate_pkcs8(algorithm, &random).expect("a key");
        let key = ring::signature::EcdsaKeyPair::from_pkcs8(algorithm, pkcs8.as_ref(), &random)
            .expect("the key");
        let part = |range: std::ops::Range<usize>| {
            URL_SAFE_NO_PAD.encode(&key.public_key().as_ref()[range])
        };
        let keys = format!(
            r#"{{"keys": [{{"kty": "EC", "crv": "P-256", "kid": "k", "x": "{}", "y": "{}"}}]}}"#,
            part(1..33),
            part(33..65)
        );
        let server = Recorder::answering(move |request| {
            let issuer = format!("http://{}", request.header("host"));
            let discovery = format!(r#"{{"issuer": "{issuer}", "jwks_uri": "{issuer}/keys"}}"#);
            Response::new(200, if request.path == "/keys" { &keys } else { &discovery })
        });
        Provider { issuer: format!("http://{}", server.address), key }
    }

    fn token(&self, group: &str) -> String {
        use base64::Engine;
        use base64::engine::general_purpose::URL_SAFE_NO_PAD;
        let end = std::time::SystemTime::now()
            .duration_since(std::time::UNIX_EPOCH)
            .expect("a time")
            .as_secs()
            + 600;
        let claims = format!(
            "{{\"iss\": \"{}\", \"aud\": \"probity\", \"sub\": \"anna\", \"exp\": {end}, \
             \"groups\": [\"{group}\"]}}",
            self.issuer
        );
        let message = format!(
            "{}.{}",
            URL_SAFE_NO_PAD.encode(r#"{"alg": "ES256", "kid": "k"}"#),
            URL_SAFE_NO_PAD.encode(claims)
        );
        let signature =
            self.key.sign(&ring::rand::SystemRandom::new(), message.as_bytes()).expect("signed");
        format!("{message}.{}", URL_SAFE_NO_PAD.encode(signature))
    }
}

#[test]
fn users_of_an_identity_provider_can_read() {
    if skip_without("curl") {
        return;
    }
    let (provider, stranger) = (Provider::start(), Provider::start());
    let openid = format!(
        "openid: {{issuer: \"{}\", audience: probity, roles: {{sre: [admin], shop: \
         [\"operator:shop\"]}}}}\n",
        provider.issuer
    );
    let cluster = Secured::start_with(&openid);
    let status = |token: &str, path: &str| {
        cluster.http(path, &["-H", &format!("authorization: Bearer {token}")]).0
    };
    assert_eq!(status(&provider.token("sre"), "/api/v1/status"), 200);
    assert_eq!(status(&provider.token("sre"), "/metrics"), 200);
    assert_eq!(
        status(&provider.token("sre"), "/api/v1/tokens"),
        403,
        "a token for reading works with any role"
    );
    assert_eq!(status(&provider.token("shop"), "/api/v1/probes?namespace=shop"), 200);
    assert_eq!(status(&provider.token("shop"), "/api/v1/probes?namespace=search"), 403);
    assert_eq!(status(&provider.token("cleaning"), "/api/v1/status"), 403);
    assert_eq!(status(&stranger.token("sre"), "/api/v1/status"), 401);
}

#[test]
fn login_starts_drills_but_sends_no_pages() {
    let provider = Provider::start();
    let cluster = Secured::start_with(&format!(
        "openid: {{issuer: \"{}\", audience: probity, login: {{}}, \
         roles: {{sre: [chaos], ops: [operator]}}}}\n",
        provider.issuer
    ));
    let probe = "{apiVersion: probity/v1, kind: Probe, metadata: {name: web}, \
        spec: {target: 'http://127.0.0.1:1/'}}";
    cluster.admin.apply(cluster.dir.path(), probe);
    let client = cluster.client_without_certificate();
    let run = |group: &str, line: &str| -> CommandOutput {
        let mut command = client.command(&line.split(' ').collect::<Vec<_>>());
        command.env("PROBITY_TOKEN", provider.token(group)).output().expect("probity runs").into()
    };

    for (group, line, refusal) in [
        ("sre", "drill web --deliver marked --yes", "an OpenID login may neither"),
        ("sre", "drill web --deliver chat --yes", "an OpenID login may neither"),
        ("sre", "drill web --every off", "an OpenID login may neither"),
        ("sre", "gameday observe web -- true", "may not do this"),
        ("ops", "drill web --quick --detach", "may not do this"),
    ] {
        let said = run(group, line);
        assert!(error_line(&said).contains(refusal), "{line}: {said:?}");
    }
    let started = run("sre", "drill web --quick --every 1d --detach");
    assert_eq!(started.code, 0, "{started:?}");
}
