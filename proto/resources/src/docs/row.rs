//! The type of the rows in the tables of fields.

/// A field: path, type, default and text.
pub(super) type Row = (&'static str, &'static str, &'static str, &'static str);
