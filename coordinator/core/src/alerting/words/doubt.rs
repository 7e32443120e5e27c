//! The doubt about the counts behind a burn alert. The alert still fires, because the retries in a
//! real outage can also give more bad events than events in total.

use probity_proto::v1::EpisodeRecord;

use crate::path_key;
use crate::slo::{self, burn, impossible};
use crate::state::State;

/// Says why the counts of the alert's SLO, or of one of its parts, cannot be right.
pub(super) fn of(state: &State, episode: &EpisodeRecord) -> Option<String> {
    let (_, spec) = slo::find(state, &episode.namespace, &episode.slo)?;
    let ledger = state.ledgers.get(&path_key([&episode.namespace, &episode.slo]))?;
    burn::counted(state, ledger, spec).find_map(|(part, _)| impossible::of(part))
}
