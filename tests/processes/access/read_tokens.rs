//! Reading over HTTP and on the command line with a token.

use std::io::Read;
use std::os::unix::fs::PermissionsExt;

use probity_test_support::skip_without;

use super::cluster::{Secured, error_line, text};
use crate::harness::{self, Client, CommandOutput, wait_for};

fn bearer(token: &str) -> String {
    format!("authorization: Bearer {token}")
}

/// Returns the id part of a read token.
fn id_of(token: &str) -> &str {
    let id = token.split('.').next().and_then(|p| p.strip_prefix("probity-read-"));
    id.expect("an id")
}

#[test]
fn http_port_answers_known_clients_only() {
    if skip_without("curl") {
        return;
    }
    let cluster = Secured::start();
    let all = cluster.read_token("grafana", &[]);
    let shop = cluster.read_token("wall", &["--role=viewer:shop"]);

    assert_eq!(cluster.http("/healthz", &[]).0, 200);
    let (status, said) = cluster.http("/api/v1/status", &[]);
    assert_eq!(status, 401, "{said}");
    assert!(
        said.to_ascii_lowercase().contains("www-authenticate: bearer")
            && said.contains("a token is required"),
        "{said}"
    );
    assert_eq!(cluster.http("/", &[]).0, 401);
    assert_eq!(cluster.http("/api/v1/status", &["-H", "authorization: Bearer nonsense"]).0, 401);
    assert_eq!(cluster.http("/api/v1/status", &["-H", &bearer(&format!("{}x", all))]).0, 401);
    let (status, said) = cluster.http("/api/v1/status", &["-H", &bearer(&all)]);
    assert_eq!(status, 200, "{said}");
    let lower = said.to_ascii_lowercase();
    for header in [
        "x-content-type-options: nosniff",
        "x-frame-options: deny",
        "referrer-policy: no-referrer",
        "content-security-policy: default-src 'none'",
    ] {
        assert!(lower.contains(header), "{header}: {said}");
    }
    // A browser sends the token as a password. A client certificate works too.
    assert_eq!(cluster.http("/", &["-u", &format!("anybody:{all}")]).0, 200);
    let (crt, key) =
        (text(&cluster.path("tls/otto/tls.crt")), text(&cluster.path("tls/otto/tls.key")));
    assert_eq!(cluster.http("/api/v1/probes", &["--cert", &crt, "--key", &key]).0, 200);
    // Each token reads its own namespaces. Metrics name all of them, so they need a role for the
    // whole cluster.
    assert_eq!(cluster.http("/api/v1/probes?namespace=shop", &["-H", &bearer(&shop)]).0, 200);
    assert_eq!(cluster.http("/api/v1/probes?namespace=search", &["-H", &bearer(&shop)]).0, 403);
    assert_eq!(cluster.http("/metrics", &["-H", &bearer(&shop)]).0, 403);
    let (status, said) = cluster.http("/metrics", &["-H", &bearer(&all)]);
    assert_eq!(status, 200);
    assert!(said.contains("probity_connections "), "{said}");
    // A revoked token gives no access.
    assert_eq!(cluster.admin.run(&["ca", "revoke", id_of(&all)]).code, 0);
    let (status, said) = cluster.http("/api/v1/status", &["-H", &bearer(&all)]);
    assert!(status == 401 && said.contains("was revoked"), "{said}");
}

#[test]
fn http_port_only_reads_and_refuses_foreign_hosts() {
    if skip_without("curl") {
        return;
    }
    let cluster = Secured::start();
    let all = cluster.read_token("grafana", &[]);
    // The HTTP port accepts no method that writes, for any user.
    for method in ["POST", "PUT", "DELETE", "PATCH", "OPTIONS", "TRACE"] {
        assert_eq!(
            cluster.http("/api/v1/probes", &["-X", method, "-H", &bearer(&all)]).0,
            405,
            "{method}"
        );
    }
    // A foreign web page has made its host name resolve to this coordinator (DNS rebinding).
    assert_eq!(
        cluster.http("/api/v1/status", &["-H", "host: evil.example", "-H", &bearer(&all)]).0,
        421
    );
    assert_eq!(
        cluster.http("/api/v1/status", &["-H", "host: status.example.com", "-H", &bearer(&all)]).0,
        200
    );
    // Requests that are too large. The server may answer and reset the connection before it has
    // read everything, and then the answer is lost. So each request is retried until it gets 431.
    let huge = format!("x-big: {}", "a".repeat(60_000));
    let too_large = |args: &[&str]| {
        wait_for("431", || (cluster.http("/api/v1/status", args).0 == 431).then_some(()))
    };
    too_large(&["-H", &huge, "-H", &bearer(&all)]);
    let many: Vec<String> = (0..100).map(|i| format!("x-{i}: 1")).collect();
    let many: Vec<&str> = many.iter().flat_map(|h| ["-H", h.as_str()]).collect();
    too_large(&many);
}

