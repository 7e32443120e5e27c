//! The event history that operators read. It is part of the state and has a limited size.

use probity_proto::v1::EventRecord;

use super::State;
use crate::table::{number_key, refill};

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
    refill(&mut event.kind, kind);
    refill(&mut event.subject, subject);
    refill(&mut event.namespace, namespace);
    refill(&mut event.message, &message);
    refill(&mut event.episode, episode);
    state.events.put(event);
    if let Some(old) = sequence.checked_sub(EVENTS_KEPT as u64) {
        state.events.recycle(&number_key(old));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_of_a_long_message_goes_with_its_event() {
        let mut state = State::new();
        record(&mut state, "alert", "shop", "web", "long".repeat(1_000));

        for _ in 0..2 * EVENTS_KEPT {
            record(&mut state, "alert", "shop", "web", "short".to_owned());
        }

        assert_eq!(state.events.iter().map(|event| event.message.capacity()).max(), Some(5));
    }
}
