//! Values that one step of a run captures and later steps use as `$(captures.NAME)`.

use std::borrow::Cow;

use probity_proto::lower::substitute;
use probity_proto::v1::Reason;
use serde_json::Value;

use super::Failure;

/// Size limit of one captured value. A value that is not a string is measured as JSON text.
/// Captures are for tokens and ids, not for whole pages.
const VALUE_BYTES_MAX: usize = 16 * 1024;

/// The values that a run has captured so far.
#[derive(Debug, Default)]
pub(crate) struct Captures(Vec<(String, Value)>);

impl Captures {
    /// Stores a value. It replaces an earlier one with the same name.
    pub(crate) fn store(&mut self, name: &str, value: Value) -> Result<(), Failure> {
        let bytes = match &value {
            Value::String(text) => text.len(),
            other => other.to_string().len(),
        };
        if bytes > VALUE_BYTES_MAX {
            return Err(Failure::new(
                Reason::CaptureMissing,
                format!("the value to capture as {name:?} has more than {VALUE_BYTES_MAX} bytes"),
            ));
        }
        self.0.retain(|(existing, _)| existing != name);
        self.0.push((name.to_owned(), value));
        Ok(())
    }

    fn value(&self, reference: &str) -> Option<&Value> {
        let name = reference.strip_prefix("captures.")?;
        self.0.iter().find(|(known, _)| known == name).map(|(_, value)| value)
    }

    /// Replaces each `$(captures.NAME)` in a text with the captured value. A reference to an
    /// unknown name stays as it is. Validation normally rejects a probe with such a reference
    /// before it runs.
    pub(crate) fn text<'t>(&self, text: &'t str) -> Cow<'t, str> {
        if self.0.is_empty() || !text.contains("$(captures.") {
            return Cow::Borrowed(text);
        }
        let lookup = |reference: &str| {
            Some(self.value(reference).map_or_else(|| format!("$({reference})"), to_plain_text))
        };
        substitute(text, lookup).map_or(Cow::Borrowed(text), Cow::Owned)
    }

    /// Replaces each `$(captures.NAME)` in a JSON document with the captured value. If a JSON
    /// string consists of a single reference, the value replaces the whole string and keeps its
    /// JSON type.
    pub(crate) fn json<'t>(&self, text: &'t str) -> Cow<'t, str> {
        if self.0.is_empty() || !text.contains("$(captures.") {
            return Cow::Borrowed(text);
        }
        let Ok(mut document) = serde_json::from_str::<Value>(text) else {
            return Cow::Borrowed(text);
        };
        self.replace(&mut document);
        Cow::Owned(document.to_string())
    }

    fn replace(&self, value: &mut Value) {
        match value {
            Value::String(text) => {
                let whole = text
                    .strip_prefix("$(")
                    .and_then(|t| t.strip_suffix(')'))
                    .and_then(|reference| self.value(reference));
                *value = match whole {
                    Some(found) => found.clone(),
                    None => Value::String(self.text(text).into_owned()),
                };
            }
            Value::Array(items) => items.iter_mut().for_each(|item| self.replace(item)),
            Value::Object(fields) => fields.values_mut().for_each(|field| self.replace(field)),
            _ => {}
        }
    }
}

/// A value as it appears in a URL or a header: strings have no quotes.
fn to_plain_text(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn references_are_replaced_and_keep_their_type() {
        let mut captures = Captures::default();
        assert_eq!(captures.text("$(captures.id)"), "$(captures.id)");
        captures.store("id", json!(7)).expect("short");
        captures.store("name", json!("a \"b\"")).expect("short");
        assert_eq!(
            captures.text("/x/$(captures.id)?n=$(captures.name)&$(captures.other)"),
            "/x/7?n=a \"b\"&$(captures.other)"
        );
        let document = r#"{"id":"$(captures.id)","list":["n: $(captures.name)",1]}"#;
        assert_eq!(captures.json(document), r#"{"id":7,"list":["n: a \"b\"",1]}"#);
        captures.store("id", json!("new")).expect("short");
        assert_eq!(captures.text("$(captures.id)"), "new");
        assert!(captures.store("big", json!("x".repeat(20_000))).is_err());
        assert!(
            captures.store("big", json!({"a": ["x".repeat(10_000), "x".repeat(10_000)]})).is_err(),
            "the limit holds for objects too"
        );
        captures.store("fits", json!({"a": "x"})).expect("short");
    }
}
