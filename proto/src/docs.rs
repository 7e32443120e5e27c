//! The documentation of one field of a resource or a configuration file. `probity explain`, the
//! JSON Schema and docs/configuration.md are generated from such rows.

use std::borrow::Cow;

/// The documentation of one field: path, type, default and text.
pub type FieldRow = (Cow<'static, str>, &'static str, &'static str, &'static str);

/// The text in the default column of a required field.
pub const REQUIRED: &str = "required";
