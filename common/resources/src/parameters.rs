//! Replaces `$(params.NAME)` in the `spec` of a probe, so that one file serves several
//! environments.
//!
//! The replacement works on the parsed YAML, before the fields are read. So a reference can stand
//! in any value, and what replaces it stays one text, whatever characters it has.

use std::collections::{BTreeMap, BTreeSet};

use probity_input::{Node, Value};

use crate::define::*;
use crate::made_nodes::{has_text, node_at, value_at, with_value};
use crate::read::At;

const KEY: &str = "parameters";
const REFERENCE_START: &str = "$(params.";
const PARAMETERS_MAX: usize = 100;
/// Limit for the bytes that values add to all files together. A short file can repeat a long value
/// many times.
const ADDED_BYTES_MAX: usize = 16 << 20;

fields! {
    struct ParameterFields {
        /// The value without `--set`.
        _default: String = text(),
    }
}

/// The field `parameters` of a probe.
pub(crate) fn declarations() -> Type<BTreeMap<String, ()>> {
    map_of(PARAMETERS_MAX, None, object(|_: ParameterFields, _| ()).hint("write {default: VALUE}"))
}

/// Sets the default of a parameter, if the document is a probe that refers to it.
pub(crate) fn with_default(document: Node, name: &str, value: &str) -> Node {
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

/// The values for the probes that are read together.
#[derive(Default)]
pub(crate) struct Parameters<'v> {
    /// The values of `--set`. `None` if the command has no such flag.
    given: Option<&'v BTreeMap<String, String>>,
    /// The names that the probes refer to.
    pub(crate) used: BTreeSet<String>,
    added_bytes: usize,
}

impl<'v> Parameters<'v> {
    pub(crate) fn given(values: &'v BTreeMap<String, String>) -> Self {
        Parameters { given: Some(values), ..Parameters::default() }
    }

    /// Returns the `spec` with its references replaced, or `None` after a mistake.
    pub(crate) fn fill(&mut self, spec: &At<'_>, mistakes: &mut Mistakes) -> Option<Node> {
        let declared = spec.node.get(KEY);
        // Stored probes without parameters can have `$(params.x)` as plain text, as in `contains`.
        if declared.is_none() && self.given.is_none() {
            return Some(spec.node.clone());
        }
        self.fill_node(spec, declared, mistakes)
    }

    fn fill_node(
        &mut self,
        at: &At<'_>,
        declared: Option<&Node>,
        mistakes: &mut Mistakes,
    ) -> Option<Node> {
        let mut is_complete = true;
        let mut fill = |path: String, node: &Node| {
            let filled = self.fill_node(&At { path, node }, declared, mistakes);
            is_complete &= filled.is_some();
            filled.unwrap_or_else(|| node.clone())
        };
        let value = match &*at.node.value {
            Value::Sequence(items) => {
                let items = items.iter().enumerate();
                Value::Sequence(items.map(|(i, n)| fill(format!("{}[{i}]", at.path), n)).collect())
            }
            Value::Mapping(entries) => {
                let mut entries = entries.clone();
                for (key, _, node) in &mut entries {
                    *node = fill(format!("{}.{key}", at.path), node);
                }
                Value::Mapping(entries)
            }
            Value::Scalar(text, _) if text.contains(REFERENCE_START) => {
                let filled = self.fill_text(text, declared);
                let report = |(message, hint)| at.mistake(mistakes, message, hint);
                Value::Scalar(filled.map_err(report).ok()?, true)
            }
            Value::Scalar(..) => return Some(at.node.clone()),
        };
        is_complete.then(|| Node::new(value, at.place()))
    }

    /// The error has a message and a hint.
    fn fill_text(
        &mut self,
        text: &str,
        declared: Option<&Node>,
    ) -> Result<String, (String, String)> {
        let (mut filled, mut rest) = (String::new(), text);
        while let Some((before, reference)) = rest.split_once(REFERENCE_START) {
            let Some((name, after)) = reference.split_once(')') else {
                return Err(("a reference has no end".into(), "expected $(params.NAME)".into()));
            };
            let given = self.given.and_then(|given| given.get(name)).map(String::as_str);
            let default = || declared?.get(name)?.get("default").filter(|n| !n.is_null())?.text();
            let Some(value) = given.or_else(default) else {
                let mut hint = format!("set spec.parameters.{name}.default");
                hint.extend(self.given.map(|_| format!(", or pass --set {name}=VALUE")));
                return Err((format!("$(params.{name}) has no value"), hint));
            };
            if value.contains(REFERENCE_START) {
                let message = format!("the value of $(params.{name}) refers to a parameter");
                return Err((message, "write the whole value".into()));
            }
            self.added_bytes += value.len();
            if self.added_bytes > ADDED_BYTES_MAX {
                let message = format!("parameters add more than {} MiB", ADDED_BYTES_MAX >> 20);
                return Err((message, "use fewer references, or shorter values".into()));
            }
            self.used.insert(name.to_owned());
            filled.extend([before, value]);
            rest = after;
        }
        Ok(filled + rest)
    }
}
