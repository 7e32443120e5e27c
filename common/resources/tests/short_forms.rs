//! The short forms of a probe mean the same as the long ones, and only its own text names secrets.

use probity_proto::lower;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::{ProbeSpec, Target};
use probity_resources::{Parsed, SourceFile, owned_slo, parse, target_check};

use crate::probe_errors::problems;

fn document(spec: &str) -> String {
    format!(
        "apiVersion: probity/v1\nkind: Probe\nmetadata: {{name: shop}}\nspec: {{{spec}}}\n---\n"
    )
}

pub(crate) fn parse_text(text: &str) -> Parsed {
    parse(&[SourceFile { name: "a".to_owned(), text: text.to_owned() }], "default")
}

/// The first resource, which must also survive `get` and `apply`.
pub(crate) fn probe_in(text: &str) -> ProbeSpec {
    let parsed = parse_text(text);
    assert!(
        parsed.problems.is_empty() && parsed.warnings.is_empty(),
        "{text}{:?}",
        parsed.problems
    );
    let resource = &parsed.resources[0].resource;
    assert_eq!(parse_text(&resource.document_json).resources[0].resource, *resource);
    let Some(Spec::Probe(probe)) = resource.spec.clone() else { panic!("not a probe") };
    probe
}

fn checks(spec: &str) -> Vec<String> {
    let probe = probe_in(&document(spec));
    let describe = |target| {
        let (kind, text) = lower::describe(&target_check(&probe, target).unwrap().kind.unwrap());
        format!("{kind} {text}")
    };
    probe.targets.iter().map(describe).collect()
}

#[test]
fn path_of_a_request_is_on_the_server_of_the_target() {
    let kind = |first: &str| {
        let requests = format!("[{{url: '{first}'}}, {{url: 'https://b.test/'}}]");
        let spec = format!("target: 'https://a.test:1/shop?x', http: {{requests: {requests}}}");
        probe_in(&document(&spec)).kind
    };

    assert_eq!(kind("/orders?id=1"), kind("https://a.test:1/orders?id=1"));
}

#[test]
fn scheme_stands_for_a_kind_and_its_options() {
    for (short, long) in [
        ("target: 'HTTPS://a.test/X'", "target: 'https://a.test/X'"),
        ("target: 'Tcp://a.test:1/'", "target: 'a.test:1', tcp: {}"),
        ("target: 'tcp://a.test:1', tcp: {send: x}", "target: 'a.test:1', tcp: {send: x}"),
        ("target: 'tls://[::1]'", "target: '[::1]:443', tls: {}"),
        ("target: 'PING://a.test?count=3'", "target: a.test, icmp: {count: 3}"),
        ("target: 'udp://a.test:1?expect=[0-9]'", "target: 'a.test:1', udp: {expect: '[0-9]'}"),
        ("target: 'dns:///a.test?type=MX'", "target: a.test, dns: {server: system, type: MX}"),
        ("target: 'grpcs://a.test:1/S'", "target: 'a.test:1', grpc: {service: S, tls: {}}"),
        ("target: 'WSS://a.test/?a#send=b'", "target: 'wss://a.test/?a', websocket: {send: b}"),
        ("targets: ['http://a.test']", "targets: {static: [{address: 'http://a.test'}]}, http: {}"),
    ] {
        assert_eq!(probe_in(&document(short)), probe_in(&document(long)), "{short}");
    }
}

#[test]
fn each_target_of_a_list_keeps_its_own_parts() {
    assert_eq!(checks("targets: ['dns://s/a', 'dns:///b']"), ["dns s A a", "dns resolver A b"]);
    assert_eq!(checks("targets: ['grpc://h:1/A', 'grpc://h:1']"), ["grpc h:1 A", "grpc h:1"]);
    assert_eq!(checks("targets: ['trace://a', {address: 'trace://b'}]"), ["trace a", "trace b"]);
    assert_eq!(checks("targets: ['a:1', 'tcp://b:1'], tcp: {}"), ["tcp a:1", "tcp b:1"]);
    let passed_on = "target: 'tcp://a:1', http: {url: 'http://h/?t=$(target.address)'}";
    assert_eq!(checks(passed_on), ["http http://h/?t=tcp://a:1"]);
}

