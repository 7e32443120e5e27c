//! The order of the steps under version 3.

use probity_proto::{key, severity};

use super::{after_maintenance, closing, groups, rows};
use crate::alerting::incidents::joining;
use crate::alerting::pages::timers::Timers;
use crate::alerting::pages::{self, escalation, reminders};
use crate::alerting::{dependents, holds, hours, outbox, outlasting, routes};
use crate::state::State;
use crate::table::{Key, pair_key};

pub(crate) fn advance(state: &mut State) {
    joining::update(state);
    closing::update(state);
    if outlasting::update(state) {
        joining::join_by_topic(state);
    }
    follow_hours(state);
    follow_holds(state);
    follow_timers(state);
}

/// Adds the notifications that need not wait any more, and takes back the unsent ones that must.
/// Runs at the end of each command, before the holds.
fn follow_hours(state: &mut State) {
    for namespace in state.current.routed.clone() {
        if routes::of_namespace(state, &namespace).all(|(_, route)| route.hours.is_none()) {
            continue;
        }
        let episodes = state.episodes.prefix(&key::prefix(&[&namespace]));
        for episode in episodes.filter(|e| e.resolved_at_us == 0).cloned().collect::<Vec<_>>() {
            let waiting = hours::waiting(state, &episode).into_keys();
            for key in waiting.map(|name| pair_key(&episode.id, name)).collect::<Vec<_>>() {
                state.outbox.remove(&key);
            }
            let before = state.outbox.len();
            rows::open(state, &episode);
            if state.outbox.len() != before {
                state.current.recheck_holds(&[&namespace, &episode.slo]);
            }
        }
    }
}

/// Decides whether the notifications of firing alerts are held back or released.
fn follow_holds(state: &mut State) {
    after_maintenance::recheck_failed(state);
    dependents::recheck(state);
    let mut changed = std::mem::take(&mut state.current.held_alerts);
    if holds::expire(state) {
        // The empty prefix matches every key, so all episodes are checked again.
        changed = [String::new()].into();
    }
    if changed.is_empty() {
        return;
    }
    let firing = |prefix: &String| {
        let episodes = state.episodes.prefix(prefix).filter(|e| e.resolved_at_us == 0);
        let keys = episodes.map(|e| (!severity::is_urgent(e.severity_text()), Key::from(&e.id)));
        keys.collect::<Vec<_>>()
    };
    let mut episodes: Vec<(bool, Key)> = changed.iter().flat_map(firing).collect();
    // Urgent alerts come first, because they can hold back the others.
    episodes.sort_unstable();
    for (_, id) in episodes {
        after_maintenance::update_mark(state, &id);
        let is_held = holds::note_hold(state, &id);
        state.current.routed.extend(state.episodes.get(&id).map(|e| e.namespace.clone()));
        for key in outbox::of_episode(state, &id) {
            outbox::hold_or_release(state, &key, is_held);
        }
    }
    holds::set_timer(state);
}

/// Escalates, releases groups and reminds.
fn follow_timers(state: &mut State) {
    let mut timers = Timers { now: state.now(), next: pages::next_deadline(state) };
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
    if timers.next != pages::next_deadline(state) {
        state.meta_mut().routes_due_at_us = timers.next.unwrap_or_default();
    }
}
