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
use crate::table::pair_key;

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

/// The number of episodes that [`of`] reads for this one.
pub fn episodes_to_read(state: &State, episode: &EpisodeRecord) -> usize {
    state.index.episodes.incident_len(current_number(episode))
}

/// The extent of the page of `row`: what fails now, or for a resolve, what has ended with it.
pub fn of(state: &State, row: &OutboxRecord, episode: &EpisodeRecord) -> Extent {
    let says_the_same = |other: &EpisodeRecord| {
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
    };
    let ids = state.index.episodes.of_incident(current_number(episode));
    let all = ids.filter_map(|id| state.episodes.get(id));
    let others = all.filter(|other| other.namespace == row.namespace && says_the_same(other));
    let (mut extent, mut names) = (Extent::default(), HashSet::new());
    for one in [episode].into_iter().chain(others) {
        if names.insert(problem::subject(one)) {
            extent.subjects += 1;
            extent.is_mixed |= likeness(one) != likeness(episode);
            extent.has_services |= !is_site(one);
        }
    }
    extent
}
