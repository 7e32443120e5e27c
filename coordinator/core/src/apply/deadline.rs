//! The next time at which the state changes without a command from outside.
//!
//! The leader proposes a tick at that time, and not earlier.

use crate::alerting;
use crate::alerting::conditions::{probe_alerts, slo_alerts};
use crate::alerting::muting::holds;
use crate::cluster::{silent_members, state_differences};
use crate::fleet::{self, blindness, lost_slots, push, rebalance};
use crate::gameday;
use crate::resources::windows;
use crate::state::State;

/// Returns the next time at which timed work is due, or `None` if nothing is scheduled. At that
/// time the leader must propose a tick: an empty command that advances the state's clock.
pub fn next_deadline(state: &State) -> Option<i64> {
    [
        rebalance::next_deadline(state),
        lost_slots::next_deadline(state),
        fleet::next_deadline(state),
        push::next_deadline(state),
        crate::drills::next_deadline(state),
        slo_alerts::next_deadline(state),
        probe_alerts::next_deadline(state),
        gameday::next_deadline(state),
        windows::next_deadline(state),
        gameday::launch::next_deadline(state),
        state_differences::next_deadline(state),
        silent_members::next_deadline(state),
        blindness::next_deadline(state),
        alerting::outages::next_deadline(state),
        holds::next_deadline(state),
        alerting::pages::next_deadline(state),
        alerting::built_in::lost_pages::next_deadline(state),
        crate::history::archive::next_deadline(state),
    ]
    .into_iter()
    .flatten()
    .min()
}
