//! Sends the notifications of a bad day action by action, so that a member can stop between any
//! two. This mirrors `notifier.rs`, `fitness.rs` and `late_sends.rs` in `coordinator/src/notify`.

use std::collections::BTreeSet;

use probity_core::alerting::outbox::patience::Patience;
use probity_core::alerting::outbox::{self, late_sends, overdue};
use probity_proto::bugs::{self, Bug};
use probity_proto::receiver_kind::Audience;
use probity_proto::v1::command::Op;
use probity_proto::v1::*;

use super::SECOND_US;
use super::pager::Posted;
use super::script::{Action, Task};
use crate::member::{Node, Request, Waiter, command};
use crate::world::{Event, World};

/// The usual time limit of a pager.
const TIMEOUT_US: u64 = 10 * SECOND_US;
/// How long a connection to the pager takes.
const CONNECT_US: u64 = 20_000;
/// How long the fitness watch takes to find an attempt that is stuck.
const STUCK_AFTER_US: u64 = TIMEOUT_US + 35 * SECOND_US;
const HAND_OVER_EVERY_US: u64 = 60 * SECOND_US;

/// What the pager did with a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fate {
    Unsent,
    Accepted,
    Unanswered,
}

/// One attempt to send a notification.
#[derive(Debug)]
pub(crate) struct Attempt {
    row: OutboxRecord,
    posted: Posted,
    term: u64,
    next: Action,
    fate: Fate,
    began: u64,
}

/// The memory of one process about its notifications.
#[derive(Debug, Default)]
pub(crate) struct Sending {
    /// The episodes with an attempt in progress.
    busy: BTreeSet<String>,
    patience: Patience,
    failed_relays: u32,
    has_stuck_attempt: bool,
    handed_over_at: Option<u64>,
    /// The episodes that may have been sent after their resolve.
    late: BTreeSet<String>,
    is_checking: bool,
}

impl World {
    fn node_of(&mut self, m: usize) -> Option<&mut Node> {
        self.members[m].node.as_mut()
    }

    /// Begins an attempt for each notification that is due.
    pub(crate) fn begin_attempts(&mut self, m: usize) {
        let now_us = self.cluster_us(m);
        let Some(node) = &self.members[m].node else { return };
        let (rows, term) = (node.replica().state().outbox.iter(), node.leadership.term);
        let is_free = |row: &OutboxRecord| !node.sending.busy.contains(&row.episode);
        let due = rows.filter(|row| outbox::due(row, now_us) && is_free(row));
        let due = due.filter_map(|row| Some((row.clone(), self.posted(m, row)?)));
        for (row, posted) in due.collect::<Vec<_>>() {
            if let Some(node) = self.node_of(m) {
                node.sending.busy.insert(row.episode.clone());
            }
            let (next, fate, began) = (Action::Confirm, Fate::Unsent, self.now);
            self.plan_action(m, 0, Box::new(Attempt { row, posted, term, next, fate, began }));
        }
    }

    fn plan_action(&mut self, m: usize, after_us: u64, attempt: Box<Attempt>) {
        self.freeze_before(m, attempt.next);
        self.after(after_us, Event::Attempt { m, life: self.members[m].life, attempt });
    }

    pub(crate) fn continue_attempt(&mut self, m: usize, life: u64, attempt: Box<Attempt>) {
        if self.members[m].life != life {
            return;
        }
        match attempt.next {
            Action::Confirm if bugs::is_active(Bug::LeadNotConfirmed) => {
                self.post_attempt(m, attempt)
            }
            Action::Confirm => self.request(m, Request::Read(Waiter::Confirm(attempt))),
            Action::Post if self.members[m].stalled == Some(Task::Attempt) => {
                let is_stuck = self.now - attempt.began > STUCK_AFTER_US;
                if let Some(node) = self.node_of(m) {
                    node.sending.has_stuck_attempt |= is_stuck;
                }
                self.plan_action(m, SECOND_US, attempt);
            }
            Action::Post => self.post_attempt(m, attempt),
            Action::Commit => self.commit_attempt(m, attempt),
        }
    }

    pub(crate) fn on_confirmed(&mut self, m: usize, mut attempt: Box<Attempt>, is_read: bool) {
        let Some(node) = self.node_of(m) else { return };
        if is_read && node.leadership.leading && node.leadership.term == attempt.term {
            attempt.next = Action::Post;
            self.plan_action(m, CONNECT_US, attempt);
        } else {
            node.sending.busy.remove(&attempt.row.episode);
        }
    }

