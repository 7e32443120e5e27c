//! Replaces `$(params.NAME)` in all resources, so that one file serves several environments. A
//! new or changed resource in which a reference stays is rejected.
//!
//! The replacement works on the parsed YAML, before the fields are read. So a reference can stand
//! in any value, and what replaces it stays one text, whatever characters it has.
//!
//! The `spec` of a probe is stored with its references and their values. All other parts are stored
//! with the values in place. A game day fills in the parameters that its scenario declares.

use std::collections::{BTreeMap, BTreeSet};

use probity_input::{Node, Value};
use probity_proto::ResourceKind;

use crate::define::*;
use crate::made_nodes::{has_text, node_at, value_at, with_value};
use crate::problem::Problem;
use crate::read::At;

const KEY: &str = "parameters";
const REFERENCE_START: &str = "$(params.";
/// The fields in which a game day fills in the parameters of its scenario.
const GAME_DAY_FIELDS: [&str; 3] = ["spec.steps", "spec.load", "spec.targets"];
/// The fields in which a server quotes the document.
const QUOTING_FIELDS: [&str; 2] =
    ["status", "metadata.annotations.kubectl.kubernetes.io/last-applied-configuration"];
const PARAMETERS_MAX: usize = 100;
/// Limit for the bytes that values add to all files together. A short file can repeat a long value
/// many times.
const ADDED_BYTES_MAX: usize = 16 << 20;

fields! {
    struct ParameterFields {
        /// The value to use if `--set` gives none.
        _default: String = text(),
    }
}

/// The field `parameters` of a probe.
pub(crate) fn declarations() -> Type<BTreeMap<String, ()>> {
    map_of(PARAMETERS_MAX, None, object(|_: ParameterFields, _| ()).hint("write {default: VALUE}"))
}

/// Sets the default of a parameter, if the document is a probe that refers to it.
fn with_default(document: Node, name: &str, value: &str) -> Node {
    let is_probe = document.get("kind").and_then(Node::text) == Some("Probe");
    if !is_probe || !has_text(&document, &format!("{REFERENCE_START}{name})")) {
        return document;
    }
    let place = document.place();
    let mut all = match value_at(&document, "spec.parameters").map(|declared| &*declared.value) {
        Some(Value::Mapping(all)) => all.clone(),
        Some(Value::Scalar(..) | Value::Sequence(_)) => return document,
        None => Vec::new(),
    };
    all.retain(|(known, ..)| known != name);
    all.push((name.to_owned(), place, node_at(&serde_json::json!({"default": value}), place)));
    with_value(&document, "spec.parameters", Node::new(Value::Mapping(all), place))
}

/// What has happened to the references in the files.
#[derive(Debug, Default)]
pub struct ParameterUse {
    /// The names that were replaced.
    pub names: BTreeSet<String>,
    /// The problem with the first reference that stays as text.
    pub first_unfilled: Option<Problem>,
}

/// The values of `--set`.
#[derive(Default, Clone, Copy)]
pub(crate) enum Given<'v> {
    /// The command has no such flag.
    #[default]
    Nothing,
    ForOneRun(&'v BTreeMap<String, String>),
    /// They become the defaults of probes.
    ToStore(&'v BTreeMap<String, String>),
}

impl<'v> Given<'v> {
    fn values(self) -> Option<&'v BTreeMap<String, String>> {
        match self {
            Given::Nothing => None,
            Given::ForOneRun(values) | Given::ToStore(values) => Some(values),
        }
    }
}

/// The document in which a reference stands.
#[derive(Clone, Copy)]
struct Scope<'n> {
    kind: Option<ResourceKind>,
    declared: Option<&'n Node>,
    /// Whether a reference without a value is an error even in a stored resource. Earlier releases
    /// have stored the other references as text.
    needs_values: bool,
}

/// The values for the resources that are read together.
#[derive(Default)]
pub(crate) struct Parameters<'v> {
    given: Given<'v>,
    pub(crate) used: ParameterUse,
    /// Whether the caller can do without a `spec` that lacks values.
    pub(crate) needs_only_names: bool,
    added_bytes: usize,
}

