//! The outbox: the notifications that receivers should get. It has one entry for each pair of
//! episode and receiver. The entry holds the newest state that the receiver should know.
//!
//! The leader sends the entries that are due. Each notification is delivered at least once, with an
//! id that identifies repeats. The notification that an alert has resolved is never lost (rule R4).
//!
//! A new entry is held back until the end of the command that added it. [`super::holds`] then
//! releases the entry, or keeps it back while a hold applies.

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::ResourceKind;
use probity_proto::key;
use probity_proto::v1::receiver_spec::Receiver;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use super::{HasSource, timeline, undelivered};
use crate::state::facts::Fact;
use crate::state::{State, resource_key};
use crate::table::{pair_key, pair_prefix};

/// After this many failed attempts in a row, a receiver is not expected to answer soon.
const FAILED_ATTEMPTS: u32 = 3;

/// Adds the notifications for a new episode to the outbox, one per receiver. The receivers come
/// from the `Route` resources that match the episode's labels.
pub(crate) fn open(state: &mut State, episode: &EpisodeRecord) {
    let prefix = key::prefix(&[ResourceKind::Route.name(), &episode.namespace]);
    let mut receivers = BTreeSet::new();
    for resource in state.resources.prefix(&prefix) {
        if let Some(Spec::Route(route)) = &resource.spec
            && matches(route, &episode.labels)
        {
            receivers.extend(route.receivers.iter().cloned());
        }
    }
    for receiver in receivers {
        add_row(state, &episode.namespace, &episode.id, receiver);
    }
}

/// Adds the receivers of a new or changed route to the alerts that are already firing. Otherwise
/// these receivers would never hear of an alert that fired before the route was applied.
pub(super) fn follow_route(state: &mut State, namespace: &str, name: &str) {
    let resource = state.resources.get(&resource_key(ResourceKind::Route.name(), namespace, name));
    let Some(Spec::Route(route)) = resource.and_then(|r| r.spec.clone()) else { return };
    let prefix = key::prefix(&[namespace]);
    let firing = state.episodes.prefix(&prefix).filter(|e| e.resolved_at_us == 0);
    let matching = firing.filter(|episode| matches(&route, &episode.labels));
    for episode in matching.map(|episode| episode.id.clone()).collect::<Vec<_>>() {
        for receiver in &route.receivers {
            if state.outbox.get(&pair_key(&episode, receiver)).is_none() {
                add_row(state, namespace, &episode, receiver.clone());
            }
        }
    }
    state.current.recheck_holds(&[namespace]);
}

fn add_row(state: &mut State, namespace: &str, episode: &str, receiver: String) {
    state.outbox.put(OutboxRecord {
        episode: episode.to_owned(),
        namespace: namespace.to_owned(),
        receiver,
        revision: 1,
        suppressed: true,
        ..OutboxRecord::default()
    });
}

