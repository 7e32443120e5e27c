//! Defines `Row`, a tuple that documents one YAML field of a resource.

/// The documentation of one field: its path, type, default value and description.
pub(super) type Row = (&'static str, &'static str, &'static str, &'static str);
