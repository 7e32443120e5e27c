//! How far an acknowledgement reaches: over the outages of the alerts that its person was told of.
//!
//! A further alert about these outages is covered, unless it is more urgent. A failure that ends
//! and returns is not.

use std::collections::BTreeSet;

use probity_proto::bugs::{self, Bug};
use probity_proto::v1::*;

use super::view::current_number;
use crate::alerting::alerts::decisions;
use crate::alerting::alerts::failure::HasFailure;
use crate::alerting::outages::subjects;
use crate::state::State;
use crate::table::{Key, Record};

/// Whether `other` says nothing worse than `own` about an outage of both.
pub(crate) fn stands_for(state: &State, own: &EpisodeRecord, other: &EpisodeRecord) -> bool {
    !own.is_over()
        && (own.is_urgent() || !other.is_urgent())
        && !subjects::has_grown(state, other, own)
}

/// Finds a known alert that stands for `other`. Each outage of `other` must have one.
fn covering<'a>(
    state: &'a State,
    other: &'a EpisodeRecord,
    is_known: impl Fn(&EpisodeRecord) -> bool,
) -> Option<&'a EpisodeRecord> {
    let covers = |own: &&EpisodeRecord| is_known(own) && stands_for(state, own, other);
    if bugs::is_active(Bug::AcknowledgementCoversAll) {
        let mut all = state.episodes.iter().filter(|e| current_number(e) == current_number(other));
        return all.find(covers);
    }
    let mut found = None;
    for outage in subjects::outages_of(state, other).filter(|o| o.episodes.contains(&other.id)) {
        found = Some(subjects::present_episodes(state, outage).find(covers)?);
    }
    found
}

/// Adds the other open episodes that an acknowledgement of `named` covers.
pub(crate) fn with_covered<'a>(
    state: &'a State,
    mut named: Vec<&'a EpisodeRecord>,
) -> Vec<&'a EpisodeRecord> {
    let numbers: BTreeSet<u64> = named.iter().map(|episode| episode.number).collect();
    let is_named = |episode: &EpisodeRecord| numbers.contains(&episode.number);
    let others = state.episodes.iter().filter(|e| e.is_ongoing() && !is_named(e));
    named.extend(others.filter(|other| covering(state, other, is_named).is_some()));
    named
}

/// Copies acknowledgements to those of the `new` episodes that they cover.
pub(super) fn pass_on(state: &mut State, new: &[Key]) {
    let mut covered = Vec::new();
    for episode in new.iter().filter_map(|id| state.episodes.get(id)).filter(|e| e.is_ongoing()) {
        let by = covering(state, episode, |own| own.acknowledgement.is_some());
        covered.extend(by.map(|by| (episode.key(), by.acknowledgement.clone())));
    }
    for (key, acknowledgement) in covered {
        decisions::acknowledge(state, &key, acknowledgement);
    }
}
