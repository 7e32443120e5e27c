//! The outbox: the notifications that receivers should get. It has one entry for each pair of
//! episode and receiver. The entry holds the newest state that the receiver should know.
//!
//! The leader sends the entries that are due. Each notification is delivered at least once, with an
//! id that identifies repeats. The notification that an alert has resolved is never lost (rule R4).
//!
//! A new entry is held back until `pages/` releases it. `stage.rs` has the stages of an entry.

pub mod deleted_receivers;
mod late_resolves;
pub mod late_sends;
pub mod overdue;
pub mod patience;
pub mod senders;
pub mod stage;
pub mod undelivered;

use std::cell::OnceCell;
use std::collections::BTreeSet;

use probity_proto::ResourceKind;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use crate::alerting::HasSource;
use crate::alerting::alerts::failure::HasFailure;
use crate::alerting::alerts::timeline;
use crate::alerting::outbox::stage::{Stage, Transition};
use crate::alerting::recipients::routes::{self, Audience};
use crate::state::facts::Fact;
use crate::state::{Rule, State, resource_key};
use crate::table::{Key, pair_key, pair_prefix};

/// How long after its end a pager is still offered an alert that it has never accepted.
const LATE_FIRING_US: i64 = 3 * 24 * 3_600 * 1_000_000;

/// A notification that is still held back. `route` is the route that groups it.
pub(crate) fn new_row(
    state: &State,
    episode: &EpisodeRecord,
    receiver: &str,
    route: Option<&String>,
) -> OutboxRecord {
    let is_by_outage = match routes::audience(state, &episode.namespace, receiver) {
        Some(Audience::Pager | Audience::Readers) if state.follows(Rule::OneKeyPerFailure) => true,
        Some(Audience::Pager) => state.follows(Rule::OneKeyPerOutage) && episode.outage.is_some(),
        Some(Audience::Readers | Audience::Webhook | Audience::Alertmanager) | None => false,
    };
    let by_default = if is_by_outage { routes::BY_OUTAGE } else { "" };
    OutboxRecord {
        episode: episode.id.clone(),
        namespace: episode.namespace.clone(),
        receiver: receiver.to_owned(),
        revision: 1,
        suppressed: true,
        route: route.map_or(by_default, String::as_str).to_owned(),
        ..OutboxRecord::default()
    }
}

/// Names what a pager keeps open for a notification: its group, or else its episode.
pub fn name_at_pager(row: &OutboxRecord) -> String {
    match row.group {
        0 => row.episode.clone(),
        _ if !row.key_episode.is_empty() => row.key_episode.clone(),
        group => format!("{}/{}#{group}", row.namespace, row.route),
    }
}

/// The keys of the notifications about an episode.
pub(crate) fn of_episode(state: &State, episode: &str) -> Vec<Key> {
    state.outbox.prefix(&pair_prefix(episode)).map(crate::Record::key).collect()
}

/// The ids of the episodes that a waiting resolve needs. A pager's key can stay open while any
/// number of its alerts come and go, and one of them is enough to resolve it.
pub(crate) fn with_waiting_resolves(state: &State) -> BTreeSet<String> {
    let mut keys = BTreeSet::new();
    let waiting = state.outbox.iter().filter(|row| Stage::of(row) == Stage::ResolveWaits);
    let needed = waiting.filter(|&row| {
        routes::audience(state, &row.namespace, &row.receiver) != Some(Audience::Pager)
            || keys.insert((&row.receiver, name_at_pager(row)))
    });
    needed.map(|row| row.episode.clone()).collect()
}

/// Holds back or releases a notification of a firing episode. It is never held back once its
/// receiver knows of the alert.
pub(crate) fn hold_or_release(state: &mut State, key: &str, is_held: bool) {
    let Some(row) = state.outbox.get(key) else { return };
    let hold = is_held && row.delivered_revision == 0;
    match Stage::of(row) {
        Stage::Waiting | Stage::Held if !hold && !waits_for_group(row) => release(state, key),
        Stage::Firing if hold => advance(state, key, Transition::Hold),
        _ => {}
    }
}

/// Takes a notification to its next stage.
pub(crate) fn advance(state: &mut State, key: &str, transition: Transition) {
    let now = state.now();
    if let Some(row) = state.outbox.get_mut(key) {
        transition.apply(row, now);
    }
}

