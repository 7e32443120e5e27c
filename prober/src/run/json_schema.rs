//! Validates documents against a JSON Schema. The document comes from a probe's target and is not
//! trusted, so the work for one validation is limited.

use jsonschema::{PatternOptions, Validator};
use probity_resources::json::path::Size;
use probity_resources::json::schema::evaluations;
use serde_json::Value;

/// Limits the work to validate one document, counted in schema evaluations. At this limit, a
/// validation takes a few seconds in the worst case.
const EVALUATIONS_MAX: u64 = 100_000_000;

/// A compiled JSON Schema. It rejects documents that would take too long to validate.
#[derive(Debug)]
pub(crate) struct Schema {
    validator: Validator,
    /// The worst-case cost of validating one JSON value, counted in evaluations of subschemas. It
    /// is computed from the schema, and used to reject documents that would take too long.
    evaluations: u64,
}

/// The first place at which a document does not match a schema.
#[derive(Debug)]
pub(crate) struct Mismatch {
    /// A JSON pointer into the document.
    pub(crate) path: String,
    /// A description of the mismatch. Its length is not limited, because it can quote the document.
    pub(crate) message: String,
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

    /// Returns the first mismatch in a document, if any. Fails with a message for people if the
    /// document is too large to validate.
    pub(crate) fn find_mismatch(&self, document: &Value) -> Result<Option<Mismatch>, String> {
        let values = Size::of(document).values;
        if values.saturating_mul(self.evaluations) <= EVALUATIONS_MAX {
            return Ok(self.validator.iter_errors(document).next().map(|error| Mismatch {
                path: error.instance_path().to_string(),
                message: error.to_string(),
            }));
        }
        Err(format!(
            "the schema may take too long on a body of {values} values (want a simpler schema, \
             or a smaller body)"
        ))
    }
}
