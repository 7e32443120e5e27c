//! Runs game days. A game day is one run of a scenario. It is a state machine that depends only on
//! the replicated state.
//!
//! The phases are: steady -> steps -> undoing -> settling -> ended. Each step waits, injects its
//! faults, keeps them in force for a while, and withdraws them.
//!
//! Each folder uses only those after it: `plan`, `run`, `result`, `measure`, `faults`, `readings`.
//!
//! An abort or a halt moves a game day from any phase to undoing. Reaching `maxDuration` during the
//! steps counts as an abort. After an abort or a halt, the game day skips settling.
//! After an abort, it stays in the undo phase until its `closing_checks` have run.
//!
//! When a game day ends, all of its faults have been withdrawn. Each fault also ends by itself, at
//! `notAfter` or when its lease expires (rules R4, R5).

mod clocks;
mod faults;
mod measure;
mod plan;
mod readings;
mod result;
mod run;
mod timeline;
mod traces;

pub use faults::commands::OBSERVER_LEASE_US;
pub(crate) use faults::on_reports;
pub use faults::{ramps, roles};
pub use measure::explore::first_try;
pub use measure::lanes;
pub(crate) use measure::{extra_runs, run_evidence};
pub use plan::precision::hold_for_max_errors_us;
pub use plan::{launch, preview};
pub use readings::external::{pod_labels_source, promql_conditions, ready_groups};
pub use readings::names::{probe_of_alert, unknown_alerts};
pub use result::report::tested_ppm;
pub(crate) use run::engine::{
    abort, abort_for_upgrade, advance, mark_cut_by_upgrade, next_deadline, on_halt,
};
pub(crate) use run::external_answers::on_external_alerts;
pub(crate) use run::people::note;
pub(crate) use run::sick_probers;
pub use run::turns;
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
