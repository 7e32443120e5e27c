//! Repeats a firing alert after the resolve of an earlier episode has arrived late.
//!
//! Each notification has its own retries, so that an undeliverable one cannot delay a page. The old
//! resolve is still sent, because a webhook can keep each episode open until its resolve (rule R4).
//! The repeat makes the current state the last message, for chats and for webhooks that use labels.

use probity_proto::v1::{Notice, OutboxRecord};

use super::stage::{Stage, Transition};
use crate::alerting::alerts::failure::HasFailure;
use crate::alerting::alerts::firings;
use crate::alerting::recipients::routes::{self, Audience};
use crate::state::State;
use crate::table::Record;

/// Queues the alert of `row` again if it fires, and its receiver's last message was a resolve.
pub(super) fn correct(state: &mut State, row: &OutboxRecord) {
    match routes::audience(state, &row.namespace, &row.receiver) {
        Some(Audience::Readers | Audience::Webhook) => {}
        // A pager's resolve closes only its own key, and Alertmanager gets the latest episode.
        Some(Audience::Pager | Audience::Alertmanager) | None => return,
    }
    let Some(key) = find_contradicted(state, row).map(Record::key) else { return };
    let now = state.now();
    if let Some(firing) = state.outbox.get_mut(&key) {
        Transition::Notify(Notice::State).apply(firing, now);
    }
}

fn find_contradicted<'a>(state: &'a State, row: &OutboxRecord) -> Option<&'a OutboxRecord> {
    let all = Vec::from_iter(firings::of_same_alert(state, row));
    let (latest, episode) = all.iter().copied().max_by_key(|(_, episode)| episode.number)?;
    let is_delivered =
        Stage::of(latest) == Stage::Firing && latest.delivered_revision == latest.revision;
    let has_later_resolve = all.iter().any(|(old, _)| {
        Stage::of(old) == Stage::Resolved && old.delivered_at_us > latest.delivered_at_us
    });
    (episode.is_ongoing() && is_delivered && has_later_resolve).then_some(latest)
}
