//! The options of routes that need time: groups, reminders and escalation.
//!
//! The timers follow from times in episodes and in the outbox, and a command acts on them. So a new
//! leader neither repeats nor forgets one. A command examines only the namespaces in which an alert
//! or a notification has changed, unless a timer is due.

mod escalation;
mod groups;
pub(crate) mod opening;
mod reminders;
mod timers;

use super::{hours, routes};
use crate::state::State;
use timers::Timers;

/// When the next timer may be due.
pub(crate) fn next_deadline(state: &State) -> Option<i64> {
    Some(state.meta().routes_due_at_us).filter(|at| *at != 0)
}

/// Escalates, releases groups and reminds. Runs at the end of each command, after the holds.
pub(crate) fn update(state: &mut State) {
    let mut timers = Timers { now: state.now(), next: next_deadline(state) };
    let mut namespaces = std::mem::take(&mut state.current.routed);
    if timers.next.take_if(|at| *at <= state.now()).is_some() {
        let open = state.episodes.iter().filter(|episode| episode.resolved_at_us == 0);
        namespaces.extend(open.map(|episode| episode.namespace.clone()));
    }
    for namespace in &namespaces {
        let mut routes = routes::with_timers(state, namespace);
        routes.iter_mut().for_each(|route| hours::limit_timers(state, namespace, route));
        escalation::update(state, namespace, &routes, &mut timers);
        groups::update(state, namespace, &routes, &mut timers);
        reminders::update(state, namespace, &routes, &mut timers);
    }
    if timers.next != next_deadline(state) {
        state.meta_mut().routes_due_at_us = timers.next.unwrap_or_default();
    }
}
