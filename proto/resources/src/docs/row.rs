//! The type of the rows in the tables of fields.

/// The documentation of one field: its path, type, default value and description.
pub(super) type Row = (&'static str, &'static str, &'static str, &'static str);
