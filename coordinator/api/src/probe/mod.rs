//! The status of probes and their checks, and what happened around them.

pub(crate) mod checks;
pub(crate) mod edits;
pub(crate) mod evaluation;
pub(crate) mod latest_runs;
mod paths;
pub mod surroundings;
mod timing;
