//! When `up` requires a login, and what each token may do. curl judges the certificates.

use std::process::Command;

use probity_rpc::enrol::{new_id, new_secret};
use probity_rpc::tls::TlsFiles;
use probity_rpc::v1::CreateTokenRequest;
use probity_rpc::v1::access_client::AccessClient;
use probity_test_support::{in_own_network, skip_without};

use super::up::{Up, good_runs, succeed};
use crate::harness::{Client, CommandOutput, answers_text, free_ports, wait_for};

/// The HTTP status, or 0 if there is no answer.
fn curl(up: &Up, url: &str, more: &[&str]) -> u16 {
    let mut curl = Command::new("curl");
    curl.args(["-so", "/dev/null", "--noproxy", "*", "-m", "60", "-w", "%{http_code}", url]);
    let said = CommandOutput::from(curl.args(more).current_dir(&up.dir).output().expect("curl"));
    said.out.parse().expect("a status")
}

#[test]
fn listening_beyond_loopback_needs_tls_and_a_login() {
    if skip_without("curl") {
        return;
    }
    in_own_network(|| {
        let up = Up::new();
        up.write("resources/a.yaml", &up.probe("web"));
        let _server = up.start(&["--listen", "0.0.0.0:8443"]);
        let token = succeed(&up.admin(), &["token", "create", "anna"]);

        let (url, ca) = ("https://127.0.0.1:8443/", "data/tls/ca.crt");
        assert_eq!(curl(&up, url, &["--cacert", ca]), 401);
        assert_eq!(curl(&up, url, &["--cacert", ca, "--oauth2-bearer", &token]), 200);
        assert_eq!(curl(&up, "http://127.0.0.1:8443/", &[]), 400);
        let stranger = Client { tls_dir: Some(up.path("data/tls")), ..up.admin() };
        assert!(stranger.run(&["get", "probes"]).err.contains("certificate is required"));
    });
}

#[test]
fn login_behind_a_proxy_stays_on_and_lost_certificates_return() {
    let up = Up::new();
    let page = |path| answers_text(up.http, path).expect("an answer");
    let mut server = up.start(&["--external-url", "https://probity.test/mon"]);
    assert!(page("/mon/api/v1/status").starts_with("HTTP/1.1 401"));
    assert!(page("/login").contains("data-post=\"/mon/login\""));
    assert_eq!(server.stop(), 0);
    up.write("data/tls/local-1/tls.key", "");
    up.write("resources/a.yaml", &up.probe("web"));

    let _server = up.start(&[]);

    assert!(page("/api/v1/status").starts_with("HTTP/1.1 401"));
    good_runs(&up.admin(), "web");
}

#[test]
fn up_says_when_it_needs_the_root_key_back() {
    let up = Up::new();
    assert_eq!(up.start(&["--login"]).stop(), 0);
    std::fs::remove_file(up.path("data/tls/ca.key")).expect("removed");

    let mut server = up.start(&["--external-url", "https://new.test"]);

    server.wait_for_line("not valid for new.test: put ca.key back into data/tls");
    let log = server.log();
    assert_eq!(log.matches("not valid for").count(), 1, "{log}");
    assert_eq!(server.stop(), 0);
    up.write("data/tls/local-1/tls.crt", "");
    let said = CommandOutput::from(up.command(&[]).output().expect("run"));
    assert!(said.code == 1 && said.err.contains("put ca.key back"), "{said:?}");
}

/// Stores a read token with the role operator, as the command of the earlier releases did.
#[tokio::main(flavor = "current_thread")]
async fn earlier_read_token(up: &Up) -> String {
    probity_rpc::crypto::install();
    let (id, (secret, hash)) = (new_id(), new_secret());
    let request = CreateTokenRequest {
        r#use: probity_proto::v1::TokenUse::Read.into(),
        name: "old".to_owned(),
        grants: vec!["operator".to_owned()],
        valid_us: 3_600_000_000,
        id: id.clone(),
        hash,
        ..Default::default()
    };
    let files = TlsFiles::new(up.path("data/tls/admin"));
    let channel = probity_rpc::client::channel(&up.admin().server, Some(&files));
    AccessClient::new(channel.expect("valid")).create_token(request).await.expect("a token");
    format!("probity-read-{id}.{secret}")
}

#[test]
fn only_login_tokens_have_the_rights_of_their_roles() {
    let up = Up::new();
    let _server = up.start(&["--login"]);
    up.write("a.yaml", &up.probe("web"));
    let apply = |token: &str, namespace: &str| {
        let holder = Client { tls_dir: Some(up.path("data/tls")), ..up.admin() };
        let mut command = holder.command(&["apply", "-f", &up.text("a.yaml"), "-n", namespace]);
        CommandOutput::from(command.env("PROBITY_TOKEN", token).output().expect("it runs"))
    };
    let old = earlier_read_token(&up);
    let read = up.admin().run(&["token", "create", "wall"]);
    let anna = succeed(&up.admin(), &["token", "create", "anna", "--role", "operator:shop"]);

    assert!(read.err.contains("for wall (viewer)"), "{read:?}");
    wait_for("anna's change", || (apply(&anna, "shop").code == 0).then_some(()));
    for token in [&anna, read.out.trim(), &old, &old.replace("-read-", "-login-")] {
        let said = apply(token, "default");
        assert!(said.err.contains("may not do this"), "{said:?}");
    }
    assert_eq!(succeed(&up.admin(), &["get", "tokens"]).matches("operator").count(), 1);
    succeed(&up.admin(), &["ca", "revoke", "anna"]);
    wait_for("the revocation", || apply(&anna, "shop").err.contains("revoked").then_some(()));
}

#[test]
fn own_certificate_is_read_again_and_the_status_page_is_public() {
    if skip_without("curl") {
        return;
    }
    let (up, public) = (Up::new(), free_ports(1)[0]);
    let renew = || {
        let made = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).expect("made");
        up.write("web.crt", &made.cert.pem());
        up.write("web.key", &made.signing_key.serialize_pem());
    };
    let config = format!(
        "httpCertificate: {{certFile: web.crt, keyFile: web.key}}\nstatusPage: {{title: Shop, \
         listen: '127.0.0.1:{public}', services: [{{name: Web, probes: [default/web]}}]}}"
    );
    up.write("up.yaml", &config);
    renew();
    let _server = up.start(&[]);
    let status = || curl(&up, &format!("https://127.0.0.1:{}/", up.http), &["--cacert", "web.crt"]);

    assert_eq!(status(), 401);
    renew();
    assert_eq!(status(), 401);
    up.write("web.key", "half written");
    assert_eq!(status(), 401);
    assert_eq!(curl(&up, &format!("http://127.0.0.1:{public}/"), &[]), 200);
}

#[test]
fn wrong_settings_are_refused_before_anything_is_written() {
    let up = Up::new();
    for (config, expected) in [
        ("\nexternalURL: x", "up.yaml:2:1"),
        ("externalUrl: http://probity.test", "expected https://"),
        ("initialMembers: {a: '127.0.0.1:1'}", "cluster create --join"),
        ("backups: {every: 1ms}", "backups.every"),
        ("{name: admin, httpNames: [probity.test]}", "choose another"),
    ] {
        up.write("up.yaml", config);
        let said = CommandOutput::from(up.command(&[]).output().expect("it runs"));
        assert!(said.code == 2 && said.err.contains(expected), "{config}: {said:?}");
        assert!(!up.path("data").exists(), "{config}");
    }
}