impl<'v> Parameters<'v> {
    pub(crate) fn new(given: Given<'v>) -> Self {
        Parameters { given, ..Parameters::default() }
    }

    /// Returns a document as it is stored, or `None` after an error.
    pub(crate) fn prepare(
        &mut self,
        mut document: Node,
        errors: &mut ValidationErrors,
    ) -> Option<Node> {
        if let Given::ToStore(values) = self.given {
            for (name, value) in values {
                document = with_default(document, name, value);
            }
        }
        let scope = Scope {
            kind: document.get("kind").and_then(Node::text).and_then(ResourceKind::from_name),
            declared: value_at(&document, "spec.parameters"),
            needs_values: false,
        };
        self.fill_node(&At { path: String::new(), node: &document }, scope, errors)
    }

    /// Whether a `spec` stays unread, because it cannot be validated without additional values.
    pub(crate) fn skips(&self, spec: &Node, kind: ResourceKind) -> bool {
        let scope = Scope { kind: Some(kind), declared: spec.get(KEY), needs_values: false };
        self.needs_only_names && self.lacks_value(spec, scope)
    }

    fn lacks_value(&self, node: &Node, scope: Scope<'_>) -> bool {
        match &*node.value {
            Value::Sequence(items) => items.iter().any(|item| self.lacks_value(item, scope)),
            Value::Mapping(all) => all.iter().any(|(.., value)| self.lacks_value(value, scope)),
            Value::Scalar(text, _) => text.split(REFERENCE_START).skip(1).any(|part| {
                let (name, _) = part.split_once(')').unwrap_or_default();
                value_of(name, "spec", self.given, scope).is_err()
            }),
        }
    }

    /// Returns the `spec` of a probe with its references replaced, or `None` after an error.
    pub(crate) fn fill(&mut self, spec: &At<'_>, errors: &mut ValidationErrors) -> Option<Node> {
        let declared = spec.node.get(KEY);
        let needs_values = declared.is_some() || matches!(self.given, Given::ForOneRun(_));
        let scope = Scope { kind: Some(ResourceKind::Probe), declared, needs_values };
        self.fill_node(spec, scope, errors)
    }

    fn fill_node(
        &mut self,
        at: &At<'_>,
        scope: Scope<'_>,
        errors: &mut ValidationErrors,
    ) -> Option<Node> {
        if !has_reference(at.node) {
            return Some(at.node.clone());
        }
        if let Value::Mapping(entries) = &*at.node.value {
            for (key, ..) in entries.iter().filter(|(key, ..)| key.contains(REFERENCE_START)) {
                let message = format!("the key {key:?} stays as text");
                self.note_unfilled(at, &message, "only a value can refer to a parameter", errors);
            }
        }
        let mut is_complete = true;
        let mut fill = |path: String, node: &Node| {
            let is_filled_later = path == "spec" && scope.kind == Some(ResourceKind::Probe);
            if is_filled_later || QUOTING_FIELDS.contains(&path.as_str()) {
                return node.clone();
            }
            let filled = self.fill_node(&At { path, node }, scope, errors);
            is_complete &= filled.is_some();
            filled.unwrap_or_else(|| node.clone())
        };
        let value = match &*at.node.value {
            Value::Sequence(items) => {
                let items = items.iter().enumerate();
                Value::Sequence(items.map(|(i, n)| fill(format!("{}[{i}]", at.path), n)).collect())
            }
            Value::Mapping(entries) => {
                let dot = if at.path.is_empty() { "" } else { "." };
                let mut entries = entries.clone();
                for (key, _, node) in &mut entries {
                    *node = fill(format!("{}{dot}{key}", at.path), node);
                }
                Value::Mapping(entries)
            }
            Value::Scalar(text, _) => {
                let filled = self.fill_text(at, text, scope, errors)?;
                if filled == *text {
                    return Some(at.node.clone());
                }
                Value::Scalar(filled, true)
            }
        };
        is_complete.then(|| Node::new(value, at.place()))
    }

