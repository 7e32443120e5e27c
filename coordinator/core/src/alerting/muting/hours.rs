//! The hours of routes: which receivers of an alert have to wait.
//!
//! The leader commits when a route opens and closes. While it is closed, the outbox has no
//! notifications for its receivers; `pages/opening.rs` adds them later. An urgent alert never
//! waits unless another receiver takes it (rule R17).

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::severity;
use probity_proto::times::MINUTE_US;
use probity_proto::v1::*;

use crate::alerting::alerts::failure::HasFailure;
use crate::alerting::conditions::rehearsals;
use crate::alerting::outbox::undelivered;
use crate::alerting::recipients::routes::{self, TimedRoute};
use crate::state::State;
use crate::state::route_index::Trait;
use crate::table::{pair_key, path_key};

/// Why a receiver does not get an alert yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Wait<'a> {
    /// When the route opens. 0: the leader has not computed that yet.
    pub until_us: i64,
    /// The name of the closed route.
    pub route: &'a str,
}

/// What the leader has committed about the hours of a route.
pub fn record<'a>(state: &'a State, namespace: &str, route: &str) -> Option<&'a RouteHoursRecord> {
    state.route_hours.get(&path_key([namespace, route]))
}

/// A route stays open until the leader switches, so that two shifts leave no gap. A record that is
/// much older is from before a stop of the cluster.
fn is_open(state: &State, route: &RouteSpec, known: Option<&RouteHoursRecord>) -> bool {
    let stale_us = state.calendar().date_us(state.now()) - MINUTE_US;
    route.hours.is_none() || known.is_some_and(|known| known.is_open && known.until_us > stale_us)
}

/// The receivers of an alert, by the state of their routes.
#[derive(Default)]
struct Receivers<'a> {
    open: BTreeSet<&'a String>,
    closed: BTreeMap<&'a String, Wait<'a>>,
}

fn receivers<'a>(state: &'a State, episode: &EpisodeRecord) -> Receivers<'a> {
    let mut found = Receivers::default();
    let only = routes::only_receiver(episode);
    let failing = routes::failing_receiver(episode);
    // A ticket about lost pages keeps the hours of all routes, and a page keeps none.
    let takes_all_routes = failing.is_some() && !episode.is_urgent();
    let all = match takes_all_routes {
        true => routes::of_namespace(state, &episode.namespace).collect(),
        false => routes::of_episode(state, episode),
    };
    for (resource, route) in all {
        let names = route
            .receivers
            .iter()
            .filter(|name| only.is_none_or(|only| only == *name) && failing != Some(name.as_str()));
        let known = record(state, &resource.namespace, &resource.name);
        if is_open(state, route, known) {
            found.open.extend(names);
            continue;
        }
        let until_us = known.map_or(0, |known| state.calendar().log_us(known.until_us));
        let wait = Wait { until_us, route: &resource.name };
        for name in names {
            let earliest = found.closed.entry(name).or_insert(wait);
            *earliest = wait.min(*earliest);
        }
    }
    found
}

/// Whether a receiver has accepted an alert, or probably will soon.
fn takes(state: &State, episode: &EpisodeRecord, receiver: &str) -> bool {
    routes::audience(state, &episode.namespace, receiver).is_some()
        && !state.outbox.get(&pair_key(&episode.id, receiver)).is_some_and(undelivered::is_failing)
}

/// The receivers that get a firing alert only when their route opens.
pub fn waiting<'a>(state: &'a State, episode: &EpisodeRecord) -> BTreeMap<&'a String, Wait<'a>> {
    let has_hours = state.index.routes.has(&episode.namespace, Trait::Hours);
    if !has_hours || episode.resolved_at_us != 0 || rehearsals::diverted_to(episode).is_some() {
        return BTreeMap::new();
    }
    let Receivers { mut open, mut closed } = receivers(state, episode);
    open.extend(closed.keys().filter(|name| {
        let row = state.outbox.get(&pair_key(&episode.id, name));
        row.is_some_and(|row| row.offered || row.escalated_after_us != 0)
    }));
    closed.retain(|name, _| !open.contains(name));
    if episode.is_over() {
        // People will not get an alert whose outage is over.
        closed.retain(|name, _| !routes::is_for_people(state, &episode.namespace, name));
    }
    let is_urgent = severity::is_urgent(episode.severity_text());
    if is_urgent && !open.iter().any(|name| takes(state, episode, name)) {
        closed.clear();
    }
    closed
}

/// Limits the reminders and the escalation of a route to its hours. They go on for an urgent alert
/// that the route got before it closed, or that no open route takes.
pub(crate) fn limit_timers(state: &State, namespace: &str, route: &mut TimedRoute) {
    let known = record(state, namespace, &route.name);
    let since_us = known.map_or(0, |known| known.since_us);
    if is_open(state, &route.spec, known) {
        route.created_at_us = route.created_at_us.max(since_us);
        return;
    }
    let goes_on = |episode: &EpisodeRecord| {
        let is_taken = || receivers(state, episode).open.iter().any(|to| takes(state, episode, to));
        severity::is_urgent(episode.severity_text())
            && (episode.fired_at_us < since_us || !is_taken())
    };
    route.episodes.retain(|id| state.episodes.get(id).is_some_and(goes_on));
}
