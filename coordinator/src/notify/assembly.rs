//! Reads from the state what the chosen messages say. A message to people can be about 140 probes,
//! and its title about 10,000, so the read pauses after any of them.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use probity_coordinator_api::TimeSlice;
use probity_core::State;
use probity_core::alerting::senders;
use probity_core::alerting::words::StillFailing;
use probity_core::alerting::words::extent::Counter;
use probity_proto::v1::{MemberRecord, Notice, OutboxRecord};

use super::extents::Extents;
use super::notifications;
use super::queue::{Batch, Due};
use super::receivers::{Delivery, Notification, Part, hide_credentials};
use crate::config::LinkConfig;

/// A message, and the member that sends it. `None` is the leader.
pub(super) struct Outgoing {
    pub(super) message: Notification,
    pub(super) sender: Option<MemberRecord>,
}

impl Outgoing {
    fn new(state: &State, message: Notification) -> Outgoing {
        let OutboxRecord { namespace, receiver, .. } = &message.lead().row;
        let leader = state.meta().leader_id;
        let sender = senders::choose(state, leader, (namespace, receiver), message.failures());
        Outgoing { sender: sender.cloned(), message }
    }
}

pub(super) struct Assembly {
    links: Arc<LinkConfig>,
    extents: Extents,
    /// The unread parts of each unfinished message.
    batches: VecDeque<std::vec::IntoIter<Vec<Due>>>,
    /// What is read of the first of these.
    parts: Vec<Part>,
    counter: Option<Counter>,
    failing: Option<StillFailing>,
    /// The incidents of these parts that `failing` has had.
    examined: BTreeSet<u64>,
    /// One for each finished batch. `None` if all its rows have changed since they were chosen.
    pub(super) messages: Vec<Option<Outgoing>>,
}

impl Assembly {
    pub(super) fn new(batches: Vec<Batch>, links: Arc<LinkConfig>, extents: Extents) -> Assembly {
        let batches = batches.into_iter().map(Vec::into_iter).collect();
        Assembly {
            links,
            extents,
            batches,
            parts: Vec::new(),
            counter: None,
            failing: None,
            examined: BTreeSet::new(),
            messages: Vec::new(),
        }
    }

    /// Reads until the time slice ends. Returns whether all messages are finished.
    pub(super) fn read(&mut self, state: &State, turn: &TimeSlice) -> bool {
        while let Some(batch) = self.batches.front_mut() {
            if let Some(dues) = batch.next() {
                self.parts.extend(notifications::part(state, dues, &self.links));
            } else if self.name_failing(state, turn) && self.count_page(state, turn) {
                self.batches.pop_front();
                self.examined.clear();
                let mut parts = std::mem::take(&mut self.parts).into_iter();
                let message =
                    parts.next().map(|first| Notification { first, more: parts.collect() });
                self.messages.push(message.map(|message| Outgoing::new(state, message)));
            }
            if !turn.has_time() {
                break;
            }
        }
        self.batches.is_empty()
    }

    /// Adds to a resolve for people what still fails in the first of its incidents that has any
    /// failure. Returns whether that is finished.
    fn name_failing(&mut self, state: &State, turn: &TimeSlice) -> bool {
        if self.parts.first().is_none_or(|first| first.lead.words.still_failing.is_some()) {
            return true;
        }
        if self.failing.is_none() {
            let leads = self.parts.iter().map(|part| &part.lead);
            let mut resolves = leads.filter(|lead| lead.row.resolved && lead.row.group != 0);
            let next = resolves.find(|lead| self.examined.insert(lead.episode.incident));
            self.failing = next.map(|lead| StillFailing::new(state, &lead.episode));
        }
        let Some(failing) = &mut self.failing else { return true };
        if failing.read(state, || turn.has_time()) {
            let mut names = failing.text();
            names.iter_mut().for_each(hide_credentials);
            self.parts[0].lead.words.still_failing = names;
            self.failing = None;
        }
        false
    }

    /// Gives a message to people the extent of its page. Returns whether that is finished.
    fn count_page(&mut self, state: &State, turn: &TimeSlice) -> bool {
        let Some(Part { lead: Delivery { row, episode, words, .. }, .. }) = self.parts.first_mut()
        else {
            return true;
        };
        if row.group == 0 || !matches!(row.notice(), Notice::State | Notice::Reminder) {
            return true;
        }
        if self.counter.is_none()
            && let Some(known) = self.extents.get(state, row, episode)
        {
            words.extent = known;
            return true;
        }
        let counter = self.counter.get_or_insert_with(|| Counter::new(state, episode));
        let Some(extent) = counter.count(state, row, episode, || turn.has_time()) else {
            return false;
        };
        self.counter = None;
        self.extents.put(state, row, episode, extent);
        words.extent = extent;
        true
    }
}
