//! The queue of each receiver: an index of the outbox, in the memory of the leader.
//!
//! The backlog follows the journal of the outbox, so a round of the notifier costs what has changed
//! and what it sends. It only chooses the rows from which `queue.rs` makes messages. Each chosen row
//! is read from the state again, so an outdated entry sends nothing.
//!
//! A storm must not delay another page. So the first alerts of each incident go before the rest of
//! a large one. In that rest, the probes and SLOs take turns, and the newest alert goes first.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::hash::Hash;

use probity_core::alerting::outbox::{self, undelivered};
use probity_core::alerting::{firings, incidents};
use probity_core::{Key, Record, State};
use probity_proto::severity;
use probity_proto::v1::{Notice, OutboxRecord};

use super::deliveries::{DeliveriesInProgress, receiver_of};
use super::notifications;
use super::queue::{DIGEST_ALERTS_MAX, Due};
use super::reachability::ReceiverName;
use super::receivers::{Habits, kind};

/// This many waiting alerts of an incident go before the rest of any larger one.
const FIRST_OF_INCIDENT: usize = 32;
/// A notification keeps its place for this many failures. Behind a storm, it would count as lost.
const FAILURES_IN_PLACE: u32 = 2;

/// News goes before repeats, and before what keeps failing. Then firing goes before resolved, and
/// pages before tickets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Class {
    is_repeat: bool,
    keeps_failing: bool,
    is_reminder: bool,
    is_resolve: bool,
    can_wait: bool,
}

/// The place of a due notification in its class.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    is_in_storm: bool,
    is_consequence: bool,
    /// How many alerts of the same source were waiting already.
    turn: usize,
    number: Reverse<u64>,
}

/// What the order needs to know about a row.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Entry {
    due_us: i64,
    class: Class,
    has_failed: bool,
    is_consequence: bool,
    number: u64,
    incident: u64,
    source: String,
}

impl Entry {
    /// `None` if nothing is left to send.
    fn of(state: &State, row: &OutboxRecord) -> Option<Entry> {
        if !outbox::due(row, i64::MAX) {
            return None;
        }
        let episode = state.episodes.get(&row.episode)?;
        Some(Entry {
            due_us: row.next_attempt_at_us,
            class: Class {
                is_repeat: row.delivered_revision == row.revision,
                keeps_failing: row.attempts > FAILURES_IN_PLACE
                    && !undelivered::is_only_queued(row),
                is_reminder: row.notice() == Notice::Reminder,
                is_resolve: row.resolved,
                can_wait: !severity::is_urgent(episode.severity_text()),
            },
            has_failed: row.attempts > 0,
            is_consequence: episode.is_consequence,
            number: episode.number,
            incident: incidents::current_number(episode),
            source: notifications::source(episode),
        })
    }
}

/// How many due entries have each value.
#[derive(Debug, Default)]
struct Counts<K>(HashMap<K, usize>);

impl<K: Hash + Eq> Counts<K> {
    /// Returns the count before this entry.
    fn add(&mut self, value: K) -> usize {
        let count = self.0.entry(value).or_default();
        *count += 1;
        *count - 1
    }

    fn remove(&mut self, value: K) {
        if let Some(count) = self.0.remove(&value).filter(|count| *count > 1) {
            self.0.insert(value, count - 1);
        }
    }
}

/// The rows of one receiver, by their keys.
#[derive(Debug, Default)]
struct Queue {
    /// An entry has a rank once it is due.
    entries: HashMap<Key, (Entry, Option<Rank>)>,
    later: BTreeSet<(i64, Key)>,
    due: BTreeMap<Class, BTreeSet<(Rank, Key)>>,
    sources: Counts<String>,
    incidents: Counts<u64>,
    /// The receiver's budget allows none of these rows before this time.
    rests_until_us: i64,
}

impl Queue {
    fn set(&mut self, key: Key, new: Option<Entry>) {
        if self.entries.get(&key).map(|(old, _)| old) == new.as_ref() {
            return;
        }
        match self.entries.remove(&key) {
            Some((old, None)) => _ = self.later.remove(&(old.due_us, key.clone())),
            Some((old, Some(rank))) => {
                self.due.entry(old.class).or_default().remove(&(rank, key.clone()));
                self.sources.remove(old.source);
                self.incidents.remove(old.incident);
            }
            None => {}
        }
        if let Some(new) = new {
            self.later.insert((new.due_us, key.clone()));
            self.entries.insert(key, (new, None));
        }
    }

    /// Gives the entries that have become due their ranks.
    fn advance(&mut self, now_us: i64) {
        while self.later.first().is_some_and(|(due_us, _)| *due_us <= now_us) {
            let Some((_, key)) = self.later.pop_first() else { return };
            let Some((entry, place)) = self.entries.get_mut(&key) else { continue };
            let turn = self.sources.add(entry.source.clone());
            let is_late = self.incidents.add(entry.incident) >= FIRST_OF_INCIDENT;
            let rank = Rank {
                is_in_storm: is_late && !entry.has_failed,
                is_consequence: entry.is_consequence,
                turn,
                number: Reverse(entry.number),
            };
            *place = Some(rank);
            self.due.entry(entry.class).or_default().insert((rank, key));
        }
    }

