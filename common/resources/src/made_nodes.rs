//! Makes the YAML nodes that a short form stands for. They all have the place of the short form, so
//! an error in them points at what the author wrote.

use probity_input::{Node, Place, Value};
use serde_json::Value as Json;

/// Converts JSON to nodes.
pub(crate) fn node_at(json: &Json, place: Place) -> Node {
    let value = match json {
        Json::Object(all) => {
            Value::Mapping(all.iter().map(|(k, v)| (k.clone(), place, node_at(v, place))).collect())
        }
        Json::Array(all) => Value::Sequence(all.iter().map(|item| node_at(item, place)).collect()),
        Json::String(text) => Value::Scalar(text.clone(), true),
        Json::Null | Json::Bool(_) | Json::Number(_) => Value::Scalar(json.to_string(), false),
    };
    Node::new(value, place)
}

/// The value at a path such as `tls.ca`, unless it is absent or null.
pub(crate) fn value_at<'n>(node: &'n Node, path: &str) -> Option<&'n Node> {
    path.split('.').try_fold(node, Node::get).filter(|node| !node.is_null())
}

/// Returns a copy of a mapping with `value` at a path. A value on the way that is not a mapping
/// stays, so that its reader reports it.
pub(crate) fn with_value(node: &Node, path: &str, value: Node) -> Node {
    let mut entries = match &*node.value {
        Value::Mapping(entries) => entries.clone(),
        Value::Scalar(..) if node.is_null() => Vec::new(),
        Value::Scalar(..) | Value::Sequence(_) => return node.clone(),
    };
    let (key, below) = path.split_once('.').unwrap_or((path, ""));
    let index = entries.iter().position(|(known, ..)| known == key).unwrap_or(entries.len());
    if index == entries.len() {
        entries.push((key.to_owned(), value.place(), node_at(&Json::Null, value.place())));
    }
    let (.., entry) = &mut entries[index];
    *entry = if below.is_empty() { value } else { with_value(entry, below, value) };
    Node::new(Value::Mapping(entries), node.place())
}

/// Whether any value at or below a node contains `part`.
pub(crate) fn has_text(node: &Node, part: &str) -> bool {
    match &*node.value {
        Value::Sequence(items) => items.iter().any(|item| has_text(item, part)),
        Value::Mapping(entries) => entries.iter().any(|(.., value)| has_text(value, part)),
        Value::Scalar(text, _) => text.contains(part),
    }
}
