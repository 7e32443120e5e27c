//! Writes the document that is stored with a resource: what its author wrote, as compact JSON.
//!
//! The keys that the server sets are left out, and so is the namespace. The namespace is stored in
//! a field of the resource instead, and can also come from the command line.

use serde::ser::{Serialize, SerializeMap, Serializer};

use crate::tree::{Node, Value};

/// The keys that only the server sets, at the top level of a document. `SERVER_METADATA` lists such
/// keys inside `metadata`. The parser accepts and ignores all these keys, so that the output of
/// `get -o yaml` can be applied again.
pub(super) const SERVER_KEYS: &[&str] = &["status", "asOf"];
pub(super) const SERVER_METADATA: &[&str] = &["generation", "createdAt", "updatedAt", "createdBy"];

/// Converts a resource's YAML tree, which must be a mapping, to the JSON that is stored.
pub(super) fn json(tree: &Node) -> String {
    // All keys are text, so writing cannot fail.
    serde_json::to_string(&Document(tree)).unwrap_or_default()
}

/// Converts a stored document to the form that is stored today. Release 4742b6e also stored the
/// namespace and empty labels. Returns other documents unchanged.
pub fn current_form(stored: String) -> String {
    let mut document: serde_json::Value = serde_json::from_str(&stored).unwrap_or_default();
    let Some(metadata) = document.get_mut("metadata").and_then(|m| m.as_object_mut()) else {
        return stored;
    };
    let keys = metadata.len();
    metadata.retain(|key, value| match key.as_str() {
        "namespace" => false,
        "labels" => !value.as_object().is_some_and(serde_json::Map::is_empty),
        _ => true,
    });
    if metadata.len() == keys { stored } else { document.to_string() }
}

struct Document<'t>(&'t Node);

impl Serialize for Document<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        for (key, node) in self.0.sorted_entries() {
            if key == "metadata" {
                map.serialize_entry(key, &Metadata(node))?;
            } else if !SERVER_KEYS.contains(&key) {
                map.serialize_entry(key, node)?;
            }
        }
        map.end()
    }
}

struct Metadata<'t>(&'t Node);

impl Serialize for Metadata<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let is_kept = |(key, node): &(&str, &Node)| match *key {
            "namespace" => false,
            // Empty labels are left out, because the read API adds them even if the author wrote
            // none.
            "labels" => !matches!(&*node.value, Value::Mapping(labels) if labels.is_empty()),
            key => !SERVER_METADATA.contains(&key),
        };
        serializer.collect_map(self.0.sorted_entries().into_iter().filter(is_kept))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tree;

    #[test]
    fn document_is_sorted_and_has_only_the_keys_of_its_author() {
        let text = "status: {up: true}\n\
            spec: {z: [1, +2, -1.5, .5, 1e999, inf, '3', ~, true, True], a: {status: x}}\n\
            metadata: {namespace: shop, name: web, labels: {}, generation: 4}\n";
        let trees = tree::parse(text, &mut tree::Remaining::default()).expect("YAML");

        assert_eq!(
            json(&trees[0]),
            concat!(
                r#"{"metadata":{"name":"web"},"spec":{"a":{"status":"x"},"#,
                r#""z":[1,2,-1.5,0.5,"1e999","inf","3",null,true,"True"]}}"#
            )
        );
    }
}
