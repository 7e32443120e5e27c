//! Values that one step of a run captures and later steps use as `$(captures.NAME)`.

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

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn get(&self, name: &str) -> Option<&Value> {
        self.0.iter().find(|(known, _)| known == name).map(|(_, value)| value)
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