    fn fill_text(
        &mut self,
        at: &At<'_>,
        text: &str,
        scope: Scope<'_>,
        errors: &mut ValidationErrors,
    ) -> Option<String> {
        let mut parts = text.split(REFERENCE_START);
        let mut filled = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            let (name, after) = part.split_once(')').unwrap_or_default();
            match value_of(name, &at.path, self.given, scope) {
                Ok(Some(value)) => {
                    self.count(at, name, value, errors)?;
                    filled.extend([value, after]);
                    continue;
                }
                Ok(None) => {}
                Err((message, hint)) if scope.needs_values => {
                    at.reject(errors, message, hint);
                    return None;
                }
                Err((message, hint)) => {
                    self.note_unfilled(at, &message, &hint, errors);
                }
            }
            filled.extend([REFERENCE_START, part]);
        }
        Some(filled)
    }

    /// Records the use of a value. Returns `None` after an error.
    fn count(
        &mut self,
        at: &At<'_>,
        name: &str,
        value: &str,
        errors: &mut ValidationErrors,
    ) -> Option<()> {
        if value.contains(REFERENCE_START) {
            let message = format!("the value of $(params.{name}) refers to a parameter");
            at.reject(errors, message, "write the whole value");
            return None;
        }
        self.added_bytes += value.len();
        if self.added_bytes > ADDED_BYTES_MAX {
            let message = format!("parameters add more than {} MiB", ADDED_BYTES_MAX >> 20);
            at.reject(errors, message, "use fewer references, or shorter values");
            return None;
        }
        self.used.names.insert(name.to_owned());
        Some(())
    }

    fn note_unfilled(
        &mut self,
        at: &At<'_>,
        message: &str,
        hint: &str,
        errors: &mut ValidationErrors,
    ) {
        errors.add_if_new(&at.path, at.place(), message, hint);
        self.used.first_unfilled.get_or_insert_with(|| {
            errors.problem(&at.path, at.place(), message.to_owned(), hint.to_owned())
        });
    }
}

/// The value of a parameter at `path`, or `None` if a game day fills it in. The error has a message
/// and a hint.
fn value_of<'a>(
    name: &str,
    path: &str,
    given: Given<'a>,
    scope: Scope<'a>,
) -> Result<Option<&'a str>, (String, String)> {
    if name.is_empty() {
        return Err(("a reference is incomplete".into(), "expected $(params.NAME)".into()));
    }
    let declaration = scope.declared.and_then(|all| all.get(name));
    if scope.kind == Some(ResourceKind::Scenario) && declaration.is_some() {
        if GAME_DAY_FIELDS.iter().any(|field| path.starts_with(field)) {
            return Ok(None);
        }
        let hint = "a game day fills in its parameters only in steps, load and targets";
        return Err((format!("$(params.{name}) has no value here"), hint.into()));
    }
    let set = given.values().and_then(|all| all.get(name)).map(String::as_str);
    if let Some(value) = set.or_else(|| value_at(declaration?, "default")?.text()) {
        return Ok(Some(value));
    }
    let mut hint = "write the value".to_owned();
    if scope.kind == Some(ResourceKind::Probe) {
        hint = format!("set spec.parameters.{name}.default");
    }
    hint.extend(given.values().map(|_| format!(", or pass --set {name}=VALUE")));
    Err((format!("$(params.{name}) has no value"), hint))
}

/// Whether any key or value at or below a node has a reference.
fn has_reference(node: &Node) -> bool {
    match &*node.value {
        Value::Sequence(items) => items.iter().any(has_reference),
        Value::Mapping(entries) => entries
            .iter()
            .any(|(key, _, value)| key.contains(REFERENCE_START) || has_reference(value)),
        Value::Scalar(text, _) => text.contains(REFERENCE_START),
    }
}
