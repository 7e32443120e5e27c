//! Counts what a page is about. A message holds only a part of a large incident, and a later
//! message only what is new, but the title of each counts the whole.

use std::collections::HashSet;
use std::mem::{Discriminant, discriminant};

use probity_proto::v1::alert_evidence::Problem;
use probity_proto::v1::*;

use super::problem;
use crate::alerting::alerts::failure::HasFailure;
use crate::alerting::outages::ending;
use crate::alerting::outbox::stage::Stage;
use crate::state::State;
use crate::state::episode_index::current_number;
use crate::table::{Key, pair_key};

/// The probes, targets and services of one incident about which a receiver is told the same.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Extent {
    /// Their number.
    pub subjects: usize,
    /// Whether some have another problem than the others, or are their cause.
    pub is_mixed: bool,
    /// Whether some are not websites.
    pub has_services: bool,
}

/// Whether the runs of an episode go to a website.
pub fn is_site(episode: &EpisodeRecord) -> bool {
    let scheme = observed(episode).and_then(|observed| observed.target.split_once("://"));
    matches!(scheme, Some(("http" | "https", _)))
}

fn observed(episode: &EpisodeRecord) -> Option<&Observed> {
    episode.evidence.as_ref()?.observed.as_ref()
}

/// Episodes that are equal in this have the same words after their names.
fn likeness(episode: &EpisodeRecord) -> (Option<Discriminant<Problem>>, Option<&[String]>, bool) {
    let problem = episode.evidence.as_ref().and_then(|evidence| evidence.problem.as_ref());
    let zones = observed(episode).map(|observed| observed.failing_zones.as_slice());
    (problem.map(discriminant), zones, episode.is_consequence)
}

/// The number of episodes that a [`Counter`] reads for this one.
pub fn episodes_to_read(state: &State, episode: &EpisodeRecord) -> usize {
    state.index.episodes.incident_len(current_number(episode))
}

/// Counts the extent of a page: what fails now, or for a resolve, what has ended with it.
#[derive(Debug)]
pub struct Counter {
    /// The ids of the episodes of the incident that are not read yet.
    unread: Vec<Key>,
    names: HashSet<String>,
    extent: Extent,
}

impl Counter {
    /// Begins with the episode that leads a message.
    pub fn new(state: &State, episode: &EpisodeRecord) -> Counter {
        let ids = state.index.episodes.of_incident(current_number(episode));
        let mut unread = Vec::from_iter(ids.cloned());
        unread.reverse();
        let extent = Extent { subjects: 1, is_mixed: false, has_services: !is_site(episode) };
        Counter { unread, names: [problem::subject(episode)].into(), extent }
    }

    /// Reads episodes while `has_time` allows it. Returns the result after the last one. `row` and
    /// `episode` lead the message.
    pub fn count(
        &mut self,
        state: &State,
        row: &OutboxRecord,
        episode: &EpisodeRecord,
        has_time: impl Fn() -> bool,
    ) -> Option<Extent> {
        while let Some(id) = self.unread.pop() {
            if let Some(other) = state.episodes.get(&id)
                && other.namespace == row.namespace
                && says_the_same(state, row, episode, other)
                && self.names.insert(problem::subject(other))
            {
                self.extent.subjects += 1;
                self.extent.is_mixed |= likeness(other) != likeness(episode);
                self.extent.has_services |= !is_site(other);
            }
            if !has_time() {
                return None;
            }
        }
        Some(self.extent)
    }
}

/// Whether the receiver of `row` is told about `other` what it is told about `episode`.
fn says_the_same(
    state: &State,
    row: &OutboxRecord,
    episode: &EpisodeRecord,
    other: &EpisodeRecord,
) -> bool {
    let Some(line) = state.outbox.get(&pair_key(&other.id, &row.receiver)) else {
        return false;
    };
    let is_here = line.group == row.group;
    let fails = || other.is_ongoing() && !ending::is_recovering(state, other);
    match Stage::of(line) {
        Stage::Waiting => {
            !row.resolved && !other.held && other.is_urgent() == episode.is_urgent() && fails()
        }
        Stage::Firing => is_here && !row.resolved && fails(),
        Stage::FiringLate => is_here && row.resolve_follows,
        Stage::Resolving => is_here && row.resolved,
        Stage::Resolved => {
            is_here && row.resolved && line.delivered_at_us >= row.next_attempt_at_us
        }
        Stage::Held | Stage::ResolveWaits | Stage::Dropped => false,
    }
}
