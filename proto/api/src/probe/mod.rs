//! Probes and their checks, and the explanation of their alerts.

pub(crate) mod probes;
pub(crate) mod recent_runs;
pub mod why;
