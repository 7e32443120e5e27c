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
