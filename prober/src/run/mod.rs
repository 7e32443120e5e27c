//! The parts of a run that all kinds of probe use: the attempt, its phases, and the context that
//! runs share. `kinds` builds the runs from them.

mod attempt;
pub(crate) mod body_budget;
pub(crate) mod capture;
mod certificates;
mod context;
pub(crate) mod detour;
pub(crate) mod excerpt;
mod hop;
mod host_drops;
pub(crate) mod insert;
#[cfg(feature = "json-schema")]
mod json_schema;
mod kind_states;
mod large_body;
pub(crate) mod memory;
pub(crate) mod needs;
pub(crate) mod oddities;
pub(crate) mod outcome_rules;
pub(crate) mod patterns;
pub(crate) mod phases;
pub(crate) mod pool;
mod procedure;
pub(crate) mod resolve;
mod result;
mod sampling;
pub(crate) mod stalls;
pub(crate) mod trail;
pub(crate) mod work;

pub(crate) use crate::failure::Failure;
pub(crate) use attempt::Attempt;
pub use context::{ContextConfig, ProbeContext};
pub use hop::Hop;
pub(crate) use probity_resources::oddity::Oddity;
pub(crate) use procedure::Procedure;
pub use result::{RunInfo, RunResult};

/// The `User-Agent` of all requests. Many firewalls reject a request without one.
pub(crate) const USER_AGENT: &str = concat!("probity/", env!("CARGO_PKG_VERSION"));

/// The fact with what the server of a good run said when it rejected the probe.
pub(crate) const REJECTION: &str = "server.rejection";

/// The peer that the log names if a panic fails an attempt.
pub(crate) const TARGET: &str = "target";
