//! Tracks notifications that could not be delivered.
//!
//! The leader retries a failed notification, unless the failure shows that retrying cannot help.
//! The notification is listed as undelivered until its receiver accepts it or a newer version of
//! it.
//!
//! An alert may fire several times while a receiver is broken. When the receiver works again,
//! people get only the newest state of that alert, not one message for each firing.

use probity_proto::ResourceKind;
use probity_proto::times::MINUTE_US;
use probity_proto::v1::*;

use super::deleted_receivers;
use crate::alerting::alerts::firings;
use crate::alerting::recipients::routes::{self, Audience};
use crate::state::{State, events, resource_key};
use crate::table::{Key, Record};

/// After this many failed attempts in a row, a receiver is not expected to answer soon.
const FAILED_ATTEMPTS: u32 = 3;
/// A second attempt that ends this long after the first has waited for two usual time limits.
const LONG_ATTEMPT_US: i64 = 20_000_000;
const TOO_MANY_REQUESTS: u32 = 429;

/// Whether the receiver of a notification is not expected to answer soon.
pub(crate) fn has_failed_often(row: &OutboxRecord) -> bool {
    let has_waited_long = row.attempts == FAILED_ATTEMPTS - 1
        && row.last_status == 0
        && row.attempted_at_us - row.undelivered_since_us >= LONG_ATTEMPT_US;
    row.attempts >= FAILED_ATTEMPTS || has_waited_long
}

/// Whether the receiver has not accepted the alert, and probably will not soon.
pub(crate) fn is_failing(row: &OutboxRecord) -> bool {
    let is_paused = row.attempts > 0 && row.next_attempt_at_us - row.attempted_at_us > MINUTE_US;
    row.delivered_revision == 0 && (row.given_up || has_failed_often(row) || is_paused)
        || row.is_unconfirmed()
}

/// Whether a notification only waits for its turn: no attempt has failed, or the receiver has asked
/// for a pause.
pub fn is_only_queued(row: &OutboxRecord) -> bool {
    row.attempts == 0 || row.last_status == TOO_MANY_REQUESTS
}

/// Whether a notification is undelivered. It becomes undelivered when an attempt to send it fails,
/// or when it replaces an older undelivered notification. It stays undelivered until the receiver
/// accepts it.
pub fn is_undelivered(row: &OutboxRecord) -> bool {
    row.undelivered_since_us != 0
}

/// Whether a notification belongs in the list of undelivered notifications.
pub fn is_listed(state: &State, row: &OutboxRecord) -> bool {
    is_undelivered(row) && has_destination(state, row)
}

/// Whether a notification can be sent. A deleted receiver gets only resolves.
pub fn has_destination(state: &State, row: &OutboxRecord) -> bool {
    let receiver = resource_key(ResourceKind::Receiver.name(), &row.namespace, &row.receiver);
    state.resources.get(&receiver).is_some() || deleted_receivers::for_row(state, row).is_some()
}

/// Retries the undelivered notifications of a receiver, including those that the leader gave up on.
pub(crate) fn retry(state: &mut State, namespace: &str, receiver: &str) {
    let now = state.now();
    let is_meant = |row: &&OutboxRecord| {
        row.receiver == receiver && row.namespace == namespace && is_undelivered(row)
    };
    let keys: Vec<Key> = state.outbox.iter().filter(is_meant).map(Record::key).collect();
    for key in keys {
        if let Some(row) = state.outbox.get_mut(&key) {
            row.attempts = 0;
            row.given_up = false;
            row.is_loss_reported = false;
            row.next_attempt_at_us = now;
        }
    }
}

/// Updates a notification after an attempt to send it. Records whether the receiver accepted it,
/// and whether the leader gave up.
pub(crate) fn on_answer(row: &mut OutboxRecord, effect: &EffectDone) {
    if effect.delivered && !effect.partly {
        row.undelivered_since_us = 0;
        row.given_up = false;
        row.replaced = 0;
        return;
    }
    row.given_up = effect.given_up;
    if row.undelivered_since_us == 0 {
        row.undelivered_since_us = effect.at_us;
    }
}

/// Records an event when the leader stops retrying a notification. The event outlives the alert.
pub(crate) fn record_given_up(state: &mut State, row: &OutboxRecord) {
    let subject = format!("Receiver/{}", row.receiver);
    let word = if row.resolved { "resolved" } else { "firing" };
    let message = format!("was not notified that {} is {word}: {}", row.episode, row.last_error);
    events::record(state, "alert", &row.namespace, &subject, message);
}

/// Removes older undelivered notifications in favour of a new one. `key` identifies the new
/// notification, which records how many it has replaced.
///
/// An older notification is removed only if all of these are true:
///
/// - It has the same alert and the same receiver as the new one.
/// - Its episode has resolved, and the receiver never accepted a notification about that episode.
/// - The receiver is Slack, Teams or email, which people read.
///
/// Other receivers, such as PagerDuty, keep an alert open until they get its "resolved"
/// notification. They may have opened the alert even if the delivery seemed to fail, because a
/// reply can get lost.
pub(crate) fn replace_earlier(state: &mut State, key: &str) {
    let Some(new) = state.outbox.get(key) else { return };
    if routes::audience(state, &new.namespace, &new.receiver) != Some(Audience::Readers) {
        return;
    }
    let is_replaced = |row: &&OutboxRecord| {
        row.episode != new.episode
            && row.resolved
            && row.delivered_revision == 0
            && is_undelivered(row)
    };
    let earlier = firings::of_same_alert(state, new).map(|(row, _)| row).filter(is_replaced);
    let keys: Vec<Key> = earlier.map(Record::key).collect();
    let replaced: Vec<OutboxRecord> =
        keys.iter().filter_map(|key| state.outbox.remove(key)).collect();
    let Some(oldest) = replaced.iter().min_by_key(|row| row.undelivered_since_us) else { return };
    if let Some(new) = state.outbox.get_mut(key) {
        new.undelivered_since_us = oldest.undelivered_since_us;
        new.last_error.clone_from(&oldest.last_error);
        new.replaced = replaced.iter().map(|row| row.replaced + 1).sum();
    }
}
