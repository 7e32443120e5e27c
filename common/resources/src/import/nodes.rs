//! Reads values from the files of other tools. Errors do not quote a value that may be a secret.

use std::collections::BTreeMap;

use probity_input::{Node, Place, Value, scalar};
use probity_proto::names::LABELS_MAX;
use probity_proto::units;

/// Labels or annotations.
pub(crate) type Labels = BTreeMap<String, String>;

/// A part of a file that cannot be kept.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Refusal {
    pub(crate) place: Place,
    pub(crate) message: String,
}

impl Refusal {
    pub(crate) fn at(node: &Node, message: impl Into<String>) -> Refusal {
        Refusal { place: node.place(), message: message.into() }
    }
}

pub(crate) fn is_empty(node: &Node) -> bool {
    match &*node.value {
        Value::Scalar(..) => node.is_null(),
        Value::Sequence(items) => items.is_empty(),
        Value::Mapping(entries) => entries.is_empty(),
    }
}

/// The value under a key, unless it is null or empty.
pub(crate) fn given<'e>(node: &'e Node, key: &str) -> Option<&'e Node> {
    node.get(key).filter(|value| !is_empty(value))
}

pub(crate) fn required<'e>(node: &'e Node, key: &str) -> Result<&'e Node, Refusal> {
    given(node, key).ok_or_else(|| Refusal::at(node, format!("{key} is missing or empty")))
}

pub(crate) fn text(node: &Node) -> Result<&str, Refusal> {
    node.text().ok_or_else(|| Refusal::at(node, format!("expected text, not {}", node.what())))
}

/// The text under a key, or the empty text.
pub(super) fn text_of<'e>(node: &'e Node, key: &str) -> Result<&'e str, Refusal> {
    given(node, key).map_or(Ok(""), text)
}

/// The mapping under a key.
pub(super) fn mapping<'e>(node: &'e Node, key: &str) -> Result<Option<&'e Node>, Refusal> {
    match given(node, key) {
        Some(value) if !matches!(&*value.value, Value::Mapping(_)) => {
            Err(Refusal::at(value, format!("{key} is {}, expected a mapping", value.what())))
        }
        value => Ok(value),
    }
}

pub(super) fn list<'e>(node: &'e Node, key: &str) -> Result<&'e [Node], Refusal> {
    let Some(value) = given(node, key) else { return Ok(&[]) };
    value.items().map_err(|why| Refusal::at(value, format!("{key} {why}")))
}

pub(super) fn texts<'e>(node: &'e Node, key: &str) -> Result<Vec<&'e str>, Refusal> {
    list(node, key)?.iter().map(text).collect()
}

pub(super) fn flag(node: &Node, key: &str) -> Result<Option<bool>, Refusal> {
    parsed(node, key, scalar::boolean)
}

pub(super) fn duration(node: &Node, key: &str) -> Result<Option<u64>, Refusal> {
    parsed(node, key, units::parse_duration)
}

pub(super) fn parsed<T>(
    node: &Node,
    key: &str,
    parse: impl Fn(&str) -> Result<T, String>,
) -> Result<Option<T>, Refusal> {
    let Some(value) = given(node, key) else { return Ok(None) };
    parse(text(value)?).map(Some).map_err(|why| Refusal::at(value, format!("{key}: {why}")))
}

/// The mapping of texts under a key.
pub(super) fn labels(node: &Node, key: &str) -> Result<Labels, Refusal> {
    let Some(value) = mapping(node, key)? else { return Ok(Labels::new()) };
    let entries = value.sorted_entries();
    if entries.len() > LABELS_MAX {
        return Err(Refusal::at(value, format!("{key} has more than {LABELS_MAX} entries")));
    }
    entries.iter().map(|(name, value)| Ok(((*name).to_owned(), text(value)?.to_owned()))).collect()
}