#[test]
fn errors_in_short_forms_have_their_place() {
    for (spec, start) in [
        ("targets:\n- http://a\n- tcp://b:1", "3:3: spec.targets: \"tcp://b:1\" differs from"),
        ("targets:\n- http://a\n- b", "3:3: spec.targets: \"b\" has no scheme"),
        ("targets: []\nhttp: {}", "1:10: spec.targets: 0 targets"),
        ("target: ftp://a", "1:9: spec.target: unknown scheme"),
        ("target: ping://a?cuont=1", "1:9: spec.icmp.cuont: unknown key"),
        ("target: ping://a?count=1\nicmp: {count: 2}", "1:9: spec.target: the target sets"),
        ("target: http://a\nslo: 0.999", "2:6: spec.slo: invalid objective"),
        ("target: http://a\nslo: 90%", "2:6: spec.slo: invalid objective"),
        ("target: http://$(secrets.k)/", "1:9: spec.target: a secret cannot stand here"),
        ("target: http://a/$(secrets.../k)", "1:9: spec.target: \"../k\" is not a valid name"),
        ("target: a:1\ntcp: {expect: $(secrets.k)}", "2:15: spec.tcp.expect: a secret cannot"),
    ] {
        let found = problems(spec);
        assert!(found.len() == 1 && found[0].starts_with(start), "{spec}: {found:?}");
    }
}

#[test]
fn slo_of_a_probe_is_an_ordinary_one_that_replaces_only_its_own_copy() {
    let probe = document("target: 'http://a', slo: 99.95%");

    let slo = parse_text(&probe).resources.remove(1).resource;

    let Some(Spec::Slo(spec)) = &slo.spec else { panic!("{slo:?}") };
    assert_eq!(
        (&*spec.probe, spec.target_ppm, spec.window_us),
        ("shop", 999_500, 2_592_000_000_000)
    );
    assert_eq!(owned_slo::owner(&slo), Some("shop"));
    let with_copy = parse_text(&format!("{probe}{}", slo.document_json));
    assert_eq!((with_copy.resources.len(), with_copy.problems.len()), (2, 0));
    let written = slo.document_json.replace("probity/probe", "note");
    assert_eq!(parse_text(&format!("{probe}{written}")).problems.len(), 1);
}

#[test]
fn discovered_values_cannot_name_a_secret() {
    let spec = |header: &str| {
        probe_in(&document(&format!(
            "targets: {{fileSD: {{files: [a.json]}}}}, \
             http: {{headers: {{K: {header}}}, body: '$(target.labels.a)$(target.labels.b)'}}"
        )))
    };
    for (address, a, b, is_usable) in [
        ("http://h/?$top=1", "(5 $)", "$(x)", true),
        ("http://h/", "$(secrets.key)", "", false),
        ("http://h/", "$(sec", "rets.key)", false),
        ("http://h/$(secrets.key)", "", "", false),
    ] {
        let labels = [("a".into(), a.into()), ("b".into(), b.into())].into();
        let target = Target { key: "k".into(), address: address.into(), labels };

        assert_eq!(target_check(&spec("{secretRef: key}"), &target).is_ok(), is_usable, "{a}");
        assert!(target_check(&spec("plain"), &target).unwrap().secrets.is_empty());
    }
}

#[test]
fn reference_to_a_target_is_filled_in_or_reported() {
    let list = "targets: [{address: 'http://a.test/', labels: {x: 'a+b'}}]";
    for (rest, path) in [
        ("http: {expect: {body: [{contains: $(document) $(target.labels.x)}]}}", None),
        ("http: {expect: {body: [{notContains: $(target.labels.y)}]}}", Some("spec.targets[0]")),
        ("alerts: [{downFor: 1m, severity: $(target.labels.x)}]", Some("spec.alerts[0].severity")),
        (
            "http: {expect: {headers: [{name: $(target.key), present: true}]}}",
            Some("spec.http.expect.headers[0].name"),
        ),
    ] {
        let parsed = parse_text(&document(&format!("{list}, {rest}")));

        let found = parsed.resources[0].unusable_targets();

        assert_eq!(found.first().map(|problem| problem.path.as_str()), path, "{rest}");
    }
}
