//! Withdraws all faults of a game day, after its last step or when it is aborted.

use probity_proto::v1::*;

use super::timeline::{Event, note};
use super::{faults, key};
use crate::state::State;
use crate::state::facts::Moment;

/// Withdraws all faults of a game day, and moves it to the phase in which it waits for them to end.
pub(super) fn begin(state: &mut State, day: &mut GameDayRecord) {
    let wanted: Vec<FaultRecord> = faults::of_game_day(state, &key(day)).cloned().collect();
    faults::withdraw(state, &wanted);
    day.at_gate = false;
    day.phase = GameDayPhase::Undoing as i32;
}

/// Aborts a game day, in any phase. `event` and `reason` are added to the timeline, unless the game
/// day was already aborted.
pub(super) fn abort(state: &mut State, day: &mut GameDayRecord, event: Event, reason: &str) {
    if !day.abort_asked {
        day.abort_asked = true;
        day.result_reason = reason.to_owned();
        let now = state.now();
        note(day, now, event, Moment::exact(now), reason.to_owned());
    }
    begin(state, day);
}
