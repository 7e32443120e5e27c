//! Plants credentials in resources and in responses, and searches each output for them.
//!
//! Each planted value begins with `PLANTED`. Only the definitions and the requests to the target
//! may contain that word.

use std::path::Path;

use serde_json::{Value, json};

use crate::harness::collector::Collector;
use crate::harness::{Cluster, Recorder, Response, answers_text, wait_for};

const PLANTED: &str = "Planted";

fn document(kind: &str, name: &str, spec: Value) -> String {
    let metadata = json!({"name": name});
    let all = json!({"apiVersion": "probity/v1", "kind": kind, "metadata": metadata, "spec": spec});
    format!("{all}\n---\n")
}

/// Probes that have a credential in each place that a request sends. `round` changes all values.
fn probes(site: &Recorder, round: u32) -> String {
    let value = |place: &str| format!("{PLANTED}{round}{place}");
    let url = |rest: &str| format!("http://{}/{rest}", site.address);
    let probe = |name: &str, mut spec: Value| {
        spec["interval"] = json!("1s");
        spec["timeout"] = json!("900ms");
        spec["alerts"] = json!([{"downFor": "2s"}]);
        document("Probe", name, spec)
    };
    let post = |field: &str, content: Value| {
        let headers = json!({"X-Api-Key": value("Header")});
        json!({"target": url(""), "http": {"method": "POST", "headers": headers, field: content}})
    };
    let several = [url("news"), url(&format!("stock?token={}", value("Listed")))];
    let steps = [json!({"url": url(&format!("cart?sig={}", value("Step")))})];
    [
        probe("query", json!({"target": url(&format!("a?api_key={}", value("Query")))})),
        probe("path", json!({"target": url(&format!("a;jsessionid={}", value("Path")))})),
        probe("several", json!({"targets": several})),
        probe("steps", json!({"target": url(""), "http": {"requests": steps}})),
        probe("body", post("body", json!(json!({"password": value("Body")}).to_string()))),
        probe("json", post("json", json!({"login": {"password": value("Json")}}))),
        probe("form", post("form", json!({"password": value("Form")}))),
    ]
    .concat()
}

fn receivers(hook: &Recorder) -> String {
    let url = |path: &str| format!("http://{}/{path}", hook.address);
    [
        document(
            "Receiver",
            "hook",
            json!({"webhook": {"url": url(&format!("hook?key={PLANTED}Hook"))}}),
        ),
        document("Receiver", "manager", json!({"alertmanager": {"urls": [url("")]}})),
        document("Route", "all", json!({"receivers": ["hook", "manager"]})),
    ]
    .concat()
}

/// A site whose error page quotes the request's parameter, and shows passwords of its own.
fn start_site() -> Recorder {
    Recorder::answering(|request| {
        let quoted = request.path.split_once('=').map_or("", |(_, value)| value);
        let page = format!(
            "rejected {quoted}: postgres://app:{PLANTED}Login@db, password={PLANTED}Pair \
             {{\"token\": \"{PLANTED}Json\"}} Bearer {PLANTED}Bearer"
        );
        Response::new(500, &page)
    })
}

#[track_caller]
fn assert_clean(what: &str, output: &str) {
    assert!(!output.is_empty(), "{what} is empty");
    let found = Vec::from_iter(output.lines().filter(|line| line.contains(PLANTED)));
    assert!(found.is_empty(), "{what} shows a credential: {found:#?}");
}

fn assert_clean_commands(cluster: &Cluster, next: &Path) {
    let next = next.to_str().expect("a path");
    for args in [
        &["get", "probes"][..],
        &["status"],
        &["get", "alerts"],
        &["get", "incidents"],
        &["get", "audit"],
        &["describe", "probe", "query"],
        &["describe", "probe", "several"],
        &["get", "receivers"],
        &["describe", "receiver", "hook"],
        &["diff", "-f", next],
        &["diff", "-f", next, "-o", "markdown"],
    ] {
        let said = cluster.client.run(args);
        assert_clean(&args.join(" "), &(said.out + &said.err));
    }
}

#[test]
fn no_output_shows_a_planted_credential() {
    let (dir, collector) = (tempfile::tempdir().expect("a directory"), Collector::start());
    let mut cluster = Cluster::builder(dir.path()).environment(collector.environment()).start();
    let prober = cluster.prober("p1", "");
    let (site, hook) = (start_site(), Recorder::start());
    let next = dir.path().join("next.yaml");
    std::fs::write(&next, probes(&site, 2) + &receivers(&hook)).expect("a file");
    let notified = || {
        let bodies = hook.requests().into_iter().map(|request| request.body);
        String::from_utf8_lossy(&Vec::from_iter(bodies).join(&b'\n')).into_owned()
    };
    let exported = || String::from_utf8_lossy(&collector.bytes()).into_owned();

    cluster.client.apply(dir.path(), &(probes(&site, 1) + &receivers(&hook)));

    for part in ["stock?token=", "\"query\"", "\"path\"", "\"steps\"", "\"form\"", "password="] {
        wait_for(part, || notified().find(part));
    }
    for part in ["api_key=", "jsessionid=", "stock?token="] {
        wait_for(part, || exported().find(part));
    }
    assert_ne!(site.count("/a?api_key=Planted1Query"), 0, "the site gets its key");
    assert_clean("notifications", &notified());
    assert_clean("telemetry", &exported());
    assert_clean_commands(&cluster, &next);
    for path in ["/", "/probes", "/metrics"] {
        assert_clean(path, &answers_text(cluster.http(0).port(), path).expect(path));
    }
    assert_clean("the prober's log", &prober.log());
    assert_clean("the coordinator's log", &cluster.server(0).log());
    let definition = cluster.client.run(&["get", "probe", "query", "-o", "yaml"]).out;
    assert!(definition.contains("api_key=Planted1Query"), "{definition}");
}
