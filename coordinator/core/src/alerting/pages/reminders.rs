//! Reminders: a route repeats a notification until a person acknowledges its alert.

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::key;
use probity_proto::v1::*;

use super::timers::Timers;
use crate::alerting::alerts::failure::HasFailure;
use crate::alerting::alerts::timeline;
use crate::alerting::outages::ending;
use crate::alerting::outbox;
use crate::alerting::recipients::routes::{self, Audience, TimedRoute};
use crate::state::State;
use crate::state::route_index::Trait;
use crate::table::pair_key;

/// Queues the reminders that are due. The time counts from a receiver's last delivery, so a broken
/// receiver collects no reminders. The alerts of a group share one reminder.
pub(crate) fn update(state: &mut State, namespace: &str, all: &[TimedRoute], timers: &mut Timers) {
    // The shortest `repeatEvery` of each pair of an episode and a receiver.
    let mut intervals_us: BTreeMap<(&str, &str), u64> = BTreeMap::new();
    for TimedRoute { spec, episodes, .. } in all.iter().filter(|r| r.spec.repeat_every_us != 0) {
        for id in episodes {
            for receiver in routes::receivers(spec) {
                let shortest = intervals_us.entry((id, receiver)).or_insert(u64::MAX);
                *shortest = spec.repeat_every_us.min(*shortest);
            }
        }
    }
    if intervals_us.is_empty() {
        return;
    }
    let all_rows = || state.outbox.prefix(&key::prefix(&[namespace]));
    // An alert that missed the last reminder of its group waits for the next one.
    let mut reminded_at_us = BTreeMap::new();
    for row in all_rows().filter(|row| row.group != 0 && row.reminders > 0 && !row.resolved) {
        let newest = reminded_at_us.entry((&row.receiver, row.group)).or_insert(0);
        *newest = row.delivered_at_us.max(*newest);
    }
    let rows = all_rows().filter(|row| needs_reminders(state, row)).filter_map(|row| {
        let every_us = *intervals_us.get(&(row.episode.as_str(), row.receiver.as_str()))?;
        let of_group = reminded_at_us.get(&(&row.receiver, row.group)).copied().unwrap_or(0);
        let is_due = timers.has_passed(row.delivered_at_us.max(of_group), every_us);
        let is_wanted = !is_due || !ending::is_recovering(state, state.episodes.get(&row.episode)?);
        is_wanted.then_some((row, is_due))
    });
    let rows: Vec<(&OutboxRecord, bool)> = rows.collect();
    let due_groups = rows.iter().filter(|(row, is_due)| *is_due && row.group != 0);
    let due_groups: BTreeSet<_> = due_groups.map(|(row, _)| (&row.receiver, row.group)).collect();
    let due =
        rows.iter().filter(|(r, is_due)| *is_due || due_groups.contains(&(&r.receiver, r.group)));
    let due = due.map(|(row, _)| (row.episode.clone(), row.receiver.clone())).collect();
    send(state, due);
}

/// Repeats each firing alert, after a return to old data: its receivers may have got a resolve in
/// the lost time.
pub(crate) fn repeat_all(state: &mut State) {
    let known = state.outbox.iter().filter(|row| !row.resolved && row.delivered_revision != 0);
    let firing = known.filter(|row| state.episodes.get(&row.episode).is_some_and(|e| !e.is_over()));
    let due: Vec<_> = firing.map(|row| (row.episode.clone(), row.receiver.clone())).collect();
    send(state, due);
}

/// Queues a reminder for each pair of an episode and a receiver.
fn send(state: &mut State, due: Vec<(String, String)>) {
    for (episode, receiver) in due {
        let key = pair_key(&episode, &receiver);
        outbox::send_notice(state, &key, Notice::Reminder);
        if let Some(row) = state.outbox.get_mut(&key) {
            row.reminders = row.reminders.saturating_add(1);
        }
        let event = timeline::delivery(state.now(), EpisodeEventKind::Reminded, &receiver);
        timeline::note(state, &episode, event);
    }
}

/// The earliest time of the reminder that follows a delivery.
pub(super) fn next_us(state: &State, row: &OutboxRecord, episode: &EpisodeRecord) -> Option<i64> {
    if !state.index.routes.has(&row.namespace, Trait::Reminders) || !needs_reminders(state, row) {
        return None;
    }
    let every_us = routes::repeat_every_us(state, episode, &row.receiver)?;
    Some(row.delivered_at_us.saturating_add_unsigned(every_us))
}

/// Whether the receiver has an alert that is still to be handled.
fn needs_reminders(state: &State, row: &OutboxRecord) -> bool {
    let is_open = |episode: &EpisodeRecord| {
        !episode.held && !episode.is_over() && episode.acknowledgement.is_none()
    };
    !row.resolved
        && row.delivered_revision == row.revision
        && state.episodes.get(&row.episode).is_some_and(is_open)
        && routes::audience(state, &row.namespace, &row.receiver)
            .is_some_and(|audience| audience != Audience::Alertmanager)
}
