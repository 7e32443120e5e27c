//! Makes this folder the only one that can change episodes.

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
