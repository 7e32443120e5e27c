//! What all phases know about the record of a game day: its key, its limits and its deadlines.
//! It stands below the phases, so that none of them imports from a later one.

use probity_proto::v1::*;

use crate::state::State;

/// How many game days may run at once in one namespace.
pub const RUNNING_MAX: usize = 16;
/// The same for all namespaces. A running game day cannot give way, so one namespace gets half.
pub(super) const ALL_RUNNING_MAX: usize = 2 * RUNNING_MAX;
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
pub(super) fn end_of_steps_us(day: &GameDayRecord) -> i64 {
    let longest_us = day.plan.as_ref().map_or(0, |plan| plan.max_duration_us);
    day.started_at_us + longest_us as i64 + day.waited_us as i64
}
