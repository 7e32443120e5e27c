//! Defaults and rules that apply only to new or changed resources.

use probity_resources::{ParsedResource, SourceFile, StrictDefault, parse};

fn probe(spec: &str) -> ParsedResource {
    let text =
        format!("apiVersion: probity/v1\nkind: Probe\nmetadata: {{name: a}}\nspec: {{{spec}}}");
    let mut parsed = parse(&[SourceFile { name: "a".to_owned(), text }], "default");
    assert_eq!(parsed.problems, [], "{spec}");
    parsed.resources.remove(0)
}

#[test]
fn dns_probe_without_expectations_needs_a_record() {
    let plain = "target: 10.0.0.1, dns: {name: a.test, type: MX}";
    let written = plain.replace("MX", "MX, expect: {answer: {minCount: 1, hasType: MX}}");
    let lax = plain.replace("MX", "MX, expect: {answer: {minCount: 0}}");

    assert_eq!(probe(plain).resource.spec, probe(&written).resource.spec);
    assert_eq!(probe(&lax).strict_default(), None);
}

#[test]
fn dns_probe_without_its_default_is_recognised() {
    let mut stored = probe("target: 'dns://10.0.0.1/a.test'");

    stored.remove_strict_default();

    assert_eq!(StrictDefault::lacked_by(&stored.resource), Some(StrictDefault::DnsRecord));
}

#[test]
fn assertion_that_cannot_fail_is_rejected_in_a_new_probe() {
    for (assertion, expected) in [
        ("jsonPath: $.items, count: 1", 1),
        ("notContains: $(captures.typo)", 1),
        ("jsonPath: '$.items[*]', count: 1", 0),
        ("jsonPath: $.items, count: 0", 0),
    ] {
        let request = format!("{{url: 'http://a.test/', expect: {{body: [{{{assertion}}}]}}}}");

        let problems = probe(&format!("http: {{requests: [{request}]}}")).problems_if_new();

        assert_eq!(problems.len(), expected, "{assertion}: {problems:?}");
    }
}

#[test]
fn empty_assertion_is_rejected_in_a_new_probe() {
    for kind in [
        "http: {url: 'http://a.test/', expect: {body: [{contains: TEXT}]}}",
        "http: {url: 'http://a.test/', expect: {body: [{matches: TEXT}]}}",
        "http: {url: 'http://a.test/', expect: {body: [{jsonPath: $.a, matches: TEXT}]}}",
        "http: {url: 'http://a.test/', expect: {headers: [{name: a, contains: TEXT}]}}",
        "http: {url: 'http://a.test/', expect: {headers: [{name: a, matches: TEXT}]}}",
        "target: 'a.test:1', tcp: {expect: TEXT}",
        "target: 'a.test:1', tcp: {dialogue: [{expect: TEXT}]}",
        "target: 'a.test:1', tcp: {lines: [{expect: TEXT, send: a}]}",
        "target: 'a.test:1', udp: {expect: TEXT}",
        "target: 'ws://a.test/', websocket: {expect: TEXT}",
        "target: 'ws://a.test/', websocket: {dialogue: [{expect: TEXT}]}",
        "target: 10.0.0.1, dns: {name: a.test, expect: {answer: {matches: [TEXT]}}}",
    ] {
        let count = |text: &str| probe(&kind.replace("TEXT", text)).problems_if_new().len();

        assert_eq!([count("''"), count("ok")], [1, 0], "{kind}");
    }
}

#[test]
fn dns_probe_with_only_flags_needs_a_record_unless_it_expects_none() {
    for (fields, needs_record) in [
        ("expect: {flags: {aa: true}}", true),
        ("expect: {flags: {aa: false}}", true),
        ("expect: {rcodes: [noerror], maxSize: 512}", true),
        ("expect: {flags: {aa: false}}, recursion: false", false),
        ("expect: {flags: {tc: true}}", false),
        ("expect: {flags: {aa: true}, rcodes: [NOERROR, NXDOMAIN]}", false),
        ("expect: {flags: {aa: true}, minAnswers: 0}", false),
        ("expect: {authority: {minCount: 1}}", false),
    ] {
        let mut new = probe(&format!("target: 10.0.0.1, dns: {{name: a.test, {fields}}}"));
        let expected = needs_record.then_some(StrictDefault::DnsRecordBesideFlags);

        assert_eq!(new.strict_default(), expected, "{fields}");
        assert_eq!(StrictDefault::lacked_by(&new.resource), None, "{fields}");
        new.remove_strict_default();
        assert_eq!(StrictDefault::lacked_by(&new.resource), expected, "{fields}");
    }
}

#[test]
fn min_answers_in_a_url_allows_an_empty_answer() {
    for (spec, needs_record) in [
        ("target: 'dns://10.0.0.1/a.test?expect.minAnswers=0'", false),
        ("targets: ['dns://10.0.0.1/a.test?expect.minAnswers=0']", false),
        ("target: 'dns://10.0.0.1/a.test?expect.flags.aa=true'", true),
    ] {
        let new = probe(spec);

        assert_eq!(new.strict_default().is_some(), needs_record, "{spec}");
        assert_eq!(StrictDefault::lacked_by(&new.resource), None, "{spec}");
    }
}
