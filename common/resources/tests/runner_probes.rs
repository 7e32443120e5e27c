//! Probes of the kinds `command` and `browser`.

use probity_proto::v1::check_kind::Kind;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use probity_resources::{Parsed, SourceFile, parse, target_check};

fn read(spec: &str) -> Parsed {
    let text =
        format!("{{apiVersion: probity/v1, kind: Probe, metadata: {{name: a}}, spec: {{{spec}}}}}");
    parse(&[SourceFile { name: "a".to_owned(), text }], "default")
}

fn first_check(spec: &str) -> (ProbeSpec, Option<Kind>) {
    let mut parsed = read(spec);
    assert_eq!(parsed.problems, []);
    let Some(Spec::Probe(probe)) = parsed.resources.remove(0).resource.spec else { panic!() };
    let check = target_check(&probe, &probe.targets[0]).expect("a check");
    (probe, check.kind.and_then(|kind| kind.kind))
}

#[test]
fn journey_has_its_own_defaults_and_its_target_as_base_url() {
    let (probe, kind) =
        first_check("target: 'https://a.test/', browser: {journey: a/b.ts, vitals: {cls: 0.1}}");

    let Some(Kind::Browser(check)) = kind else { panic!("{kind:?}") };
    assert_eq!((probe.interval_us, probe.timeout_us), (300_000_000, 30_000_000));
    assert_eq!((check.base_url.as_str(), check.vital_limits["cls"]), ("https://a.test/", 100_000));
}

#[test]
fn journey_fails_on_a_skipped_test_unless_it_allows_that() {
    for (spec, expected) in [
        ("browser: {journey: a/b}", &["journey-skip"][..]),
        ("browser: {journey: a/b, allowSkips: false}", &["journey-skip"]),
        ("browser: {journey: a/b}, failOn: any", &["any"]),
        ("browser: {journey: a/b, allowSkips: true}", &[]),
    ] {
        assert_eq!(first_check(spec).0.fail_on, expected, "{spec}");
    }
}

#[test]
fn exported_journey_keeps_its_legacy_default() {
    let text = "{apiVersion: probity/v1, kind: Probe, metadata: {name: a, legacyDefaults: true}, \
                spec: {browser: {journey: a/b}}}";
    let mut stored = read("browser: {journey: a/b}").resources.remove(0);
    stored.remove_strict_default();

    let copy = parse(&[SourceFile { name: "a".to_owned(), text: text.to_owned() }], "default");

    assert_eq!(copy.resources[0].resource, stored.resource);
}

#[test]
fn parameter_of_a_command_takes_the_target() {
    let (_, kind) = first_check("targets: [db], command: {name: a, with: {h: $(target.address)}}");

    let Some(Kind::Command(check)) = kind else { panic!("{kind:?}") };
    assert_eq!(check.parameters["h"], "db");
    assert_eq!(read("target: db, command: {name: a}").warnings.len(), 1);
}

#[test]
fn errors_are_refused() {
    for (spec, expected) in [
        ("browser: {journey: buy.spec.ts}", "PROJECT/FILE"),
        ("browser: {journey: shop/../x.ts}", "PROJECT/FILE"),
        ("browser: {journey: a/b}, target: 'file:///etc'", "file:///etc"),
        ("browser: {journey: a/b}, target: 'http://a/$(secrets.b)'", "a secret cannot stand"),
        ("browser: {journey: a/b, allowSkips: true}, failOn: any", "remove one of them"),
        ("browser: {journey: a/b}, retries: 1", "runs once"),
        ("browser: {journey: a/b}, family: both", "both families"),
        ("browser: {journey: a/b}, maxDuration: {tls: 1s}", "no phases"),
        ("browser: {journey: a/b, grepInvert: ''}", "expected one line"),
        ("browser: {journey: a/b, project: $(target.name)}", "not filled in"),
        ("browser: {journey: a/b}, alerts: [{warningFor: 1m}]", "only a command"),
        ("command: {name: /bin/sh}", "/bin/sh"),
        ("command: {name: a, with: {p: $(secrets.b)}}", "a secret cannot stand"),
        ("command: {name: a, secrets: {A=B: {secretRef: b}}}", "environment variable"),
        ("command: {name: a}, hosts: {a: 10.0.0.1}", "its own connections"),
    ] {
        let problems = format!("{:?}", read(spec).problems);
        assert!(problems.contains(expected), "{spec}: {problems}");
    }
}
