//! A field that is accepted but has no effect gets a warning.

use probity_resources::{SourceFile, parse};

/// The paths and messages of the warnings of a valid resource.
fn warnings(kind: &str, spec: &str) -> Vec<String> {
    let version = if kind == "SLO" { "openslo/v1" } else { "probity/v1" };
    let text =
        format!("{{apiVersion: {version}, kind: {kind}, metadata: {{name: a}}, spec: {{{spec}}}}}");
    let parsed = parse(&[SourceFile { name: "a".to_owned(), text }], "default");
    assert_eq!(parsed.problems, [], "{spec}");
    parsed.warnings.iter().map(|p| format!("{}: {}", p.path, p.message)).collect()
}

/// Each row has a spec with `@` in it, a text for `@` that has an effect, one that has none, and
/// the end of the warning.
fn check(kind: &str, table: &[(&str, &str, &str, &str)]) {
    for (spec, used, unused, warning) in table {
        assert_eq!(warnings(kind, &spec.replace('@', used)), [""; 0], "{spec}");
        let found = warnings(kind, &spec.replace('@', unused));
        assert!(found.len() == 1 && found[0].contains(warning), "{spec}: {found:?}");
    }
}

#[test]
fn options_of_probes() {
    let ca = "-----BEGIN CERTIFICATE----- a -----END CERTIFICATE-----";
    let resolver =
        format!("target: a, icmp: {{}}, resolver: {{servers: ['@://1.1.1.1'], ca: {ca}}}");
    let anchors = "dns: {name: a, dnssec: {validate: @, anchors: [a. DNSKEY 257 3 8 AAAA]}}";
    check(
        "Probe",
        &[
            ("dns: {name: a, path: /q, transport: @}", "https", "tls", "dns.path: has no effect"),
            ("dns: {name: a, tls: {}, transport: @}", "tls", "tcp", "dns.tls: has no effect"),
            (anchors, "true", "false", "anchors: has no effect"),
            ("icmp: {trace: {port: 1, protocol: @}}", "tcp", "icmp", "port: has no effect"),
            (&resolver, "tls", "udp", "resolver.ca: has no effect"),
        ],
    );
}

#[test]
fn fields_of_openslo() {
    let slo = |ratio: &str, source: &str, objective: &str| {
        let of = |more| format!("{{metricSource: {{type: probity, spec: {{probe: a}}, {more}}}}}");
        format!(
            "service: a, timeWindow: [{{duration: 7d, isRolling: true}}], indicator: {{spec: \
             {{ratioMetric: {{good: {}, total: {}, {ratio}}}}}}}, \
             objectives: [{{target: 0.9, {objective}}}]",
            of(source),
            of("")
        )
    };
    check(
        "SLO",
        &[
            (&slo("counter: @", "", ""), "true", "false", "counter: has no effect"),
            (&slo("", "@", ""), "", "metricSourceRef: a", "metricSourceRef: has no effect"),
            (&slo("", "", "@"), "", "targetPercent: 99", "targetPercent: has no effect"),
        ],
    );
}

#[test]
fn fields_of_scenarios() {
    let steps = "steps: [{name: a, fault: a, target: a, for: 1s}]";
    let with = |more| format!("{steps}, expect: [{{probe: a, verdict: up}}], {more}");
    let expect = |line| format!("{steps}, expect: [{line}]");
    check(
        "Scenario",
        &[
            (
                &expect("@"),
                "{probe: a, outageAtMost: 5s}",
                "",
                "no expectation verifies these steps",
            ),
            (
                &expect("{probe: a, verdict: @, within: 5s, recoversWithin: 9s}"),
                "down",
                "up",
                "within: means up again",
            ),
            (&with("budget: @"), "count", "exclude", "the scenario expects no probe to fail"),
            (&with("notifications: @"), "deliver", "mark", "the scenario expects no probe to fail"),
            (&with("abortIf: [{alert: a/b, @}]"), "", "verdict: up", "verdict: does not belong"),
            (
                &expect("{alert: a/b, firesWithin: 1m, @}"),
                "",
                "fires: never",
                "firesWithin: has no effect",
            ),
        ],
    );
}

#[test]
fn options_of_receivers() {
    let email = "email: {server: localhost, from: \"a\\x40b.c\", to: [\"a\\x40b.c\"], tls: @, \
        ca: {secretRef: a}}";
    check("Receiver", &[(email, "implicit", "none", "email.ca: has no effect")]);
}

#[test]
fn receiver_that_a_release_stored_but_that_cannot_work_gets_a_warning() {
    for (spec, warning) in [
        ("alertmanager: {urls: []}", "spec.alertmanager.urls: is empty, so no alert is delivered"),
        (
            "webhook: {url: 'http://pager:99999/'}",
            "spec.webhook.url: no request can be sent to this URL: invalid port number",
        ),
    ] {
        assert_eq!(warnings("Receiver", spec), [warning]);
    }
}
