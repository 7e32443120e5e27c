//! Limits the number of stored episodes. An episode takes its notifications with it.

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::v1::EpisodeRecord;

use super::failure::HasFailure;
use super::permit::episodes_mut;
use crate::state::State;
use crate::table::{Record, pair_prefix};

/// How many episodes are kept.
const EPISODES_KEPT: usize = 500;

/// Removes the oldest episodes beyond [`EPISODES_KEPT`]. Episodes that fire, or that a receiver
/// still has to be told about, stay. A closed incident goes as a whole, or it would shrink.
/// `spared` has the ids of further episodes that stay.
pub(crate) fn trim(state: &mut State, spared: &BTreeSet<String>) {
    let surplus = state.episodes.len().saturating_sub(EPISODES_KEPT);
    if surplus == 0 {
        return;
    }
    let is_done = |e: &&EpisodeRecord| {
        e.resolved_at_us != 0
            && !e.awaits_outage_end()
            && is_settled(state, &e.id)
            && !spared.contains(&e.id)
    };
    let (mut old, kept): (Vec<_>, Vec<_>) = state.episodes.iter().partition(is_done);
    old.sort_unstable_by_key(|episode| episode.number);
    let mut whole = BTreeSet::new();
    if !old.is_empty() {
        // For each incident with an episode that stays: whether the incident is open.
        let mut staying: BTreeMap<u64, bool> = BTreeMap::new();
        for episode in kept {
            *staying.entry(episode.incident).or_default() |= !episode.is_over();
        }
        old.retain(|episode| staying.get(&episode.incident) != Some(&false));
        whole.extend(old.iter().take(surplus).map(|episode| episode.incident));
        whole.retain(|incident| !staying.contains_key(incident));
    }
    let gone =
        old.iter().enumerate().filter(|(at, e)| *at < surplus || whole.contains(&e.incident));
    for id in gone.map(|(_, episode)| episode.id.clone()).collect::<Vec<_>>() {
        for key in state.outbox.prefix(&pair_prefix(&id)).map(Record::key).collect::<Vec<_>>() {
            state.outbox.remove(&key);
        }
        episodes_mut(state).remove(&id);
    }
}

/// Whether nothing is left to send about an episode: all receivers know its newest state, need not
/// know it, or cannot be told.
fn is_settled(state: &State, episode: &str) -> bool {
    state
        .outbox
        .prefix(&pair_prefix(episode))
        .all(|row| row.suppressed || row.given_up || row.delivered_revision == row.revision)
}
