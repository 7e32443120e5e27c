//! Files as people and their tools write them: each spelling has its meaning, or a message.

use probity_proto::v1::check_kind::Kind;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::{HttpCheck, Resource};
use probity_resources::discovery::parse_groups;
use probity_resources::{Parsed, Problem, SourceFile, blackbox, parse};
use serde_json::{Value, json};

fn file(text: &str) -> SourceFile {
    SourceFile { name: "a".to_owned(), text: text.to_owned() }
}

fn parsed(text: &str) -> Parsed {
    parse(&[file(text)], "default")
}

fn probe(spec: &str) -> String {
    format!("{{apiVersion: probity/v1, kind: Probe, metadata: {{name: a}},\n spec: {{{spec}}}}}")
}

fn http(options: &str) -> String {
    probe(&format!("target: 'http://a.test/', http: {{{options}}}"))
}

fn slo(window: &str, objective: &str) -> String {
    let source = "{metricSource: {type: probity, spec: {probe: a}}}";
    format!(
        "{{apiVersion: openslo/v1, kind: SLO, metadata: {{name: a}}, spec: {{service: a, \
         indicator: {{spec: {{ratioMetric: {{good: {source}, total: {source}}}}}}}, \
         timeWindow: [{{duration: 7d, {window}}}], objectives: [{{{objective}}}]}}}}"
    )
}

#[track_caller]
fn resource(text: &str) -> Resource {
    let mut parsed = parsed(text);
    assert_eq!((parsed.problems, parsed.resources.len()), (Vec::new(), 1), "{text}");
    parsed.resources.remove(0).resource
}

#[track_caller]
fn http_check(options: &str) -> HttpCheck {
    let Some(Spec::Probe(spec)) = resource(&http(options)).spec else { panic!("not a probe") };
    let Some(Kind::Http(check)) = spec.kind.and_then(|k| k.kind) else { panic!("not HTTP") };
    check
}

fn messages(problems: &[Problem]) -> Vec<String> {
    problems.iter().map(|p| format!("{}: {}", p.path, p.message)).collect()
}

#[test]
fn other_spellings_give_the_same_spec() {
    let tcp = |rest: &str| probe(&format!("target: 'a.test:1', {rest}"));
    let body = |rest: &str| http(&format!("expect: {{body: [{{jsonPath: $.a, {rest}}}]}}"));
    for (text, same) in [
        (tcp("tcp: "), tcp("tcp: {}")),
        (tcp("tcp: {}, invert: TRUE"), tcp("tcp: {}, invert: true")),
        (tcp("tcp: {}, invert: off"), tcp("tcp: {}")),
        (tcp("icmp: {trace: Yes}"), tcp("icmp: {trace: true}")),
        (tcp("icmp: {payloadSize: 1_000}"), tcp("icmp: {payloadSize: 1000}")),
        (tcp("<<: {tcp: {}, retries: 1}, retries: 2"), tcp("tcp: {}, retries: 2")),
        (tcp("tcp: {}, alerts: {downFor: 9m}"), tcp("tcp: {}, alerts: [{downFor: 9m}]")),
        (http("expect: {status: 204}"), http("expect: {status: [204]}")),
        (http("headers: {A: , B: ~}, form: {c: }"), http("headers: {A: '', B: ''}, form: {c: ''}")),
        (http("headers: {A: !!str 1, B: NULL}"), http("headers: {A: '1', B: 'NULL'}")),
        (body("equals: False"), body("equals: false")),
        (body("equals: NULL"), body("equals: null")),
        (body("exists: no"), body("exists: false")),
        (body("matches: True"), body("matches: 'True'")),
        (slo("isRolling: on", "target: .990"), slo("isRolling: true", "target: 0.99")),
    ] {
        assert_eq!(resource(&text).spec, resource(&same).spec, "{text}");
    }
}

#[test]
fn order_of_keys_does_not_matter() {
    let scenario = "{apiVersion: probity/v1, kind: Scenario, metadata: {name: a}, spec: {\
        steps: [{name: a, fault: a, target: a, for: 1s}], @}}";
    let headers = ["a: x", "b: y", "c: {secretRef: c}", "d: {secretRef: d}"];
    for (text, entries) in [
        (http("requests: [{capture: {@}}]"), &["a: {header: a}", "b: {header: b}"][..]),
        (probe("target: 'a.test:1', grpc: {metadata: {@}}"), &headers),
        (probe("target: 'ws://a.test/', websocket: {headers: {@}}"), &headers),
        (scenario.replace('@', "parameters: {@}"), &["a: {}", "b: {}"]),
        (scenario.replace('@', "targets: {@}"), &["a: {}", "b: {}"]),
    ] {
        let reversed: Vec<&str> = entries.iter().rev().copied().collect();

        let [one, other] = [entries, &reversed].map(|all| text.replace('@', &all.join(", ")));

        assert_eq!(resource(&one), resource(&other), "{text}");
    }
}

