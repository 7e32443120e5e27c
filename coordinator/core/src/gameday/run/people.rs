//! What people add to a game day: notes, and the answers to its gates.

use probity_proto::v1::*;

use super::steps;
use crate::gameday::timeline::{self, Event};
use crate::refusal::refused;
use crate::state::facts::Moment;
use crate::state::{State, audit};
use crate::table::path_key;

/// How many notes one game day takes.
const NOTES_MAX: usize = 100;

/// Adds a note to the timeline, also after the end. An answer to a gate lets the game day continue.
pub(crate) fn note(state: &mut State, command: &Command, op: &NoteGameDay) -> Result<(), Refused> {
    let NoteGameDay { namespace, name, text, opens_gate } = op;
    let Some(mut day) = state.game_days.get(&path_key([namespace, name])).cloned() else {
        let message = format!("no game day {name:?} in namespace {namespace:?}");
        return Err(refused(RefusalCode::NotFound, message));
    };
    let (now, text) = (state.now(), text.trim());
    let (event, action) = if *opens_gate {
        if !day.at_gate {
            return Err(refused(RefusalCode::Conflict, format!("{name} does not wait at a gate")));
        }
        steps::begin_next_round(&mut day, now);
        (Event::Continued, "continue")
    } else if text.is_empty() {
        return Err(refused(RefusalCode::Invalid, "the note is empty: expected a text"));
    } else if timeline::entries(&day, Event::Note).count() >= NOTES_MAX {
        let message = format!("{name} has {NOTES_MAX} notes, which is the limit");
        return Err(refused(RefusalCode::Conflict, message));
    } else {
        (Event::Note, "note")
    };
    let actor = &command.actor;
    let detail =
        if text.is_empty() { format!("by {actor}") } else { format!("by {actor}: {text}") };
    timeline::note(&mut day, now, event, Moment::exact(now), detail);
    state.game_days.put(day);
    audit::record_in(state, command, namespace, action, &format!("GameDay/{name}"), "", text);
    Ok(())
}
