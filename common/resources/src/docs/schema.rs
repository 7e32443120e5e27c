//! Writes the JSON Schema for editors.
//!
//! It accepts each spelling that the parser accepts, such as `yes` for true, null for an absent
//! key, or a single value for a list. It cannot check what is inside a text, such as a regular
//! expression, or how values relate, such as the timeout and the interval.

use probity_proto::ResourceKind;
use serde_json::{Map, Value, json};

use super::rows;
use crate::define::shape::{Absent, FieldShape, Format, JsonShape, ObjectShape, Shape, TextShape};
use crate::define::{Counts, Rule};
use crate::kinds;
use crate::stored_document::SERVER_KEYS;

const TRUE: &str = "[tT][rR][uU][eE]|[yY]([eE][sS])?|[oO][nN]";
const FALSE: &str = "[fF][aA][lL][sS][eE]|[nN][oO]?|[oO][fF][fF]";
const INTEGER: &str = r"^\+?([0-9][0-9_]*|0[xXoObB][0-9a-fA-F_]+)$";

/// The JSON Schema of all kinds (draft 2020-12), for editors.
pub fn json_schema() -> Value {
    let kinds = ResourceKind::ALL.into_iter().enumerate();
    json!({
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        "title": "Probity resources",
        "oneOf": kinds.map(|(i, kind)| document(kind, &format!("#/oneOf/{i}"))).collect::<Value>(),
    })
}

fn document(kind: ResourceKind, pointer: &str) -> Value {
    let definition = kinds::definition(kind);
    let part = |key, shape, or_null| schema(shape, &format!("{pointer}/properties/{key}"), or_null);
    let mut required = vec!["apiVersion", "kind", "metadata"];
    required.extend(definition.needs_spec.then_some("spec"));
    let mut properties = json!({
        "apiVersion": {"const": kind.api_version()},
        "kind": {"const": kind.name()},
        "metadata": part("metadata", definition.metadata.shape(), false),
        "spec": part("spec", definition.spec.shape(), !definition.needs_spec),
    });
    SERVER_KEYS.iter().for_each(|key| properties[key] = json!({"readOnly": true}));
    json!({
        "type": "object",
        "description": definition.text,
        "required": required,
        "properties": properties,
        "additionalProperties": false,
    })
}

/// The schema of a value. `pointer` is its place in the whole schema.
fn schema(shape: &Shape, pointer: &str, or_null: bool) -> Value {
    let types = |types: &[&str]| match types {
        [only] if !or_null => json!(only),
        _ => types.iter().copied().chain(or_null.then_some("null")).collect(),
    };
    match shape {
        Shape::Boolean => {
            json!({"type": types(&["boolean", "string"]), "pattern": format!("^({TRUE}|{FALSE})$")})
        }
        Shape::Integer(range) => json!({
            "type": types(&["integer", "string"]),
            "minimum": range.start(),
            "maximum": range.end(),
            "pattern": INTEGER,
        }),
        Shape::Words(words) => {
            let words = words.iter();
            let numbers = words.clone().filter_map(|word| word.parse().ok().map(Value::Number));
            let all = words.map(|word| json!(word)).chain(numbers);
            json!({"enum": all.chain(or_null.then_some(Value::Null)).collect::<Value>()})
        }
        Shape::Text(shape) => text(shape, &types),
        Shape::Json(JsonShape::Any) => json!({}),
        Shape::Json(JsonShape::Number) => json!({"type": types(&["number"])}),
        Shape::Json(JsonShape::Count) => json!({"type": types(&["integer"]), "minimum": 0}),
        Shape::Json(JsonShape::Schema) => json!({"type": types(&["object", "boolean"])}),
        Shape::List { item, count } => {
            let pointer = format!("{pointer}/items");
            let mut list = json!({
                "items": schema(item, &pointer, false),
                "minItems": count.start(),
                // A single value is a list of one item, unless it could mean none or several.
                "if": {"type": types(&["array"])},
                "else": {"allOf": [{"$ref": pointer}, {"pattern": "^[^,]+$", "minProperties": 1}]},
            });
            if *count.end() < usize::MAX {
                list["maxItems"] = json!(count.end());
            }
            list
        }
        Shape::Map { value, keys, max } => json!({
            "type": types(&["object"]),
            "additionalProperties":
                schema(value, &format!("{pointer}/additionalProperties"), may_be_blank(value)),
            "propertyNames": keys.map_or(json!({}), |pattern| json!({"pattern": pattern})),
            "maxProperties": max,
        }),
        Shape::Object(shape) => object(shape, pointer, "type", types(&["object"])),
        Shape::Either(short, long) => match **long {
            Shape::Object(long) => {
                object(long, pointer, "else", schema(short, &format!("{pointer}/else"), or_null))
            }
            _ => {
                let long = schema(long, &format!("{pointer}/anyOf/0"), or_null);
                json!({"anyOf": [long, schema(short, "", false)]})
            }
        },
        Shape::Refused => json!({"type": "null", "doNotSuggest": true}),
    }
}

/// Whether a value in a mapping of the user's keys can be left out, and is then the empty text.
fn may_be_blank(shape: &Shape) -> bool {
    match shape {
        Shape::Either(short, _) => may_be_blank(short),
        other => matches!(other, Shape::Text(TextShape { format: Format::Any, .. })),
    }
}

