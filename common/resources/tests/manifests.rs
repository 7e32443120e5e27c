//! Tests `probity validate` on manifests for Kubernetes.

use probity_resources::{SourceFile, kubernetes_secret, parse_any};

/// The paths of the problems of a manifest that stands beside a Service of Kubernetes.
fn problems(kind: &str, metadata: &str, spec: &str) -> String {
    let text = format!(
        "{{apiVersion: v1, kind: Service, spec: {{ports: []}}}}\n---\n\
         {{apiVersion: probity.dev/v1, kind: {kind}, metadata: {{{metadata}}}, spec: {{{spec}}}}}"
    );
    let file = SourceFile { name: "a.yaml".to_owned(), text };
    let parsed = parse_any(&[file], "shop", &[].into(), ["platform".to_owned()].into());
    Vec::from_iter(parsed.problems.into_iter().map(|problem| problem.path)).join(" ")
}

#[test]
fn probe_is_read_as_kubernetes_and_the_operator_would() {
    for (metadata, more, expected) in [
        ("name: a", "http: {auth: {bearer: {secretRef: api/TOKEN}}}", ""),
        ("name: a", "intervall: 5s", "spec.intervall"),
        ("name: a", "interval: soon", "spec.interval"),
        ("name: a", "retries: '1'", "spec.retries"),
        ("name: a", "http: {headers: {X-Cache: no}}", "spec.http.headers.X-Cache"),
        ("name: www.example.com", "", "metadata.name"),
        ("name: a, labels: {v: 1}", "", "metadata.labels.v"),
        ("name: a", "dependsOn: other/db", "spec.dependsOn[0]"),
        ("name: a, namespace: platform", "dependsOn: other/db", ""),
    ] {
        let spec = format!("target: 'http://web.test/', {more}");
        assert_eq!(problems("Probe", metadata, &spec), expected, "{metadata}: {more}");
    }
}

#[test]
fn other_kinds_are_checked_too() {
    let scenario = |pods: &str| {
        let step = "name: s, fault: pod.evict, target: t, for: 5s";
        format!("targets: {{t: {{pods: {{{pods}}}}}}}, steps: [{{{step}}}]")
    };
    for (kind, spec, expected) in [
        ("GameDay", "scenario: a".to_owned(), ""),
        ("GameDay", String::new(), "spec.scenario"),
        ("Drill", "quik: true".to_owned(), "spec.quik"),
        ("Prob", String::new(), "kind"),
        ("Scenario", scenario("matchExpressions: [{key: a, operator: Exists}]"), ""),
        (
            "Scenario",
            scenario("matchExpressions: [{key: a, operator: In}]"),
            "spec.targets.t.pods.matchExpressions[0].operator",
        ),
        (
            "Scenario",
            scenario("matchLabels: {a: b}, namespace: x"),
            "spec.targets.t.pods.namespace",
        ),
    ] {
        assert_eq!(problems(kind, "name: a", &spec), expected, "{kind}: {spec}");
    }
}

#[test]
fn reference_names_one_key_of_one_secret() {
    assert_eq!(kubernetes_secret("a.b/tls.crt"), Some(("a.b", "tls.crt")));
    for wrong in ["a", "a/", "/a", "../a", "a/..", "other/a/key", "A/b"] {
        assert_eq!(kubernetes_secret(wrong), None, "{wrong}");
    }
}
