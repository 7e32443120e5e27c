//! Finds the routes of a namespace, and what their receivers can do.

use std::collections::BTreeMap;

pub(crate) use probity_proto::receiver_kind::Audience;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use probity_proto::{ResourceKind, key};

use crate::alerting::alerts::labels::{self, Labels};
use crate::alerting::{AlertSource, HasSource};
use crate::state::resource_change::After;
use crate::state::route_index::Trait;
pub use crate::state::route_index::receivers;
use crate::state::{State, resource_key};
use crate::table::{Key, Record};

/// In `groupBy`, this name stands for the number of an alert's incident.
pub const BY_INCIDENT: &str = "incident";

/// Stands in a row for its route, if the row is grouped only because people get its messages.
pub const BY_OUTAGE: &str = "*";

/// Whether a route applies to an alert with these labels.
pub(crate) fn matches(route: &RouteSpec, labels: &Labels) -> bool {
    labels::has_all(labels, &route.r#match)
}

/// How an alert reaches one receiver.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Recipient {
    /// The route that groups its messages: the first that names it, if all of them group.
    pub(crate) group: Option<String>,
}

/// The receivers of an alert by their names. Each gets it once, however many routes name it.
pub(crate) type Recipients = BTreeMap<String, Recipient>;

/// The routes that match an alert with these labels, once a change is applied.
pub(crate) fn matching<'a>(
    after: &After<'a>,
    namespace: &str,
    labels: &Labels,
) -> Vec<(&'a Resource, &'a RouteSpec)> {
    sorted(after.routes(namespace, |index| index.matching(namespace, labels)))
}

/// These routes with their settings, each once, sorted by name.
fn sorted<'a>(routes: impl Iterator<Item = &'a Resource>) -> Vec<(&'a Resource, &'a RouteSpec)> {
    let mut found = Vec::from_iter(routes.filter_map(with_spec));
    found.sort_unstable_by(|(a, _), (b, _)| a.name.cmp(&b.name));
    found.dedup_by(|(a, _), (b, _)| a.name == b.name);
    found
}

fn with_spec(resource: &Resource) -> Option<(&Resource, &RouteSpec)> {
    let Some(Spec::Route(route)) = &resource.spec else { return None };
    Some((resource, route))
}

fn stored<'a>(state: &'a State, namespace: &str, name: &str) -> Option<&'a Resource> {
    state.resources.get(&resource_key(ResourceKind::Route.name(), namespace, name))
}

/// The settings of a stored route.
pub(crate) fn find<'a>(state: &'a State, namespace: &str, name: &str) -> Option<&'a RouteSpec> {
    Some(with_spec(stored(state, namespace, name)?)?.1)
}

/// Like [`matching`], for the stored routes.
pub(crate) fn matching_now<'a>(
    state: &'a State,
    namespace: &str,
    labels: &Labels,
) -> Vec<(&'a Resource, &'a RouteSpec)> {
    let names = state.index.routes.matching(namespace, labels).into_iter();
    sorted(names.filter_map(|name| stored(state, namespace, name)))
}

/// Like [`matching_now`], for the alerts of all targets of a probe: adds the routes that match the
/// label `target`, whatever else they match.
pub(crate) fn of_any_target<'a>(
    state: &'a State,
    namespace: &str,
    labels: &Labels,
) -> Vec<(&'a Resource, &'a RouteSpec)> {
    let index = &state.index.routes;
    let names = index.with(namespace, Trait::Target).chain(index.matching(namespace, labels));
    sorted(names.filter_map(|name| stored(state, namespace, name)))
}

/// The receivers that these routes name.
pub(crate) fn recipients(state: &State, routes: &[(&Resource, &RouteSpec)]) -> Recipients {
    let mut found = Recipients::new();
    for (resource, route) in routes {
        for receiver in &route.receivers {
            let first = Recipient { group: Some(resource.name.clone()) };
            let first = found.entry(receiver.clone()).or_insert(first);
            if !groups_for(state, &resource.namespace, route, receiver) {
                first.group = None;
            }
        }
    }
    found
}

/// The routes of an alert, each with the values of its `groupBy`. Alerts for which these are equal
/// go to the same people in the same way.
pub(crate) fn signature(state: &State, namespace: &str, labels: &Labels) -> Vec<Vec<String>> {
    let of_route = |(resource, route): (&Resource, &RouteSpec)| {
        let values =
            route.group_by.iter().map(|name| labels.get(name).cloned().unwrap_or_default());
        [resource.name.clone()].into_iter().chain(values).collect()
    };
    matching_now(state, namespace, labels).into_iter().map(of_route).collect()
}

