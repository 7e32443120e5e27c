//! Finds the episodes of an incident, a probe or a service without a scan of all episodes. A storm
//! has thousands of episodes, and each command adds only a few.
//!
//! `alerting/alerts/` owns this index, as it owns the table.

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::alert_source::{AlertSource, HasSource};
use probity_proto::severity;
use probity_proto::v1::EpisodeRecord;
use probity_proto::v1::alert_evidence::Problem;

use crate::table::{Key, path_key};

/// The incident in which an episode began. Before command version 2, each episode is its own.
pub fn own_number(episode: &EpisodeRecord) -> u64 {
    if episode.incident == 0 { episode.number } else { episode.incident }
}

/// The incident that an episode belongs to now.
pub fn current_number(episode: &EpisodeRecord) -> u64 {
    if episode.continued_in == 0 { own_number(episode) } else { episode.continued_in }
}

/// The numbers and the ids of some episodes.
type Members = BTreeSet<(u64, Key)>;

/// An incident, a namespace, and whether the episodes are urgent.
type Part = (u64, Key, bool);

/// What an episode names in its own fields, and so keeps when resources change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Naming {
    /// The probe of the alert, or the probe in the evidence of a burn alert.
    Probe,
    /// The label `service`.
    Service,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct EpisodeIndex {
    parts: BTreeMap<Part, Members>,
    named: BTreeSet<(Naming, Key, u64, Key)>,
    /// The episodes that have no incident yet.
    unplaced: Members,
}

fn part_of(episode: &EpisodeRecord) -> Part {
    let is_urgent = severity::is_urgent(episode.severity_text());
    (current_number(episode), Key::from(&episode.namespace), is_urgent)
}

fn names_of(episode: &EpisodeRecord) -> impl Iterator<Item = (Naming, Key, u64, Key)> {
    let problem = episode.evidence.as_ref().and_then(|evidence| evidence.problem.as_ref());
    let probe = match (episode.source(), problem) {
        (AlertSource::Probe { probe, .. }, _) => probe,
        (_, Some(Problem::Burn(burn))) => &burn.probe,
        _ => "",
    };
    let service = episode.labels.get("service").map_or("", String::as_str);
    let names = [(Naming::Probe, probe), (Naming::Service, service)].into_iter();
    names.filter(|(_, name)| !name.is_empty()).map(move |(naming, name)| {
        (naming, path_key([&episode.namespace, name]), episode.number, Key::from(&episode.id))
    })
}

fn ids(members: &Members) -> impl Iterator<Item = &Key> {
    members.iter().map(|(_, id)| id)
}

impl EpisodeIndex {
    pub(crate) fn add(&mut self, episode: &EpisodeRecord) {
        let member = (episode.number, Key::from(&episode.id));
        if episode.incident == 0 {
            self.unplaced.insert(member.clone());
        }
        self.parts.entry(part_of(episode)).or_default().insert(member);
        self.named.extend(names_of(episode));
    }

    pub(crate) fn remove(&mut self, episode: &EpisodeRecord) {
        let member = (episode.number, Key::from(&episode.id));
        self.unplaced.remove(&member);
        let part = part_of(episode);
        if let Some(members) = self.parts.get_mut(&part) {
            members.remove(&member);
            if members.is_empty() {
                self.parts.remove(&part);
            }
        }
        for name in names_of(episode) {
            self.named.remove(&name);
        }
    }

    /// The ids of the episodes without an incident, oldest first.
    pub(crate) fn unplaced(&self) -> impl Iterator<Item = &Key> {
        ids(&self.unplaced)
    }

    fn parts_of(&self, incident: u64) -> impl Iterator<Item = &Members> {
        let later = self.parts.range((incident, Key::default(), false)..);
        later.take_while(move |(part, _)| part.0 == incident).map(|(_, members)| members)
    }

    /// The ids of the episodes that belong to an incident now.
    pub(crate) fn of_incident(&self, incident: u64) -> impl Iterator<Item = &Key> {
        self.parts_of(incident).flat_map(ids)
    }

    /// How many episodes belong to an incident now.
    pub(crate) fn incident_len(&self, incident: u64) -> usize {
        self.parts_of(incident).map(Members::len).sum()
    }

    /// For each incident in a namespace, the ids of its urgent episodes there, and separately those
    /// of the others. Each list begins with the oldest.
    pub(crate) fn parts_in(
        &self,
        namespace: &str,
    ) -> impl Iterator<Item = impl Iterator<Item = &Key>> {
        let own = self.parts.iter().filter(move |(part, _)| part.1 == namespace);
        own.map(|(_, members)| ids(members))
    }

    /// The ids of the episodes that name a probe or a service, newest first.
    pub(crate) fn naming<'a>(
        &'a self,
        naming: Naming,
        namespace: &str,
        name: &str,
    ) -> impl Iterator<Item = &'a Key> + use<'a> {
        let bound = |number| (naming, path_key([namespace, name]), number, Key::default());
        self.named.range(bound(0)..bound(u64::MAX)).rev().map(|(_, _, _, id)| id)
    }
}
