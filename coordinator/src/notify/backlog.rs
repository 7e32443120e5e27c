//! The queue of each receiver: an index of the outbox, in the memory of the leader.
//!
//! The backlog follows the journal of the outbox, so a round of the notifier costs what has changed
//! and what it sends. It only chooses the rows from which `queue.rs` makes messages. Each chosen
//! row is read from the state again, so an outdated entry sends nothing.
//!
//! A storm must not delay another page. So the first alerts of each incident go before the rest of
//! a large one. In that rest, the probes and SLOs take turns, and the newest alert goes first.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::hash::Hash;

use probity_coordinator_api::TimeSlice;
use probity_core::alerting::outbox::{self, undelivered};
use probity_core::alerting::{firings, incidents};
use probity_core::{Key, Record, State};
use probity_proto::severity;
use probity_proto::v1::{Notice, OutboxRecord};

use super::deliveries::{DeliveriesInProgress, receiver_of, subject_names};
use super::notifications;
use super::queue::{DIGEST_ALERTS_MAX, Due};
use super::reachability::ReceiverName;
use super::receivers::{Habits, kind};

/// This many waiting alerts of an incident go before the rest of any larger one.
const FIRST_OF_INCIDENT: usize = 32;
/// A notification keeps its place for this many failures. Behind a storm, it would count as lost.
const FAILURES_IN_PLACE: u32 = 2;
/// A quiet cluster keeps 500 episodes, each with a few rows.
const LARGE_OUTBOX_ROWS: usize = 3_000;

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
    /// The alert and the group, which have one message at a time.
    subjects: Vec<String>,
    /// Whether the row can share its message with any number of others.
    is_grouped: bool,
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
            subjects: subject_names(row).collect(),
            is_grouped: row.group != 0,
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

    /// The keys of enough due rows for `room` messages, in their order.
    fn front(&self, mut room: usize, is_in_progress: impl Fn(&[String]) -> bool) -> Vec<Key> {
        let mut keys = Vec::new();
        for (_, key) in self.due.values().flat_map(|class| class.iter().take(DIGEST_ALERTS_MAX)) {
            if room == 0 {
                break;
            }
            let Some((entry, _)) = self.entries.get(key) else { continue };
            if !is_in_progress(&entry.subjects) {
                room -= usize::from(!entry.is_grouped);
                keys.push(key.clone());
            }
        }
        keys
    }
}

/// The rows from which the next messages to a receiver are made.
#[derive(Debug)]
pub(super) struct Front {
    pub(super) receiver: ReceiverName,
    /// The keys of the chosen rows that are not read yet.
    unread: Vec<Key>,
    /// Known once a row is read.
    pub(super) habits: Option<Habits>,
    /// By the ids of their episodes.
    pub(super) due: BTreeMap<String, Due>,
    /// How many rows of the receiver are due in all.
    pub(super) length: usize,
}

/// The queues of all receivers.
#[derive(Debug, Default)]
pub(super) struct Backlog {
    /// How far the journal of the outbox was read.
    position: u64,
    resource_revision: u64,
    outbox_rows: usize,
    queues: BTreeMap<ReceiverName, Queue>,
    /// The rows that stay due although their receiver was deleted. A new one can take them over.
    orphans: BTreeSet<Key>,
    /// Whether the journal has forgotten changes that were not read yet.
    pub(super) has_gap: bool,
    /// The result of [`Backlog::choose`] and [`Backlog::read_chosen`], for this time.
    pub(super) fronts: Vec<Front>,
    chosen_at_us: i64,
}

impl Backlog {
    /// Follows the outbox from now on. The caller then passes each row to [`Backlog::see`].
    pub(super) fn follow_from(&mut self, state: &State) {
        self.position = state.outbox.journal_end();
        self.has_gap = false;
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

    /// Reads the changes of the outbox until the time slice ends. Returns whether none is left.
    pub(super) fn catch_up(&mut self, state: &State, turn: &TimeSlice) -> bool {
        let Some(changes) = state.outbox.changed_since(self.position) else {
            self.has_gap = true;
            return true;
        };
        for row in changes {
            self.position += 1;
            row.into_iter().for_each(|row| self.see(state, row));
            if !turn.has_time() {
                return false;
            }
        }
        self.outbox_rows = state.outbox.len();
        let revision = state.meta().resource_revision;
        if std::mem::replace(&mut self.resource_revision, revision) != revision {
            let orphans = std::mem::take(&mut self.orphans);
            let rows = orphans.iter().filter_map(|key| state.outbox.get(key));
            rows.for_each(|row| self.see(state, row));
        }
        true
    }

    /// Whether the outbox has the rows of a storm, even if the receivers keep up with it.
    pub(super) fn is_large(&self) -> bool {
        self.outbox_rows > LARGE_OUTBOX_ROWS
    }

    /// Leaves a receiver out until this time.
    pub(super) fn rest(&mut self, receiver: &ReceiverName, until_us: i64) {
        if let Some(queue) = self.queues.get_mut(receiver) {
            queue.rests_until_us = until_us;
        }
    }

    /// Chooses the first due rows of each receiver that can take a message. Returns whether any is.
    pub(super) fn choose(&mut self, in_progress: &DeliveriesInProgress, now_us: i64) -> bool {
        self.queues.retain(|_, queue| !queue.entries.is_empty());
        self.fronts.clear();
        self.chosen_at_us = now_us;
        for (receiver, queue) in &mut self.queues {
            queue.advance(now_us);
            let length = queue.due_count();
            if length == 0 || queue.rests_until_us > now_us {
                continue;
            }
            let room = in_progress.room(receiver) * in_progress.lane_length(receiver);
            let unread = queue.front(room, |subjects| in_progress.has_any(receiver, subjects));
            if !unread.is_empty() {
                let (receiver, due) = (receiver.clone(), BTreeMap::new());
                self.fronts.push(Front { receiver, unread, habits: None, due, length });
            }
        }
        !self.fronts.is_empty()
    }

    /// Reads the chosen rows until the time slice ends. Returns whether none is left.
    pub(super) fn read_chosen(&mut self, state: &State, turn: &TimeSlice) -> bool {
        for front in &mut self.fronts {
            while let Some(key) = front.unread.pop() {
                let row = state.outbox.get(&key);
                match row.and_then(|row| Some((row, notifications::destination(state, row)?.0))) {
                    Some((row, to)) => {
                        front.habits = Some(kind(to).habits());
                        front.add_alert(state, row, self.chosen_at_us);
                    }
                    None => {
                        self.orphans.extend(row.map(Record::key));
                        if let Some(queue) = self.queues.get_mut(&front.receiver) {
                            queue.set(key, None);
                        }
                    }
                }
                if !turn.has_time() {
                    return false;
                }
            }
        }
        true
    }
}

impl Front {
    /// Adds all due rows about the alert of `row`, because its firings keep their order.
    fn add_alert(&mut self, state: &State, row: &OutboxRecord, now_us: i64) {
        for (row, _) in firings::of_same_alert(state, row) {
            if outbox::due(row, now_us)
                && !self.due.contains_key(&row.episode)
                && undelivered::has_destination(state, row)
            {
                self.due
                    .extend(notifications::due(state, row).map(|due| (row.episode.clone(), due)));
            }
        }
    }
}

#[cfg(test)]
mod tests;
