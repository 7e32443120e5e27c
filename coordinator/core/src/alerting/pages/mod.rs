//! Pages: what each receiver has been told, and what it must be told next.
//!
//! A program gets each alert singly, as it fires and resolves. People get outages: `messages.rs`
//! decides what is news to them, and `resolves.rs` when it ends. A page is the rows of the outbox
//! that share a key at a receiver. It has no record of its own, so it cannot contradict what was
//! delivered, and the open keys of the last release stay valid.
//!
//! The timers follow from times in episodes and in the outbox. So a new leader neither repeats nor
//! forgets one.

pub(crate) mod acknowledgements;
mod escalation;
mod gathering;
mod lines;
mod messages;
pub(crate) mod opening;
pub(crate) mod reminders;
mod resolves;
mod rows;
mod timers;
mod unseen;

use crate::alerting::muting::hours;
use crate::alerting::recipients::routes::{self, TimedRoute};
use crate::state::State;
use crate::table::Key;
use lines::{Channel, Step};
pub(crate) use rows::{address, follow_episodes, foresee};
use timers::Timers;
pub(crate) use unseen::take_back;

/// When the next timer may be due.
pub(crate) fn next_deadline(state: &State) -> Option<i64> {
    Some(state.meta().routes_due_at_us).filter(|at| *at != 0)
}

/// Sends the messages, escalations, resolves and reminders of a namespace that are due.
pub(crate) fn update(state: &mut State, namespace: &str) {
    let mut timers = Timers { now: state.now(), next: next_deadline(state) };
    let mut routes = routes::with_timers(state, namespace);
    routes.iter_mut().for_each(|route| hours::limit_timers(state, namespace, route));
    follow_plan(state, namespace, &routes, |state, to| messages::plan(state, to, &mut timers));
    if routes.iter().any(|route| !route.spec.escalate.is_empty()) {
        // The pages of the first line decide when the next one is due, which needs messages too.
        escalation::update(state, namespace, &routes, &mut timers);
        follow_plan(state, namespace, &routes, |state, to| messages::plan(state, to, &mut timers));
    }
    follow_plan(state, namespace, &routes, resolves::plan);
    reminders::update(state, namespace, &routes, &mut timers);
    if timers.next != next_deadline(state) {
        state.meta_mut().routes_due_at_us = timers.next.unwrap_or_default();
    }
}

fn follow_plan(
    state: &mut State,
    namespace: &str,
    routes: &[TimedRoute],
    mut plan: impl FnMut(&State, &Channel<'_>) -> Vec<(Key, Step)>,
) {
    let channels = lines::channels(state, namespace, routes);
    let steps: Vec<_> = channels.iter().flat_map(|channel| plan(state, channel)).collect();
    for (key, step) in steps {
        lines::take(state, &key, step);
    }
}
