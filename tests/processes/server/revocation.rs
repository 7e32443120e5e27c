//! `ca revoke` with pasted tokens and unknown names.

use std::path::Path;

use probity_rpc::tls::TlsFiles;
use probity_rpc::v1::RevokeRequest;
use probity_rpc::v1::access_client::AccessClient;

use super::up::{Up, succeed};
use crate::harness::{Client, wait_for};

struct Token {
    id: String,
    text: String,
    secret: String,
}

fn create(up: &Up, command: &str) -> Token {
    let created = up.admin().json(&Vec::from_iter(command.split(' '))).expect("a token");
    let [id, text] = ["id", "token"].map(|key| created[key].as_str().expect(key).to_owned());
    let secret = text.split('.').nth(1).expect("a secret").to_owned();
    Token { id, text, secret }
}

fn is_revoked(up: &Up, token: &Token) -> bool {
    let list = up.admin().json(&["get", "tokens"]).expect("a list");
    let mut items = list["items"].as_array().expect("items").iter();
    items.any(|t| t["metadata"]["name"] == token.id && t["status"]["revokedAt"].is_string())
}

fn contains(path: &Path, text: &str) -> bool {
    if let Ok(entries) = std::fs::read_dir(path) {
        return entries.flatten().any(|entry| contains(&entry.path(), text));
    }
    String::from_utf8_lossy(&std::fs::read(path).unwrap_or_default()).contains(text)
}

#[track_caller]
fn assert_not_stored(up: &Up, token: &Token) {
    for kind in ["audit", "revocations", "events"] {
        let list = succeed(&up.admin(), &["get", kind, "-o", "json"]);
        assert!(!list.contains(&token.secret), "{list}");
    }
    assert!(contains(up.dir.path(), &token.id), "the search can read the Raft log");
    assert!(!contains(up.dir.path(), &token.secret), "a file has the secret of {}", token.id);
}

/// Sends the text unchanged, as another gRPC client can. Returns the kind, or the error.
#[tokio::main(flavor = "current_thread")]
async fn revoke_by_rpc(up: &Up, what: &str, kind: &str) -> String {
    probity_rpc::crypto::install();
    let request = RevokeRequest {
        what: what.to_owned(),
        kind: kind.to_owned(),
        reason: format!("leaked: {what}"),
        ..RevokeRequest::default()
    };
    let files = TlsFiles::new(up.path("data/tls/admin"));
    let channel = probity_rpc::client::channel(&up.admin().server, Some(&files));
    match AccessClient::new(channel.expect("valid")).revoke(request).await {
        Ok(reply) => reply.into_inner().kind,
        Err(status) => status.message().to_owned(),
    }
}

#[test]
fn pasted_token_of_each_kind_is_revoked_and_not_stored() {
    let up = Up::new();
    let _server = up.start(&["--login"]);
    for command in [
        "token create anna --role admin",
        "token create wall",
        "token create ci --role annotator",
        "ca token --prober edge",
    ] {
        let token = create(&up, command);

        let said = succeed(&up.admin(), &["ca", "revoke", &token.text, "--reason", &token.text]);

        assert_eq!(said, format!("token {} is revoked", token.id));
        assert!(is_revoked(&up, &token), "{command}");
        assert_not_stored(&up, &token);
    }
}

#[test]
fn server_revokes_the_token_that_a_client_sends_whole() {
    let up = Up::new();
    let _server = up.start(&["--login"]);
    for (form, kind) in [
        ("probity-read-<id>.<secret>", ""),
        ("Bearer probity-read-<id>.<secret>", "name"),
        ("<id>.<secret>x", "serial"),
        ("probity-read-t-00000000.<secret>", ""),
        ("<secret>", ""),
    ] {
        let token = create(&up, "token create wall");
        let what = form.replace("<id>", &token.id).replace("<secret>", &token.secret);

        assert_eq!(revoke_by_rpc(&up, &what, kind), "token", "{form}");

        assert!(is_revoked(&up, &token), "{form}");
        assert_not_stored(&up, &token);
    }
}

#[test]
fn unknown_or_ambiguous_token_is_an_error_and_not_stored() {
    let up = Up::new();
    let _server = up.start(&["--login"]);
    let token = create(&up, "token create wall");
    let unknown = format!("probity-read-t-00000000.{}x", token.secret);
    for what in [format!("{} {unknown}", token.text), unknown] {
        let said = up.admin().run(&["ca", "revoke", &what]);

        assert_eq!(said.code, 1, "{said:?}");
        for error in [said.err, revoke_by_rpc(&up, &what, "invitation")] {
            assert!(error.contains("nothing was revoked"), "{error}");
            assert!(!error.contains(&token.secret), "{error}");
        }
    }
    assert_not_stored(&up, &token);
}