/// Whether a notification belongs to a route that groups, and has not been due yet.
pub fn waits_for_group(row: &OutboxRecord) -> bool {
    !row.route.is_empty() && Stage::of(row) == Stage::Waiting
}

/// Makes a notification due at once.
pub(crate) fn release(state: &mut State, key: &str) {
    advance(state, key, Transition::Release);
    undelivered::replace_earlier(state, key);
}

/// Counts a notification as delivered, because the message of `by` has told the receiver of the
/// same incident.
pub(crate) fn cover(state: &mut State, key: &str, by: Box<OutboxRecord>) {
    advance(state, key, Transition::Cover(by));
    if let Some(row) = state.outbox.get(key).cloned() {
        record_notified(state, &row, state.now());
        late_resolves::correct(state, &row);
    }
}

/// Whether a notification of an episode is held back.
pub(crate) fn is_held(state: &State, episode: &str) -> bool {
    state
        .outbox
        .prefix(&pair_prefix(episode))
        .map(Stage::of)
        .any(|stage| matches!(stage, Stage::Waiting | Stage::Held))
}

/// Whether at least one receiver knows of this episode, or probably will soon. A receiver counts if
/// its notification has been delivered. It also counts if the notification is still being sent, and
/// has not failed often.
pub(crate) fn is_heard(state: &State, episode: &str) -> bool {
    let is_free = state.episodes.get(episode).is_some_and(|episode| !episode.held);
    state.outbox.prefix(&pair_prefix(episode)).any(|row| {
        let receiver = resource_key(ResourceKind::Receiver.name(), &row.namespace, &row.receiver);
        (is_accepted_or_promising(row) || is_free && Stage::of(row) == Stage::Waiting)
            && (row.delivered_revision != 0 || state.resources.get(&receiver).is_some())
    })
}

fn is_accepted_or_promising(row: &OutboxRecord) -> bool {
    let is_promising = !row.suppressed && !row.given_up && !undelivered::has_failed_often(row);
    (row.delivered_revision != 0 || is_promising) && !row.is_unconfirmed()
}

/// Queues the notification that an episode has ended for one receiver.
///
/// A receiver is skipped only if its "firing" notification was never released for sending. All
/// other receivers are notified, even if they have not confirmed the "firing" notification.
///
/// A pager drops the resolve of an alert that it does not have, so the outage would leave no trace
/// there. It gets the "firing" notification first. So does a webhook that works, but has a queue.
///
/// While the budget recovers, this ends the alert only for people.
pub(crate) fn end(state: &mut State, key: &str) {
    let Some(row) = state.outbox.get(key) else { return };
    let Some(episode) = state.episodes.get(&row.episode) else { return };
    let stage = Stage::of(row);
    let fires_first = stage == Stage::Firing && row.delivered_revision == 0 && !row.given_up;
    let is_handed_over = episode.ending() == Ending::Replaced && row.route.is_empty();
    let transition = match routes::audience(state, &row.namespace, &row.receiver) {
        _ if stage.has_ended() => return,
        Some(Audience::Pager) if fires_first => Transition::EndUnconfirmed,
        Some(Audience::Readers) if is_handed_over => Transition::HandOver,
        Some(Audience::Pager | Audience::Readers) => Transition::End,
        _ if episode.is_budget_recovering() => return,
        _ if fires_first && waits_in_queue(state, row, episode) => Transition::EndUnconfirmed,
        _ => Transition::End,
    };
    advance(state, key, transition);
    await_plan(state, key);
}

/// Whether a webhook lacks an alert that has resolved only because its turn has not come.
pub(crate) fn waits_in_queue(state: &State, row: &OutboxRecord, episode: &EpisodeRecord) -> bool {
    state.follows(Rule::QueuedAlertsArrive)
        && episode.ending() == Ending::Recovered
        && undelivered::is_only_queued(row)
        && routes::audience(state, &row.namespace, &row.receiver) == Some(Audience::Webhook)
}

/// Holds back the resolve of a page, because `pages/` can decide about it in a later command.
fn await_plan(state: &mut State, key: &str) {
    let is_unplanned =
        |row: &OutboxRecord| !row.route.is_empty() && Stage::of(row) == Stage::Resolving;
    if state.follows(Rule::OnlyWhatChanged) && state.outbox.get(key).is_some_and(is_unplanned) {
        advance(state, key, Transition::Hold);
    }
}