#[test]
fn json_body_has_the_types_of_yaml() {
    let check = http_check("json: [TRUE, Null, 18446744073709551615, no, 0x1f, !!str 5, 2.50]");

    assert_eq!(check.json_body, r#"[true,null,18446744073709551615,"no","0x1f","5",2.5]"#);
}

#[test]
fn number_is_stored_as_text_only_where_its_spelling_matters() {
    let stored = |text: &str| -> Value {
        let document: Value = serde_json::from_str(&resource(text).document_json).expect("JSON");
        document["spec"].clone()
    };
    let options = "headers: &h {A: 2.50, B: 09, C: 2.5}, json: *h, followRedirects: 03, reuse: On";

    assert_eq!(
        stored(&http(options))["http"],
        json!({
            "headers": {"A": "2.50", "B": "09", "C": 2.5},
            "json": {"A": 2.5, "B": 9, "C": 2.5},
            "followRedirects": 3,
            "reuse": true,
        })
    );
    let objectives = &stored(&slo("isRolling: true", "targetPercent: 99.90"))["objectives"];
    assert_eq!(objectives, &json!([{"targetPercent": 99.9}]));
}

#[test]
fn lists_and_kubernetes_metadata_are_not_a_part_of_the_resource() {
    let one = http("");
    let metadata =
        "{name: a, uid: x, resourceVersion: '9', creationTimestamp: , managedFields: []}";
    for text in [
        format!("[{one}]"),
        format!("{{apiVersion: v1, kind: List, metadata: {{}}, items: [{one}]}}"),
        format!("{{kind: ProbeList, items: [{one}]}}\n---\n{{kind: List, items: }}"),
        format!("{{asOf: now, items: [{one}]}}"),
        one.replace("{name: a}", metadata),
    ] {
        assert_eq!(resource(&text), resource(&one), "{text}");
    }
}

#[test]
fn what_is_ambiguous_gets_one_message_with_its_key() {
    for (text, message) in [
        (http("expect: {status: '200,204'}"), "spec.http.expect.status: is a single value with a"),
        (http("expect: {status: 99}"), "spec.http.expect.status: invalid HTTP status"),
        (http("compression: [gzip, ~]"), "spec.http.compression[1]: is empty"),
        (http("json: {a: [18446744073709551617]}"), "spec.http.json: 18446744073709551617 has too"),
        (http("headers: {A: !vault a}"), ": invalid YAML: the tag !vault is not supported"),
        (probe("target: 'a.test:1', tcp: , tls: "), "spec.tls: several kinds of probe are given"),
        (slo("isRolling: 1", "target: 0.9"), "spec.timeWindow[0].isRolling: invalid boolean"),
    ] {
        let found = messages(&parsed(&text).problems);

        assert!(found.len() == 1 && found[0].starts_with(message), "{text}: {found:?}");
    }
}

#[test]
fn doubtful_null_keeps_its_meaning_and_gets_a_warning() {
    for (text, same, warning) in [
        (
            http("headers: {Origin: null}"),
            http("headers: {Origin: 'null'}"),
            "spec.http.headers.Origin: null is read as the text \"null\"",
        ),
        (
            probe("target: 'a.test:1', tcp: {tls: }"),
            probe("target: 'a.test:1', tcp: {}"),
            "spec.tcp.tls: has no value, and is ignored",
        ),
        (
            probe("target: 'https://a.test/', tls: "),
            probe("target: 'https://a.test/'"),
            "spec.tls: has no value, and is ignored",
        ),
    ] {
        assert_eq!(resource(&text).spec, resource(&same).spec, "{text}");
        assert_eq!(messages(&parsed(&text).warnings), [warning]);
        assert_eq!(parsed(&same).warnings, []);
    }
}

#[test]
fn blackbox_module_may_merge_another() {
    let text = "modules:\n  a: &a {prober: http, http: &h {headers: {A: , B: null}}}\n  \
        b: {<<: *a, http: {<<: *h, method: PUT, fail_if_ssl: Yes}}\n";

    let config = blackbox::parse(&file(text)).expect("valid");

    let blackbox::Prober::Http(http) = &config.modules["b"].prober else { panic!("not HTTP") };
    assert_eq!((http.method.as_str(), http.fail_if_ssl), ("PUT", true));
    assert_eq!(http.headers.values().collect::<Vec<_>>(), ["", ""]);
}

#[test]
fn other_spellings_give_the_same_inventory() {
    let plain = parse_groups(r#"[{"targets": ["a:1"], "labels": {"rack": "07", "row": ""}}]"#);

    for text in [
        "- targets: [a:1]\n  labels:\n    rack: 07\n    row:\n",
        "targets: a:1\nlabels: {<<: {rack: 07}, row: null}\n",
    ] {
        assert_eq!(parse_groups(text), Ok(plain.clone().expect("valid")), "{text}");
    }
}
