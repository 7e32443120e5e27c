//! Writes the document that is stored with a resource: what its author wrote, as compact JSON.
//!
//! `get -o yaml` prints this document, and applying that output must change nothing. So a value is
//! stored as the parser has read it: `1.10` stays text in a header, and is 1.1 in a JSON body.
//!
//! The keys that the server sets are left out, and so is the namespace. The namespace is stored in
//! a field of the resource instead, and can also come from the command line.

use std::collections::BTreeMap;
use std::fmt::Write;

use probity_input::{Node, Value, scalar};
use serde::Serialize;
use serde_json::Value as Json;

/// The keys that only a server sets, at the top level of a document. `SERVER_METADATA` lists such
/// keys inside `metadata`. The parser accepts and ignores all these keys, so that the output of
/// `probity get -o yaml` and `kubectl get -o yaml` can be applied again.
pub(super) const SERVER_KEYS: &[&str] = &["status", "asOf"];
pub(super) const SERVER_METADATA: &[&str] = &[
    "generation",
    "createdAt",
    "updatedAt",
    "createdBy",
    "fromBrowser",
    "fileGone",
    "legacyDefaults",
    "credentialsHidden",
    // Kubernetes sets these.
    "uid",
    "resourceVersion",
    "creationTimestamp",
    "deletionTimestamp",
    "deletionGracePeriodSeconds",
    "generateName",
    "selfLink",
    "managedFields",
    "ownerReferences",
    "finalizers",
];

/// How the parser has read an unquoted value, where its spelling does not tell.
#[derive(Debug, Clone)]
pub(super) enum Reading {
    Text,
    Boolean(bool),
    /// The value and all values inside it mean what they mean in JSON.
    Json,
    /// A list of texts that is read as one text, with [`SEPARATOR`] between them.
    Joined,
    /// A name that is read as this one.
    Respelled(String),
}

pub(super) const SEPARATOR: &str = ",";

/// The readings of one document, by path.
pub(super) type Readings = BTreeMap<String, Reading>;

/// Returns the stored spelling of a number that its author spelled otherwise, such as `7` for
/// `007`. There is none for a number that needs an exponent, which YAML and JSON spell differently.
pub(super) fn respelled_number(node: &Node) -> Option<String> {
    let text = node.unquoted()?;
    spelling(&scalar::typed(text)?).filter(|spelling| spelling != text)
}

fn spelling(value: &Json) -> Option<String> {
    Some(value.as_number()?.to_string()).filter(|spelling| !spelling.contains('e'))
}

/// Converts a resource's YAML tree, which must be a mapping, to the JSON that is stored.
pub(super) fn json(tree: &Node, readings: &Readings) -> String {
    let mut writer = Writer { readings, path: String::new(), json: Vec::new() };
    writer.node(tree);
    String::from_utf8(writer.json).unwrap_or_default()
}

struct Writer<'r> {
    readings: &'r Readings,
    /// The path of the current value, as in `Readings`.
    path: String,
    json: Vec<u8>,
}

impl Writer<'_> {
    fn put(&mut self, value: &(impl Serialize + ?Sized)) {
        // All keys are text, and the output is in memory, so writing cannot fail.
        let _ = serde_json::to_writer(&mut self.json, value);
    }

    fn node(&mut self, node: &Node) {
        match (self.readings.get(&self.path), &*node.value) {
            (Some(Reading::Json), _) => self.put(node),
            (Some(Reading::Respelled(name)), _) => self.put(name),
            (Some(Reading::Joined), Value::Sequence(items)) => {
                self.put(&items.iter().filter_map(Node::text).collect::<Vec<_>>().join(SEPARATOR));
            }
            (_, Value::Sequence(items)) => self.sequence(items),
            (_, Value::Mapping(_)) => self.mapping(node),
            (_, Value::Scalar(_, true)) | (Some(Reading::Text), Value::Scalar(..)) => {
                self.put(&node.text());
            }
            // A reference to a parameter is stored as written, whatever its value was read as.
            (_, Value::Scalar(text, _)) if text.contains("$(") => self.put(text),
            (Some(Reading::Boolean(flag)), Value::Scalar(..)) => self.put(flag),
            (None | Some(Reading::Joined), Value::Scalar(text, false)) => self.unquoted(node, text),
        }
    }

    fn unquoted(&mut self, node: &Node, text: &str) {
        // The read API has the name and the labels as text.
        if self.path == "metadata.name" || self.path.starts_with("metadata.labels.") {
            return self.put(&node.text());
        }
        let is_exact = node.is_null()
            || matches!(text, "true" | "false")
            || scalar::typed(text).as_ref().and_then(spelling).is_some_and(|same| same == text);
        if is_exact { self.put(node) } else { self.put(text) }
    }

    fn sequence(&mut self, items: &[Node]) {
        let parent = self.path.len();
        self.json.push(b'[');
        for (i, item) in items.iter().enumerate() {
            if i > 0 {
                self.json.push(b',');
            }
            let _ = write!(self.path, "[{i}]");
            self.node(item);
            self.path.truncate(parent);
        }
        self.json.push(b']');
    }

    fn mapping(&mut self, node: &Node) {
        let parent = self.path.len();
        let mut entries = node.sorted_entries();
        entries.retain(|(key, value)| is_stored(&self.path, key, value));
        self.json.push(b'{');
        for (i, (key, value)) in entries.into_iter().enumerate() {
            if i > 0 {
                self.json.push(b',');
            }
            self.put(key);
            self.json.push(b':');
            self.path.extend([if parent == 0 { "" } else { "." }, key]);
            self.node(value);
            self.path.truncate(parent);
        }
        self.json.push(b'}');
    }
}

