//! Makes this folder the only one that can change episodes, and keeps their index.

use probity_proto::v1::EpisodeRecord;

use crate::state::State;
use crate::state::guarded::Owned;
use crate::table::Table;

/// Its field is private, so only this file can make one.
pub(crate) struct Permit(());

impl Owned for EpisodeRecord {
    type Permit = Permit;
}

pub(super) fn episodes_mut(state: &mut State) -> &mut Table<EpisodeRecord> {
    state.episodes.unlock(Permit(()))
}

pub(super) fn insert(state: &mut State, episode: EpisodeRecord) {
    remove(state, &episode.id);
    state.index.episodes.add(&episode);
    episodes_mut(state).put(episode);
}

pub(super) fn remove(state: &mut State, id: &str) {
    if let Some(old) = episodes_mut(state).remove(id) {
        state.index.episodes.remove(&old);
    }
}

/// Changes an episode in a field that the index reads: its incident, source, severity or problem.
pub(super) fn reindex(state: &mut State, id: &str, change: impl FnOnce(&mut EpisodeRecord)) {
    let Some(episode) = state.episodes.unlock(Permit(())).get_mut(id) else { return };
    state.index.episodes.remove(episode);
    change(episode);
    state.index.episodes.add(episode);
}
