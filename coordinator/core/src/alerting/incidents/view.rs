//! Reads incidents from their episodes.
//!
//! Under command version 2, a new incident took over the burn alerts that still fired. Such a
//! stored episode is in the history of its own incident, but tells only of the later outage.

use std::collections::BTreeMap;

use probity_proto::v1::*;
use probity_proto::{key, severity};

use crate::alerting::alerts::failure::{self, HasFailure};
use crate::alerting::outages::outage::{self, Outage, Period, Story};
use crate::state::State;
pub use crate::state::episode_index::{current_number, own_number};

/// The episodes of one incident. There is at least one.
#[derive(Debug, Clone)]
pub struct Incident<'a> {
    number: u64,
    /// The leading episode first, then the others by age.
    episodes: Vec<&'a EpisodeRecord>,
}

/// All incidents, by their numbers.
pub fn all(state: &State) -> BTreeMap<u64, Incident<'_>> {
    let mut members: BTreeMap<u64, Vec<&EpisodeRecord>> = BTreeMap::new();
    for episode in state.episodes.iter() {
        members.entry(own_number(episode)).or_default().push(episode);
        if episode.continued_in != 0 {
            members.entry(episode.continued_in).or_default().push(episode);
        }
    }
    let incident = |(number, episodes)| (number, Incident::of(number, episodes));
    members.into_iter().map(incident).collect()
}

/// The incident in which a stored episode began.
pub fn of_episode<'a>(state: &'a State, episode: &'a EpisodeRecord) -> Incident<'a> {
    let number = own_number(episode);
    let is_member = |e: &&EpisodeRecord| own_number(e) == number || e.continued_in == number;
    let others = state.episodes.iter().filter(is_member).filter(|e| e.id != episode.id);
    Incident::of(number, others.chain([episode]).collect())
}

/// Finds an incident that has an episode in `namespace`, by its number or that of this episode.
pub fn find<'a>(state: &'a State, namespace: &str, number: u64) -> Option<Incident<'a>> {
    let mut episodes = state.episodes.prefix(&key::prefix(&[namespace]));
    let is_meant = |e: &&EpisodeRecord| e.number == number || own_number(e) == number;
    episodes.find(is_meant).map(|episode| of_episode(state, episode))
}

/// Like [`find`], for an episode that has moved out of `namespace`. Delivered links still name it.
pub fn find_moved<'a>(state: &'a State, namespace: &str, number: u64) -> Option<Incident<'a>> {
    let prefix = key::prefix(&[namespace]);
    let is_meant = |e: &&EpisodeRecord| {
        (e.number == number || own_number(e) == number)
            && e.former_ids.iter().any(|id| id.starts_with(prefix.as_str()))
    };
    state.episodes.iter().find(is_meant).map(|episode| of_episode(state, episode))
}

impl<'a> Incident<'a> {
    fn of(number: u64, mut episodes: Vec<&'a EpisodeRecord>) -> Incident<'a> {
        episodes.sort_unstable_by_key(|e| {
            (own_number(e) != number, e.is_consequence, e.number != number, e.number)
        });
        Incident { number, episodes }
    }

    /// The part of the incident in some namespaces, or `None` if it has no alert there.
    pub fn within(&self, is_included: impl Fn(&str) -> bool) -> Option<Incident<'a>> {
        self.part(|episode| is_included(&episode.namespace))
    }

    /// The part of the incident with some of its episodes, or `None` if it has none of them.
    /// An episode that a move has left behind does not lead it, if its copy can.
    pub fn part(&self, is_included: impl Fn(&EpisodeRecord) -> bool) -> Option<Incident<'a>> {
        let episodes = self.episodes.iter().copied().filter(|episode| is_included(episode));
        let mut episodes: Vec<&EpisodeRecord> = episodes.collect();
        episodes
            .sort_by_key(|e| (own_number(e) != self.number, e.is_consequence, e.is_left_behind));
        (!episodes.is_empty()).then_some(Incident { number: self.number, episodes })
    }

    /// The number that all surfaces show.
    pub fn number(&self) -> u64 {
        self.number
    }

    /// The episode that gives the incident its namespace and its name: the first alert of the probe
    /// that the others depend on.
    pub fn lead(&self) -> &'a EpisodeRecord {
        self.episodes[0]
    }

    /// All episodes: the leading one first, then the others by age.
    pub fn episodes(&self) -> &[&'a EpisodeRecord] {
        &self.episodes
    }

    /// All episodes, but only the copy of one that a move has left behind.
    pub fn without_doubles(&self) -> Vec<&'a EpisodeRecord> {
        outage::without_doubles(&self.episodes)
    }

    /// The episodes that began in this incident.
    pub fn own(&self) -> impl Iterator<Item = &'a EpisodeRecord> + use<'a, '_> {
        self.episodes.iter().copied().filter(|e| own_number(e) == self.number)
    }

    /// The episodes that no later incident has taken over.
    pub fn current(&self) -> impl Iterator<Item = &'a EpisodeRecord> + use<'a, '_> {
        self.episodes.iter().copied().filter(|e| current_number(e) == self.number)
    }

    /// The episodes whose alerts are open, and whose failures are not over.
    pub fn open(&self) -> impl Iterator<Item = &'a EpisodeRecord> + use<'a, '_> {
        self.current().filter(|episode| episode.is_ongoing())
    }

    /// The episode that shows best how bad the incident is: an open one before a resolved one, and
    /// an urgent one before one that can wait.
    pub fn worst(&self) -> &'a EpisodeRecord {
        let can_wait = |e: &&EpisodeRecord| !severity::is_urgent(e.severity_text());
        let worst = self.open().min_by_key(can_wait).or_else(|| self.own().min_by_key(can_wait));
        worst.unwrap_or(self.lead())
    }

    /// When the first alert fired.
    pub fn opened_at_us(&self) -> i64 {
        self.own().map(|episode| episode.fired_at_us).min().unwrap_or(self.lead().fired_at_us)
    }

    /// When the last failure was over. `None` while the incident is open.
    pub fn resolved_at_us(&self) -> Option<i64> {
        // An alert that was taken over kept the incident open at least during its outages.
        let left = self.current().flat_map(|e| &e.left_outages).map(|runs| runs.first_good_us);
        let ends: Vec<i64> = self.current().map(HasFailure::over_since).collect::<Option<_>>()?;
        Some(ends.into_iter().chain(left).max().unwrap_or(self.opened_at_us()))
    }

    /// What happened to the runs of all its probes.
    pub fn story(&self, state: &State) -> Story {
        outage::of_all(state, &Vec::from_iter(self.current()))
    }

    /// The time in which runs of any probe failed. `None` if no alert is about failed runs.
    pub fn outage(&self, state: &State) -> Option<Outage> {
        self.story(state).outage()
    }

    /// The periods in which runs of any probe failed, oldest first.
    pub fn periods(&self, state: &State) -> Vec<Period> {
        self.story(state).periods()
    }

    /// The newest acknowledgement. An open incident has none while one of its alerts lacks one.
    pub fn acknowledgement(&self) -> Option<&'a Acknowledgement> {
        if self.open().any(|episode| episode.acknowledgement.is_none()) {
            return None;
        }
        let newest = |episodes: &mut dyn Iterator<Item = &'a EpisodeRecord>| {
            episodes.filter_map(failure::acknowledged_in_time).max_by_key(|a| a.at_us)
        };
        newest(&mut self.open()).or_else(|| newest(&mut self.current()))
    }
}