/// Whether a route applies to an alert with these labels.
pub(super) fn matches(route: &RouteSpec, labels: &BTreeMap<String, String>) -> bool {
    has_labels(labels, &route.r#match)
}

/// Whether `labels` contains each `wanted` label with the same value.
pub(super) fn has_labels(
    labels: &BTreeMap<String, String>,
    wanted: &BTreeMap<String, String>,
) -> bool {
    wanted.iter().all(|(key, value)| labels.get(key) == Some(value))
}

fn of_episode(state: &State, episode: &str) -> Vec<crate::Key> {
    state.outbox.prefix(&pair_prefix(episode)).map(crate::Record::key).collect()
}

/// Holds back or releases the notifications of a firing episode. A released notification is due at
/// once. Notifications to a receiver that already knows of the alert are never held back.
pub(super) fn hold_or_release(state: &mut State, episode: &str, is_held: bool) {
    let now = state.now();
    for key in of_episode(state, episode) {
        let Some(row) = state.outbox.get(&key) else { continue };
        let hold = is_held && row.delivered_revision == 0;
        if hold == row.suppressed {
            continue;
        }
        let Some(row) = state.outbox.get_mut(&key) else { continue };
        row.suppressed = hold;
        if !hold {
            row.offered = true;
            row.attempts = 0;
            row.next_attempt_at_us = now;
            undelivered::replace_earlier(state, &key);
        }
    }
}

/// Whether a notification of an episode is held back.
pub(super) fn is_held(state: &State, episode: &str) -> bool {
    state.outbox.prefix(&pair_prefix(episode)).any(|row| row.suppressed)
}

/// Whether at least one receiver knows of this episode, or probably will soon. A receiver counts if
/// its notification has been delivered. It also counts if the notification is still being sent, and
/// has failed fewer than `FAILED_ATTEMPTS` times in a row.
pub(super) fn is_heard(state: &State, episode: &str) -> bool {
    state.outbox.prefix(&pair_prefix(episode)).any(|row| {
        let receiver = resource_key(ResourceKind::Receiver.name(), &row.namespace, &row.receiver);
        is_accepted_or_promising(row)
            && (row.delivered_revision != 0 || state.resources.get(&receiver).is_some())
    })
}

fn is_accepted_or_promising(row: &OutboxRecord) -> bool {
    row.delivered_revision != 0
        || !row.suppressed && !row.given_up && row.attempts < FAILED_ATTEMPTS
}

/// Queues the notifications that say that an episode has resolved.
///
/// A receiver is skipped only if its "firing" notification was never released for sending. All
/// other receivers are notified, even if they have not confirmed the "firing" notification.
pub(crate) fn resolve(state: &mut State, episode: &str) {
    let now = state.now();
    for key in of_episode(state, episode) {
        if let Some(row) = state.outbox.get_mut(&key) {
            row.resolved = true;
            row.notice = Notice::State as i32;
            row.revision += 1;
            row.attempts = 0;
            row.given_up = false;
            if row.offered || !row.suppressed {
                row.suppressed = false;
                row.next_attempt_at_us = now;
            }
        }
    }
}

/// Whether nothing is left to send about an episode: all receivers know its newest state, need not
/// know it, or cannot be told.
pub(crate) fn settled(state: &State, episode: &str) -> bool {
    of_episode(state, episode)
        .iter()
        .filter_map(|k| state.outbox.get(k))
        .all(|row| row.suppressed || row.given_up || row.delivered_revision == row.revision)
}

/// Removes all notifications about an episode from the outbox.
pub(crate) fn forget(state: &mut State, episode: &str) {
    for key in of_episode(state, episode) {
        state.outbox.remove(&key);
    }
}

/// Whether a notification in the outbox is due to be sent. A `next_attempt_at_us` of 0 means that
/// nothing is left to send.
pub fn due(row: &OutboxRecord, now: i64) -> bool {
    !row.suppressed && row.next_attempt_at_us != 0 && row.next_attempt_at_us <= now
}

/// Queues a message that an episode was acknowledged or unacknowledged. A receiver gets the message
/// only if it already knows of the episode and supports this kind of message.
///
/// If the change was made in a receiver, such as PagerDuty, `from` is its name. That receiver
/// already knows, and is skipped.
pub(super) fn tell_acknowledged(state: &mut State, episode: &str, notice: Notice, from: &str) {
    for key in of_episode(state, episode) {
        let is_told = state.outbox.get(&key).is_some_and(|row| {
            row.receiver != from && row.delivered_revision != 0 && understands(state, row, notice)
        });
        if is_told {
            send_notice(state, &key, notice);
        }
    }
}

fn send_notice(state: &mut State, key: &str, notice: Notice) {
    let now = state.now();
    if let Some(row) = state.outbox.get_mut(key) {
        row.notice = notice as i32;
        row.revision += 1;
        row.attempts = 0;
        row.next_attempt_at_us = now;
    }
}

/// Whether the receiver of this outbox entry supports `notice`. A notice tells a receiver that an
/// alert was acknowledged or unacknowledged.
fn understands(state: &State, row: &OutboxRecord, notice: Notice) -> bool {
    let key = resource_key(ResourceKind::Receiver.name(), &row.namespace, &row.receiver);
    let Some(Spec::Receiver(spec)) = state.resources.get(&key).and_then(|r| r.spec.as_ref()) else {
        return false;
    };
    match &spec.receiver {
        // PagerDuty's Events API cannot end an acknowledgement.
        Some(Receiver::Pagerduty(_)) => notice == Notice::Acknowledged,
        Some(Receiver::Opsgenie(_)) => true,
        // Alertmanager gets the state with the next repeat. The others need no extra message.
        Some(
            Receiver::Alertmanager(_)
            | Receiver::Webhook(_)
            | Receiver::Slack(_)
            | Receiver::Teams(_)
            | Receiver::Email(_),
        )
        | None => false,
    }
}

/// Updates the outbox after the leader has tried to deliver notifications. `done` holds the result
/// of each attempt.
pub(crate) fn on_effects_done(state: &mut State, done: &[EffectDone]) {
    for effect in done {
        timeline::note_delivery(state, effect);
        let key = pair_key(&effect.episode, &effect.receiver);
        let Some(row) = state.outbox.get_mut(&key) else { continue };
        // The episode changed while the notification was sent. The newer state still has to be
        // sent.
        if row.revision != effect.revision {
            continue;
        }
        let was_promising = is_accepted_or_promising(row);
        let is_news = effect.delivered && row.delivered_revision != effect.revision;
        row.last_status = effect.status;
        row.attempted_at_us = effect.at_us;
        row.next_attempt_at_us = effect.next_at_us;
        row.last_error = effect.error.clone();
        undelivered::on_answer(row, effect);
        if effect.delivered {
            row.attempts = 0;
            row.delivered_revision = effect.revision;
            row.delivered_at_us = effect.at_us;
            // The receiver knows of the alert now, so a hold that began meanwhile has no effect.
            row.suppressed = false;
        } else {
            row.attempts = row.attempts.saturating_add(1);
        }
        let row = row.clone();
        if is_news && row.notice() == Notice::State {
            on_state_known(state, &row);
        }
        if row.given_up {
            undelivered::record_given_up(state, &row);
        }
        // An urgent alert holds back other alerts only while it reaches a receiver. If that has
        // changed, the holds are checked again.
        if is_accepted_or_promising(&row) != was_promising
            && let Some(episode) = state.episodes.get(&row.episode)
        {
            state.current.recheck_holds(&[&episode.namespace, &episode.slo]);
        }
    }
}

/// Records that a "firing" or "resolved" notification was delivered to a receiver.
///
/// A person may have acknowledged the alert before the "firing" notification arrived. This function
/// then queues an "acknowledged" notification too, if the receiver supports that kind. It queues
/// nothing if the person acknowledged the alert through this very receiver.
fn on_state_known(state: &mut State, row: &OutboxRecord) {
    let Some(episode) = state.episodes.get(&row.episode) else { return };
    // A person may have acknowledged the alert before this receiver knew of it.
    let is_acknowledged = !row.resolved
        && episode.acknowledgement.as_ref().is_some_and(|a| a.receiver != row.receiver)
        && understands(state, row, Notice::Acknowledged);
    let fact = Fact::Notified {
        namespace: episode.namespace.clone(),
        alert: episode.source().alert_name(&episode.rule),
        receiver: row.receiver.clone(),
        status: row.last_status,
        resolved: row.resolved,
        at_us: row.attempted_at_us,
    };
    state.record_fact(fact);
    if is_acknowledged {
        send_notice(state, &pair_key(&row.episode, &row.receiver), Notice::Acknowledged);
    }
}
