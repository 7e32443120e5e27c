//! Finds the references to a target that would stay in a check as plain text.
//!
//! Earlier releases stored such probes, so they are treated like unusable targets: refused when
//! they are new or changed, and otherwise a warning.

use probity_input::{Node, Value};
use probity_proto::lower;
use probity_proto::v1::{ProbeSpec, Target};

use crate::made_nodes::has_text;

const START: &str = "$(target.";
const FOUND_MAX: usize = 5;
pub(crate) const HINT: &str = "it works in requests, expectations and the placement, and as \
    a whole label of metadata.labels, by which a route can select the target";

/// Has expectations filled in, if they have references and each target has their values.
pub(super) fn enable(spec: &mut ProbeSpec, written: &Node) {
    if !has_text(written, START) || !remains(spec).contains(START) {
        return;
    }
    spec.fills_expectations = true;
    spec.fills_expectations = lower::target_labels(spec).is_ok()
        && spec.targets.iter().all(|target| lower::check_spec(spec, target).is_ok());
}

/// All texts of a check after the references were filled in.
fn remains(spec: &ProbeSpec) -> String {
    let names = lower::target_labels(spec).unwrap_or_default();
    let labels = names.into_iter().map(|name| (name, String::new())).collect();
    let check = lower::check_spec(spec, &Target { labels, ..Target::default() });
    String::from_utf8_lossy(&lower::encoded(&check.unwrap_or_default())).into_owned()
}

/// The path and a message for each reference of a document that is not filled in.
pub(crate) fn unfilled(spec: &ProbeSpec, document: &Node) -> Vec<(String, String)> {
    let mut all = Vec::new();
    collect(document, "", &mut all);
    if all.is_empty() {
        return Vec::new();
    }
    let filling = ProbeSpec { fills_expectations: true, ..spec.clone() };
    for (i, target) in spec.targets.iter().enumerate() {
        if let Err(error) = lower::check_spec(&filling, target) {
            return vec![(format!("spec.targets[{i}]"), error.to_string())];
        }
    }
    let remains = remains(spec);
    all.retain(|(path, text)| {
        if path.starts_with("metadata.labels.") {
            return lower::only_target_label(text).is_none();
        }
        path.starts_with("spec.alerts") || path.starts_with("spec.") && remains.contains(text)
    });
    let message = |(path, _)| (path, "$(target...) is not filled in here".to_owned());
    all.into_iter().take(FOUND_MAX).map(message).collect()
}

/// Collects the values that have a reference, with their paths.
fn collect<'n>(node: &'n Node, path: &str, all: &mut Vec<(String, &'n str)>) {
    match &*node.value {
        Value::Sequence(items) => {
            for (i, item) in items.iter().enumerate().filter(|(_, item)| has_text(item, START)) {
                collect(item, &format!("{path}[{i}]"), all);
            }
        }
        Value::Mapping(entries) => {
            for (key, _, value) in entries.iter().filter(|(.., value)| has_text(value, START)) {
                collect(value, format!("{path}.{key}").trim_start_matches('.'), all);
            }
        }
        Value::Scalar(text, _) => all.push((path.to_owned(), text)),
    }
}
