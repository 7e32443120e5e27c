//! Decides which incident each new episode belongs to. This runs once at the end of a command. It
//! reads all episodes only while a probe is down on which others depend.
//!
//! A new episode joins the open incident of its probe or service, or begins one. Then incidents
//! with the same cause or the same start merge, and keep the older number. Last, an acknowledgement
//! passes to the new episodes that it covers.
//!
//! A dependency explains an outage only if that began at most a minute and one interval before the
//! dependency went down.

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::v1::*;

use super::coverage;
use super::open::Open;
use super::together::{self, IsExcused};
use super::topics::{self, Topic};
use super::view::{self, Incident, current_number};
use crate::alerting::alerts::decisions::{self, Place};
use crate::alerting::alerts::failure::{HasFailure, TOGETHER_US};
use crate::alerting::conditions::dependencies;
use crate::checks;
use crate::state::facts::Fact;
use crate::state::{Rule, State};
use crate::table::{Key, Record};

/// Finds the incidents of the episodes that this command has opened.
pub(crate) fn update(state: &mut State, is_excused: IsExcused) {
    let has_fired = state.current.facts.iter().any(|fact| matches!(fact, Fact::AlertFired { .. }));
    if !has_fired && !state.current.has_quiet_episodes {
        return;
    }
    let new = join_by_topic(state);
    let has_causes = is_any_dependency_down(state);
    if has_causes {
        join_causes(state);
    }
    if state.follows(Rule::OneKeyPerFailure) {
        join_together(state, &new, is_excused);
    }
    if has_causes {
        mark_consequences(state);
    }
    coverage::pass_on(state, &new);
}

fn is_any_dependency_down(state: &State) -> bool {
    let needed = state.index.dependencies.keys();
    let mut all = needed.flat_map(|(of, name)| checks::records_of_probe(state, of, name));
    all.any(|check| check.verdict() == Verdict::Down)
}

/// Merges the incidents that began at one time.
fn join_together(state: &mut State, new: &[Key], is_excused: IsExcused) {
    let mut merged = BTreeMap::new();
    for (first, later) in together::pairs(state, new, is_excused) {
        let (first, later) = (follow(&merged, first), follow(&merged, later));
        if first != later {
            merged.insert(first.max(later), first.min(later));
        }
    }
    let ids = merged.keys().flat_map(|incident| state.index.episodes.of_incident(*incident));
    let moved = ids.filter_map(|id| state.episodes.get(id));
    let places = moved.map(|episode| {
        let incident = follow(&merged, current_number(episode));
        (episode.key(), Place { incident, is_consequence: episode.is_consequence })
    });
    let places = places.collect();
    put(state, places);
}

/// The number of an incident after the merges so far.
fn follow(merged: &BTreeMap<u64, u64>, number: u64) -> u64 {
    std::iter::successors(Some(number), |n| merged.get(n).copied()).last().unwrap_or(number)
}

/// Gives each episode without an incident one, and returns the ids of these episodes.
fn join_by_topic(state: &mut State) -> Vec<Key> {
    let ids: Vec<Key> = state.index.episodes.unplaced().cloned().collect();
    let new = Vec::from_iter(ids.iter().filter_map(|id| state.episodes.get(id)));
    let mut open = Open::of(state, new.iter().flat_map(|episode| topics::of(state, episode)));
    let mut places = Vec::new();
    for episode in new {
        let topics = topics::of(state, episode);
        let known = topics.iter().find_map(|topic| open.about(topic, episode.onset()));
        let place = known.unwrap_or(Place { incident: episode.number, is_consequence: false });
        open.add(state, episode, place);
        places.push((episode.key(), place));
    }
    put(state, places);
    ids
}

fn put(state: &mut State, places: Vec<(Key, Place)>) {
    for (key, place) in places {
        decisions::place_in_incident(state, &key, place);
    }
}

