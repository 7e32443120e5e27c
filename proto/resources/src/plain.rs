//! Parses YAML or JSON into a simple tree of values. Used for input other than resources, such as a
//! list of discovered targets.

use super::tree::{self, Node};

/// A YAML value without positions, for input that is not a resource, such as an inventory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Plain {
    /// Nothing.
    Null,
    /// Text, even if it looks like a number or a boolean.
    Scalar(String),
    /// A list.
    Sequence(Vec<Plain>),
    /// Entries in the order written. Keys are unique.
    Mapping(Vec<(String, Plain)>),
}

/// Parses the documents of a YAML or JSON text, within the same limits as resources.
pub fn parse_plain(text: &str) -> Result<Vec<Plain>, String> {
    let documents = tree::parse(text, &mut tree::Remaining::default()).map_err(|broken| {
        format!("invalid YAML or JSON: {}:{}: {}", broken.line, broken.column, broken.message)
    })?;
    Ok(documents.iter().map(plain_node).collect())
}

fn plain_node(node: &Node) -> Plain {
    match &*node.value {
        _ if node.is_null() => Plain::Null,
        tree::Value::Scalar(text, _) => Plain::Scalar(text.clone()),
        tree::Value::Sequence(items) => Plain::Sequence(items.iter().map(plain_node).collect()),
        tree::Value::Mapping(entries) => Plain::Mapping(
            entries.iter().map(|(key, _, value)| (key.clone(), plain_node(value))).collect(),
        ),
    }
}
