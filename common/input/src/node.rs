//! A YAML or JSON value with its position in the file.

use std::fmt;
use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, Engine};
use serde::{Serialize, Serializer};
use smallvec::SmallVec;

use crate::scalar;

/// A line and a column, both starting at 1.
pub type Place = (u32, u32);
/// An entry of a mapping: the key, its position, and the value.
pub type Entry = (String, Place, Node);

/// A YAML value, with its line and column in the file. Cloning is cheap, because clones share the
/// value.
#[derive(Debug, Clone)]
pub struct Node {
    /// The value.
    pub value: Arc<Value>,
    /// The line, starting at 1.
    pub line: u32,
    /// The column, starting at 1.
    pub column: u32,
}

/// The value of a node.
#[derive(Debug)]
pub enum Value {
    /// Text, and whether it was quoted. A quoted scalar is never a number, a boolean or null.
    Scalar(String, bool),
    /// A list.
    Sequence(Vec<Node>),
    /// Entries in the order written, then those of merge keys. Keys are unique.
    Mapping(Vec<Entry>),
}

/// Bytes that are not UTF-8 are a mapping from this key to their base64 form. So a reader that
/// expects text refuses them.
const BINARY_KEY: &str = "!!binary";

impl Value {
    pub(crate) fn binary(base64: String, place: Place) -> Value {
        let encoded = Node::new(Value::Scalar(base64, true), place);
        Value::Mapping(vec![(BINARY_KEY.to_owned(), place, encoded)])
    }
}

pub(crate) fn decode_base64(text: &str) -> Option<Vec<u8>> {
    BASE64_STANDARD.decode(text.split_whitespace().collect::<String>()).ok()
}

/// The error for a text that is not valid YAML, is too large, or does not have the expected form.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Broken {
    /// The line, starting at 1.
    pub line: u32,
    /// The column, starting at 1.
    pub column: u32,
    /// What is wrong.
    pub message: String,
}

impl std::error::Error for Broken {}

impl Broken {
    pub(crate) fn at((line, column): Place, message: impl Into<String>) -> Broken {
        Broken { line, column, message: message.into() }
    }
}

impl fmt::Display for Broken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}: {}", self.line, self.column, self.message)
    }
}

impl Node {
    /// Creates a node.
    pub fn new(value: Value, (line, column): Place) -> Node {
        Node { value: Arc::new(value), line, column }
    }

    /// The line and the column.
    pub fn place(&self) -> Place {
        (self.line, self.column)
    }

    /// The type of the value, for a message.
    pub fn what(&self) -> &'static str {
        match &*self.value {
            Value::Scalar(..) if self.is_blank() => "empty",
            Value::Scalar(..) => "a single value",
            Value::Sequence(_) => "a list",
            Value::Mapping(_) if self.get(BINARY_KEY).is_some() => "binary data",
            Value::Mapping(_) => "a mapping",
        }
    }

    /// The text of a scalar without quotes.
    pub fn unquoted(&self) -> Option<&str> {
        let Value::Scalar(text, false) = &*self.value else { return None };
        Some(text)
    }

    /// Whether the value is left out, or is `~`. The YAML parser reports both alike.
    pub fn is_blank(&self) -> bool {
        matches!(self.unquoted(), Some("" | "~"))
    }

    /// Whether the value is blank or `null`. `NULL` does not count here, because it is also a type
    /// of DNS records.
    pub fn is_null(&self) -> bool {
        self.is_blank() || self.unquoted() == Some("null")
    }

    /// The text of a scalar. A blank value is the empty text.
    pub fn text(&self) -> Option<&str> {
        let Value::Scalar(text, _) = &*self.value else { return None };
        Some(if self.is_blank() { "" } else { text })
    }

    /// The bytes of a scalar, or of a `!!binary` value.
    pub fn bytes(&self) -> Option<Vec<u8>> {
        match self.get(BINARY_KEY) {
            Some(encoded) => decode_base64(encoded.text()?),
            None => self.text().map(|text| text.as_bytes().to_vec()),
        }
    }

    /// The value under a key of a mapping.
    pub fn get(&self, key: &str) -> Option<&Node> {
        let Value::Mapping(entries) = &*self.value else { return None };
        entries.iter().find(|(name, ..)| name == key).map(|(.., node)| node)
    }

    /// The items of a value that should be a list. A single value stands for a list of one item,
    /// unless it could also mean none or several.
    pub fn items(&self) -> Result<&[Node], String> {
        match &*self.value {
            Value::Sequence(items) => Ok(items),
            Value::Scalar(text, _) if text.contains(',') => {
                let hint = "write [a, b] for several items, or [\"a, b\"] for one";
                Err(format!("is a single value with a comma, expected a list: {hint}"))
            }
            Value::Scalar(text, _) if text.is_empty() => Err("is empty, expected a list".into()),
            Value::Mapping(all) if all.is_empty() => Err("is a mapping, expected a list".into()),
            Value::Scalar(..) | Value::Mapping(_) => Ok(std::slice::from_ref(self)),
        }
    }

    /// Converts the node to JSON.
    pub fn json(&self) -> serde_json::Value {
        // All keys are text, so the conversion cannot fail.
        serde_json::to_value(self).unwrap_or_default()
    }

    /// The keys and values of a mapping, sorted by key. Other nodes have none.
    pub fn sorted_entries(&self) -> SmallVec<(&str, &Node), 8> {
        let Value::Mapping(entries) = &*self.value else { return SmallVec::new() };
        let mut sorted: SmallVec<_, 8> =
            entries.iter().map(|(key, _, node)| (key.as_str(), node)).collect();
        sorted.sort_unstable_by_key(|(key, _)| *key);
        sorted
    }

    /// The position of a path such as `spec.steps[0].with.delay`. If the path does not exist, the
    /// position of the closest node above it.
    pub fn place_of(&self, path: &str) -> Place {
        let mut here = self.place();
        let mut node = self;
        for part in path.split('.') {
            let (key, indexes) = part.split_once('[').unwrap_or((part, ""));
            let Value::Mapping(entries) = &*node.value else { return here };
            let Some((_, place, value)) = entries.iter().find(|(k, ..)| k == key) else {
                return here;
            };
            here = *place;
            node = value;
            for index in
                indexes.split('[').filter_map(|i| i.trim_end_matches(']').parse::<usize>().ok())
            {
                let Some(item) = node.items().unwrap_or_default().get(index) else { return here };
                here = item.place();
                node = item;
            }
        }
        here
    }
}

/// Serialises a YAML value, for example to JSON. Unquoted text such as `null`, `True` or `42`
/// becomes a null, a boolean or a number, as [`scalar::typed`] decides.
///
/// Mapping keys are sorted, so reordering them in a file does not change the stored resource.
impl Serialize for Node {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match &*self.value {
            Value::Scalar(text, _) => match self.unquoted().and_then(scalar::typed) {
                Some(value) => value.serialize(serializer),
                None => serializer.serialize_str(text),
            },
            Value::Sequence(items) => serializer.collect_seq(items),
            Value::Mapping(_) => serializer.collect_map(self.sorted_entries()),
        }
    }
}