/// Whether a notification in the outbox is due to be sent. A `next_attempt_at_us` of 0 means that
/// nothing is left to send.
pub fn due(row: &OutboxRecord, now: i64) -> bool {
    !row.suppressed && row.next_attempt_at_us != 0 && row.next_attempt_at_us <= now
}

/// Queues a message that `episodes` were acknowledged or unacknowledged. A receiver gets the
/// message only if it already knows of the episode and supports this kind of message. A group is
/// acknowledged only when all of its alerts are.
///
/// If the change was made in a receiver, such as PagerDuty, `known` has the keys of the
/// notifications that it was made on. These are skipped.
pub(crate) fn tell_acknowledged(
    state: &mut State,
    episodes: &[String],
    notice: Notice,
    known: &BTreeSet<Key>,
) {
    let unhandled = unacknowledged_groups(state);
    let keys: Vec<Key> = episodes.iter().flat_map(|episode| of_episode(state, episode)).collect();
    for key in keys {
        let Some(row) = state.outbox.get(&key) else { continue };
        if Stage::of(row).has_ended() {
            continue;
        }
        state.current.routed.insert(row.namespace.clone());
        let is_partial = notice == Notice::Acknowledged
            && unhandled.contains(&(row.receiver.clone(), row.group));
        let is_notified = row.delivered_revision != 0 && understands(state, row, notice);
        if is_notified && !is_partial && !known.contains(&key) {
            send_notice(state, &key, notice);
        } else if row.notice() == Notice::Reminder {
            advance(state, &key, Transition::WithdrawNotice);
        }
    }
}

/// The receiver and the number of each group that has an open alert without an acknowledgement.
fn unacknowledged_groups(state: &State) -> BTreeSet<(String, u64)> {
    let open = state.outbox.iter().filter(|row| row.group != 0 && !row.resolved);
    let unacknowledged = open.filter(|row| {
        state.episodes.get(&row.episode).is_some_and(|e| e.acknowledgement.is_none())
    });
    unacknowledged.map(|row| (row.receiver.clone(), row.group)).collect()
}

/// Queues a further notification about an alert that the receiver knows.
pub(crate) fn send_notice(state: &mut State, key: &str, notice: Notice) {
    advance(state, key, Transition::Notify(notice));
}

/// Whether the receiver of this outbox entry supports `notice`. A notice tells a receiver that an
/// alert was acknowledged or unacknowledged.
fn understands(state: &State, row: &OutboxRecord, notice: Notice) -> bool {
    let key = resource_key(ResourceKind::Receiver.name(), &row.namespace, &row.receiver);
    let Some(Spec::Receiver(spec)) = state.resources.get(&key).and_then(|r| r.spec.as_ref()) else {
        return false;
    };
    spec.receiver.as_ref().is_some_and(|receiver| receiver.understands(notice))
}

/// Updates the outbox after the leader has tried to deliver notifications. `done` holds the result
/// of each attempt.
pub(crate) fn on_effects_done(state: &mut State, done: &[EffectDone]) {
    // Found when it is first needed: most deliveries are of alerts that are not acknowledged.
    let unhandled = OnceCell::new();
    for effect in done {
        timeline::note_delivery(state, effect);
        let key = pair_key(&effect.episode, &effect.receiver);
        let Some(row) = state.outbox.get_mut(&key) else { continue };
        let before = Standing::of(row);
        // The episode changed while the notification was sent. The newer state still has to be
        // sent.
        if row.revision != effect.revision {
            continue;
        }
        let is_news = effect.delivered && row.delivered_revision != effect.revision;
        row.last_status = effect.status;
        row.attempted_at_us = effect.at_us;
        row.next_attempt_at_us = effect.next_at_us;
        row.last_error = effect.error.clone();
        undelivered::on_answer(row, effect);
        if effect.delivered {
            row.attempts = 0;
            row.delivered_revision = effect.revision;
            // Reminders count from this time, so a deferred recipient must not move it.
            if is_news || !effect.partly {
                row.delivered_at_us = effect.at_us;
            }
            Transition::Accept.apply(row, effect.at_us);
        } else {
            row.attempts = row.attempts.saturating_add(1);
        }
        let row = row.clone();
        if is_news && row.notice() == Notice::State {
            on_state_known(state, &row, &unhandled);
        }
        if is_news && row.resolved {
            late_resolves::correct(state, &row);
        }
        if row.given_up {
            undelivered::record_given_up(state, &row);
        }
        if Stage::of(&row) == Stage::FiringLate && (effect.delivered || skips_firing(state, &row)) {
            advance(state, &key, Transition::End);
            await_plan(state, &key);
        }
        follow_attempt(state, effect, &row, before);
    }
}