fn text(shape: &TextShape, types: &dyn Fn(&[&str]) -> Value) -> Value {
    let (all, pattern): (&[&str], _) = match shape.format {
        Format::Any => (&["string", "number", "boolean"], None),
        Format::String => (&["string"], None),
        Format::Name => {
            (&["string", "integer", "boolean"], Some("^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$"))
        }
        Format::OpenSloName => (
            &["string", "integer", "boolean"],
            Some("^[a-zA-Z0-9]([a-zA-Z0-9_ -]{0,61}[a-zA-Z0-9])?$"),
        ),
        Format::NumberOrPercent => (&["number", "string"], Some(r"^\s*\+?[0-9.]+\s*%?\s*$")),
        Format::Number => (&["number", "string"], Some(r"^\s*\+?[0-9.]+\s*$")),
        Format::SignedNumber => {
            (&["number", "string"], Some(r"^\s*[-+]?[0-9.]+([eE][-+]?[0-9]+)?\s*$"))
        }
        Format::Duration => (&["string"], Some(r"^\s*([0-9.]+(us|µs|ms|s|m|h|d|w))+\s*$")),
        Format::Size => (&["string", "integer"], Some(r"^\s*[0-9.]+\s*(B|[kKMG]B|[KMG]iB)?\s*$")),
        Format::Percent => (&["string"], Some(r"^\s*\+?[0-9.]+\s*%\s*$")),
    };
    let mut schema = json!({"type": types(all)});
    if let Some(pattern) = pattern {
        schema["pattern"] = json!(pattern);
    }
    if matches!(
        shape.format,
        Format::Name
            | Format::OpenSloName
            | Format::NumberOrPercent
            | Format::Number
            | Format::Size
    ) {
        schema["minimum"] = json!(0);
    }
    for (keyword, limit) in [
        ("exclusiveMinimum", shape.above),
        ("exclusiveMaximum", shape.below),
        ("maximum", shape.at_most),
    ] {
        if let Some(limit) = limit {
            schema[keyword] = json!(limit);
        }
    }
    if !shape.example.is_empty() {
        schema["examples"] = json!([shape.example]);
    }
    schema
}

/// The schema of a mapping. `keyword` and its `value` say what else may stand in its place.
fn object(shape: &'static ObjectShape, pointer: &str, keyword: &str, value: Value) -> Value {
    let entry = |f: &'static FieldShape| (f.key.to_owned(), field(f, shape, pointer));
    let mut properties: Map<String, Value> = shape.fields.iter().map(|f| entry(f)).collect();
    properties.extend(shape.ignored.iter().map(|key| (key.to_string(), json!({"readOnly": true}))));
    let required =
        shape.fields.iter().filter(|field| matches!(field.absent, Absent::ValidationError));
    let mut schema = json!({
        keyword: value,
        "properties": properties,
        "required": required.map(|field| field.key).collect::<Value>(),
        "additionalProperties": false,
    });
    let rules: Vec<Value> = shape.all_rules().map(rule).collect();
    if !rules.is_empty() || keyword == "else" {
        schema["if"] = json!({"type": "object"});
    }
    if !rules.is_empty() {
        schema["then"] = json!({"allOf": rules});
    }
    schema
}

fn field(field: &'static FieldShape, object: &'static ObjectShape, parent: &str) -> Value {
    let pointer = format!("{parent}/properties/{}", field.key);
    // Where a key counts even without a value, null is a value, and not a number or a boolean.
    let counts_null =
        |rule: &Rule| matches!(rule.counts, Counts::Written) && rule.keys.contains(&field.key);
    let needs_value = matches!(field.absent, Absent::ValidationError)
        || matches!(field.shape, Shape::Boolean | Shape::Json(_))
            && object.all_rules().any(counts_null);
    let mut schema = schema(&field.shape, &pointer, !needs_value);
    schema["description"] = json!(description(field));
    schema
}

/// The meaning of a field, with its limits and its default.
pub(super) fn description(field: &'static FieldShape) -> String {
    let text = rows::with_limits(field.text, &field.shape);
    match (&field.shape, &field.absent, rows::default(field)) {
        (Shape::Refused, ..) => "Not supported here.".to_owned(),
        (_, Absent::ValidationError, _) | (.., "") => text,
        (.., default) => format!("{text} Default: {default}."),
    }
}

fn rule(rule: &Rule) -> Value {
    let present = |key: &str, counts| {
        let (key, must_be_true) = Rule::split(key);
        let no = json!({"type": "string", "pattern": format!("^({FALSE})$")});
        let absent = match counts {
            _ if must_be_true => json!({"anyOf": [{"enum": [null, false]}, no]}),
            Counts::Written => return json!({"required": [key]}),
            Counts::Given => json!({"type": "null"}),
            Counts::Filled => json!({"enum": [null, "", [], {}]}),
        };
        json!({"required": [key], "properties": {key: {"not": absent}}})
    };
    let keys: Vec<Value> = rule.keys.iter().map(|key| present(key, rule.counts)).collect();
    let (none, one) = (json!({"not": {"anyOf": keys}}), json!({"oneOf": keys}));
    let count = match (*rule.count.start(), *rule.count.end()) {
        (0, 0) => none,
        (0, _) => json!({"anyOf": [one, none]}),
        (_, 1) => one,
        _ => json!({"anyOf": keys}),
    };
    let condition = |(key, wanted): &(&str, bool)| {
        let present = present(key, rule.counts.in_conditions());
        if *wanted { present } else { json!({"not": present}) }
    };
    match rule.conditions.as_slice() {
        [] => count,
        all => {
            json!({"if": {"allOf": all.iter().map(condition).collect::<Value>()}, "then": count})
        }
    }
}
