//! Tests the login at an OpenID identity provider, and what its tokens may do.

use std::sync::{Arc, Mutex};

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use probity_test_support::skip_without;
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair};
use serde_json::{Value, json};

use super::cluster::{Secured, error_line};
use crate::harness::{CommandOutput, Recorder, Response, wait_for};

const ACCESS_TOKEN: &str = "access-token-of-anna";

/// A fake OpenID identity provider. It serves discovery, has one signing key, and issues tokens.
struct Provider {
    issuer: String,
    key: EcdsaKeyPair,
    /// The ID token and the UserInfo of the next login.
    next: Arc<Mutex<(String, Value)>>,
}

impl Provider {
    fn start() -> Provider {
        let algorithm = &ECDSA_P256_SHA256_FIXED_SIGNING;
        let random = ring::rand::SystemRandom::new();
        let pkcs8 = EcdsaKeyPair::generate_pkcs8(algorithm, &random).expect("a key");
        let key = EcdsaKeyPair::from_pkcs8(algorithm, pkcs8.as_ref(), &random).expect("the key");
        let [x, y] =
            [1..33, 33..65].map(|at| URL_SAFE_NO_PAD.encode(&key.public_key().as_ref()[at]));
        let keys = json!({"keys": [{"kty": "EC", "crv": "P-256", "kid": "k", "x": x, "y": y}]});
        let next: Arc<Mutex<(String, Value)>> = Arc::default();
        let served = next.clone();
        let server = Recorder::answering(move |request| {
            let issuer = format!("http://{}", request.header("host"));
            let (token, info) = served.lock().expect("not poisoned").clone();
            let has_token = request.header("authorization") == format!("Bearer {ACCESS_TOKEN}");
            let body = match request.path.as_str() {
                "/keys" => keys.clone(),
                "/token" => json!({"id_token": token, "access_token": ACCESS_TOKEN}),
                "/userinfo" if has_token && !info.is_null() => info,
                "/userinfo" => return Response::new(401, ""),
                _ => json!({
                    "issuer": issuer,
                    "jwks_uri": format!("{issuer}/keys"),
                    "authorization_endpoint": format!("{issuer}/authorize"),
                    "token_endpoint": format!("{issuer}/token"),
                    "userinfo_endpoint": format!("{issuer}/userinfo"),
                }),
            };
            Response::new(200, &body.to_string())
        });
        Provider { issuer: format!("http://{}", server.address), key, next }
    }

    fn token(&self, group: &str) -> String {
        self.sign(json!({"groups": [group]}))
    }

