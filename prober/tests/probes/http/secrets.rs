//! Secrets in requests. They are sent to allowed hosts only, and never reported.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use probity_prober::ProbeContext;
use probity_prober::kinds::ContextConfig;
use probity_prober::look;
use probity_prober::policy::AddressPolicy;
use probity_proto::v1::Reason;
use probity_resources::proposal::Subject;

use super::{empty_answer, ok_with, spec_expecting_body, start_echo_server, start_server};
use crate::common::*;

#[tokio::test]
async fn secrets_are_sent_but_never_reported() {
    let secrets = tempfile::tempdir().expect("a directory");
    for (name, value) in
        [("token", "t0p\n"), ("password", "pw"), ("body", "from the host"), ("bad", "a\u{1}b")]
    {
        std::fs::write(secrets.path().join(name), value).expect("a file");
    }
    let context = context_with(AddressPolicy::Anywhere, Some(secrets.path().to_owned()));
    let a = start_echo_server().await;
    let basic = STANDARD.encode("me:pw");
    for (spec, reason) in [
        (
            spec_expecting_body(
                a,
                "auth: {bearer: {secretRef: token}}",
                &["Authorization: Bearer t0p\r\n"],
            ),
            Reason::Good,
        ),
        (
            spec_expecting_body(
                a,
                "auth: {basic: {username: me, password: {secretRef: password}}}",
                &[&format!("Authorization: Basic {basic}\r\n")],
            ),
            Reason::Good,
        ),
        (
            spec_expecting_body(
                a,
                "bodyFile: {secretRef: body}",
                &["POST", "\r\n\r\nfrom the host"],
            ),
            Reason::Good,
        ),
        (spec_expecting_body(a, "auth: {bearer: {secretRef: none}}", &[]), Reason::SecretMissing),
        (spec_expecting_body(a, "auth: {bearer: {secretRef: bad}}", &[]), Reason::SecretMissing),
    ] {
        let result = probe_in(&context, &spec).await;
        assert_eq!(result.reason, reason, "{spec}\n{result:#?}");
        assert!(
            !format!("{result:?}").contains("t0p") && !result.message.contains("a\u{1}b"),
            "the result contains a secret: {result:?}"
        );
    }
}

/// A file beside a secret can list which namespaces may use the secret, and which hosts may receive
/// it. Without these limits, a user could apply a probe that sends the secret to the user's own
/// server.
#[tokio::test]
async fn secrets_are_sent_only_to_allowed_hosts_and_namespaces() {
    let secrets = tempfile::tempdir().expect("a directory");
    let write =
        |name: &str, text: &str| std::fs::write(secrets.path().join(name), text).expect("a file");
    for name in ["shop", "open", "away"] {
        write(name, "t0p");
    }
    let lists = "{namespaces: [shop], hosts: ['127.0.0.1', '*.shop.test']}";
    write("shop.allow", &format!("{lists}\n#!route 127.0.0.1 plaintext"));
    write("away.allow", "{hosts: [hooks.shop.test]}");
    let context = context_with(AddressPolicy::Anywhere, Some(secrets.path().to_owned()));
    let a = start_echo_server().await;
    let ways = |name: &str| {
        [
            spec_expecting_body(
                a,
                &format!("auth: {{bearer: {{secretRef: {name}}}}}"),
                &["Authorization: Bearer t0p\r\n"],
            ),
            spec_expecting_body(
                a,
                &format!("auth: {{basic: {{username: me, password: {{secretRef: {name}}}}}}}"),
                &["Authorization: Basic"],
            ),
            spec_expecting_body(a, &format!("bodyFile: {{secretRef: {name}}}"), &["t0p"]),
        ]
    };
    for (name, namespace, rejection) in [
        ("shop", "shop", ""),
        ("shop", "search", "may not be used in this namespace"),
        ("open", "search", ""),
        ("away", "shop", "may not be sent to this host"),
    ] {
        for spec in ways(name) {
            let result = probe_of(&context, namespace, &spec).await;
            assert_eq!(
                result.reason,
                if rejection.is_empty() { Reason::Good } else { Reason::SecretMissing },
                "{name} {namespace}\n{result:#?}"
            );
            assert!(result.message.contains(rejection), "{result:#?}");
        }
    }
    let context = ContextConfig {
        address_policy: AddressPolicy::Anywhere,
        secrets_dir: Some(secrets.path().to_owned()),
        secrets_need_allow: true,
        ..Default::default()
    };
    let strict = ProbeContext::new(context);
    for (name, reason) in [("shop", Reason::Good), ("open", Reason::SecretMissing)] {
        let result = probe_of(&strict, "shop", &ways(name)[0]).await;
        assert_eq!(result.reason, reason, "{result:#?}");
    }
}

/// A request body that comes from a secret is sent only to the host of the original URL, just like
/// credentials.
#[tokio::test]
async fn secret_body_is_not_sent_to_another_host_after_a_redirect() {
    let secrets = tempfile::tempdir().expect("a directory");
    std::fs::write(secrets.path().join("body"), "from the host").expect("a file");
    let context = context_with(AddressPolicy::Anywhere, Some(secrets.path().to_owned()));
    let other = start_echo_server().await;
    let a = start_server(move |request| match request.split(' ').nth(1).unwrap_or_default() {
        "/here" => empty_answer("307 Temporary Redirect", "location: /echo\r\n"),
        "/away" => {
            empty_answer("307 Temporary Redirect", &format!("location: http://{other}/echo\r\n"))
        }
        _ => ok_with(request.as_bytes(), ""),
    })
    .await;
    for (path, expected) in [("here", "contains"), ("away", "notContains")] {
        let spec = format!(
            "http:\n  url: http://{a}/{path}\n  method: POST\n  bodyFile: {{secretRef: body}}\n  \
             followRedirects: 1\n  expect: {{body: [{{contains: POST /echo}}, {{{expected}: from \
             the host}}]}}"
        );
        assert_reason(&probe_in(&context, &spec).await, Reason::Good);
    }
}