/// What the holds, the routes and the pages read from the attempts at a notification.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Standing {
    /// An urgent alert holds back other alerts only while it reaches a receiver.
    is_promising: bool,
    /// A closed route takes an urgent alert that fails at the open ones.
    is_failing: bool,
    /// The notification was sent although it should wait, or it must be followed by its resolve.
    is_out_of_step: bool,
}

impl Standing {
    fn of(row: &OutboxRecord) -> Standing {
        Standing {
            is_promising: is_accepted_or_promising(row),
            is_failing: undelivered::is_failing(row),
            is_out_of_step: row.suppressed || row.resolve_follows && !row.route.is_empty(),
        }
    }
}

/// Asks the later steps of the command to examine what an attempt has changed in `row`.
fn follow_attempt(state: &mut State, effect: &EffectDone, row: &OutboxRecord, before: Standing) {
    let after = Standing::of(row);
    let has_changed = if state.follows(Rule::OnlyWhatChanged) {
        if effect.delivered {
            state.current.delivered.push(pair_key(&row.episode, &row.receiver));
        }
        after != before || before.is_out_of_step
    } else {
        state.current.routed.insert(row.namespace.clone());
        after.is_promising != before.is_promising
    };
    if has_changed && let Some(episode) = state.episodes.get(&row.episode) {
        state.current.recheck_source(&episode.namespace, &episode.slo);
    }
}

/// Records that a "firing" or "resolved" notification was delivered to a receiver.
///
/// A person may have acknowledged the alert before the "firing" notification arrived. This function
/// then queues an "acknowledged" notification too, if the receiver supports that kind. It queues
/// nothing if the person acknowledged the alert through this very receiver.
fn on_state_known(
    state: &mut State,
    row: &OutboxRecord,
    unhandled: &OnceCell<BTreeSet<(String, u64)>>,
) {
    let Some(episode) = state.episodes.get(&row.episode) else { return };
    let is_news = |a: &Acknowledgement| a.receiver != row.receiver || row.event_at_us == 0;
    let is_partial = || {
        let unhandled = unhandled.get_or_init(|| unacknowledged_groups(state));
        unhandled.contains(&(row.receiver.clone(), row.group))
    };
    let is_acknowledged = !row.resolved
        && episode.acknowledgement.as_ref().is_some_and(is_news)
        && understands(state, row, Notice::Acknowledged)
        && (row.group == 0 || !is_partial());
    record_notified(state, row, row.attempted_at_us);
    if is_acknowledged {
        send_notice(state, &pair_key(&row.episode, &row.receiver), Notice::Acknowledged);
    }
}

/// Tells the game days that a receiver knows the state of an alert.
fn record_notified(state: &mut State, row: &OutboxRecord, at_us: i64) {
    let Some(episode) = state.episodes.get(&row.episode) else { return };
    let fact = Fact::Notified {
        namespace: episode.namespace.clone(),
        alert: episode.source().alert_name(&episode.rule),
        receiver: row.receiver.clone(),
        status: row.last_status,
        resolved: row.resolved,
        at_us,
        fired_at_us: episode.fired_at_us,
        covered_at_us: row.covered.then_some(row.delivered_at_us),
    };
    state.record_fact(fact);
}

/// Whether a receiver that has not accepted an alert which has ended gets only its resolve.
fn skips_firing(state: &State, row: &OutboxRecord) -> bool {
    let is_too_late = state.episodes.get(&row.episode).is_none_or(|episode| {
        state.now() - episode.resolved_at_us.max(episode.over_at_us) > LATE_FIRING_US
    });
    let is_broken_webhook = state.follows(Rule::QueuedAlertsArrive)
        && !undelivered::is_only_queued(row)
        && routes::audience(state, &row.namespace, &row.receiver) == Some(Audience::Webhook);
    row.given_up || is_too_late || is_broken_webhook
}
