//! Describes the values that a field accepts. The documentation and the JSON Schema are made from
//! these descriptions alone.

use std::ops::RangeInclusive;
use std::sync::Arc;

use super::rules::Rule;

/// The values that a field accepts.
#[derive(Debug)]
pub(crate) enum Shape {
    Boolean,
    Integer(RangeInclusive<u32>),
    /// One of some words.
    Words(Vec<&'static str>),
    Text(TextShape),
    Json(JsonShape),
    List {
        item: Box<Shape>,
        count: RangeInclusive<usize>,
    },
    /// A mapping whose keys the user chooses. They must match the pattern `keys`, if there is one.
    Map {
        value: Box<Shape>,
        keys: Option<&'static str>,
        max: usize,
    },
    Object(&'static ObjectShape),
    /// A single value as a short form, or a value of the second shape.
    Either(Box<Shape>, Box<Shape>),
    /// No value: the key is known only to explain why it cannot be used.
    Refused,
}

/// A single value that is read from its text.
#[derive(Debug, Default)]
pub(crate) struct TextShape {
    pub(crate) format: Format,
    /// A valid value. Empty if every text is valid.
    pub(crate) example: &'static str,
    /// The limits in words, such as `10ms to 2s`.
    pub(crate) range: String,
    /// A number must lie strictly between these.
    pub(crate) above: Option<u32>,
    pub(crate) below: Option<u32>,
    /// A number may reach this.
    pub(crate) at_most: Option<u32>,
}

/// How a text is spelled.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Format {
    /// Text, even if it looks like a number or a boolean.
    #[default]
    Any,
    /// Text that never looks like a number or a boolean, such as a URL.
    String,
    Name,
    /// A name that can also have capitals, `_` and spaces.
    OpenSloName,
    Number,
    /// A number that can end with `%`.
    NumberOrPercent,
    /// A number that can be negative, or have an exponent.
    SignedNumber,
    Duration,
    Size,
    Percent,
}

/// A value that keeps its JSON type.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum JsonShape {
    Any,
    Number,
    Count,
    Schema,
}

/// A mapping with known keys.
#[derive(Debug, Default)]
pub(crate) struct ObjectShape {
    /// Mappings that share a group of fields share these pointers.
    pub(crate) fields: Vec<Arc<FieldShape>>,
    pub(crate) rules: Vec<Rule>,
    /// The rules of the shared groups of fields. Each group checks its own.
    pub(crate) inline_rules: Vec<&'static Rule>,
    /// Keys that a server sets. They are skipped.
    pub(crate) ignored: &'static [&'static str],
}

/// One key of a mapping.
#[derive(Debug)]
pub(crate) struct FieldShape {
    pub(crate) key: &'static str,
    pub(crate) shape: Shape,
    pub(crate) absent: Absent,
    /// The meaning.
    pub(crate) text: &'static str,
}

/// What it means if a key is absent.
#[derive(Debug, Clone, Default)]
pub(crate) enum Absent {
    #[default]
    Nothing,
    ValidationError,
    /// The same as this YAML.
    Value(&'static str),
    /// A default that depends on other fields, or that is applied later, in words.
    Described(String),
}

impl ObjectShape {
    pub(crate) fn all_rules(&'static self) -> impl Iterator<Item = &'static Rule> {
        self.rules.iter().chain(self.inline_rules.iter().copied())
    }

    /// The keys that a document can use.
    pub(crate) fn keys(&self) -> Vec<&'static str> {
        let usable = self.fields.iter().filter(|field| !matches!(field.shape, Shape::Refused));
        usable.map(|field| field.key).collect()
    }
}
