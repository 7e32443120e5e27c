//! Probity must warn the operator when an alert cannot notify anybody, for example because the
//! alert has no route. The warning must appear both before the alert fires and while it is firing.
//! These tests check that with real processes.

use std::net::SocketAddr;
use std::path::Path;

use crate::harness::{
    Client, Cluster, CommandOutput, Recorder, Response, free_ports, quick_slo, wait_for,
};

/// Starts a web server that answers each request with 404. Returns its address.
fn wrong_address() -> SocketAddr {
    Recorder::answering(|_| Response::new(404, "")).address
}

fn apply(client: &Client, dir: &Path, text: &str) -> CommandOutput {
    let file = dir.join("applied.yaml");
    std::fs::write(&file, text).expect("a file");
    client.run(&["apply", "-f", file.to_str().expect("a path")])
}

fn receiver(address: SocketAddr) -> String {
    format!(
        "apiVersion: probity/v1\nkind: Receiver\nmetadata: {{name: team}}\nspec: {{webhook: \
         {{url: \"http://{address}/\"}}}}\n"
    )
}

const ROUTE: &str = "---\napiVersion: probity/v1\nkind: Route\nmetadata: {name: all}\nspec: \
                     {receivers: [team]}\n";

#[test]
fn alert_that_reaches_nobody_is_named_until_a_receiver_accepts_it() {
    let dir = tempfile::tempdir().expect("a directory");
    let cluster = Cluster::start(dir.path(), 1);
    let _prober = cluster.prober("e1", "");
    let client = &cluster.client;
    let explain = || client.run(&["alert", "explain", "door/page"]);
    let probe = format!(
        "apiVersion: probity/v1\nkind: Probe\nmetadata: {{name: door}}\nspec: {{interval: 500ms, \
         timeout: 400ms, target: \"127.0.0.1:{}\", tcp: {{}}}}\n---\n",
        free_ports(1)[0]
    );

    // Without a route, three commands warn that the alerts cannot notify anybody.
    let applied = apply(client, dir.path(), &(probe + &quick_slo("default", "door", "door")));
    let silent = "alerts page, no-data of SLO door cannot notify anybody: namespace default has no \
                  Route";
    assert!(applied.code == 0 && applied.out.contains(silent), "{applied:?}");
    for command in [["status"].as_slice(), &["slo", "explain", "door"]] {
        let said = client.run(command);
        assert!(said.out.contains(silent), "{said:?}");
    }
    let explained = explain();
    assert!(explained.code == 1 && explained.out.contains("routes: none"), "{explained:?}");

    // The receiver answers 404. This is known as soon as an alert fires.
    let applied = apply(client, dir.path(), &(receiver(wrong_address()) + ROUTE));
    assert!(applied.code == 0 && !applied.out.contains("cannot notify"), "{applied:?}");
    let refused = wait_for("the refusal", || Some(explain()).filter(|said| said.code == 1));
    assert!(refused.out.contains("not accepted") && refused.out.contains("404"), "{refused:?}");
    let status = client.run(&["status"]);
    assert!(status.out.contains("receiver default/team cannot be notified"), "{status:?}");
    assert_eq!(status.out.matches("returned 404").count(), 1, "{status:?}");

    let pager = Recorder::start();
    client.apply(dir.path(), &receiver(pager.address));
    let accepted = wait_for("the notification", || Some(explain()).filter(|said| said.code == 0));
    assert!(accepted.out.starts_with("alert door/page notifies team"), "{accepted:?}");
    assert!(accepted.out.contains("200"), "{accepted:?}");
    assert!(!client.run(&["status"]).out.contains("cannot notify anybody"));

    let deleted = client.run(&["delete", "route", "all"]);
    assert!(deleted.code == 0 && deleted.out.contains(silent), "{deleted:?}");
}

/// Sets up a probe, a route and receivers with deliberate mistakes that would prevent
/// notifications. Checks that Probity reports these mistakes before any probe fails.
#[test]
fn broken_links_are_named_before_the_outage() {
    let dir = tempfile::tempdir().expect("a directory");
    let cluster = Cluster::start(dir.path(), 1);
    let _prober = cluster.prober("e1", "");
    let client = &cluster.client;
    let pager = Recorder::start();
    let webhook = |name: &str, url: String| {
        format!(
            "apiVersion: probity/v1\nkind: Receiver\nmetadata: {{name: {name}}}\nspec: {{webhook: \
             {{url: \"{url}\"}}}}\n---\n"
        )
    };
    let route = |name: &str, to: &str, wanted: &str| {
        format!(
            "apiVersion: probity/v1\nkind: Route\nmetadata: {{name: {name}}}\nspec: {{match: \
             {{{wanted}}}, receivers: [{to}]}}\n---\n"
        )
    };
    let closed = free_ports(1)[0];
    let applied = apply(
        client,
        dir.path(),
        &[
            webhook("good", format!("http://{}/", pager.address)),
            webhook("off", format!("http://127.0.0.1:{closed}/")),
            webhook("plain", format!("https://{}/", pager.address)),
            webhook("lost", format!("http://{}/", wrong_address())),
            route("all", "good, off, plain, lost", ""),
            route("typo", "good", "service: serch"),
            format!(
                "apiVersion: probity/v1\nkind: Probe\nmetadata: {{name: blind}}\nspec: {{interval: \
                 500ms, timeout: 400ms, target: \"http://{}/\", http: {{auth: {{bearer: \
                 {{secretRef: absent}}}}}}, alerts: [{{downFor: 5m}}]}}\n",
                pager.address
            ),
        ]
        .concat(),
    );
    assert!(applied.out.contains("receiver lost was never notified"), "{applied:?}");
    let tested = client.run(&["receiver", "test", "lost"]);
    assert_eq!(tested.code, 1, "{tested:?}");
    let silence = ["silence", "--match", "slo=door", "--for", "1h"];
    assert_eq!(client.run(&silence).code, 0);

    for problem in [
        format!("receiver default/off cannot be notified: cannot connect to 127.0.0.1:{closed}"),
        "receiver default/plain cannot be notified: the TLS handshake with 127.0.0.1".to_owned(),
        "receiver default/lost did not accept its last test".to_owned(),
        "route typo matches no alert: no alert of namespace default has `service: serch`"
            .to_owned(),
        "of probe blind cannot notify anybody: each run of the probe is missed (secret_missing)"
            .to_owned(),
        "muted     alerts of slo=door in default, by silence s-1".to_owned(),
    ] {
        wait_for(&problem, || client.run(&["status"]).out.contains(&problem).then_some(()));
    }
    let explained = client.run(&["alert", "explain", "blind/down"]);
    assert!(explained.code == 1 && explained.out.contains("secret_missing"), "{explained:?}");
}

#[test]
fn accepted_test_ends_the_warning_of_a_failed_connection() {
    let dir = tempfile::tempdir().expect("a directory");
    let cluster = Cluster::start(dir.path(), 1);
    let client = &cluster.client;
    // No other test uses this address, so the port stays free.
    let address = SocketAddr::from(([127, 0, 77, 1], free_ports(1)[0]));
    assert_eq!(apply(client, dir.path(), &receiver(address)).code, 0);
    let is_warned = || client.run(&["status"]).out.contains("cannot connect");
    wait_for("the warning", || is_warned().then_some(()));

    let _pager = Recorder::listen(&address.to_string(), None, |_| Response::new(200, ""));
    let tested = client.run(&["receiver", "test", "team"]);

    assert_eq!(tested.code, 0, "{tested:?}");
    wait_for("the end of the warning", || (!is_warned()).then_some(()));
}
