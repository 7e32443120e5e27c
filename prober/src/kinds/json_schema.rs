//! Checks documents against a JSON Schema. A target chooses the document, so the time of a check is
//! limited.

use jsonschema::{PatternOptions, Validator};
use probity_resources::json::path::Size;
use probity_resources::json::schema::evaluations;
use serde_json::Value;

/// Maximum number of evaluations of a JSON Schema on one body. They take some seconds in the worst
/// case.
const EVALUATIONS_MAX: u64 = 100_000_000;

/// A JSON Schema. It rejects documents for which it would take too long.
#[derive(Debug)]
pub(crate) struct Schema {
    validator: Validator,
    /// The maximum number of evaluations for each value of a document.
    evaluations: u64,
}

impl Schema {
    /// Compiles the JSON text of a schema. The error is a message for people.
    pub(crate) fn compile(text: &str, regex_bytes_max: usize) -> Result<Schema, String> {
        let value: Value = serde_json::from_str(text).map_err(|e| e.to_string())?;
        let evaluations = evaluations(&value)?;
        // This engine takes linear time, the default one may take exponential time.
        let engine = PatternOptions::regex().size_limit(regex_bytes_max);
        let validator = jsonschema::options()
            .with_pattern_options(engine)
            .build(&value)
            .map_err(|e| format!("invalid JSON Schema: {e}"))?;
        Ok(Schema { validator, evaluations })
    }

    /// The validator for a document. The error is a message for people.
    pub(crate) fn validator_of(&self, document: &Value) -> Result<&Validator, String> {
        let values = Size::of(document).values;
        if values.saturating_mul(self.evaluations) <= EVALUATIONS_MAX {
            return Ok(&self.validator);
        }
        Err(format!(
            "the schema may take too long on a body of {values} values (want a simpler schema, \
             or a smaller body)"
        ))
    }
}