#[test]
fn revocation_warns_about_unknown_names_and_remaining_access() {
    let up = Up::new();
    let _server = up.start(&["--login"]);
    let admin = up.admin();
    let wall = create(&up, "token create wall");
    let used = create(&up, "ca token --client otto=viewer");
    up.write("token", &used.text);
    succeed(&admin, &["ca", "enrol", "--token-file", &up.text("token"), "--dir", &up.text("otto")]);

    for (what, warning) in [
        ("oto", "check the spelling"),
        ("t-00000000", "check the spelling"),
        ("wall", ""),
        (used.id.as_str(), "`probity ca revoke otto`"),
        ("otto", ""),
    ] {
        let said = admin.run(&["ca", "revoke", what]);

        assert_eq!(said.code, 0, "{said:?}");
        assert!(said.err.contains(warning), "{what}: {said:?}");
        assert_eq!(said.err.is_empty(), warning.is_empty(), "{what}: {said:?}");
    }
    assert!(is_revoked(&up, &wall), "the token of a revoked name");
    assert!(succeed(&admin, &["get", "revocations"]).contains("oto"));
    succeed(&admin, &["ca", "revoke", "admin"]);
}

#[test]
fn mistyped_secret_is_an_error_and_not_stored() {
    let up = Up::new();
    let _server = up.start(&["--login"]);
    let Token { text, secret, .. } = create(&up, "token create wall");
    for what in
        [secret[..42].to_owned(), text.to_uppercase(), secret.to_uppercase(), secret.to_lowercase()]
    {
        let said = up.admin().run(&["ca", "revoke", "--", &what]);
        succeed(&up.admin(), &["ca", "revoke", "otto", &format!("--reason={what}")]);

        assert_eq!(said.code, 1, "{said:?}");
        for error in [said.err, revoke_by_rpc(&up, &what, "")] {
            assert!(error.contains("nothing was revoked"), "{error}");
        }
        assert!(!contains(up.dir.path(), &what), "{what}");
    }
}

#[test]
fn name_in_the_shape_of_a_secret_can_be_revoked() {
    let up = Up::new();
    let _server = up.start(&["--login"]);
    let known = "Prod-EU-West-Frankfurt-Host-20240101";
    create(&up, &format!("ca token --prober {known}"));

    succeed(&up.admin(), &["ca", "revoke", known]);
    succeed(&up.admin(), &["ca", "revoke", "--name", &format!("{known}-b")]);
}

#[test]
fn token_is_revoked_in_each_printed_form() {
    let up = Up::new();
    let _server = up.start(&["--login"]);
    for form in ["Token/<id>", "token/<id>", "token <id>", "<id>.[redacted]"] {
        let tokens = ["a", "b", "c"].map(|holder| create(&up, &format!("token create {holder}")));
        let [a, b, c] = tokens.each_ref().map(|token| form.replace("<id>", &token.id));

        let said = succeed(&up.admin(), &["ca", "revoke", &a]);
        succeed(&up.admin(), &["token", "revoke", &b]);
        revoke_by_rpc(&up, &c, "");

        assert_eq!(said, format!("token {} is revoked", tokens[0].id));
        assert_eq!(tokens.each_ref().map(|token| is_revoked(&up, token)), [true; 3], "{form}");
    }
}

#[test]
fn certificate_is_revoked_in_each_printed_form() {
    let up = Up::new();
    let _server = up.start(&["--login"]);
    let forms = ["serial=<HEX>", "certificate <hex> by way of c2", "Certificate/<name>"];
    for (i, form) in forms.into_iter().enumerate() {
        let name = format!("user-{i}");
        up.write("token", &create(&up, &format!("ca token --client {name}=viewer")).text);
        let enrol = ["ca", "enrol", "--token-file", &up.text("token"), "--dir", &up.text(&name)];
        succeed(&up.admin(), &enrol);
        let user = Client { tls_dir: Some(up.path(&name)), ..up.admin() };
        succeed(&user, &["get", "probes"]);
        let serial = TlsFiles::new(up.path(&name)).own().expect("a certificate").serial;
        let what = form.replace("<HEX>", &serial.to_uppercase()).replace("<hex>", &serial);

        let said = up.admin().run(&["ca", "revoke", &what.replace("<name>", &name)]);

        assert!(said.code == 0 && said.err.is_empty(), "{form}: {said:?}");
        wait_for(form, || user.run(&["get", "probes"]).err.contains("was revoked").then_some(()));
    }
}
