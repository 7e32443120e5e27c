//! Gives up slots that were never reported. They count as missed, with the reason `prober_lost`.

use probity_proto::v1::*;

use super::closing::fold_if_done;
use super::rows;
use crate::checks::assign;
use crate::number_key;
use crate::state::State;

/// Stops waiting for overdue reports, and cleans up ended assignments.
///
/// A slot that stays unreported for too long counts as missed, with the reason `prober_lost`. An
/// ended assignment is removed once all its slots have an outcome. Its counts are then added to its
/// check's totals.
pub(crate) fn apply_deadlines(state: &mut State) {
    let now = state.now();
    let due: Vec<u64> =
        state.index.attention.iter().take_while(|(at, _)| *at <= now).map(|(_, id)| *id).collect();
    for id in due {
        let Some(a) = state.assignments.get(&number_key(id)).map(assign::outline) else {
            continue;
        };
        let given_up = assign::end_n(&a, now - assign::GIVEN_UP_AFTER_US);
        rows::count_missed(state, &a, a.next_n..given_up, Reason::ProberLost);
        fold_if_done(state, id);
    }
}

/// Gives up the unreported slots of an ended assignment: they become missed(prober_lost).
pub(crate) fn give_up_slots(state: &mut State, id: u64) {
    let Some(a) = state.assignments.get(&number_key(id)).map(assign::outline) else { return };
    let end = assign::last_end_n(&a);
    rows::count_missed(state, &a, a.next_n..end, Reason::ProberLost);
    fold_if_done(state, id);
}

/// The earliest time at which `apply_deadlines` has work for any assignment.
pub(crate) fn next_deadline(state: &State) -> Option<i64> {
    state.index.attention.first().map(|(at, _)| *at)
}
