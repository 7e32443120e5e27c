//! The error of compiling a CEL expression, in builds with and without CEL.

/// Why an expression cannot be used.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::blackbox) enum Refusal {
    /// blackbox_exporter refuses it too, so the file is invalid.
    #[cfg_attr(not(feature = "cel"), expect(dead_code))]
    Invalid(String),
    /// Only its module fails.
    Unsupported(String),
}
