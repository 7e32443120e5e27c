//! A job with `--strict` stops the edits that lose a page, and lets harmless ones pass.

use crate::harness::{Cluster, CommandOutput, Recorder};

const FILES: &str = "
apiVersion: probity/v1
kind: Probe
metadata: {name: shop, labels: {team: web}}
spec:
  target: http://$(params.host)/
  interval: 30s
  alerts:
    - {downFor: 1m}
    - {slowerThan: 1.5s, percentile: 50, for: 10m, severity: page}
---
apiVersion: probity/v1
kind: Receiver
metadata: {name: pager}
spec: {webhook: {url: 'http://127.0.0.1:1/'}}
---
apiVersion: probity/v1
kind: Route
metadata: {name: web}
spec: {match: {team: web, severity: page}, receivers: [pager]}
";

/// A part of the files, its replacement, the exit code, and a part of the review.
const EDITS: [(&str, &str, i32, &str); 13] = [
    ("- {downFor: 1m}", "", 1, "nobody: no `downFor` alert fires"),
    ("1m}", "1d}", 1, "pager, after 1 d"),
    ("1m}", "1m, severity: ticket}", 1, "no route matches its alert (severity ticket)"),
    ("{team: web}", "{team: wbe}", 1, "no route matches"),
    ("web, severity", "wbe, severity", 1, "a.yaml:19"),
    ("webhook: {url:", "slack: {url: {secretRef: typo}}} #", 1, "pager fails"),
    ("interval: 30s", "placement: {selector: {matchLabels: {a: b}}}", 1, "has the labels a=b"),
    ("interval: 30s", "http: {auth: {bearer: {secretRef: typo}}}", 1, "unknown secret typo"),
    ("name: shop,", "name: other, namespace: default,", 1, "is default, not staging"),
    ("1m}", "2m}", 0, "pager, after 2 min 3"),
    ("name: shop,", "name: store,", 0, "open pages: store (was shop)"),
    ("interval: 30s", "http: {expect: {title: Shop}}", 0, "drill --quick shop"),
    (
        "interval: 30s",
        "retries: 1\n  drill: {accept: {partial_errors: Wi-Fi}}",
        0,
        "accepted: Wi-Fi",
    ),
];

#[test]
fn strict_review_stops_only_the_edits_that_lose_a_page() {
    let dir = tempfile::tempdir().expect("a directory");
    let cluster = Cluster::start(dir.path(), 1);
    let _prober = cluster.prober("e1", "");
    let (site, pager) = (Recorder::start().address, Recorder::start());
    let path = dir.path().join("a.yaml");
    let run = |words: &str| cluster.client.run(&Vec::from_iter(words.split(' ')));
    let apply = |text: &str, flags: &str| -> CommandOutput {
        let text = text.replace("127.0.0.1:1", &pager.address.to_string());
        std::fs::write(&path, text).expect("a file");
        run(&format!("apply -n staging --set host={site} -f {} {flags}", path.display()))
    };
    cluster.client.wait_json("the prober", &["status"], |all| all["probers"]["alive"] == 1);
    assert_eq!(apply(FILES, "--strict").code, 0);
    let exported = run("get probe shop -n staging --export").out;

    for (old, new, code, words) in EDITS {
        let ran = apply(&FILES.replace(old, new), "--dry-run --strict --prune -l team=web");

        assert_eq!(ran.code, code, "{new}: {ran:?}");
        assert!(ran.out.contains(words) || ran.err.contains(words), "{new}: {ran:?}");
    }
    let lost = FILES.replace(EDITS[0].0, "");
    let plain = apply(&lost, "--dry-run");
    assert!(plain.code == 0 && plain.err.contains("no longer page anyone"), "{plain:?}");
    assert!(apply(&lost, "--strict -o markdown").out.starts_with("**FAILED** shop would"));
    assert_eq!(run("get probe shop -n staging --export").out, exported, "--strict has applied it");
    assert!(exported.contains(&site.to_string()) && !exported.contains("staging"), "{exported}");
    assert!(pager.bodies().is_empty(), "a review sends nothing");
}

#[test]
fn review_knows_the_failures_and_the_tokens_of_jobs() {
    let dir = tempfile::tempdir().expect("a directory");
    let cluster = Cluster::start(dir.path(), 1);
    let path = dir.path().join("a.yaml");
    let apply = |text: &str, flags: &str| {
        std::fs::write(&path, text).expect("a file");
        let words = format!("apply -f {} {flags}", path.display());
        cluster.client.run(&Vec::from_iter(words.split(' ')))
    };
    let job = FILES
        .replace("target: http://$(params.host)/", "push: {every: 7d, token: {secretRef: t}}")
        .replace("interval: 30s", "")
        .replace("- {slowerThan", "#");
    assert_eq!(apply(&job, "-n live").code, 0);

    for (text, namespace, code, words) in [
        (job.replace("1m}", "2m}"), "live", 0, "No page is lost."),
        (job.replace("1m}", "3h}"), "live", 1, "would page too late"),
        (
            job.replace("every: 7d", "cron: 0 2 1 * *, timeZone: UTC"),
            "live",
            0,
            "push.cron changes",
        ),
        (job.replace("1m}", "3h}").replace("7d", "6d"), "live", 1, "if it reports a failure"),
        (job.clone(), "staging", 1, "would share the token t"),
    ] {
        let ran = apply(&text, &format!("--dry-run --strict -n {namespace}"));

        assert!(ran.code == code && ran.out.contains(words), "{ran:?}");
    }
}

#[test]
fn parameter_in_a_label_needs_a_value() {
    let dir = tempfile::tempdir().expect("a directory");
    let cluster = Cluster::start(dir.path(), 1);
    let path = dir.path().join("a.yaml");
    std::fs::write(&path, FILES.replace("team: web", "team: $(params.team)")).expect("a file");

    for (command, code, words) in [
        ("validate --set team=web", 0, "3 resources are valid"),
        ("validate", 1, "$(params.team) has no value"),
        ("apply", 1, "$(params.team) has no value"),
        ("validate --set taem=web", 2, "no resource refers to $(params.taem)"),
        ("apply --strict", 1, "or pass --set team=VALUE"),
        ("apply --strict --set team=web", 0, "PASSED"),
    ] {
        let line = format!("{command} --set host=127.0.0.1:1 -f {}", path.display());
        let ran = cluster.client.run(&Vec::from_iter(line.split(' ')));

        assert_eq!(ran.code, code, "{command}: {ran:?}");
        assert!(ran.out.contains(words) || ran.err.contains(words), "{command}: {ran:?}");
    }
    assert!(cluster.client.run(&["get", "probes", "-l", "team=web"]).out.contains("shop"));
}
