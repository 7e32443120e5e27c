//! The event history that operators read. It is part of the state and has a limited size.

use probity_proto::v1::EventRecord;

use super::State;
use crate::table::number_key;

/// How many events are kept. The oldest is dropped first.
pub const EVENTS_KEPT: usize = 5_000;

/// Records an event at the current log time.
pub fn record(state: &mut State, kind: &str, namespace: &str, subject: &str, message: String) {
    record_about(state, kind, namespace, subject, message, "");
}

/// Records an event that opened `episode`.
pub(crate) fn record_about(
    state: &mut State,
    kind: &str,
    namespace: &str,
    subject: &str,
    message: String,
    episode: &str,
) {
    let at_us = state.now();
    let meta = state.meta_mut();
    let sequence = meta.next_event;
    meta.next_event += 1;
    let mut event = EventRecord { sequence, at_us, ..state.events.blank() };
    event.kind.push_str(kind);
    event.subject.push_str(subject);
    event.namespace.push_str(namespace);
    event.message.push_str(&message);
    event.episode.push_str(episode);
    state.events.put(event);
    if let Some(old) = sequence.checked_sub(EVENTS_KEPT as u64) {
        state.events.recycle(&number_key(old));
    }
}
