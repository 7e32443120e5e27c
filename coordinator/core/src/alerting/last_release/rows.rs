//! Version 3 changes the outbox at once when an episode or a route changes. Under version 4, these
//! functions do nothing.

use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use probity_proto::{ResourceKind, key};

use crate::alerting::outbox;
use crate::alerting::routes::{self, Recipient};
use crate::state::{Rule, State, resource_key};

fn missing_rows(state: &State, episode: &EpisodeRecord) -> Vec<OutboxRecord> {
    if state.follows(Rule::StoredOutages) {
        return Vec::new();
    }
    let matching = routes::matching_now(state, &episode.namespace, &episode.labels);
    let recipients = match routes::only_receiver(episode) {
        Some(receiver) => [(receiver.clone(), Recipient::default())].into(),
        None => routes::recipients(state, &matching),
    };
    outbox::missing_rows(state, episode, recipients)
}

/// Adds the notifications for a new episode.
pub(crate) fn open(state: &mut State, episode: &EpisodeRecord) {
    for row in missing_rows(state, episode) {
        state.outbox.put(row);
    }
}

/// The receivers of a blind check follow from its inheritance, which is set after it was opened.
pub(crate) fn open_again(state: &mut State, id: &str) {
    outbox::forget(state, id);
    if let Some(episode) = state.episodes.get(id).cloned() {
        open(state, &episode);
    }
}

/// Queues the notifications that say that an episode has resolved.
pub(crate) fn resolve(state: &mut State, id: &str) {
    if state.follows(Rule::StoredOutages) {
        return;
    }
    for key in outbox::of_episode(state, id) {
        state.current.routed.extend(state.outbox.get(&key).map(|row| row.namespace.clone()));
        outbox::end(state, &key);
    }
}

/// Adds the receivers of a new or changed route to the alerts that are already firing. Otherwise
/// these receivers would never hear of an alert that fired before the route was applied.
pub(crate) fn follow_route(state: &mut State, namespace: &str, name: &str) {
    state.current.routed.insert(namespace.to_owned());
    let resource = state.resources.get(&resource_key(ResourceKind::Route.name(), namespace, name));
    let Some(Spec::Route(route)) = resource.and_then(|r| r.spec.as_ref()) else { return };
    let prefix = key::prefix(&[namespace]);
    let firing = state.episodes.prefix(&prefix).filter(|e| e.resolved_at_us == 0);
    let matching = firing.filter(|episode| routes::matches(route, &episode.labels));
    let rows = matching.flat_map(|episode| missing_rows(state, episode));
    let rows = rows.filter(|row| route.receivers.contains(&row.receiver));
    for row in rows.collect::<Vec<_>>() {
        state.outbox.put(row);
    }
    state.current.recheck_holds(&[namespace]);
}
