//! Reads the outages of an incident once, and selects among them for all surfaces.
//!
//! A list, a web page and the status page need the whole outage, that of each probe, and the alert
//! whose words describe the incident. `Stories` limits the work for that.

use std::collections::BTreeMap;

use probity_proto::v1::EpisodeRecord;

use super::view::Incident;
use crate::alerting::alerts::definitions;
use crate::alerting::alerts::failure::HasFailure;
use crate::alerting::outages::outage::{self, Kind, Outage, Status, Stories, Story};
use crate::state::State;

/// What happened in an incident.
pub struct Summary<'a> {
    state: &'a State,
    /// The incident.
    pub incident: &'a Incident<'a>,
    /// What happened to the runs of all its probes.
    pub story: Story,
    stories: Stories<'a>,
    /// The episodes by the namespace and the name of their probe.
    by_probe: BTreeMap<(&'a str, &'a str), Vec<&'a EpisodeRecord>>,
}

impl<'a> Summary<'a> {
    /// Reads the outages of the alerts that no later incident has taken over.
    pub fn of(state: &'a State, incident: &'a Incident<'a>) -> Summary<'a> {
        let episodes = Vec::from_iter(incident.current());
        let stories = Stories::read(state, &episodes);
        let mut by_probe: BTreeMap<_, Vec<&EpisodeRecord>> = BTreeMap::new();
        for episode in outage::without_doubles(&episodes) {
            if let Some(probe) = definitions::probe_of(state, episode) {
                by_probe.entry((episode.namespace.as_str(), probe)).or_default().push(episode);
            }
        }
        Summary { state, incident, story: stories.sum(state, &episodes), stories, by_probe }
    }

    /// The outage of one alert. In a storm, only some alerts have one until it is stored.
    pub fn outage_of(&self, episode: &EpisodeRecord) -> Option<Outage> {
        self.stories.get(episode)?.outage()
    }

    /// The outage of one alert, if its runs fail now.
    pub fn failure_of(&self, episode: &EpisodeRecord) -> Option<Outage> {
        if episode.is_over() {
            return None;
        }
        self.outage_of(episode).filter(|outage| outage.status == Status::Failing)
    }

    /// The namespace and the name of each probe that has had bad runs.
    pub fn failed_probes(&self) -> Vec<(&'a str, &'a str)> {
        let has_failed = |e: &&EpisodeRecord| e.outage.is_some() && e.continued_in == 0;
        let failed = self.by_probe.iter().filter(|(_, own)| own.iter().any(has_failed));
        failed.map(|(probe, _)| *probe).collect()
    }

    /// The outage of one probe, by namespace and name. A cause can end before its consequences.
    pub fn outage_of_probe(&self, probe: (&'a str, &'a str)) -> Option<Outage> {
        let own = self.by_probe.get(&probe)?;
        if own.iter().any(|episode| self.stories.get(episode).is_none()) {
            return None;
        }
        self.stories.sum(self.state, own).outage()
    }

    /// The alert whose words describe the incident: the leading one, unless others have outlasted
    /// it. Failed runs matter more than slow ones.
    pub fn main_alert(&self) -> &'a EpisodeRecord {
        let incident = self.incident;
        let lead = incident.lead();
        let open = incident.open().map(|episode| (episode, self.failure_of(episode)));
        // The stored evidence of an alert that was taken over is about another outage.
        let open = open.filter(|(episode, failure)| failure.is_some() || episode.continued_in == 0);
        let best = open.min_by_key(|(episode, failure)| {
            let is_slow = failure.is_some_and(|outage| outage.kind == Kind::Slow);
            let has_probe = episode.labels.contains_key("probe");
            (failure.is_none(), is_slow, episode.number != lead.number, !has_probe)
        });
        if let Some((episode, _)) = best {
            return episode;
        }
        let kind = |episode: &EpisodeRecord| self.outage_of(episode).map(|outage| outage.kind);
        let first = incident.current().next().unwrap_or(lead);
        if kind(first) != Some(Kind::Slow) {
            return first;
        }
        let mut causes = incident.current().filter(|episode| !episode.is_consequence);
        causes.find(|episode| kind(episode).is_some_and(|kind| kind != Kind::Slow)).unwrap_or(first)
    }
}
