//! Finds the routes of a namespace, and what their receivers can do.

use std::collections::{BTreeMap, BTreeSet};

pub(crate) use probity_proto::receiver_kind::Audience;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use probity_proto::{ResourceKind, key};

use crate::alerting::alerts::labels::{self, Labels};
use crate::alerting::{AlertSource, HasSource};
use crate::state::resource_change::After;
use crate::state::{State, resource_key};
use crate::table::Record;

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
    let all = after.with_prefix(&key::prefix(&[ResourceKind::Route.name(), namespace]));
    let found = all.filter_map(|resource| match &resource.spec {
        Some(Spec::Route(route)) if matches(route, labels) => Some((resource, route)),
        _ => None,
    });
    let mut found: Vec<_> = found.collect();
    found.sort_by_key(|(resource, _)| resource.key());
    found
}

/// Like [`matching`], for the stored routes.
pub(crate) fn matching_now<'a>(
    state: &'a State,
    namespace: &str,
    labels: &Labels,
) -> Vec<(&'a Resource, &'a RouteSpec)> {
    of_namespace(state, namespace).filter(|(_, route)| matches(route, labels)).collect()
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

/// Whether the reminders and the escalation of a route apply to an episode.
pub(crate) fn follows(episode: &EpisodeRecord, route: &TimedRoute) -> bool {
    applies(episode, &route.name, &route.spec) && !route.resting.contains(&episode.number)
}

/// Whether a route matches an episode, or the alerts that the episode stands for.
pub(crate) fn applies(episode: &EpisodeRecord, name: &String, route: &RouteSpec) -> bool {
    // An escalation could send the alert about a receiver to that receiver.
    if failing_receiver(episode).is_some() {
        return false;
    }
    episode.inheritance.as_ref().is_some_and(|inherited| inherited.routes.contains(name))
        || only_receiver(episode).is_none() && matches(route, &episode.labels)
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

/// All receivers that a route names, including those of its escalation.
pub fn receivers(route: &RouteSpec) -> impl Iterator<Item = &String> {
    route.receivers.iter().chain(route.escalate.iter().flat_map(|step| &step.receivers))
}

/// The routes of a namespace, sorted by name.
pub(crate) fn of_namespace<'a>(
    state: &'a State,
    namespace: &str,
) -> impl Iterator<Item = (&'a Resource, &'a RouteSpec)> + use<'a> {
    let resources = state.resources.prefix(&key::prefix(&[ResourceKind::Route.name(), namespace]));
    resources.filter_map(|resource| match &resource.spec {
        Some(Spec::Route(route)) => Some((resource, route)),
        _ => None,
    })
}

/// A copy of a route that groups, reminds or escalates.
pub(crate) struct TimedRoute {
    pub(crate) name: String,
    pub(crate) created_at_us: i64,
    pub(crate) spec: RouteSpec,
    /// The numbers of the episodes that the route leaves alone, because it is closed.
    pub(crate) resting: BTreeSet<u64>,
}

pub(crate) fn with_timers(state: &State, namespace: &str) -> Vec<TimedRoute> {
    let timed = of_namespace(state, namespace).filter(|(_, route)| {
        !route.group_by.is_empty() || route.repeat_every_us != 0 || !route.escalate.is_empty()
    });
    let copy = |(resource, spec): (&Resource, &RouteSpec)| TimedRoute {
        name: resource.name.clone(),
        created_at_us: resource.created_at_us,
        spec: spec.clone(),
        resting: BTreeSet::new(),
    };
    timed.map(copy).collect()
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
