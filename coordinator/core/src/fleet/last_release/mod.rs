//! The last release's heuristics for sick probers, and the migration of its records.

pub(crate) mod join_times;
pub(crate) mod sickness;
pub(super) mod unanswered;
