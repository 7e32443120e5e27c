//! Remembers the extent of large pages for a moment. A page about 10,000 sites takes 70 messages,
//! and each would otherwise count all sites again for its title.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

use probity_core::State;
use probity_core::alerting::words::extent::{self, Extent};
use probity_proto::v1::{EpisodeRecord, OutboxRecord};

/// The pages of a smaller incident are counted for each message.
const LARGE_EPISODES: usize = 1_000;
const KEPT_US: i64 = 5_000_000;

/// The receiver and the key of a page, whether it resolves, and the size of its incident.
type Page = (String, u64, bool, usize);

#[derive(Debug, Clone, Default)]
pub(super) struct Extents(Arc<Mutex<HashMap<Page, (i64, Extent)>>>);

impl Extents {
    pub(super) fn of(&self, state: &State, row: &OutboxRecord, episode: &EpisodeRecord) -> Extent {
        let count = || extent::of(state, row, episode);
        let episodes = extent::episodes_to_read(state, episode);
        if episodes < LARGE_EPISODES {
            return count();
        }
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        known.retain(|_, (at_us, _)| state.now() - *at_us < KEPT_US);
        let page = (row.receiver.clone(), row.group, row.resolved, episodes);
        known.entry(page).or_insert_with(|| (state.now(), count())).1
    }
}
