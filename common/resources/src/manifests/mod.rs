//! Checks manifests for Kubernetes before they are applied.
//!
//! A manifest has the fields of a resource, under another `apiVersion`. On its way, kubectl reads
//! it as YAML 1.1, the API server checks its types, and the operator confines it to its namespace.
//! This module finds what each of them would refuse or change.

pub mod confinement;
mod experiments;

use std::collections::{BTreeMap, BTreeSet};

pub use experiments::{Experiment, ExperimentKind};
use probity_input::{Node, Value};
use probity_proto::ResourceKind;
use probity_proto::v1::Resource;
use serde_json::{Value as Json, json};

use crate::docs::structural_schema;
use crate::errors::ValidationErrors;
use crate::former_name;
use crate::made_nodes::{node_at, value_at, with_value};
use crate::read::At;

/// The `apiVersion` of a manifest.
pub const API_VERSION: &str = "probity.dev/v1";

/// Reads the documents of files that have manifests.
#[derive(Default)]
pub(crate) struct Manifests {
    pub(crate) trusted: BTreeSet<String>,
    /// The number of GameDay and Drill objects.
    pub(crate) experiments: usize,
    schemas: BTreeMap<&'static str, Json>,
}

fn text_at<'n>(tree: &'n Node, path: &str) -> &'n str {
    value_at(tree, path).and_then(Node::text).unwrap_or_default()
}

/// Whether a document is meant for the operator, even with a wrong version.
pub(crate) fn is_manifest(tree: &Node) -> bool {
    text_at(tree, "apiVersion").starts_with("probity.")
}

impl Manifests {
    pub(crate) fn new(trusted: BTreeSet<String>) -> Manifests {
        Manifests { trusted, ..Manifests::default() }
    }

    /// Returns the document of a resource. `None` for an experiment, and for the objects of other
    /// programs, such as a Deployment.
    pub(crate) fn convert(&mut self, tree: Node, errors: &mut ValidationErrors) -> Option<Node> {
        let (version, name) = (text_at(&tree, "apiVersion"), text_at(&tree, "kind"));
        let kind = ResourceKind::from_name(name);
        let experiment = ExperimentKind::ALL.into_iter().find(|kind| kind.name() == name);
        let is_ours = version.starts_with("probity")
            || version.starts_with("openslo/")
            || version.is_empty() && (kind.is_some() || experiment.is_some());
        if !is_ours {
            return None;
        }
        let place = tree.place_of("apiVersion");
        if version != API_VERSION {
            let message = format!("Kubernetes does not know {version:?}");
            errors.add("apiVersion", place, message, format!("expected {API_VERSION}"));
        }
        check_metadata(&tree, errors);
        if let Some(kind) = experiment {
            self.experiments += 1;
            kind.read(&tree, errors);
            check_spec(&tree, &kind.schema(), errors);
            return None;
        }
        let Some(kind) = kind else { return Some(tree) };
        let schema = self.schemas.entry(kind.name()).or_insert_with(|| structural_schema(kind));
        check_spec(&tree, schema, errors);
        Some(with_value(&tree, "apiVersion", node_at(&json!(kind.api_version()), place)))
    }

    /// Reports the fields that reach beyond a namespace that is not trusted.
    pub(crate) fn confine(&self, resource: &Resource, tree: &Node, errors: &mut ValidationErrors) {
        let Resource { namespace, spec: Some(spec), .. } = resource else { return };
        if let Some((message, hint)) = former_name::foreign_in_kubernetes(resource) {
            errors.add(former_name::PATH, tree.place_of(former_name::PATH), message, hint);
        }
        if self.trusted.contains(namespace) {
            return;
        }
        for (path, message) in confinement::violations(spec, namespace) {
            // The operator fills in a namespace that is left out.
            let has_default = path.ends_with(".namespace") || path.ends_with(".namespaces");
            if !has_default || value_at(tree, &path).is_some() {
                let hint = "if the operator trusts the namespace, pass --trusted-namespaces";
                errors.add(&path, tree.place_of(&path), message, hint);
            }
        }
    }
}

fn check_metadata(tree: &Node, errors: &mut ValidationErrors) {
    let mut report =
        |path: &str, message, hint| errors.add(path, tree.place_of(path), message, hint);
    let name = text_at(tree, "metadata.name");
    let has_name = !name.is_empty() || value_at(tree, "metadata.generateName").is_some();
    if !has_name || !name.bytes().all(|b| matches!(b, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'.')) {
        report("metadata.name", "Kubernetes rejects this name", "expected a-z, 0-9 and -");
    }
    if value_at(tree, "metadata.displayName").is_some() {
        report("metadata.displayName", "Kubernetes does not know this key", "remove it");
    }
    for path in ["metadata.labels", "metadata.annotations"] {
        if let Some(node) = value_at(tree, path) {
            let texts = json!({"additionalProperties": {"type": "string"}});
            check_types(&At { path: path.to_owned(), node }, &texts, errors);
        }
    }
}

fn check_spec(tree: &Node, schema: &Json, errors: &mut ValidationErrors) {
    if let Some(node) = tree.get("spec") {
        check_types(&At { path: "spec".to_owned(), node }, &schema["properties"]["spec"], errors);
    }
}

fn check_types(at: &At<'_>, schema: &Json, errors: &mut ValidationErrors) {
    let found = match &*at.node.value {
        Value::Mapping(entries) => {
            for (key, _, node) in entries {
                let inner =
                    schema["properties"].get(key).unwrap_or(&schema["additionalProperties"]);
                check_types(&At { path: format!("{}.{key}", at.path), node }, inner, errors);
            }
            "object"
        }
        Value::Sequence(items) => {
            for (i, node) in items.iter().enumerate() {
                let item = At { path: format!("{}[{i}]", at.path), node };
                check_types(&item, &schema["items"], errors);
            }
            "array"
        }
        Value::Scalar(..) if at.node.is_null() => return,
        Value::Scalar(..) => at.node.unquoted().map_or("string", type_for_kubectl),
    };
    match schema["type"].as_str() {
        Some(wanted) if wanted != found => {
            let message = format!("has the type {found} in Kubernetes");
            at.reject(errors, message, format!("expected {wanted}"));
        }
        None if found == "boolean" && !matches!(at.node.text(), Some("true" | "false")) => {
            at.reject(errors, "kubectl turns this into true or false", "put it in quotes");
        }
        Some(_) | None => {}
    }
}

fn type_for_kubectl(unquoted: &str) -> &'static str {
    const BOOLEANS: [&str; 8] = ["y", "n", "yes", "no", "on", "off", "true", "false"];
    if BOOLEANS.iter().any(|word| word.eq_ignore_ascii_case(unquoted)) {
        return "boolean";
    }
    match unquoted.replace('_', "").parse::<f64>() {
        Ok(number) if number.fract() == 0.0 => "integer",
        Ok(number) if number.is_finite() => "number",
        Ok(_) | Err(_) => "string",
    }
}