#[test]
fn command_line_reads_with_a_token_of_its_context() {
    let cluster = Secured::start();
    let all = cluster.read_token("grafana", &[]);
    // The command line can read with a token, but not write.
    let client = cluster.client_without_certificate();
    let with_token = |args: &[&str]| -> CommandOutput {
        client.command(args).env("PROBITY_TOKEN", &all).output().expect("probity runs").into()
    };
    assert_eq!(with_token(&["status"]).code, 0);
    assert!(error_line(&with_token(&["halt"])).contains("grafana (viewer) may not do this"));

    // A context stores server, authority and token under one name.
    let home = cluster.path("home");
    let token_file = cluster.path("all");
    std::fs::write(&token_file, &all).expect("a file");
    let in_home = |args: &[&str]| -> CommandOutput {
        harness::probity(args).env("XDG_CONFIG_HOME", &home).output().expect("probity runs").into()
    };
    let (server, dir, file) =
        (cluster.grpc.as_str(), text(&cluster.path("bare")), text(&token_file));
    let added = in_home(&[
        "context",
        "add",
        "test",
        "--server",
        server,
        "--tls-dir",
        &dir,
        "-n",
        "shop",
        "--token-file",
        &file,
    ]);
    assert_eq!(added.code, 0, "{added:?}");
    assert_eq!(in_home(&["status"]).code, 0);
    let listed = in_home(&["context", "list"]);
    assert!(listed.out.contains("shop") && !listed.out.contains(&all), "{listed:?}");
    assert_eq!(in_home(&["context", "use", "nope"]).code, 2);
    assert_eq!(in_home(&["status", "--context", "nope"]).code, 2);
    let mode = std::fs::metadata(home.join("probity/contexts.yaml"))
        .expect("the file")
        .permissions()
        .mode();
    assert_eq!(mode & 0o777, 0o600);
}

/// A stream ends when its credential expires or is revoked.
#[test]
fn watch_ends_when_its_credential_expires_or_is_revoked() {
    let cluster = Secured::start();
    let watch = |client: &Client, token: Option<&str>| {
        let mut command = client.command(&["get", "probes", "-n", "shop", "-w"]);
        if let Some(token) = token {
            command.env("PROBITY_TOKEN", token);
        }
        command
            .stdout(std::process::Stdio::null())
            .stderr(std::process::Stdio::piped())
            .spawn()
            .expect("probity runs")
    };
    let ended = |mut watching: std::process::Child| {
        let code = wait_for("the watch to end", || watching.try_wait().expect("its state")).code();
        let mut err = String::new();
        watching.stderr.take().expect("piped").read_to_string(&mut err).expect("text");
        (code, err)
    };
    let revoked = cluster.read_token("wall", &["--role=viewer:shop"]);
    let brief = cluster.read_token("brief", &["--role=viewer:shop", "--valid=3s"]);
    let reader = cluster.client_without_certificate();
    let (by_revoked, by_brief, by_certificate) = (
        watch(&reader, Some(&revoked)),
        watch(&reader, Some(&brief)),
        watch(&cluster.client("otto"), None),
    );
    let (code, err) = ended(by_brief);
    assert!(code != Some(0) && err.contains("has expired"), "{code:?} {err}");
    assert_eq!(cluster.admin.run(&["ca", "revoke", id_of(&revoked)]).code, 0);
    let (code, err) = ended(by_revoked);
    assert!(code != Some(0) && err.contains("was revoked"), "{code:?} {err}");
    assert_eq!(cluster.admin.run(&["ca", "revoke", "otto"]).code, 0);
    let (code, err) = ended(by_certificate);
    assert!(code != Some(0), "{code:?} {err}");
}
