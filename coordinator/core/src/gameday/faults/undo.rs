//! Withdraws all faults of a game day, after its last step or when it is aborted.

use probity_proto::v1::*;

use crate::gameday::faults;
use crate::gameday::record::key;
use crate::gameday::timeline::{Event, note};
use crate::state::State;
use crate::state::facts::Moment;

fn enter_undoing(state: &State, day: &mut GameDayRecord) -> Vec<FaultRecord> {
    day.at_gate = false;
    day.phase = GameDayPhase::Undoing as i32;
    faults::of_game_day(state, &key(day)).cloned().collect()
}

/// Withdraws all faults of a game day, and moves it to the phase in which it waits for them to end.
pub(in crate::gameday) fn begin(state: &mut State, day: &mut GameDayRecord) {
    let all = enter_undoing(state, day);
    faults::withdraw(state, &all);
}

/// Only the first reason counts.
fn note_reason(day: &mut GameDayRecord, now: i64, event: Event, reason: &str) {
    if !day.abort_asked {
        day.abort_asked = true;
        day.result_reason = reason.to_owned();
        note(day, now, event, Moment::exact(now), reason.to_owned());
    }
}

/// Aborts a game day, in any phase.
pub(in crate::gameday) fn abort(state: &mut State, day: &mut GameDayRecord, reason: &str) {
    note_reason(day, state.now(), Event::Aborted, reason);
    begin(state, day);
}

/// Ends a game day whose step cannot go on. Unlike an abort, this lets a command without an undo
/// finish.
pub(in crate::gameday) fn give_up(state: &mut State, day: &mut GameDayRecord, reason: &str) {
    note_reason(day, state.now(), Event::FaultMissing, reason);
    let all = enter_undoing(state, day);
    faults::withdraw_finished(state, &all);
}
