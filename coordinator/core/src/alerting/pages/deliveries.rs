//! Decides what a delivery changes for the pages of its namespace.
//!
//! A storm has thousands of deliveries, and nearly all of them only start the time of a reminder. A
//! delivery needs a new plan only if another notification about the same alert or outage waits for
//! it at the same receiver.

use probity_proto::v1::{EpisodeRecord, OutboxRecord};

use super::reminders;
use crate::alerting::alerts::firings;
use crate::alerting::outages::subjects;
use crate::alerting::outbox::deleted_receivers;
use crate::alerting::outbox::stage::Stage;
use crate::state::State;
use crate::table::pair_key;

/// Examines the notifications that receivers have accepted during this command.
pub(crate) fn follow_deliveries(state: &mut State) {
    for key in std::mem::take(&mut state.current.delivered) {
        let Some(row) = state.outbox.get(&key) else { continue };
        let Some(episode) = state.episodes.get(&row.episode) else { continue };
        let reminder_us = reminders::next_us(state, row, episode);
        let is_deleted = deleted_receivers::find(state, &row.namespace, &row.receiver).is_some();
        if is_deleted || is_awaited(state, row, episode) {
            state.current.recheck_source(&episode.namespace, &episode.slo);
        }
        if let Some(at_us) = reminder_us {
            super::plan_at(state, at_us);
        }
    }
}

/// Whether the row can cover another one, or take over from it.
fn is_awaited(state: &State, row: &OutboxRecord, episode: &EpisodeRecord) -> bool {
    if row.route.is_empty() {
        return false;
    }
    let ids = subjects::outages_of(state, episode).flat_map(|outage| &outage.episodes);
    let of_outages = ids.filter_map(|id| state.outbox.get(&pair_key(id, &row.receiver)));
    let of_alert = firings::of_same_alert(state, row).map(|(other, _)| other);
    of_outages.chain(of_alert).map(Stage::of).any(|s| s == Stage::Waiting || s.owes_resolve())
}
