//! Probes and their checks, and the explanation of their alerts.

pub(crate) mod paths;
pub(crate) mod probes;
pub(crate) mod recent_runs;
pub mod why;