    fn post_attempt(&mut self, m: usize, mut attempt: Box<Attempt>) {
        let sender = self.sender(m, &attempt.row);
        let is_taken = sender.is_some_and(|sender| self.post(sender, attempt.posted.clone()));
        let delay_us = self.bad_day.as_ref().map_or(0, |day| day.pager.delay_us).max(CONNECT_US);
        if is_taken {
            self.checks.delivered(&attempt.row, self.now);
        }
        let Some(Node { sending, .. }) = self.node_of(m) else { return };
        sending.has_stuck_attempt = false;
        if sender != Some(m) {
            sending.failed_relays = if sender.is_some() { 0 } else { sending.failed_relays + 1 };
        }
        let limit_us = TIMEOUT_US << sending.patience.doublings();
        attempt.next = Action::Commit;
        attempt.fate = match is_taken {
            false => Fate::Unsent,
            true if delay_us > limit_us => Fate::Unanswered,
            true => Fate::Accepted,
        };
        match attempt.fate {
            Fate::Unsent => {}
            Fate::Accepted => sending.patience.on_answer(delay_us, TIMEOUT_US),
            Fate::Unanswered => {
                sending.patience.on_timeout(Audience::Pager, attempt.row.attempts + 1);
            }
        }
        self.plan_action(m, if is_taken { delay_us.min(limit_us) } else { CONNECT_US }, attempt);
    }

    fn commit_attempt(&mut self, m: usize, attempt: Box<Attempt>) {
        let (at_us, row) = (self.cluster_us(m), &attempt.row);
        let delivered = attempt.fate == Fate::Accepted;
        let done = EffectDone {
            episode: row.episode.clone(),
            receiver: row.receiver.clone(),
            revision: row.revision,
            delivered,
            status: if delivered { 200 } else { 0 },
            at_us,
            next_at_us: if delivered { 0 } else { at_us + (1_000_000 << row.attempts.min(3)) },
            ..EffectDone::default()
        };
        let op = Op::EffectsDone(EffectsDone { done: vec![done] });
        self.request(m, Request::Propose(command(op), Waiter::Commit(attempt)));
    }

    pub(crate) fn on_committed(&mut self, m: usize, attempt: &Attempt, is_applied: bool) {
        let Some(node) = self.node_of(m) else { return };
        node.sending.busy.remove(&attempt.row.episode);
        if !attempt.row.resolved && (!is_applied || node.leadership.term != attempt.term) {
            node.sending.late.insert(attempt.row.episode.clone());
        }
    }

    /// Asks for the present state, if a message may have been late.
    pub(crate) fn check_late_sends(&mut self, m: usize) {
        let Some(Node { sending, .. }) = self.node_of(m) else { return };
        if !sending.late.is_empty() && !sending.is_checking {
            sending.is_checking = true;
            self.request(m, Request::Read(Waiter::LateSends));
        }
    }

    pub(crate) fn on_late_sends_read(&mut self, m: usize, is_read: bool) {
        let leader = self.leader().filter(|leader| is_read && self.can_call(m, *leader));
        let Some(node) = self.node_of(m) else { return };
        node.sending.is_checking = false;
        let Some(leader) = leader else { return };
        let episodes = std::mem::take(&mut node.sending.late).into_iter().collect();
        let sent = SentLate { receiver: "pager".to_owned(), episodes };
        if late_sends::needs_correction(node.replica().state(), &sent) {
            self.counts.add("late send corrected");
            self.request(leader, Request::Propose(command(Op::SentLate(sent)), Waiter::Operator));
        }
    }

    /// Hands the lead over if a notification is overdue through a fault of this leader.
    pub(crate) fn watch_fitness(&mut self, m: usize) {
        let (now, now_us) = (self.now, self.cluster_us(m));
        let is_loop_stalled = self.members[m].stalled == Some(Task::LeaderLoop);
        let Some(Node { sending, driver, .. }) = self.node_of(m) else { return };
        let relays_fail = sending.failed_relays >= 2 && !bugs::is_active(Bug::NewConnectionsNeeded);
        let may_hand_over = sending.handed_over_at.is_none_or(|at| now - at > HAND_OVER_EVERY_US);
        let state = driver.replica().state();
        if may_hand_over
            && (is_loop_stalled || sending.has_stuck_attempt || relays_fail)
            && state.outbox.iter().any(|row| overdue::since_us(state, row, now_us).is_some())
            && let Some(to) = driver.replica().status().successor
        {
            sending.handed_over_at = Some(now);
            sending.failed_relays = 0;
            self.counts.add("unfit leader handed over");
            self.request(m, Request::Transfer(to));
        }
    }
}