    fn due_count(&self) -> usize {
        self.entries.len() - self.later.len()
    }

    /// The keys of the due rows in their order, at most `each_max` of each class.
    fn front(&self, each_max: usize) -> impl Iterator<Item = &Key> {
        self.due.values().flat_map(move |class| class.iter().take(each_max)).map(|(_, key)| key)
    }
}

/// The rows from which the next messages to a receiver are made.
pub(super) struct Front {
    pub(super) receiver: ReceiverName,
    pub(super) habits: Habits,
    pub(super) due: Vec<Due>,
    /// How many rows of the receiver are due in all.
    pub(super) length: usize,
}

/// The queues of all receivers.
#[derive(Debug, Default)]
pub(super) struct Backlog {
    /// How far the journal of the outbox was read.
    position: u64,
    resource_revision: u64,
    queues: BTreeMap<ReceiverName, Queue>,
    /// The rows that stay due although their receiver was deleted. A new one can take them over.
    orphans: BTreeSet<Key>,
}

impl Backlog {
    /// Follows the outbox from now on. The caller then passes each row to [`Backlog::see`].
    pub(super) fn follow_from(&mut self, state: &State) {
        self.position = state.outbox.journal_end();
    }

    /// Brings the entry of one row up to date.
    pub(super) fn see(&mut self, state: &State, row: &OutboxRecord) {
        let mut entry = Entry::of(state, row);
        if entry.is_some() && !undelivered::has_destination(state, row) {
            self.orphans.insert(row.key());
            entry = None;
        }
        self.queues.entry(receiver_of(row)).or_default().set(row.key(), entry);
    }

    /// Reads the changes of the outbox. Returns `false` if they are too many for its journal.
    pub(super) fn catch_up(&mut self, state: &State) -> bool {
        let Some(changed) = state.outbox.changed_since(self.position) else { return false };
        changed.for_each(|row| self.see(state, row));
        self.follow_from(state);
        let revision = state.meta().resource_revision;
        if std::mem::replace(&mut self.resource_revision, revision) != revision {
            let orphans = std::mem::take(&mut self.orphans);
            let rows = orphans.iter().filter_map(|key| state.outbox.get(key));
            rows.for_each(|row| self.see(state, row));
        }
        true
    }

    /// Leaves a receiver out until this time.
    pub(super) fn rest(&mut self, receiver: &ReceiverName, until_us: i64) {
        if let Some(queue) = self.queues.get_mut(receiver) {
            queue.rests_until_us = until_us;
        }
    }

    /// The first due rows of each receiver that can take a message.
    pub(super) fn fronts(
        &mut self,
        state: &State,
        in_progress: &DeliveriesInProgress,
        now_us: i64,
    ) -> Vec<Front> {
        self.queues.retain(|_, queue| !queue.entries.is_empty());
        let mut fronts = Vec::new();
        for (receiver, queue) in &mut self.queues {
            queue.advance(now_us);
            if queue.due_count() == 0 || queue.rests_until_us > now_us {
                continue;
            }
            let (rows, gone) = choose(state, queue, in_progress, in_progress.room(receiver));
            for key in gone {
                self.orphans.extend(state.outbox.get(&key).map(Record::key));
                queue.set(key, None);
            }
            let to = rows.first().and_then(|row| notifications::destination(state, row));
            let Some((to, _)) = to else { continue };
            fronts.push(Front {
                receiver: receiver.clone(),
                habits: kind(to).habits(),
                due: with_earlier_firings(state, rows, now_us),
                length: queue.due_count(),
            });
        }
        fronts
    }
}

/// Returns enough rows for `room` messages, and the keys of the entries that cannot be sent.
fn choose<'a>(
    state: &'a State,
    queue: &Queue,
    in_progress: &DeliveriesInProgress,
    mut room: usize,
) -> (Vec<&'a OutboxRecord>, Vec<Key>) {
    let (mut rows, mut gone) = (Vec::new(), Vec::new());
    for key in queue.front(DIGEST_ALERTS_MAX) {
        if room == 0 {
            break;
        }
        let found = state.outbox.get(key);
        match found.and_then(|row| Some((row, notifications::destination(state, row)?.0))) {
            Some((row, _)) if in_progress.has(row) => {}
            Some((row, to)) => {
                // Any number of rows for people can share a message.
                let is_single = row.group == 0 && kind(to).habits().budget.is_none();
                room -= usize::from(is_single);
                rows.push(row);
            }
            None => gone.push(key.clone()),
        }
    }
    (rows, gone)
}

/// Describes the rows. Adds the due rows of the same alerts, because these keep their order.
fn with_earlier_firings(state: &State, rows: Vec<&OutboxRecord>, now_us: i64) -> Vec<Due> {
    let all = rows.into_iter().flat_map(|row| firings::of_same_alert(state, row).map(|(r, _)| r));
    let due =
        all.filter(|row| outbox::due(row, now_us) && undelivered::has_destination(state, row));
    let by_episode = BTreeMap::from_iter(due.map(|row| (&row.episode, row)));
    by_episode.into_values().filter_map(|row| notifications::due(state, row)).collect()
}

#[cfg(test)]
mod tests;
