//! A reference to a parameter is replaced or reported, wherever it stands.

use probity_resources::{Parsed, SourceFile, parse_to_store};

use crate::short_forms::parse_text;

const TARGET: &str = "target: 'http://shop.test/'";
/// A kind, more metadata, and a `spec`. Each has one reference.
const PLACES: [(&str, &str, &str); 5] = [
    ("Probe", "labels: {env: $(params.env)}", TARGET),
    ("Probe", "displayName: Shop $(params.env)", TARGET),
    ("Probe", "annotations: {note: $(params.env)}", TARGET),
    ("Route", "labels: {}", "match: {env: $(params.env)}, receivers: [pager]"),
    ("Receiver", "labels: {}", "webhook: {url: 'http://hook.test/$(params.env)'}"),
];

/// Parses one resource, with the value `staging` for the parameter `name`.
fn parse((kind, metadata, spec): (&str, &str, &str), name: &str) -> Parsed {
    let text = format!(
        "apiVersion: probity/v1\nkind: {kind}\nmetadata: {{name: a, {metadata}}}\nspec: {{{spec}}}"
    );
    let values = [(name.to_owned(), "staging".to_owned())].into();
    let parsed = parse_to_store(&[SourceFile { name: "a".to_owned(), text }], "default", &values);
    assert!(parsed.problems.is_empty(), "{:?}", parsed.problems);
    parsed
}

#[test]
fn value_is_stored_in_place_of_its_reference() {
    for place in PLACES {
        let parsed = parse(place, "env");

        let resource = &parsed.resources[0].resource;
        let stored = &resource.document_json;
        assert!(stored.contains("staging") && !stored.contains("$("), "{stored}");
        assert!(parsed.parameters.names.contains("env"), "{place:?}");
        assert_eq!(parse_text(stored).resources[0].resource, *resource);
    }
}

#[test]
fn reference_that_stays_is_reported() {
    let assertion = format!("{TARGET}, http: {{expect: {{body: [{{contains: $(params.env)}}]}}}}");
    let others = [
        ("Probe", "labels: {}", assertion.as_str()),
        ("Probe", "annotations: {$(params.other): x}", TARGET),
        ("Probe", "annotations: {note: $(params.other}", TARGET),
    ];
    for place in others.into_iter().chain(PLACES) {
        let parsed = parse(place, "other");

        let problem = parsed.parameters.first_unfilled.expect("a problem");
        assert!(parsed.resources[0].problems_if_new().contains(&problem), "{place:?}");
    }
}

#[test]
fn parameter_of_a_scenario_is_left_to_its_game_day() {
    let spec = "parameters: {env: {default: web}}, \
        targets: {app: {selector: {matchLabels: {a: b}}}}, \
        steps: [{name: cut, fault: proxy.reset, target: app, for: 1s, \
        with: {proxy: $(params.env)}}]";

    let parsed = parse(("Scenario", "labels: {}", spec), "env");

    assert!(parsed.resources[0].resource.document_json.contains("$(params.env)"));
    assert_eq!(parsed.parameters.first_unfilled, None);
}
