//! Defines how the fields of resources and configuration files are documented. `probity explain`,
//! the JSON Schema and docs/reference/configuration.md are all generated from this field
//! documentation.

use std::borrow::Cow;

/// The documentation of one field: path, type, default and text.
pub type FieldRow = (Cow<'static, str>, &'static str, &'static str, &'static str);

/// The documentation shows this text in place of a default value if a field is required.
pub const REQUIRED: &str = "required";
