//! Finds the open incident that a probe or a service has.
//!
//! The open alerts of one topic are nearly always in one incident, because each joins that of the
//! others. So a large topic, such as a probe with 5,000 failing targets, is read only in part.

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::v1::*;

use super::topics::{self, Topic};
use super::view::current_number;
use crate::alerting::alerts::decisions::Place;
use crate::alerting::alerts::failure::HasFailure;
use crate::state::{Rule, State};

/// How long alerts can join an outage that was reported late. The probers reconnect one by one.
const LATE_JOIN_US: i64 = 120 * 1_000_000;
/// This many open episodes of a topic are read.
const READ_MAX: usize = 64;

/// The incidents that take further episodes, by topic and number. Each has the latest time at which
/// the failure of such an episode may have begun.
#[derive(Default)]
pub(super) struct Open<'a>(BTreeMap<Topic<'a>, BTreeMap<u64, (Place, i64)>>);

impl<'a> Open<'a> {
    /// The open incidents of these topics.
    pub(super) fn of(state: &'a State, wanted: impl IntoIterator<Item = Topic<'a>>) -> Open<'a> {
        let read_max = if state.follows(Rule::OnlyWhatChanged) { READ_MAX } else { usize::MAX };
        let mut open = Open::default();
        let joinable = |episode: &'a EpisodeRecord| {
            let until_us = joinable_until_us(state, episode)?;
            (episode.incident != 0).then_some((episode, until_us))
        };
        let mut scanned = BTreeSet::new();
        for topic in BTreeSet::from_iter(wanted) {
            let Some(candidates) = topics::candidates(state, topic) else {
                scanned.insert(topic);
                continue;
            };
            let joinable = candidates.filter_map(joinable);
            let own = joinable.filter(|(episode, _)| topics::of(state, episode).contains(&topic));
            for (episode, until_us) in own.take(read_max) {
                open.insert(topic, place_of(episode), until_us);
            }
        }
        if scanned.is_empty() {
            return open;
        }
        for (episode, until_us) in state.episodes.iter().filter_map(joinable) {
            for topic in topics::of(state, episode).into_iter().filter(|t| scanned.contains(t)) {
                open.insert(topic, place_of(episode), until_us);
            }
        }
        open
    }

    /// Adds an episode that gets its place during this command.
    pub(super) fn add(&mut self, state: &'a State, episode: &'a EpisodeRecord, place: Place) {
        let Some(until_us) = joinable_until_us(state, episode) else { return };
        for topic in topics::of(state, episode) {
            self.insert(topic, place, until_us);
        }
    }

    fn insert(&mut self, topic: Topic<'a>, place: Place, until_us: i64) {
        let known = self.0.entry(topic).or_default().entry(place.incident);
        let (known, latest_us) = known.or_insert((place, until_us));
        known.is_consequence &= place.is_consequence;
        *latest_us = until_us.max(*latest_us);
    }

    pub(super) fn about(&self, topic: &Topic<'a>, began_us: i64) -> Option<Place> {
        let mut newest_first = self.0.get(topic)?.values().rev();
        newest_first.find(|(_, until_us)| began_us <= *until_us).map(|(place, _)| *place)
    }
}

fn place_of(episode: &EpisodeRecord) -> Place {
    Place { incident: current_number(episode), is_consequence: episode.is_consequence }
}

/// The latest time at which a failure may have begun that joins the incident of `episode`.
fn joinable_until_us(state: &State, episode: &EpisodeRecord) -> Option<i64> {
    let is_handing_over =
        episode.ending() == Ending::Replaced && episode.resolved_at_us == state.now();
    let is_arriving = episode.reported_late && state.now() - episode.fired_at_us < LATE_JOIN_US;
    match episode.outage {
        _ if !episode.is_over() || is_handing_over => Some(i64::MAX),
        Some(runs) if is_arriving => Some(runs.last_us),
        Some(_) | None => None,
    }
}
