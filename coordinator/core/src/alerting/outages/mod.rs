//! Outages: one record for each subject that fails, from its first alert until it is over.
//!
//! Alerts come and go with their windows, and one failure can fire several. People are notified of
//! outages instead. `results.rs` counts the runs, `ending.rs` decides when an outage is over,
//! `joining.rs` gives each new episode its outages, and `worsening.rs` notices when
//! a failure has returned or grown. A record is removed when its outage is over. These records
//! only decide who is notified: texts read what happened through `outage.rs`, and `closing.rs`
//! stores that in the episode.

pub(crate) mod alert_counts;
pub(crate) mod closing;
pub(crate) mod ending;
mod joining;
pub mod open;
pub mod outage;
mod parts;
mod recurrences;
pub(crate) mod results;
mod story;
pub(crate) mod subjects;
pub(crate) mod worsening;

use std::collections::BTreeSet;

use probity_proto::v1::*;

use crate::alerting::alerts::decisions;
use crate::alerting::alerts::failure::HasFailure;
use crate::state::State;
use crate::table::{Key, Record};

/// After a storm, all outages are examined at most this often.
const PAUSE_US: i64 = 1_000_000;

/// When the next outage may be over without a further result.
pub(crate) fn next_deadline(state: &State) -> Option<i64> {
    Some(state.meta().calm_due_at_us).filter(|at| *at != 0)
}

/// The keys of the outages whose results have changed, or all of them if a timer is due.
pub(crate) fn take_due(state: &mut State) -> BTreeSet<Key> {
    let mut keys = std::mem::take(&mut state.current.outages);
    if next_deadline(state).is_some_and(|at| at <= state.now()) {
        state.meta_mut().calm_due_at_us = 0;
        keys.extend(state.outages.keys());
    }
    // An acknowledgement cannot wait for the next result to end: that one may be a recurrence.
    let touched = state.current.episodes.iter().filter_map(|id| state.episodes.get(id));
    for episode in touched.filter(|episode| episode.acknowledgement.is_some()) {
        keys.extend(subjects::outages_of(state, episode).map(Record::key));
    }
    keys
}

/// Examines the outages with these keys, and those of the episodes that have changed.
///
/// `classify` gets each new episode just before it joins its outages, because what it is about
/// depends on the episodes that have joined before it.
pub(crate) fn update(state: &mut State, mut keys: BTreeSet<Key>, classify: fn(&mut State, &str)) {
    let mut changed = Vec::from_iter(std::mem::take(&mut state.current.episodes));
    changed.sort_by_cached_key(|id| state.episodes.get(id).map(|episode| episode.number));
    let mut unsettled = BTreeSet::new();
    for id in changed {
        if is_new(state, &id) {
            classify(state, &id);
            unsettled.extend(joining::join(state, &id));
        }
        let Some(episode) = state.episodes.get(&id) else { continue };
        keys.extend(subjects::outages_of(state, episode).map(Record::key));
        unsettled.insert(id);
    }
    for key in &keys {
        unsettled.extend(advance(state, key));
    }
    for id in &unsettled {
        settle(state, id);
    }
}

/// Whether an episode has fired during this command, and so has no incident yet.
pub(crate) fn is_new(state: &State, id: &str) -> bool {
    state.episodes.get(id).is_some_and(|e| e.incident == 0 && e.resolved_at_us == 0)
}

/// Gives the episodes of an older store their outages.
pub(crate) fn migrate(state: &mut State) {
    let mut open: Vec<&EpisodeRecord> = state.episodes.iter().filter(|e| !e.is_over()).collect();
    open.sort_unstable_by_key(|episode| episode.number);
    for id in open.iter().map(|episode| episode.id.clone()).collect::<Vec<_>>() {
        for gone in joining::join(state, &id).iter().chain([&id]) {
            settle(state, gone);
        }
    }
}

/// Stores the state of an outage, or removes it. Returns the episodes that have left it.
fn advance(state: &mut State, key: &Key) -> Vec<String> {
    let mut left = joining::leave(state, key);
    let Some(outage) = state.outages.get(key) else { return left };
    let ending::Judgement { state: new, ends_at_us } = ending::judge(state, outage);
    let due_us = ends_at_us
        .or_else(|| recurrences::job_due_us(state, outage).filter(|at_us| *at_us > state.now()));
    if let Some(at_us) = due_us.map(|at_us| at_us.max(state.now() + PAUSE_US))
        && next_deadline(state).is_none_or(|next_us| at_us < next_us)
    {
        state.meta_mut().calm_due_at_us = at_us;
    }
    let Some(outage) = state.outages.get(key).filter(|outage| outage.state() != new) else {
        return left;
    };
    subjects::recheck(&mut state.current, subjects::of(outage));
    if new == OutageState::Over {
        left.extend(subjects::burn_episodes(state, subjects::of(outage)).map(|e| e.id.clone()));
        left.extend(state.outages.remove(key).into_iter().flat_map(|outage| outage.episodes));
    } else if let Some(outage) = state.outages.get_mut(key) {
        outage.set_state(new);
    }
    left
}

/// Notes in an episode whether its outages are over, for its history and its words.
fn settle(state: &mut State, id: &str) {
    let Some(episode) = state.episodes.get(id).filter(|e| e.over_at_us == 0) else { return };
    let goes_on = subjects::outages_of(state, episode).next().is_some();
    let is_resolved = episode.resolved_at_us != 0;
    let must_wait = goes_on && is_resolved && !episode.awaits_outage_end();
    let has_ended = !goes_on && (episode.awaits_outage_end() || !is_resolved);
    if !must_wait && !has_ended {
        return;
    }
    state.current.recheck_source(&episode.namespace, &episode.slo);
    if has_ended {
        decisions::mark_over(state, id);
    } else {
        decisions::await_outage_end(state, id);
    }
}
