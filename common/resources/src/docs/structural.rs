//! Writes the schema of a kind for a CustomResourceDefinition of Kubernetes.
//!
//! Kubernetes allows at most one type for a value, so a field with several forms has none. Unknown
//! keys and nulls are kept: Kubernetes would drop them, and hide a misspelled key from the parser.

use probity_proto::ResourceKind;
use serde_json::{Value, json};

use super::schema::description;
use crate::define::shape::{Absent, Format, Shape};
use crate::kinds;

const KEEP_UNKNOWN: &str = "x-kubernetes-preserve-unknown-fields";

/// The structural OpenAPI schema of a document, with `spec` as its only property.
pub fn structural_schema(kind: ResourceKind) -> Value {
    let definition = kinds::definition(kind);
    schema_of(definition.text, definition.spec.shape())
}

pub(crate) fn schema_of(text: &str, spec: &Shape) -> Value {
    json!({
        "type": "object",
        "description": text,
        "properties": {"spec": typed(spec)},
        KEEP_UNKNOWN: true,
    })
}

fn typed(shape: &Shape) -> Value {
    match only_type(shape) {
        None => untyped(shape),
        Some("object") => {
            let mut schema = untyped(shape);
            schema["type"] = json!("object");
            schema
        }
        Some(scalar) => json!({"type": scalar, "nullable": true}),
    }
}

fn only_type(shape: &Shape) -> Option<&'static str> {
    match shape {
        Shape::Boolean => Some("boolean"),
        Shape::Integer(_) => Some("integer"),
        Shape::Map { .. } | Shape::Object(_) => Some("object"),
        Shape::Words(words) => {
            let is_text = |word: &&str| word.parse::<Value>().is_err();
            words.iter().all(is_text).then_some("string")
        }
        Shape::Text(text) => match text.format {
            Format::String | Format::Duration | Format::Percent => Some("string"),
            Format::Any
            | Format::Name
            | Format::OpenSloName
            | Format::NumberOrPercent
            | Format::Number
            | Format::SignedNumber
            | Format::Size => None,
        },
        // A single value can stand for a list.
        Shape::List { .. } | Shape::Either(..) | Shape::Json(_) | Shape::Refused => None,
    }
}

fn untyped(shape: &Shape) -> Value {
    let mut schema = json!({KEEP_UNKNOWN: true, "nullable": true});
    match shape {
        Shape::Either(_, long) => return untyped(long),
        Shape::List { item, .. } => schema["items"] = typed(item),
        Shape::Map { value, .. } => schema["additionalProperties"] = typed(value),
        Shape::Object(object) => {
            for field in object.fields.iter().filter(|f| !matches!(f.shape, Shape::Refused)) {
                let need =
                    if matches!(field.absent, Absent::ValidationError) { " Required." } else { "" };
                let mut property = typed(&field.shape);
                property["description"] = json!(description(field) + need);
                schema["properties"][field.key] = property;
            }
        }
        Shape::Boolean
        | Shape::Integer(_)
        | Shape::Words(_)
        | Shape::Text(_)
        | Shape::Json(_)
        | Shape::Refused => {}
    }
    schema
}
