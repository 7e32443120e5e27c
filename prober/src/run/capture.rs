//! Values that one step of a run captures and later steps use as `$(captures.NAME)`.

use probity_proto::v1::Reason;
use serde_json::Value;

use super::Failure;

/// Size limit of one captured value. A value that is not a string is measured as JSON text.
/// Captures are for tokens and ids, not for whole pages.
const VALUE_BYTES_MAX: usize = 16 * 1024;

/// The values that a run has captured so far.
#[derive(Debug, Default)]
pub(crate) struct Captures {
    values: Vec<(String, Captured)>,
    /// The references to the values that were captured after a secret was sent.
    secret_references: Vec<String>,
}

/// A captured value.
#[derive(Debug)]
pub(crate) struct Captured {
    pub(crate) value: Value,
    /// The value as its HTML page wrote it, if that had entities.
    pub(crate) in_html: Option<String>,
}

impl From<Value> for Captured {
    fn from(value: Value) -> Captured {
        Captured { value, in_html: None }
    }
}

impl Captures {
    /// Stores a value. It replaces an earlier one with the same name.
    pub(crate) fn store(&mut self, name: &str, value: impl Into<Captured>) -> Result<(), Failure> {
        let value = value.into();
        let bytes = match &value.value {
            Value::String(text) => text.len(),
            other => other.to_string().len(),
        };
        if bytes > VALUE_BYTES_MAX {
            return Err(Failure::new(
                Reason::CaptureMissing,
                format!("the value to capture as {name:?} has more than {VALUE_BYTES_MAX} bytes"),
            ));
        }
        self.values.retain(|(existing, _)| existing != name);
        self.values.push((name.to_owned(), value));
        Ok(())
    }

    /// Gives a value the limits of a secret, because it may be a session that a secret has opened.
    pub(crate) fn mark_secret(&mut self, name: &str) {
        self.secret_references.push(format!("$(captures.{name})"));
    }

    /// Whether a text refers to a value that has the limits of a secret.
    pub(crate) fn names_secret(&self, text: &str) -> bool {
        self.secret_references.iter().any(|reference| text.contains(reference.as_str()))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.values.is_empty()
    }

    /// The values as HTML pages wrote them, for a search in such a page.
    pub(crate) fn as_html(&self) -> Captures {
        let written = |(name, one): &(String, Captured)| {
            let value = one.in_html.as_deref().map_or_else(|| one.value.clone(), Value::from);
            (name.clone(), value.into())
        };
        Captures { values: self.values.iter().map(written).collect(), ..Captures::default() }
    }

    pub(crate) fn get(&self, name: &str) -> Option<&Value> {
        self.values.iter().find(|(known, _)| known == name).map(|(_, one)| &one.value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn newest_value_counts_and_its_size_is_limited() {
        let mut captures = Captures::default();
        captures.store("id", json!(7)).expect("short");
        captures.store("id", json!("new")).expect("short");
        assert_eq!(captures.get("id"), Some(&json!("new")));
        assert!(captures.store("big", json!("x".repeat(20_000))).is_err());
        assert!(
            captures.store("big", json!({"a": ["x".repeat(10_000), "x".repeat(10_000)]})).is_err(),
            "the limit holds for objects too"
        );
        captures.store("fits", json!({"a": "x"})).expect("short");
    }
}
