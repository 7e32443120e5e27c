//! Runs game days. A game day is one run of a scenario. It is a state machine that depends only on
//! the replicated state.
//!
//! The phases are: steady -> steps -> undoing -> settling -> ended. Each step waits, injects its
//! faults, keeps them in force for a while, and withdraws them.
//!
//! `sightings` and `run_evidence` collect the evidence, and `judge` makes the report from it.
//!
//! An abort or a halt moves a game day from any phase to undoing. Reaching `maxDuration` during the
//! steps counts as an abort. After an abort or a halt, the game day skips settling.
//! After an abort, it stays in the undo phase until its `closing_checks` have run.
//!
//! When a game day ends, all of its faults have been withdrawn. Each fault also ends by itself, at
//! `notAfter` or when its lease expires (rules R4, R5).

mod clocks;
mod closing_checks;
mod commands;
mod conditions;
mod deliveries;
mod down_time;
mod engine;
mod explore;
mod external;
mod external_answers;
pub(crate) mod extra_runs;
mod failure_ticket;
mod failure_words;
mod faults;
mod helper_steps;
mod helpers;
mod interruptions;
mod judge;
pub mod lanes;
mod late;
pub mod launch;
mod lockouts;
mod metrics;
mod moves;
mod names;
mod observe;
mod older_stores;
mod outage_bounds;
mod overlap;
mod own_checks;
mod own_traffic;
mod pages;
mod partial_errors;
mod people;
mod precision;
pub mod preview;
pub mod ramps;
mod rate_limits;
mod readiness;
mod readings;
mod report;
mod responses;
mod retention;
pub mod roles;
pub(crate) mod run_evidence;
mod senders;
pub(crate) mod sick_probers;
mod sightings;
mod step_runs;
mod steps;
mod streaks;
mod timeline;
mod traces;
mod tracks;
pub mod turns;
mod undo;
mod unnamed_alerts;
mod version_1;

pub use commands::OBSERVER_LEASE_US;
pub(crate) use engine::{
    abort, abort_for_upgrade, advance, mark_cut_by_upgrade, next_deadline, on_halt,
};
pub use explore::first_try;
pub use external::{pod_labels_source, promql_conditions};
pub(crate) use external_answers::on_external_alerts;
pub(crate) use faults::on_reports;
pub use names::{probe_of_alert, unknown_alerts};
pub(crate) use people::note;
pub use precision::hold_for_max_errors_us;
pub use report::tested_ppm;
pub(crate) use traces::{trace_of_check, traceparent};

use probity_proto::v1::*;

use crate::state::State;

/// How many game days may run at once in one namespace.
pub const RUNNING_MAX: usize = 16;
/// The same for all namespaces. A running game day cannot give way, so one namespace gets half.
const ALL_RUNNING_MAX: usize = 2 * RUNNING_MAX;
/// The lease of a fault: how long the leader's order to inject the fault stays valid without
/// renewal.
///
/// A fault on a host also has a local lease of 5 s. The prober keeps renewing the local lease while
/// the order is valid, and may die just before the order expires. So an `automatic` fault ends at
/// most 15 s + 5 s after the leader's last renewal, even if all processes die.
pub const LEASE_US: i64 = 15 * 1_000_000;

/// Returns the key of a game day: `namespace/name`.
pub(crate) fn key(day: &GameDayRecord) -> String {
    crate::Record::key(day).into()
}

/// Returns the keys of the running game days.
pub fn running(state: &State) -> Vec<String> {
    state.game_days.iter().filter(|d| d.phase() != GameDayPhase::Ended).map(key).collect()
}

/// When the steps of a game day must be over. Waits for probes and alerts do not count.
fn end_of_steps_us(day: &GameDayRecord) -> i64 {
    let longest_us = day.plan.as_ref().map_or(0, |plan| plan.max_duration_us);
    day.started_at_us + longest_us as i64 + day.waited_us as i64
}
