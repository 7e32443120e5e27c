//! Escalation: a route adds receivers to an incident that is not acknowledged in time.

use std::collections::BTreeMap;

use probity_proto::v1::*;

use super::timers::Timers;
use crate::alerting::alerts::failure::HasFailure;
use crate::alerting::alerts::timeline;
use crate::alerting::conditions::rehearsals;
use crate::alerting::outages::ending;
use crate::alerting::recipients::routes::{self, TimedRoute};
use crate::alerting::{incidents, outbox};
use crate::state::State;
use crate::table::pair_key;

/// Adds the receivers of each step that is due. An alert that is held back or cools down waits.
pub(crate) fn update(state: &mut State, namespace: &str, all: &[TimedRoute], timers: &mut Timers) {
    for route in all.iter().filter(|route| !route.spec.escalate.is_empty()) {
        for row in due_rows(state, namespace, route, timers) {
            let key = pair_key(&row.episode, &row.receiver);
            // Two steps can name the same receiver.
            if state.outbox.get(&key).is_some() {
                continue;
            }
            let event = timeline::delivery(state.now(), EpisodeEventKind::Escalated, &row.receiver);
            timeline::note(state, &row.episode, event);
            let is_single = row.route.is_empty();
            state.outbox.put(row);
            if is_single {
                outbox::release(state, &key);
            }
        }
    }
}

/// The incident of an episode, and its key at the route's first receiver for people. Programs have
/// no keys, so their alerts share the clock of the incident.
fn page_of(state: &State, route: &TimedRoute, episode: &EpisodeRecord) -> (u64, u64) {
    let incident = incidents::own_number(episode);
    let rows = route.spec.receivers.iter().map(|to| state.outbox.get(&pair_key(&episode.id, to)));
    match rows.flatten().find(|row| !row.route.is_empty()) {
        Some(row) => (incident, if row.group == 0 { episode.number } else { row.group }),
        None => (incident, 0),
    }
}

fn due_rows(
    state: &State,
    namespace: &str,
    route: &TimedRoute,
    timers: &mut Timers,
) -> Vec<OutboxRecord> {
    let episodes = route.episodes.iter().filter_map(|id| state.episodes.get(id)).filter(|e| {
        let goes_on = !e.held && (!e.is_over() || e.ending() == Ending::Replaced);
        e.routed_at_us != 0
            && rehearsals::diverted_to(e).is_none()
            && e.acknowledgement.is_none()
            && goes_on
            // If each receiver of the route has its own alert, only the first one's escalates.
            && routes::only_receiver(e).is_none_or(|to| route.spec.receivers.first() == Some(to))
    });
    let episodes: Vec<&EpisodeRecord> = episodes.collect();
    // A page has one clock: a later alert on it does not start that again.
    let mut since: BTreeMap<(u64, u64), i64> = BTreeMap::new();
    for episode in &episodes {
        let first = since.entry(page_of(state, route, episode)).or_insert(i64::MAX);
        *first = episode.routed_at_us.max(route.created_at_us).min(*first);
    }
    let mut rows = Vec::new();
    for episode in episodes.into_iter().filter(|e| e.resolved_at_us == 0 && !e.held) {
        let since_us = since[&page_of(state, route, episode)];
        let steps = route.spec.escalate.iter();
        let due = steps.take_while(|step| timers.has_passed(since_us, step.after_us));
        for step in due.collect::<Vec<_>>() {
            let is_new = |name: &&String| state.outbox.get(&pair_key(&episode.id, name)).is_none();
            for receiver in step.receivers.iter().filter(is_new) {
                if ending::is_recovering(state, episode) {
                    break;
                }
                let groups = routes::groups_for(state, namespace, &route.spec, receiver);
                let row = outbox::new_row(state, episode, receiver, groups.then_some(&route.name));
                rows.push(OutboxRecord { escalated_after_us: step.after_us, ..row });
            }
        }
    }
    rows
}
