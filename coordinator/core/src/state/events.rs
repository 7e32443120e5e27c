//! The event history that operators read. It is part of the state and has a limited size.

use probity_proto::v1::EventRecord;

use super::State;
use crate::table::{number_key, refill};

/// How many events are kept. The namespace with the most events loses its oldest.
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
    state.index.events.add_event(&event);
    state.events.put(event);
    if state.events.len() > EVENTS_KEPT
        && let Some(old) = state.index.events.take_oldest_of_largest()
    {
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

    #[test]
    fn busy_namespace_loses_its_own_events() {
        let mut state = State::new();
        record(&mut state, "alert", "pay", "web", String::new());

        for _ in 0..EVENTS_KEPT {
            record(&mut state, "alert", "shop", "web", String::new());
        }

        assert_eq!(state.events.len(), EVENTS_KEPT);
        assert_eq!(state.events.iter().next().expect("an event").namespace, "pay");
    }
}
