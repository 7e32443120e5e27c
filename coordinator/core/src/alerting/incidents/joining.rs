//! Decides which incident each new episode belongs to. This runs once at the end of a command, so a
//! storm of alerts costs one pass over the episodes, not one for each alert.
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

/// How long alerts can join an outage that was reported late. The probers reconnect one by one.
const LATE_JOIN_US: i64 = 120 * 1_000_000;

/// Finds the incidents of the episodes that this command has opened.
pub(crate) fn update(state: &mut State, is_excused: IsExcused) {
    let has_fired = state.current.facts.iter().any(|fact| matches!(fact, Fact::AlertFired { .. }));
    if !has_fired && !state.current.has_quiet_episodes {
        return;
    }
    let new = join_by_topic(state);
    join_causes(state);
    if state.follows(Rule::OneKeyPerFailure) {
        join_together(state, &new, is_excused);
    }
    mark_consequences(state);
    coverage::pass_on(state, &new);
}

/// Merges the incidents that began at one time.
fn join_together(state: &mut State, new: &BTreeSet<u64>, is_excused: IsExcused) {
    let mut merged = BTreeMap::new();
    for (first, later) in together::pairs(state, new, is_excused) {
        let (first, later) = (follow(&merged, first), follow(&merged, later));
        if first != later {
            merged.insert(first.max(later), first.min(later));
        }
    }
    let moved = state.episodes.iter().filter(|e| merged.contains_key(&current_number(e)));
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

/// The incidents that take further episodes, by topic and number. Each has the latest time at which
/// the failure of such an episode may have begun.
#[derive(Default)]
struct Open<'a>(BTreeMap<Topic<'a>, BTreeMap<u64, (Place, i64)>>);

impl<'a> Open<'a> {
    fn of(state: &'a State) -> Open<'a> {
        let mut open = Open::default();
        for e in state.episodes.iter().filter(|episode| episode.incident != 0) {
            let place = Place { incident: current_number(e), is_consequence: e.is_consequence };
            open.add(state, e, place);
        }
        open
    }

    fn add(&mut self, state: &'a State, episode: &'a EpisodeRecord, place: Place) {
        let is_handing_over =
            episode.ending() == Ending::Replaced && episode.resolved_at_us == state.now();
        let is_arriving = episode.reported_late && state.now() - episode.fired_at_us < LATE_JOIN_US;
        let until_us = match episode.outage {
            _ if !episode.is_over() || is_handing_over => i64::MAX,
            Some(runs) if is_arriving => runs.last_us,
            Some(_) | None => return,
        };
        for topic in topics::of(state, episode) {
            let known = self.0.entry(topic).or_default().entry(place.incident);
            let (known, latest_us) = known.or_insert((place, until_us));
            known.is_consequence &= place.is_consequence;
            *latest_us = until_us.max(*latest_us);
        }
    }

    fn about(&self, topic: &Topic<'a>, began_us: i64) -> Option<Place> {
        let mut newest_first = self.0.get(topic)?.values().rev();
        newest_first.find(|(_, until_us)| began_us <= *until_us).map(|(place, _)| *place)
    }
}

/// Gives each episode without an incident one, and returns the numbers of these episodes.
fn join_by_topic(state: &mut State) -> BTreeSet<u64> {
    let mut new: Vec<&EpisodeRecord> = state.episodes.iter().filter(|e| e.incident == 0).collect();
    new.sort_unstable_by_key(|episode| episode.number);
    let numbers = new.iter().map(|episode| episode.number).collect();
    let mut open = Open::of(state);
    let mut places = Vec::new();
    for episode in new {
        let topics = topics::of(state, episode);
        let known = topics.iter().find_map(|topic| open.about(topic, episode.onset()));
        let place = known.unwrap_or(Place { incident: episode.number, is_consequence: false });
        open.add(state, episode, place);
        places.push((episode.key(), place));
    }
    put(state, places);
    numbers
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
    let open = Open::of(state);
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
    let open = Open::of(state);
    let mut down = DownSince::new();
    let mut places = Vec::new();
    for episode in state.episodes.iter().filter(|e| !e.is_over() && !e.is_consequence) {
        let incident = current_number(episode);
        let is_here =
            |cause: &_| open.about(cause, i64::MAX).is_some_and(|place| place.incident == incident);
        if causes_of(state, episode, &mut down).iter().any(is_here) {
            places.push((episode.key(), Place { incident, is_consequence: true }));
        }
    }
    put(state, places);
}
