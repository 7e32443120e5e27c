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
mod deliveries;
mod escalation;
mod gathering;
mod lines;
mod messages;
pub(crate) mod opening;
pub(crate) mod reminders;
mod resolves;
mod rows;
pub(crate) mod storm;
mod timers;
mod unseen;

use crate::alerting::muting::hours;
use crate::alerting::recipients::routes;
use crate::state::State;
use crate::state::route_index::Trait;
use crate::table::Key;
pub(crate) use deliveries::follow_deliveries;
use gathering::Pending;
use lines::{Channel, Step};
pub(crate) use rows::{address, follow_episodes, foresee};
use timers::Timers;
pub(crate) use unseen::take_back;

/// When the next timer may be due.
pub(crate) fn next_deadline(state: &State) -> Option<i64> {
    Some(state.meta().routes_due_at_us).filter(|at| *at != 0)
}

/// Has all pages planned at this time, unless an earlier timer does that.
pub(crate) fn plan_at(state: &mut State, at_us: i64) {
    let at_us = at_us.max(storm::next_round_us(state));
    if next_deadline(state).is_none_or(|next_us| at_us < next_us) {
        state.meta_mut().routes_due_at_us = at_us;
    }
}

/// Sends the messages, escalations, resolves and reminders of a namespace that are due.
pub(crate) fn update(state: &mut State, namespace: &str) {
    let mut timers = Timers { now: state.now(), next: None };
    let mut pending = Pending::default();
    let mut routes = routes::with_timers(state, namespace);
    routes.iter_mut().for_each(|route| hours::limit_timers(state, namespace, route));
    follow_plan(state, namespace, |state, to| messages::plan(state, to, &mut timers, &mut pending));
    if state.index.routes.has(namespace, Trait::Escalation) {
        // The pages of the first line decide when the next one is due, which needs messages too.
        escalation::update(state, namespace, &routes, &mut timers);
        follow_plan(state, namespace, |state, to| {
            messages::plan(state, to, &mut timers, &mut pending)
        });
    }
    follow_plan(state, namespace, resolves::plan);
    reminders::update(state, namespace, &routes, &mut timers);
    if let Some(at_us) = timers.next {
        plan_at(state, at_us);
    }
}

fn follow_plan(
    state: &mut State,
    namespace: &str,
    mut plan: impl FnMut(&State, &Channel<'_>) -> Vec<(Key, Step)>,
) {
    let channels = lines::channels(state, namespace);
    let steps: Vec<_> = channels.iter().flat_map(|channel| plan(state, channel)).collect();
    for (key, step) in steps {
        lines::take(state, &key, step);
    }
}
