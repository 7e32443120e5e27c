//! Limits the number of episodes in the state. An episode takes its notifications with it.

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::check::CheckName;
use probity_proto::v1::{AssignmentRecord, EpisodeRecord};

use super::failure::HasFailure;
use super::{definitions, permit};
use crate::alerting::{AlertSource, HasSource};
use crate::checks::assign;
use crate::history::LATE_US;
use crate::state::{Rule, State, shares};
use crate::table::{Record, pair_prefix};

/// How many episodes are kept.
const EPISODES_KEPT: usize = 500;
/// This many of the latest episodes can stay because a prober may still correct their outages.
const AWAITING_MAX: usize = 2_000;

/// Returns the ids of the oldest episodes beyond [`EPISODES_KEPT`]. Episodes that fire, or that a
/// receiver still has to be told about, stay. A closed incident goes as a whole, or it would
/// shrink. `spared` has the ids of further episodes that stay.
///
/// The largest namespace loses first. Its staying episodes count too, and no other namespace loses
/// an episode in their place.
pub(crate) fn surplus(state: &State, spared: &BTreeSet<String>) -> Vec<String> {
    if state.episodes.len() <= EPISODES_KEPT {
        return Vec::new();
    }
    let awaiting = awaiting_late_runs(state);
    let is_done = |e: &&EpisodeRecord| {
        e.resolved_at_us != 0
            && !e.awaits_outage_end()
            && is_settled(state, &e.id)
            && !spared.contains(&e.id)
            && !awaiting.contains(&e.number)
    };
    let (done, mut kept): (Vec<_>, Vec<_>) = state.episodes.iter().partition(is_done);
    if done.is_empty() {
        return Vec::new();
    }
    // For each incident with an episode that stays: whether the incident is open.
    let mut staying: BTreeMap<u64, bool> = BTreeMap::new();
    for episode in &kept {
        *staying.entry(episode.incident).or_default() |= !episode.is_over();
    }
    let (mut old, of_closed): (Vec<_>, Vec<_>) =
        done.into_iter().partition(|episode| staying.get(&episode.incident) != Some(&false));
    kept.extend(of_closed);
    old.sort_unstable_by_key(|episode| episode.number);
    let removable = old.iter().map(|e| (e.namespace.as_str(), Some(*e)));
    let others = kept.iter().map(|e| (e.namespace.as_str(), None));
    let surplus = shares::surplus(removable.chain(others), EPISODES_KEPT);
    let ids: BTreeSet<&String> = surplus.iter().flatten().map(|e| &e.id).collect();
    let mut whole: BTreeSet<u64> = surplus.iter().flatten().map(|e| e.incident).collect();
    whole.retain(|incident| !staying.contains_key(incident));
    let gone = old.iter().filter(|e| ids.contains(&e.id) || whole.contains(&e.incident));
    gone.map(|episode| episode.id.clone()).collect()
}

/// The numbers of the resolved episodes in whose time a prober still owes runs. An archived outage
/// takes no correction. The wait ends when the runs arrive, or when their slots are given up.
fn awaiting_late_runs(state: &State) -> BTreeSet<u64> {
    let mut numbers = BTreeSet::new();
    if !state.follows(Rule::Archive) {
        return numbers;
    }
    let mut of_probes = BTreeMap::new();
    for episode in state.episodes.iter().filter(|e| e.resolved_at_us != 0 && e.outage.is_some()) {
        let Some(probe) = definitions::probe_of(state, episode) else { continue };
        let namespace = episode.namespace.as_str();
        let owed_us = if let AlertSource::Probe { target, .. } = episode.source() {
            let check = CheckName { namespace, probe, target }.to_string();
            first_owed_us(state, assign::of_check(state, &check))
        } else {
            let find = || first_owed_us(state, assign::of_probe(state, namespace, probe));
            *of_probes.entry((namespace, probe)).or_insert_with(find)
        };
        if owed_us.is_some_and(|at_us| at_us < episode.resolved_at_us) {
            numbers.insert(episode.number);
        }
    }
    numbers.into_iter().rev().take(AWAITING_MAX).collect()
}

/// The time of the first slot that an absent or delayed prober has not reported.
fn first_owed_us<'a>(
    state: &State,
    all: impl Iterator<Item = &'a AssignmentRecord>,
) -> Option<i64> {
    let owed_us = |a: &AssignmentRecord| {
        let prober = state.probers.get(&a.prober)?;
        let due_us = assign::schedule(a).due(a.next_n);
        let is_late = !prober.alive || state.now().saturating_sub(due_us) >= LATE_US;
        (is_late && (a.until_us == 0 || due_us < a.until_us)).then_some(due_us)
    };
    all.filter_map(owed_us).min()
}

/// Removes episodes, with their notifications.
pub(crate) fn remove(state: &mut State, ids: &[String]) {
    for id in ids {
        for key in state.outbox.prefix(&pair_prefix(id)).map(Record::key).collect::<Vec<_>>() {
            state.outbox.remove(&key);
        }
        permit::remove(state, id);
    }
}

/// Puts an archived episode into the state that a reader has made for it.
pub(crate) fn restore(state: &mut State, episode: EpisodeRecord) {
    permit::insert(state, episode);
}

/// Whether nothing is left to send about an episode: all receivers know its newest state, need not
/// know it, or cannot be told.
fn is_settled(state: &State, episode: &str) -> bool {
    state
        .outbox
        .prefix(&pair_prefix(episode))
        .all(|row| row.suppressed || row.given_up || row.delivered_revision == row.revision)
}