#[tokio::test]
async fn oauth2_tokens_are_cached_and_replaced_when_rejected() {
    let secrets = tempfile::tempdir().expect("a directory");
    std::fs::write(secrets.path().join("client"), "s e").expect("a file");
    let context = context_with(AddressPolicy::Anywhere, Some(secrets.path().to_owned()));
    let issued_tokens = Arc::new(AtomicUsize::new(0));
    let count = issued_tokens.clone();
    let issuer = start_server(move |request| {
        let basic = STANDARD.encode("me%40x:s+e");
        let fine = request.contains(&format!("Authorization: Basic {basic}"))
            && request.ends_with("grant_type=client_credentials&scope=a+b&audience=shop");
        if !fine {
            return empty_answer("401 Unauthorized", "");
        }
        let n = count.fetch_add(1, Ordering::SeqCst);
        ok_with(
            format!(
                r#"{{"access_token": "tok-{n}", "token_type": "Bearer", "expires_in":"3600"}}"#
            )
            .as_bytes(),
            "",
        )
    })
    .await;
    // The server rejects the first token from its third use on.
    let used = Arc::new(AtomicUsize::new(0));
    let target = start_server(move |request| {
        let first = request.contains("Authorization: Bearer tok-0\r\n");
        let revoked = first && used.fetch_add(1, Ordering::SeqCst) >= 2;
        if revoked || !request.contains("Authorization: Bearer tok-") {
            empty_answer("401 Unauthorized", "")
        } else {
            ok_with(b"fine", "")
        }
    })
    .await;
    let spec = |issuer: &str, id: &str| {
        format!(
            "timeout: 2s\nhttp:\n  url: http://{target}/\n  auth:\n    oauth2: {{tokenUrl: \
             '{issuer}', clientId: {id}, clientSecret: {{secretRef: client}}, scopes: [a, b], \
             parameters: {{audience: shop}}}}\n"
        )
    };
    let good = spec(&format!("http://{issuer}/token"), "me@x");
    let mut reasons = Vec::new();
    for _ in 0..5 {
        let result = probe_in(&context, &good).await;
        assert!(!format!("{result:?}").contains("tok-"), "the result contains a token");
        reasons.push((result.reason, phase_names(&result.phases).contains(&"auth")));
    }
    use Reason::Good;
    assert_eq!(reasons, [(Good, true), (Good, false), (Good, true), (Good, false), (Good, false)]);
    assert_eq!(issued_tokens.load(Ordering::SeqCst), 2);
    let refused = probe_in(&context, &spec(&format!("http://{issuer}/token"), "you")).await;
    assert_reason(&refused, Reason::AuthError);
    assert_eq!(refused.message, format!("no token from http://{issuer}/token: status 401"));
    let nobody = closed_port().await;
    assert_reason(
        &probe_in(&context, &spec(&format!("http://{nobody}/"), "me@x")).await,
        Reason::AuthError,
    );
    let nonsense = start_server(|_| ok_with(b"<html>", "")).await;
    assert_reason(
        &probe_in(&context, &spec(&format!("http://{nonsense}/"), "me@x")).await,
        Reason::AuthError,
    );
}

#[tokio::test]
async fn token_server_may_want_credentials_in_the_body_and_answer_with_a_form() {
    let secrets = tempfile::tempdir().expect("a directory");
    std::fs::write(secrets.path().join("client"), "s e").expect("a file");
    let context = context_with(AddressPolicy::Anywhere, Some(secrets.path().to_owned()));
    let server = start_server(|request| {
        if request.ends_with("&client_id=me&client_secret=s+e") {
            ok_with(b"access_token=t%2B1&token_type=BearerToken&expires_in=60", "")
        } else if request.contains("Authorization: Bearer t+1\r\n") {
            ok_with(b"fine", "")
        } else {
            empty_answer("401 Unauthorized", "")
        }
    })
    .await;
    let spec = format!(
        "http:\n  url: http://{server}/\n  auth:\n    oauth2: {{tokenUrl: 'http://{server}/token', \
         clientId: me, clientSecret: {{secretRef: client}}}}"
    );
    assert_reason(&probe_in(&context, &spec).await, Reason::Good);
}

#[tokio::test]
async fn new_probe_with_a_token_follows_no_redirect() {
    let secrets = tempfile::tempdir().expect("a directory");
    std::fs::write(secrets.path().join("token"), "t0p").expect("a file");
    let context = context_with(AddressPolicy::Anywhere, Some(secrets.path().to_owned()));
    for denial in ["401 Unauthorized", "302 Found"] {
        let server = start_server(move |request| {
            if request.starts_with("GET /page") {
                ok_with(b"ok", "")
            } else if request.contains("Bearer t0p") {
                empty_answer("302 Found", "location: /page\r\n")
            } else {
                empty_answer(denial, "location: /page?login\r\n")
            }
        })
        .await;
        let fields = serde_json::json!({"http": {"auth": {"bearer": {"secretRef": "token"}}}});
        let typed = Subject::parse(&format!("http://{server}/")).expect("a target");
        let typed = typed.with_fields(fields).expect("valid fields");

        let (_, samples) = look(&context, "", &typed).await;

        assert!(samples[0].failure.is_some(), "{denial}: {samples:?}");
    }
}
