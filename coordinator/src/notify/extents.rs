//! Remembers the extent of large pages for a moment. A page about 10,000 sites takes 70 messages,
//! and each would otherwise count all sites again for its title.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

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

/// `None` for a page of a small incident.
fn large_page(state: &State, row: &OutboxRecord, episode: &EpisodeRecord) -> Option<Page> {
    let episodes = extent::episodes_to_read(state, episode);
    (episodes >= LARGE_EPISODES).then(|| (row.receiver.clone(), row.group, row.resolved, episodes))
}

impl Extents {
    fn lock(&self) -> MutexGuard<'_, HashMap<Page, (i64, Extent)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn get(
        &self,
        state: &State,
        row: &OutboxRecord,
        episode: &EpisodeRecord,
    ) -> Option<Extent> {
        let mut known = self.lock();
        known.retain(|_, (at_us, _)| state.now() - *at_us < KEPT_US);
        Some(known.get(&large_page(state, row, episode)?)?.1)
    }

    pub(super) fn put(
        &self,
        state: &State,
        row: &OutboxRecord,
        episode: &EpisodeRecord,
        extent: Extent,
    ) {
        if let Some(page) = large_page(state, row, episode) {
            self.lock().insert(page, (state.now(), extent));
        }
    }
}