    fn sign(&self, mut claims: Value) -> String {
        claims["iss"] = json!(self.issuer);
        claims["aud"] = json!("probity");
        claims["sub"] = json!("anna");
        claims["exp"] = json!(jiff::Timestamp::now().as_second() + 600);
        let message = format!(
            "{}.{}",
            URL_SAFE_NO_PAD.encode(r#"{"alg": "ES256", "kid": "k"}"#),
            URL_SAFE_NO_PAD.encode(claims.to_string())
        );
        let signature =
            self.key.sign(&ring::rand::SystemRandom::new(), message.as_bytes()).expect("signed");
        format!("{message}.{}", URL_SAFE_NO_PAD.encode(signature))
    }

    /// Starts a cluster in which `sre` in this claim makes a user a viewer.
    fn start_cluster(&self, claim: &str) -> Secured {
        Secured::start_with(&format!(
            "openid: {{issuer: \"{}\", audience: probity, login: {{}}, rolesClaim: {claim}, \
             roles: {{sre: [viewer]}}}}\n",
            self.issuer
        ))
    }

    /// Logs in as a browser does, and returns the response to the callback.
    fn log_in(&self, cluster: &Secured, mut claims: Value, info: Value) -> String {
        let (_, begun) = cluster.http("/login/openid", &[]);
        let parameter = |name: &str| {
            let (_, rest) = begun.split_once(&format!("&{name}=")).expect(name);
            rest.split('&').next().expect(name).to_owned()
        };
        claims["nonce"] = json!(parameter("nonce"));
        *self.next.lock().expect("not poisoned") = (self.sign(claims), info);
        let callback = format!("/login/callback?code=c&state={}", parameter("state"));
        cluster.http(&callback, &["-H", &cookie_header(&begun)]).1
    }
}

/// The header with which a browser returns the cookies of a response.
fn cookie_header(response: &str) -> String {
    let set = response.lines().filter_map(|line| line.strip_prefix("set-cookie: "));
    format!("cookie: {}", Vec::from_iter(set.filter_map(|line| line.split(';').next())).join("; "))
}

fn status_after(cluster: &Secured, login: &str) -> u32 {
    cluster.http("/api/v1/probes", &["-H", &cookie_header(login)]).0
}

#[test]
fn login_reads_missing_groups_from_userinfo() {
    if skip_without("curl") {
        return;
    }
    let provider = Provider::start();
    let cluster = provider.start_cluster("groups");
    let info = json!({"sub": "anna", "groups": ["sre"]});

    let login = provider.log_in(&cluster, json!({}), info.clone());

    assert_eq!(status_after(&cluster, &login), 200, "{login}");
    for (claims, info, error) in [
        (json!({"groups": []}), info, "is in no group"),
        (json!({}), json!({"sub": "bob", "groups": ["sre"]}), "UserInfo describes another user"),
        (json!({}), json!({"groups": ["sre"]}), "UserInfo describes another user"),
        (json!({}), json!({"sub": "anna"}), "UserInfo lacks it too"),
        (json!({}), Value::Null, "returned 401"),
        (json!({}), json!("x".repeat(300_000)), "has more than 262144 bytes"),
    ] {
        let login = provider.log_in(&cluster, claims, info);

        assert!(login.contains(error), "{error}: {login}");
        assert_eq!(status_after(&cluster, &login), 401, "{error}");
    }
}

#[test]
fn unverified_address_cannot_log_in() {
    if skip_without("curl") {
        return;
    }
    let provider = Provider::start();
    let cluster = provider.start_cluster("email");
    let address = |verified| json!({"sub": "anna", "email": "sre", "email_verified": verified});
    for (claims, info, status) in [
        (address(json!(true)), Value::Null, 200),
        (json!({}), address(json!(true)), 200),
        (address(json!(false)), address(json!(true)), 401),
        (json!({"email_verified": true}), address(json!("false")), 401),
        (json!({"email_verified": false}), address(Value::Null), 401),
    ] {
        let case = format!("{claims} and {info}");

        let login = provider.log_in(&cluster, claims, info);

        assert_eq!(status_after(&cluster, &login), status, "{case}");
        assert_eq!(login.contains("is not verified"), status == 401, "{case}: {login}");
    }
}

#[test]
fn cookies_do_not_grow_with_the_groups_and_end_with_their_signer() {
    if skip_without("curl") {
        return;
    }
    let provider = Provider::start();
    let cluster = provider.start_cluster("groups");
    let claims = |count: usize| {
        let groups = (0..count).map(|i| format!("{i:036}")).chain(["sre".to_owned()]);
        json!({"groups": Vec::from_iter(groups)})
    };
    let form = json!({"token": provider.sign(claims(200))}).to_string();
    let origin = format!("origin: https://127.0.0.1:{}", cluster.http);
    let post = ["-H", "content-type: application/json", "-H", &origin, "-d", &form];

    let logins = [
        provider.log_in(&cluster, claims(200), Value::Null),
        provider.log_in(&cluster, claims(1_000), Value::Null),
        cluster.http("/login", &post).1,
    ];

    for login in &logins {
        assert_eq!(status_after(&cluster, login), 200, "{login}");
        assert!(login.len() < 4_096, "nginx buffers only 4 KiB of headers: {login}");
    }
    let signer = probity_rpc::tls::TlsFiles::new(cluster.path("tls/c1")).own().expect("valid");
    assert_eq!(cluster.admin.run(&["ca", "revoke", &signer.serial]).code, 0);
    wait_for("the end of the session", || {
        (status_after(&cluster, &logins[0]) == 401).then_some(())
    });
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
