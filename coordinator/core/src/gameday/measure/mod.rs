//! Collects the evidence of a game day: runs, alerts and notifications. It also computes figures
//! from them, such as the length of an outage. `result` compares these with the expectations.

pub(super) mod conditions;
pub(super) mod deliveries;
pub(super) mod down_time;
pub(super) mod explore;
pub(crate) mod extra_runs;
pub(super) mod fast_guards;
pub(super) mod interruptions;
pub mod lanes;
pub(super) mod late;
mod limit_test;
pub(super) mod observe;
pub(super) mod older_stores;
pub(super) mod outage_bounds;
pub(super) mod pages;
pub(super) mod partial_errors;
pub(super) mod queries;
pub(super) mod rate_limits;
pub(super) mod responses;
pub(crate) mod run_evidence;
pub(super) mod sightings;
pub(super) mod step_runs;
pub(super) mod streaks;
pub(super) mod tracks;
pub(super) mod unnamed_alerts;