/// The routes that match an episode, or the alerts that the episode stands for.
pub(crate) fn of_episode<'a>(
    state: &'a State,
    episode: &EpisodeRecord,
) -> Vec<(&'a Resource, &'a RouteSpec)> {
    // An escalation could send the alert about a receiver to that receiver.
    if failing_receiver(episode).is_some() {
        return Vec::new();
    }
    let namespace = &episode.namespace;
    let own = match only_receiver(episode) {
        Some(_) => Vec::new(),
        None => state.index.routes.matching(namespace, &episode.labels),
    };
    let inherited = episode.inheritance.iter().flat_map(|inherited| &inherited.routes);
    sorted(inherited.chain(own).filter_map(|name| stored(state, namespace, name)))
}

/// The shortest `repeatEvery` of the routes that send an episode to a receiver.
pub fn repeat_every_us(state: &State, episode: &EpisodeRecord, receiver: &str) -> Option<u64> {
    let own = of_episode(state, episode).into_iter().map(|(_, route)| route);
    let own = own.filter(|route| receivers(route).any(|name| *name == *receiver));
    own.map(|route| route.repeat_every_us).filter(|us| *us != 0).min()
}

/// The receiver of an episode that is meant for that one alone, whatever its labels are.
pub(crate) fn only_receiver(episode: &EpisodeRecord) -> Option<&String> {
    Some(&episode.inheritance.as_ref()?.receiver).filter(|receiver| !receiver.is_empty())
}

/// The receiver whose lost pages an episode reports. For pages without a route, that is
/// `ALL_RECEIVERS`, which excludes no receiver from the report.
pub(crate) fn failing_receiver(episode: &EpisodeRecord) -> Option<&str> {
    let AlertSource::Receiver(name) = episode.source() else { return None };
    Some(name)
}

/// The existing receivers that the routes of a namespace name, except one. Names can repeat.
pub(crate) fn other_receivers<'a>(
    state: &'a State,
    namespace: &'a str,
    except: &'a str,
) -> impl Iterator<Item = &'a String> {
    let named = of_namespace(state, namespace).flat_map(|(_, route)| receivers(route));
    named.filter(move |name| name.as_str() != except && audience(state, namespace, name).is_some())
}

/// The routes of a namespace, sorted by name.
pub(crate) fn of_namespace<'a>(
    state: &'a State,
    namespace: &str,
) -> impl Iterator<Item = (&'a Resource, &'a RouteSpec)> + use<'a> {
    let resources = state.resources.prefix(&key::prefix(&[ResourceKind::Route.name(), namespace]));
    resources.filter_map(with_spec)
}

/// A copy of a route that reminds or escalates.
pub(crate) struct TimedRoute {
    pub(crate) name: String,
    pub(crate) created_at_us: i64,
    pub(crate) spec: RouteSpec,
    /// The ids of the episodes to which its reminders and its escalation apply, in order.
    pub(crate) episodes: Vec<Key>,
}

/// The routes that remind of an episode of the namespace, or escalate one, sorted by name.
pub(crate) fn with_timers(state: &State, namespace: &str) -> Vec<TimedRoute> {
    let has = |one| state.index.routes.has(namespace, one);
    if !has(Trait::Reminders) && !has(Trait::Escalation) {
        return Vec::new();
    }
    let mut found: BTreeMap<&str, TimedRoute> = BTreeMap::new();
    for episode in state.episodes.prefix(&key::prefix(&[namespace])) {
        let mut own = of_episode(state, episode);
        own.retain(|(_, spec)| spec.repeat_every_us != 0 || !spec.escalate.is_empty());
        for (resource, spec) in own {
            let route = found.entry(&resource.name).or_insert_with(|| TimedRoute {
                name: resource.name.clone(),
                created_at_us: resource.created_at_us,
                spec: spec.clone(),
                episodes: Vec::new(),
            });
            route.episodes.push(episode.key());
        }
    }
    found.into_values().collect()
}

/// The audience of a receiver. `None` if the receiver does not exist.
pub(crate) fn audience(state: &State, namespace: &str, receiver: &str) -> Option<Audience> {
    let key = resource_key(ResourceKind::Receiver.name(), namespace, receiver);
    let Some(Spec::Receiver(spec)) = &state.resources.get(&key)?.spec else { return None };
    Some(spec.receiver.as_ref()?.audience())
}

/// Whether a route sends groups to this receiver.
pub(crate) fn groups_for(
    state: &State,
    namespace: &str,
    route: &RouteSpec,
    receiver: &str,
) -> bool {
    !route.group_by.is_empty() && is_for_people(state, namespace, receiver)
}

/// Whether people get the messages of a receiver, and not a program.
pub(crate) fn is_for_people(state: &State, namespace: &str, receiver: &str) -> bool {
    matches!(audience(state, namespace, receiver), Some(Audience::Pager | Audience::Readers))
}
