//! Writes the fields that a user has chosen as lines of YAML.

use probity_proto::text::is_active;
use serde_json::Value;

/// A text as a YAML value that means just this text.
pub(super) fn quoted(text: &str) -> String {
    let mut yaml = String::from('"');
    for c in text.chars() {
        match c {
            '"' | '\\' => yaml.extend(['\\', c]),
            '\n' => yaml += "\\n",
            '\r' => yaml += "\\r",
            _ if is_active(c) || matches!(c, '\u{fffe}' | '\u{ffff}') => {
                yaml += &format!("\\U{:08x}", u32::from(c));
            }
            _ => yaml.push(c),
        }
    }
    yaml + "\""
}

/// Returns `KEY: VALUE` for each entry of an object, and nothing for any other value.
pub(super) fn entries(object: &Value) -> Vec<String> {
    let entry = |(key, value): (&String, &Value)| {
        let is_word = key.starts_with(|c: char| c.is_ascii_alphabetic())
            && key.chars().all(|c| c.is_ascii_alphanumeric() || c == '-');
        format!("{}: {}", if is_word { key.clone() } else { quoted(key) }, inline(value))
    };
    object.as_object().into_iter().flatten().map(entry).collect()
}

fn inline(value: &Value) -> String {
    match value {
        Value::String(text) => quoted(text),
        Value::Array(items) => format!("[{}]", Vec::from_iter(items.iter().map(inline)).join(", ")),
        Value::Object(_) => format!("{{{}}}", entries(value).join(", ")),
        Value::Null | Value::Bool(_) | Value::Number(_) => value.to_string(),
    }
}
