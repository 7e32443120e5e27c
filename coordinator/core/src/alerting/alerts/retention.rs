//! Limits the number of episodes in the state. An episode takes its notifications with it.

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::v1::EpisodeRecord;

use super::failure::HasFailure;
use super::permit;
use crate::state::{State, shares};
use crate::table::{Record, pair_prefix};

/// How many episodes are kept.
const EPISODES_KEPT: usize = 500;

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
    let is_done = |e: &&EpisodeRecord| {
        e.resolved_at_us != 0
            && !e.awaits_outage_end()
            && is_settled(state, &e.id)
            && !spared.contains(&e.id)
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
