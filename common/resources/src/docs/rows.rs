//! Describes each field in words: its path, type, default, meaning and limits.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::sync::{Arc, LazyLock};

use probity_proto::ResourceKind;
use probity_proto::docs::{FieldRow, REQUIRED};

use crate::define::count_text;
use crate::define::shape::{Absent, FieldShape, Format, JsonShape, ObjectShape, Shape};
use crate::kinds;
use crate::read::ENTRIES_MAX;

/// The path, type, default and text of a field.
type Row = (String, &'static str, &'static str, String);

/// Every field of every kind.
pub(super) fn all() -> &'static [FieldRow] {
    static ROWS: LazyLock<Vec<Row>> = LazyLock::new(|| rows(None));
    static ALL: LazyLock<Vec<FieldRow>> = LazyLock::new(|| ROWS.iter().map(borrowed).collect());
    &ALL
}

/// The fields for the reference page, where fields that stand in several places are listed only in
/// the first. The row of a kind is followed by the rows of its fields.
pub fn reference() -> Vec<FieldRow> {
    static ROWS: LazyLock<Vec<Row>> = LazyLock::new(|| rows(Some(BTreeMap::new())));
    ROWS.iter().map(borrowed).collect()
}

fn borrowed((path, kind, default, text): &'static Row) -> FieldRow {
    (path.into(), kind, default, text)
}

/// For each field that is listed: the path of the mapping in which it is listed.
type Listed = BTreeMap<*const FieldShape, String>;

fn rows(mut listed: Option<Listed>) -> Vec<Row> {
    let mut rows = Vec::new();
    for kind in ResourceKind::ALL {
        let (definition, name) = (kinds::definition(kind), kind.singular());
        rows.push((name.to_owned(), "object", "", definition.text.to_owned()));
        for (key, text, shape) in [
            ("metadata", "Identifies the resource.", definition.metadata.shape()),
            ("spec", "Describes the resource.", definition.spec.shape()),
        ] {
            let default = if key == "spec" && !definition.needs_spec { "" } else { REQUIRED };
            let row = (format!("{name}.{key}"), "object", default, with_limits(text, shape));
            add(row, shape, &mut listed, &mut rows);
        }
    }
    rows
}

/// Adds the row of a field, and those of the fields below it.
fn add(mut row: Row, shape: &Shape, listed: &mut Option<Listed>, rows: &mut Vec<Row>) {
    let path = row.0.clone();
    let all = inner(shape).into_iter().flat_map(|object| &object.fields);
    let (mut own, mut elsewhere) = (Vec::new(), BTreeMap::<String, Vec<&str>>::new());
    for field in all.filter(|field| !matches!(field.shape, Shape::Refused)) {
        let place =
            listed.as_mut().map(|all| all.entry(Arc::as_ptr(field)).or_insert(path.clone()));
        match place.filter(|place| **place != path) {
            Some(place) => elsewhere.entry(place.clone()).or_default().push(field.key),
            None => own.push(field),
        }
    }
    for (place, keys) in elsewhere {
        let _ = write!(row.3, " These fields are as in {place}: {}.", keys.join(", "));
    }
    rows.push(row);
    for field in own {
        let (path, text) = (format!("{path}.{}", field.key), with_limits(field.text, &field.shape));
        add((path, type_name(&field.shape), default(field), text), &field.shape, listed, rows);
    }
}

/// The mapping whose fields are listed below a field.
fn inner(shape: &Shape) -> Option<&'static ObjectShape> {
    match shape {
        Shape::Object(object) => Some(*object).filter(|object| !is_secret(object)),
        Shape::List { item: shape, .. }
        | Shape::Map { value: shape, .. }
        | Shape::Either(_, shape) => inner(shape),
        Shape::Boolean
        | Shape::Integer(_)
        | Shape::Words(_)
        | Shape::Text(_)
        | Shape::Json(_)
        | Shape::Refused => None,
    }
}

fn is_secret(object: &ObjectShape) -> bool {
    object.keys() == ["secretRef"]
}

/// The default of a field in words. Empty if there is none.
pub(super) fn default(field: &'static FieldShape) -> &'static str {
    match &field.absent {
        // The fields of a mapping show their own defaults.
        Absent::Nothing | Absent::Value("{}") => "",
        Absent::ValidationError => REQUIRED,
        Absent::Value(yaml) => yaml,
        Absent::Described(text) => text,
    }
}

fn type_name(shape: &Shape) -> &'static str {
    match shape {
        Shape::Boolean => "boolean",
        Shape::Integer(_) | Shape::Json(JsonShape::Count) => "integer",
        Shape::Words(_) => "string",
        Shape::Text(text) => match text.format {
            Format::Any | Format::String | Format::Name | Format::OpenSloName => "string",
            Format::Number | Format::NumberOrPercent | Format::SignedNumber => "number",
            Format::Duration => "duration",
            Format::Size => "size",
            Format::Percent => "percent",
        },
        Shape::Json(JsonShape::Number) => "number",
        Shape::Json(JsonShape::Any) | Shape::Refused => "any",
        Shape::List { .. } => "array",
        Shape::Map { .. } | Shape::Object(_) | Shape::Json(JsonShape::Schema) => "object",
        Shape::Either(short, long) => match (type_name(short), type_name(long)) {
            (_, "integer") => "integer or string",
            ("boolean", _) => "boolean or object",
            ("array", _) => "array or object",
            ("duration", _) => "duration or object",
            _ => "string or object",
        },
    }
}

/// Appends sentences about the accepted values to the meaning of a field.
pub(super) fn with_limits(text: &str, shape: &Shape) -> String {
    std::iter::once(text.to_owned()).chain(limits(shape)).collect::<Vec<_>>().join(" ")
}

fn limits(shape: &Shape) -> Vec<String> {
    match shape {
        Shape::Integer(range) => vec![format!("Range: {} to {}.", range.start(), range.end())],
        Shape::Text(text) if !text.range.is_empty() => vec![format!("Range: {}.", text.range)],
        Shape::Words(words) => vec![format!("Values: {}.", words.join(", "))],
        Shape::List { item, count } if *count == (0..=usize::MAX) => limits(item),
        Shape::List { item, count } => {
            [vec![format!("Items: {}.", count_text(count))], limits(item)].concat()
        }
        // The reference page states the usual limit once.
        Shape::Map { max: ENTRIES_MAX, .. } => Vec::new(),
        Shape::Map { max, .. } => vec![format!("Entries: at most {max}.")],
        Shape::Object(object) if is_secret(object) => {
            vec!["Write it as {secretRef: NAME}.".to_owned()]
        }
        Shape::Object(object) => {
            let choices = object.all_rules().filter(|rule| rule.conditions.is_empty());
            let sentences = choices.filter(|rule| *rule.count.end() == 1).map(|rule| {
                let amount = if *rule.count.start() == 1 { "Exactly" } else { "At most" };
                format!("{amount} one of {}.", rule.keys.join(", "))
            });
            sentences.collect()
        }
        Shape::Either(_, long) if matches!(**long, Shape::Integer(_)) => limits(long),
        Shape::Either(..) | Shape::Boolean | Shape::Text(_) | Shape::Json(_) | Shape::Refused => {
            Vec::new()
        }
    }
}
