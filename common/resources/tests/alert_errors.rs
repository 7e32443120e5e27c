//! Errors in the rules of alerts.

use probity_proto::v1::resource::Spec;
use probity_resources::{Parsed, SourceFile, parse};

fn parsed(kind: &str, spec: &str) -> Parsed {
    let text = format!(
        "apiVersion: probity/v1\nkind: {kind}\nmetadata: {{name: test}}\nspec: {{{spec}}}\n"
    );
    parse(&[SourceFile { name: "a".to_owned(), text }], "default")
}

/// The problems of a resource with this YAML in its `spec`.
fn problems(kind: &str, spec: &str) -> Vec<String> {
    let line = |p: &probity_resources::Problem| {
        let hint = if p.hint.is_empty() { String::new() } else { format!(" ({})", p.hint) };
        format!("{}: {}{hint}", p.path, p.message)
    };
    parsed(kind, spec).problems.iter().map(line).collect()
}

fn policy(severity: &str) -> String {
    format!(
        "rules: [{{name: a, severity: {severity}, burnRate: 14.4, long: 1h, short: 5m}}], \
         noData: {{severity: {severity}}}"
    )
}

#[test]
fn severity_is_any_short_word() {
    for severity in ["page", "critical", "P1", "'sev 2'", "3"] {
        assert_eq!(problems("BurnRatePolicy", &policy(severity)), [""; 0], "{severity}");
    }
    for (severity, problem) in [
        ("''", "is empty"),
        ("' page'", "begins or ends with a space: \" page\""),
        ("\"a\\u0007\"", "contains a control character: \"a\\u{7}\""),
    ] {
        let expected = ["spec.rules[0].severity", "spec.noData.severity"].map(|path| {
            format!(
                "{path}: {problem} (expected a short word, such as page, ticket, critical or \
                 warning)"
            )
        });
        assert_eq!(problems("BurnRatePolicy", &policy(severity)), expected);
    }
}

#[test]
fn alert_of_a_probe_has_one_condition_that_can_occur() {
    let https = "target: 'https://a.test/'";
    for fine in [
        "{downFor: 5m}, {downFor: 1h, name: down-long, severity: critical}",
        "{certificateExpiresWithin: 14d, severity: ticket}",
        "{slowerThan: 800ms, percentile: 99.9, for: 10m}",
    ] {
        assert_eq!(problems("Probe", &format!("{https}, alerts: [{fine}]")), [""; 0], "{fine}");
    }
    for (alerts, expected) in [
        (
            "{severity: page}",
            "spec.alerts[0]: expected exactly one condition (one of downFor, \
             certificateExpiresWithin, slowerThan, warningFor, lossAbove, jitterAbove)",
        ),
        (
            "{downFor: 5m, slowerThan: 1s}",
            "spec.alerts[0]: expected exactly one condition (one of downFor, \
             certificateExpiresWithin, slowerThan, warningFor, lossAbove, jitterAbove)",
        ),
        (
            "{downFor: 5m}, {downFor: 1h}",
            "spec.alerts[1]: alert \"down\" is given twice (give one of them another `name`)",
        ),
        (
            "{downFor: 5m, for: 10m}",
            "spec.alerts[0].for: for needs one of slowerThan, lossAbove, jitterAbove",
        ),
        (
            "{slowerThan: 10s}",
            "spec.alerts[0].slowerThan: 10s is not below the timeout: such a run is bad, not slow \
             (expected less than 10s)",
        ),
        (
            "{slowerThan: 1s, percentile: 100}",
            "spec.alerts[0].percentile: invalid percentile \"100\": expected for example 95 or \
             99.9",
        ),
        (
            "{slowerThan: 1s, for: 45s}",
            "spec.alerts[0].for: 45s is too short: a prober has only one run in this time \
             (expected at least 1m)",
        ),
    ] {
        assert_eq!(problems("Probe", &format!("{https}, alerts: [{alerts}]")), [expected]);
    }
}