/// Merges each open incident with that of a probe that has caused it. If that probe has no alert
/// yet, its victims in a namespace merge with each other.
fn join_causes(state: &mut State) {
    let incidents = view::all(state);
    let mut down = DownSince::new();
    let caused = incidents.values().map(|incident| (incident, causes(state, incident, &mut down)));
    let caused: Vec<_> = caused.filter(|(_, causes)| !causes.is_empty()).collect();
    if caused.is_empty() {
        return;
    }
    let open = Open::of(state, caused.iter().flat_map(|(_, causes)| causes.iter().copied()));
    let mut first_victims = BTreeMap::new();
    let mut merged: BTreeMap<u64, u64> = BTreeMap::new();
    for (incident, causes) in caused {
        let own = follow(&merged, incident.number());
        let alerting = causes.iter().filter_map(|cause| open.about(cause, i64::MAX));
        let mut others = alerting.map(|place| follow(&merged, place.incident));
        let other = match others.find(|other| *other != own) {
            Some(cause) => cause,
            None => {
                let shared = (&incident.lead().namespace, causes[causes.len() - 1]);
                follow(&merged, *first_victims.entry(shared).or_insert(own))
            }
        };
        if other != own {
            merged.insert(own.max(other), own.min(other));
        }
    }
    let changed = merged.keys().filter_map(|number| incidents.get(number));
    let places = changed.flat_map(Incident::current).map(|episode| {
        let old = current_number(episode);
        let is_consequence = episode.is_consequence;
        (episode.key(), Place { incident: follow(&merged, old), is_consequence })
    });
    let places = places.collect();
    put(state, places);
}

/// For each probe: the earliest time at which it may have gone down. `None`: it is not down.
type DownSince<'a> = BTreeMap<(&'a str, &'a str), Option<i64>>;

/// The probes that can have caused an incident, the nearest first: it depends on them, and they
/// were down when its present failure began.
fn causes<'a>(
    state: &'a State,
    incident: &Incident<'a>,
    down: &mut DownSince<'a>,
) -> Vec<Topic<'a>> {
    let mut seen = BTreeSet::new();
    let mut causes = Vec::new();
    let has_cause = incident.current().any(|episode| !episode.is_consequence && !episode.is_over());
    for episode in incident.open().filter(|episode| !episode.is_consequence || !has_cause) {
        let Some(&Topic::Probe { namespace, name }) = topics::of(state, episode).first() else {
            continue;
        };
        if !seen.insert((namespace, name)) {
            continue;
        }
        causes.extend(causes_of(state, episode, down));
    }
    causes
}

/// Like [`causes`], for one episode.
fn causes_of<'a>(
    state: &'a State,
    episode: &'a EpisodeRecord,
    down: &mut DownSince<'a>,
) -> Vec<Topic<'a>> {
    let Some(&Topic::Probe { namespace, name }) = topics::of(state, episode).first() else {
        return Vec::new();
    };
    let began_us = episode.outage.map_or(episode.onset(), |newest| newest.first_us);
    let mut causes = Vec::new();
    for (namespace, name) in dependencies::of_probe(state, namespace, name) {
        let since_us = *down.entry((namespace, name)).or_insert_with(|| {
            let checks = checks::records_of_probe(state, namespace, name);
            let down = checks.filter(|check| check.verdict() == Verdict::Down);
            down.map(|check| check.failing_since_us - check.interval_us as i64).min()
        });
        if since_us.is_some_and(|since_us| since_us <= began_us + TOGETHER_US) {
            causes.push(Topic::Probe { namespace, name });
        }
    }
    causes
}

/// Marks the episodes whose causes have alerts. An incident can also hold unrelated failures that
/// began at the same time, so each episode is examined by itself.
fn mark_consequences(state: &mut State) {
    let mut down = DownSince::new();
    let unmarked = state.episodes.iter().filter(|e| !e.is_over() && !e.is_consequence);
    let caused = Vec::from_iter(unmarked.map(|e| (e, causes_of(state, e, &mut down))));
    let open = Open::of(state, caused.iter().flat_map(|(_, causes)| causes.iter().copied()));
    let mut places = Vec::new();
    for (episode, causes) in caused {
        let incident = current_number(episode);
        let is_here =
            |cause: &_| open.about(cause, i64::MAX).is_some_and(|place| place.incident == incident);
        if causes.iter().any(is_here) {
            places.push((episode.key(), Place { incident, is_consequence: true }));
        }
    }
    put(state, places);
}