fn is_stored(parent: &str, key: &str, value: &Node) -> bool {
    match (parent, key) {
        ("", key) => !SERVER_KEYS.contains(&key),
        ("metadata", "namespace") => false,
        // Empty labels are left out, because the read API adds them even if the author wrote none.
        ("metadata", "labels") => matches!(&*value.value, Value::Mapping(all) if !all.is_empty()),
        ("metadata", key) => !SERVER_METADATA.contains(&key),
        _ => true,
    }
}

/// Reduces an object of the read API to what its author wrote, without the namespace.
pub fn as_written(mut object: Json) -> Json {
    let remove = |from: Option<&mut Json>, keys: &[&str]| {
        let is_empty = |value: &Json| value.as_object().is_some_and(|all| all.is_empty());
        if let Some(all) = from.and_then(Json::as_object_mut) {
            all.retain(|key, value| {
                !keys.contains(&key.as_str()) && (key == "spec" || !is_empty(value))
            });
        }
    };
    remove(object.pointer_mut("/metadata/annotations"), &["probity/namespace"]);
    // A viewer's copy keeps its mark, so that `apply` rejects it.
    let mut of_server = [SERVER_METADATA, &["namespace"]].concat();
    of_server.retain(|key| *key != "credentialsHidden");
    remove(object.get_mut("metadata"), &of_server);
    remove(Some(&mut object), SERVER_KEYS);
    object
}

/// Converts a stored document to the form that is stored today, to compare it with `new`. Release
/// 4742b6e also stored the namespace and empty labels. Up to 46b040b8, a name or a label such as
/// `1` was stored as a number, and an empty annotation as null. Returns other documents unchanged.
pub fn current_form(stored: String, new: &str) -> String {
    let parse = |text| serde_json::from_str::<Json>(text).unwrap_or_default();
    let (mut document, new) = (parse(&stored), &parse(new)["metadata"]);
    let Some(metadata) = document.get_mut("metadata").and_then(Json::as_object_mut) else {
        return stored;
    };
    let before = metadata.clone();
    metadata.retain(|key, value| match key.as_str() {
        "namespace" => false,
        "labels" => value.as_object().is_some_and(|labels| !labels.is_empty()),
        _ => true,
    });
    // The stored value has lost its spelling, so it takes the new one if that has the same value.
    let update = |old: &mut Json, new: &Json| {
        if new.as_str().and_then(scalar::typed).as_ref() == Some(old) {
            *old = new.clone();
        }
    };
    if let Some(name) = metadata.get_mut("name") {
        update(name, &new["name"]);
    }
    for part in ["labels", "annotations"] {
        let entries = metadata.get_mut(part).and_then(Json::as_object_mut).into_iter().flatten();
        for (key, value) in entries.filter(|(_, value)| part == "labels" || value.is_null()) {
            update(value, &new[part][key]);
        }
    }
    if *metadata == before { stored } else { document.to_string() }
}

#[cfg(test)]
mod tests {
    use probity_input::tree;

    use super::*;

    #[test]
    fn document_is_sorted_and_has_only_the_keys_of_its_author() {
        let text = "status: {up: true}\n\
            spec: {z: [1, +2, -1.5, .5, 1e999, inf, '3', ~, true, True], a: {status: x}}\n\
            metadata: {namespace: shop, name: web, labels: {}, generation: 4}\n";
        let trees = tree::parse(text, &mut tree::Remaining::default()).expect("YAML");

        assert_eq!(
            json(&trees[0], &Readings::from([("spec.z[3]".to_owned(), Reading::Json)])),
            concat!(
                r#"{"metadata":{"name":"web"},"spec":{"a":{"status":"x"},"#,
                r#""z":[1,"+2",-1.5,0.5,"1e999","inf","3",null,true,"True"]}}"#
            )
        );
    }

    #[test]
    fn older_form_differs_only_in_the_types_of_metadata() {
        let document = |metadata: &str, spec: &str| {
            format!(r#"{{"metadata":{{{metadata}}},"spec":{{"a":{spec}}}}}"#)
        };
        let new = document(r#""labels":{"a":"01","b":"true"},"name":"7""#, r#""1""#);
        for (metadata, spec, expected) in [
            (r#""labels":{"a":1,"b":true},"name":7"#, r#""1""#, true),
            (r#""labels":{"a":2,"b":true},"name":7"#, r#""1""#, false),
            (r#""labels":{"a":1},"name":7"#, r#""1""#, false),
            (r#""labels":{"a":1,"b":true},"name":7"#, "1", false),
        ] {
            assert_eq!(current_form(document(metadata, spec), &new) == new, expected, "{metadata}");
        }
        let name = r#""name":"a""#;
        let without_labels = document(&format!(r#""labels":null,{name}"#), "1");
        assert_eq!(current_form(without_labels, &new), document(name, "1"));
    }
}