#[test]
fn alert_about_a_certificate_needs_tls() {
    let alerts = "alerts: [{downFor: 5m}, {certificateExpiresWithin: 14d}]";
    for fine in [
        "target: 'https://a.test/'",
        "target: 'a.test:443', tls: {}",
        "target: 'a.test:25', tcp: {starttls: smtp}",
        "http: {}, targets: {static: [{address: 'https://a.test/'}]}",
    ] {
        assert_eq!(problems("Probe", &format!("{fine}, {alerts}")), [""; 0], "{fine}");
    }
    for plain in [
        "target: 'http://a.test/'",
        "target: 'a.test:80', tcp: {}",
        "target: a.test, icmp: {}",
        "http: {}, targets: {static: [{address: 'http://a.test/'}]}",
    ] {
        assert_eq!(
            problems("Probe", &format!("{plain}, {alerts}")),
            ["spec.alerts[1].certificateExpiresWithin: the probe never sees a certificate, \
              because it does not use TLS (probe an https:// URL, or write a `tls` probe \
              for the server)"],
            "{plain}"
        );
    }
}

#[test]
fn rule_without_a_severity_pages_and_missing_data_opens_a_ticket() {
    let rule = "rules: [{name: a, burnRate: 14.4, long: 1h, short: 5m}]";
    let resources = parsed("BurnRatePolicy", rule).resources;
    let Some(Spec::BurnRatePolicy(policy)) = &resources[0].resource.spec else {
        panic!("not a policy: {resources:?}")
    };
    assert_eq!(policy.rules[0].severity_text(), "page");
    assert_eq!(policy.no_data.as_ref().map(|rule| rule.severity_text()), Some("ticket"));
}

#[test]
fn options_of_routes_and_dependencies_are_checked() {
    let steps = "escalate: [{after: 5m, receivers: [b]}, {after: 5m, receivers: [c]}]";
    for (kind, spec, expected) in [
        ("Route", "groupWait: 1m", "spec.groupWait: groupWait needs groupBy"),
        ("Route", "groupBy: []", "spec.groupBy: 0 labels are given"),
        ("Route", "groupBy: ['...']", "spec.groupBy[0]: \"...\" is not the name of a label"),
        ("Route", "groupBy: [team], groupWait: 2h", "spec.groupWait: 2h is out of range"),
        ("Route", "repeatEvery: 0s", "spec.repeatEvery: 0s is out of range"),
        ("Route", steps, "spec.escalate[1].after: this step is not later than the one before"),
        ("Probe", "dependsOn: [a/b/c]", "spec.dependsOn[0]: "),
    ] {
        let rest = if kind == "Route" { "receivers: [a]" } else { "target: 'http://a.test/'" };
        let found = problems(kind, &format!("{rest}, {spec}"));
        assert!(found.len() == 1 && found[0].starts_with(expected), "{spec}: {found:?}");
    }
}

#[test]
fn group_wait_has_its_default_only_in_a_route_that_groups() {
    for (spec, wait_us) in [("", 0), (", groupBy: team", 30_000_000)] {
        let resources = parsed("Route", &format!("receivers: [a]{spec}")).resources;
        let Some(Spec::Route(route)) = &resources[0].resource.spec else { panic!("{resources:?}") };
        assert_eq!(route.group_wait_us, wait_us, "{spec}");
    }
}

#[test]
fn alert_on_packets_needs_a_ping_with_enough_packets() {
    let of = |target: &str, alert: &str| {
        problems("Probe", &format!("target: '{target}', interval: 30s, alerts: [{alert}]"))
    };
    let twenty = "ping://a.test?count=20";
    assert_eq!(of(twenty, "{lossAbove: 2%}, {jitterAbove: 30ms, for: 5m}"), [""; 0]);
    assert_eq!(of("ping://a.test", "{lossAbove: 2%, for: 25m}"), [""; 0]);
    for (target, alert, expected) in [
        ("https://a.test/", "{lossAbove: 2%}", "lossAbove: only a ping probe counts packets"),
        ("trace://a.test", "{jitterAbove: 9ms}", "jitterAbove: only a ping probe counts packets"),
        (twenty, "{lossAbove: 0%}", "lossAbove: the limit must be above 0"),
        (twenty, "{lossAbove: 100%}", "lossAbove: no loss is above 100% (use downFor)"),
        (twenty, "{lossAbove: 2%, for: 2m}", "for: 2m is too short: it must hold 5 runs"),
        ("ping://a.test", "{jitterAbove: 9ms}", "a run of one packet has no jitter"),
        (
            "ping://a.test",
            "{lossAbove: 2%}",
            "only 20 packets in 10m, too few for this limit (set icmp.count to at least 3, or \
             `for` to at least 25m)",
        ),
    ] {
        let found = of(target, alert);
        assert!(found.len() == 1 && found[0].contains(expected), "{alert}: {found:?}");
    }
}
