//! Stores the outage of an episode once its failure is over, so that no later event changes it.
//!
//! The outage is built when the reports of all probers have had time to arrive. Only runs that a
//! spool delivers later correct it. The episodes of older releases get theirs in the same way.

use std::collections::BTreeMap;

use probity_proto::check::CheckName;
use probity_proto::v1::{ClosedOutage, EpisodeRecord};

use super::outage;
use crate::alerting::alerts::{decisions, definitions};
use crate::alerting::{AlertSource, HasSource};
use crate::history::LATE_US;
use crate::state::{Rule, State};

/// The episodes are examined this often.
const ROUND_US: i64 = 5_000_000;
/// A round closes at most this many, so that the end of a storm does not delay the replica.
const ROUND_EPISODES_MAX: usize = 250;

/// Corrects and closes outages. `before` is the time of the previous command.
pub(crate) fn advance(state: &mut State, before: i64) {
    if !state.follows(Rule::Archive) {
        return;
    }
    correct(state);
    let now = state.now();
    if before.div_euclid(ROUND_US) == now.div_euclid(ROUND_US) {
        return;
    }
    let is_settled =
        |e: &EpisodeRecord| outage::over_us(state, e).is_some_and(|us| now - us >= LATE_US);
    let due = state.episodes.iter().filter(|e| e.closed.is_none() && is_settled(e));
    let closed = due.take(ROUND_EPISODES_MAX).map(|e| (e.id.clone(), build(state, e)));
    for (id, outage) in Vec::from_iter(closed) {
        decisions::close_outage(state, &id, outage);
    }
}

/// Builds the outage of an episode in its stored form.
pub(crate) fn build(state: &State, episode: &EpisodeRecord) -> ClosedOutage {
    outage::build(state, episode).unwrap_or_default().close()
}

/// Builds the outages again into whose time the late runs of this command fall.
fn correct(state: &mut State) {
    let late = std::mem::take(&mut state.current.late_runs);
    let mut probes = BTreeMap::new();
    for (check, first_us) in &late {
        let Some(CheckName { namespace, probe, .. }) = CheckName::parse(check) else { continue };
        let earliest_us = probes.entry((namespace, probe)).or_insert(*first_us);
        *earliest_us = (*earliest_us).min(*first_us);
    }
    let mut corrected = BTreeMap::new();
    for ((namespace, probe), first_us) in probes {
        for episode in definitions::episodes_of_probe(state, namespace, probe) {
            let Some(old) = episode.closed.as_deref() else { continue };
            if outage::over_us(state, episode).is_none_or(|over_us| over_us < first_us) {
                continue;
            }
            if let AlertSource::Probe { target, .. } = episode.source()
                && !late.contains_key(&CheckName { namespace, probe, target }.to_string())
            {
                continue;
            }
            // The alert's own counts must not replace runs that are no longer recorded.
            let new = build(state, episode);
            if new != *old && (has_recorded_runs(&new) || !has_recorded_runs(old)) {
                corrected.insert(episode.id.clone(), new);
            }
        }
    }
    for (id, outage) in corrected {
        decisions::close_outage(state, &id, outage);
    }
}

fn has_recorded_runs(outage: &ClosedOutage) -> bool {
    outage.parts.iter().any(|part| !part.zones.is_empty())
}
