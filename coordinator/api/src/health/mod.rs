//! The status of a check, a probe and a public service (rule R21). Every page and command shows
//! this status, and derives none of its own. For a check, the first matching row wins:
//!
//! | Status | When |
//! |---|---|
//! | Paused | a maintenance window pauses its runs |
//! | Maintenance | one of the next four rows matches, and a window suppresses its notifications |
//! | Pending, No data | it has no verdict yet, or no longer; an edit keeps the verdict |
//! | No data, Recovering | its failing zones have no recent result, or a good one after a gap |
//! | Down | its verdict is "down" |
//! | Degraded | a zone or the latest run of a prober fails, or the outage of an alert goes on |
//! | Recovering | an alert or a page about its bad or slow runs is still open |
//! | Up | otherwise |
//!
//! A zone that does not count is named, but changes no status: a private target would otherwise be
//! Degraded for as long as a public zone exists.
//!
//! `state.rs` finds the word, which is cheap enough for every check of an overview. `details.rs`
//! adds the time, the reason and the extent. `probe.rs` and `service.rs` combine several checks.

mod details;
pub(crate) mod evidence;
mod probe;
mod service;
mod state;
#[cfg(test)]
mod tests;
pub(crate) mod triggers;

pub(crate) use details::{describe, uncounted_zones};
pub use probe::Ranked;
pub(crate) use probe::{ProbeHealth, rank};
pub use service::of_service;
pub(crate) use state::{Assessor, doubted_checks};
