//! Finds the other firings of an alert. The key of a notification escapes the id of its episode
//! once more, so a prefix of that id finds episodes, but not notifications.

use probity_proto::v1::{EpisodeRecord, OutboxRecord};

use crate::state::State;
use crate::table::pair_key;

/// All episodes of the alert of `row`, each with its notification to the same receiver.
pub fn of_same_alert<'a>(
    state: &'a State,
    row: &OutboxRecord,
) -> impl Iterator<Item = (&'a OutboxRecord, &'a EpisodeRecord)> {
    let alert = row.episode.trim_end_matches(|c: char| c.is_ascii_digit());
    let is_own = move |episode: &&EpisodeRecord| episode.id[alert.len()..].parse::<u64>().is_ok();
    let episodes = state.episodes.prefix(alert).filter(is_own);
    episodes.filter_map(|e| Some((state.outbox.get(&pair_key(&e.id, &row.receiver))?, e)))
}
