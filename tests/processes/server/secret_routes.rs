//! The `.allow` files of `add` decide who receives a secret, and the commands say what they lack.

use probity_test_support::Recorder;

use super::editing::{read, run_line, start_plain};
use super::up::Up;
use crate::harness::wait_for;

pub(super) const KEY: &str = "k3y-0123456789";

pub(super) fn document(kind: &str, name: &str, spec: &str) -> String {
    let version = if kind == "DataSource" { "openslo/v1" } else { "probity/v1" };
    format!("---\napiVersion: {version}\nkind: {kind}\nmetadata: {{name: {name}}}\nspec: {spec}\n")
}

/// A probe that sends the secret `api-x-key`. `more` has additional fields of `http`.
fn probe(name: &str, site: &Recorder, more: &str) -> String {
    let key = "headers: {X-Key: {secretRef: api-x-key}}";
    let spec =
        format!("{{interval: 1s, http: {{url: 'http://{}/', {key}, {more}}}}}", site.address);
    document("Probe", name, &spec)
}

fn proxy(server: &Recorder) -> String {
    format!("proxy: {{url: 'http://{}'}}", server.address)
}

fn append(up: &Up, file: &str, lines: &[&str]) {
    up.write(file, &format!("{}\n{}\n", read(up, file), lines.join("\n")));
}

/// The texts that a message quotes.
fn quoted(message: &str) -> Vec<&str> {
    message.split('`').skip(1).step_by(2).collect()
}

#[test]
fn secrets_of_add_keep_their_namespace_and_route() {
    let (up, site, other) = (Up::new(), Recorder::start(), Recorder::start());
    let _server = start_plain(&up);
    let url = format!("http://{}", site.address);
    run_line(&up, &format!("add {url} --name api -H X-Key:{KEY} --notify {url}/hook"), 0);
    let hook = format!("{{webhook: {{url: {{secretRef: notify-url}}, {}}}}}", proxy(&other));
    up.write(
        "far.yaml",
        &(probe("far", &site, &proxy(&other)) + &document("Receiver", "far", &hook)),
    );

    let foreign = run_line(&up, "apply -n shop -f far.yaml", 0);
    let own = run_line(&up, "apply -f far.yaml", 0);

    assert_eq!(foreign.matches("add `shop` to `namespaces`").count(), 2, "{foreign}");
    let line = format!("#!route {} plaintext proxy=http://{}", site.address, other.address);
    assert_eq!(own.matches(&format!("add the line `{line}`")).count(), 2, "{own}");
    assert!(run_line(&up, "receiver test far", 1).contains(&line));
    wait_for("a missed run", || {
        run_line(&up, "describe probe far", 0).contains(&line).then_some(())
    });
    assert_eq!(other.requests().len(), 0);

    append(&up, "data/secrets/api-x-key.allow", &[&line]);

    wait_for("a run", || other.requests().into_iter().find(|got| got.header("x-key") == KEY));
}

#[test]
fn coordinator_sends_no_secret_by_another_route() {
    let (up, site) = (Up::new(), Recorder::start());
    let _server = start_plain(&up);
    up.write("data/secrets/key", KEY);
    up.write("data/secrets/key.allow", "hosts: [127.0.0.1]\n#!route 127.0.0.1");
    let source = "{type: Prometheus, connectionDetails: {url: 'http://@', auth: {bearer: KEY}}}";
    let mail = "{email: {server: '@', tls: none, from: a@a.test, to: [b@a.test], auth: {basic: \
                {username: a, password: KEY}}}}";
    let inventory = "{targets: {httpSD: {url: 'http://@', auth: {bearer: KEY}}}, tcp: {}}";
    let all = [
        document("DataSource", "metrics", source),
        document("Receiver", "mail", mail),
        document("Receiver", "pager", "{pagerduty: {url: 'http://@', routingKey: KEY}}"),
        document("Probe", "found", inventory),
    ];
    let text = all.concat().replace("@'", &format!("{}'", site.address));
    up.write("all.yaml", &text.replace("KEY", "{secretRef: key}"));
    let line = format!("add the line `#!route {} plaintext`", site.address);

    let reviewed = run_line(&up, "diff -f all.yaml -o json", 1);
    run_line(&up, "apply -f all.yaml", 0);

    for subject in ["DataSource metrics", "Receiver mail", "Receiver pager", "Probe found"] {
        assert!(reviewed.contains(&format!("{subject}: secret ")), "{subject}: {reviewed}");
    }
    for receiver in ["mail", "pager"] {
        let said = run_line(&up, &format!("receiver test {receiver}"), 1);
        assert!(said.contains(&line), "{said}");
    }
    wait_for("a failed discovery", || {
        run_line(&up, "describe probe found", 0).contains(&line).then_some(())
    });
    assert_eq!(site.requests().len(), 0);
}

#[test]
fn hosts_without_a_route_permit_only_direct_tls() {
    let (up, site) = (Up::new(), Recorder::start());
    let _server = start_plain(&up);
    up.write("data/secrets/api-x-key", KEY);
    up.write("data/secrets/api-x-key.allow", "hosts: [127.0.0.1]");
    up.write("api.yaml", &probe("api", &site, ""));

    let applied = run_line(&up, "apply -f api.yaml", 0);

    let lines = quoted(applied.lines().find(|line| line.contains("#!route")).expect(&applied));
    let plain = format!("#!route {} plaintext", site.address);
    assert_eq!(lines, [&plain, "#!route 127.0.0.1"]);
    wait_for("a missed run", || {
        run_line(&up, "describe probe api", 0).contains(&plain).then_some(())
    });
    assert_eq!(site.requests().len(), 0);

    append(&up, "data/secrets/api-x-key.allow", &lines);

    wait_for("a run", || site.requests().into_iter().find(|got| got.header("x-key") == KEY));
}

#[test]
fn add_keeps_the_file_of_an_earlier_route() {
    let (up, site, other) = (Up::new(), Recorder::start(), Recorder::start());
    let add = format!("add http://{} --name api -H X-Key:{KEY} --secrets-dir keys", site.address);
    run_line(&up, &add, 0);
    let first = read(&up, "keys/api-x-key.allow");
    std::fs::remove_file(up.path("monitoring/api.yaml")).expect("a file");

    run_line(&up, &format!("{add} -x http://{}", other.address), 0);

    assert_eq!(read(&up, "keys/api-x-key.allow"), first);
    assert!(read(&up, "keys/api-x-key-2.allow").contains(" proxy="));
}
