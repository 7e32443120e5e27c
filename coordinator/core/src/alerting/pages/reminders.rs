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
use crate::table::pair_key;

/// Queues the reminders that are due. The time counts from a receiver's last delivery, so a broken
/// receiver collects no reminders. The alerts of a group share one reminder.
pub(crate) fn update(state: &mut State, namespace: &str, all: &[TimedRoute], timers: &mut Timers) {
    let repeating = all.iter().filter(|route| route.spec.repeat_every_us != 0);
    let repeating: Vec<&TimedRoute> = repeating.collect();
    if repeating.is_empty() {
        return;
    }
    let all_rows = || state.outbox.prefix(&key::prefix(&[namespace]));
    // An alert that missed the last reminder of its group waits for the next one.
    let mut reminded_at_us = BTreeMap::new();
    for row in all_rows().filter(|row| row.group != 0 && row.reminders > 0 && !row.resolved) {
        let newest = reminded_at_us.entry((&row.receiver, row.group)).or_insert(0);
        *newest = row.delivered_at_us.max(*newest);
    }
    let rows = all_rows().filter_map(|row| {
        let every_us = interval_us(state, &repeating, row)?;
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

/// The shortest `repeatEvery` that applies to a notification. `None` if it needs no reminder now.
fn interval_us(state: &State, repeating: &[&TimedRoute], row: &OutboxRecord) -> Option<u64> {
    if row.resolved || row.delivered_revision != row.revision {
        return None;
    }
    let episode = state.episodes.get(&row.episode)?;
    let audience = routes::audience(state, &row.namespace, &row.receiver)?;
    if episode.held
        || episode.is_over()
        || episode.acknowledgement.is_some()
        || audience == Audience::Alertmanager
    {
        return None;
    }
    let own = repeating.iter().filter(|route| {
        routes::follows(episode, route)
            && routes::receivers(&route.spec).any(|name| *name == row.receiver)
    });
    own.map(|route| route.spec.repeat_every_us).min()
}
