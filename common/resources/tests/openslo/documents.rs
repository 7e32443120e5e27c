//! Whole documents: their metadata, their stored form, and the examples of the manual.

use std::path::Path;

use probity_proto::ResourceKind;
use probity_resources::has_resources;

use super::*;

fn service(labels: &str) -> String {
    let metadata = format!("metadata: {{name: a, labels: {{{labels}}}}}");
    format!("{{apiVersion: openslo/v1, kind: Service, {metadata}, spec: {{}}}}")
}

#[test]
fn label_with_a_list_is_the_same_as_its_joined_text() {
    let lists = parsed_text(&service("team: [a, 1.10], env: [prod], none: []"));
    let texts = parsed_text(&service("team: 'a,1.10', env: prod, none: ''"));

    assert_eq!(lists.resources[0].resource, texts.resources[0].resource);
    let warning = "metadata.labels.team: is a list, and becomes the one value \"a,1.10\"";
    assert_messages(&lists.warnings, &[warning], "lists");
    assert_messages(&texts.warnings, &[], "texts");
}

#[test]
fn joined_label_has_the_limit_of_one_value() {
    let half = "a".repeat(512);

    let problems = parsed_text(&service(&format!("team: [{half}, {half}]"))).problems;

    assert_messages(&problems, &["metadata.labels.team: the value has 1025 bytes"], "");
}

#[test]
fn service_needs_no_spec() {
    let parsed = parsed_text(&service("").replace(", spec: {}", ""));

    assert_eq!(parsed.problems, []);
    assert_eq!(parsed.resources[0].resource.spec, Some(Spec::Service(Default::default())));
}

#[test]
fn file_can_be_a_list_of_documents() {
    let text = format!("- {}\n- {}", service(""), service("").replace("name: a", "name: b"));

    assert_eq!(parsed_text(&text).resources.len(), 2);
    assert!(has_resources(&text));
}

#[test]
fn other_version_of_openslo_gets_one_message() {
    let text = "{apiVersion: openslo/v1alpha, kind: SLO, metadata: {name: a}, \
        spec: {timeWindows: [], objectives: [{ratioMetrics: {}}]}}";

    let expected = "apiVersion: kind SLO does not belong to \"openslo/v1alpha\"";
    assert_messages(&parsed_text(text).problems, &[expected], text);
}

#[test]
fn examples_of_the_manual_have_each_kind_and_their_stored_form_means_the_same() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/how-to/openslo.md");
    let page = std::fs::read_to_string(path).expect("the page");
    let blocks = page.split("```yaml\n").skip(1).filter_map(|rest| rest.split("```").next());
    let examples: Vec<&str> = blocks.filter(|block| block.starts_with("apiVersion")).collect();

    let parsed = parsed_text(&examples.join("---\n"));

    assert_eq!((parsed.problems, parsed.warnings), (vec![], vec![]));
    for kind in ResourceKind::ALL.into_iter().filter(|kind| kind.api_version() == "openslo/v1") {
        assert!(parsed.resources.iter().any(|found| found.resource.kind == kind), "no {kind}");
    }
    for first in parsed.resources {
        let again = parsed_text(&first.resource.document_json);
        assert_eq!(again.problems, []);
        assert_eq!(again.resources[0].resource, first.resource);
    }
}

fn with_metadata(metadata: &str, fields: &str) -> Parsed {
    parsed_text(&format!(
        "apiVersion: openslo/v1\nkind: SLO\nmetadata: {{{metadata}}}\n\
         spec: {{service: shop, objectives: [{{targetPercent: 99.9%}}], {fields}}}"
    ))
}

#[test]
fn names_and_their_references_are_respelled_alike() {
    let parsed = with_metadata("name: Web Shop", "indicatorRef: Web_SLI");

    let expected = ["metadata.name: is read as \"web-shop\"", "spec.indicatorRef: is read as"];
    assert_messages(&parsed.warnings, &expected, "");
    let resource = &parsed.resources[0].resource;
    let Some(Spec::Slo(slo)) = &resource.spec else { panic!("not an SLO") };
    assert_eq!(
        (&*resource.name, &*slo.indicator_ref, slo.target_ppm),
        ("web-shop", "web-sli", 999_000)
    );
    assert_eq!(&parsed_text(&resource.document_json).resources[0].resource, resource);
}

#[test]
fn groups_need_labels_of_metrics() {
    let grouped = |by: &str, metric| {
        with_metadata(
            &format!("name: a, annotations: {{probity/group-by: '{by}'}}"),
            &ratio_of(metric),
        )
    };
    let spec = grouped("route, method", QUERY).resources.remove(0).resource.spec;
    assert!(
        matches!(&spec, Some(Spec::Slo(slo)) if slo.group_by == ["method", "route"]),
        "{spec:?}"
    );
    for (by, metric, message) in [
        ("a b", QUERY, "cannot group by \"a b\""),
        ("le", QUERY, "cannot group by \"le\""),
        ("a,b,c,d,e,f,g,h,i", QUERY, "has 9 labels"),
        ("route", RUNS, "groups need metrics"),
    ] {
        let expected = format!("metadata.annotations.probity/group-by: {message}");
        assert_messages(&grouped(by, metric).problems, &[&expected], by);
    }
}
