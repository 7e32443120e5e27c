//! Verifies that a simulated cluster keeps the design rules and raft's rules. Each violation is
//! reported with the name of the broken rule, such as "R3".
//!
//! This module observes the cluster from outside. It watches what the simulated hosts send and do,
//! and it compares the states of the members.
//!
//! The checks of the design rules include these:
//!
//! - R2: an acknowledged change is committed at the log index that the acknowledgement names, a
//!   repeated request takes effect only once, and a store opens after every crash.
//! - R3: the states are compared at every eighth log index, and at the end.
//! - R4: a fault never begins twice on a host, unless the host has lost its disk. Every receiver is
//!   notified when an alert fires and when it resolves, and never gets two different messages for
//!   the same revision of a notification.
//! - R5: a fault ends at most 1 s after its lease or its planned end, in the simulator's time.
//! - R10: an SLO has counted the same runs as its probe, even if targets were removed and came
//!   back. It leaves out the missed runs of a zone in which the probe has never succeeded.

mod damage;
mod discovery;
mod game_day_trial;
mod game_days;
pub(crate) mod history;
mod notifications;
mod progress;
mod rare_cases;
mod rows;
mod trials;
mod truth;

use std::collections::{BTreeMap, BTreeSet};

use probity_core::{State, invariants};
use probity_proto::v1::peer_message::Message as Peer;
use probity_proto::v1::*;
use probity_replica::{Replica, Role};
use prost::Message as _;

use crate::report::Violation;
use history::History;
use rows::Rows;

/// The complete state is checked only at log indexes that are multiples of this number, because
/// checking a large state is slow.
const CHECK_EVERY: u64 = 8;

/// The number that raft gives to the message type "request vote".
const REQUEST_VOTE: u32 = 5;
const REQUEST_VOTE_RESPONSE: u32 = 6;
const PRE_VOTES: [u32; 2] = [17, 18];

#[derive(Debug, Default)]
struct MemberView {
    applied: u64,
    /// The highest term that the member sent to others.
    term: u64,
    /// The discovered targets that this member had when the simulation last checked it. The next
    /// check compares the member's current targets with this copy, to detect a change.
    found: DiscoveryRecord,
}

#[derive(Debug, PartialEq, Eq)]
struct Committed {
    term: u64,
    checksum: u32,
    request_id: String,
}

/// Everything that the checks have recorded so far.
#[derive(Debug, Default)]
pub(crate) struct Checks {
    pub(crate) violation: Option<Violation>,
    members: Vec<MemberView>,
    leaders: BTreeMap<u64, u64>,
    votes: BTreeMap<(u64, u64), u64>,
    committed: BTreeMap<u64, Committed>,
    hashes: BTreeMap<u64, u32>,
    acked_changes: Vec<(u64, String)>,
    delivered: BTreeMap<(String, String), Vec<bool>>,
    /// Whether each delivered notification said "resolved". The key is (episode, receiver,
    /// revision). The revision is a counter that grows when the notification changes.
    notified: BTreeMap<(String, String, u32), bool>,
    first_deliveries: notifications::FirstDeliveries,
    pub(crate) rows: Rows,
    pub(crate) truth: truth::Truth,
    pub(crate) discovered: discovery::Discovered,
    pub(crate) history: History,
    progress: progress::Wait,
    trial: Option<trials::Trial>,
    judged_days: BTreeSet<String>,
    damage: damage::Damage,
}

/// Returns the raft election vote that a message casts, as (voter, term, candidate). A request for
/// votes counts as the sender's vote for itself. Returns `None` if the message casts no vote.
fn vote(message: &PeerMessage) -> Option<(u64, u64, u64)> {
    let Some(Peer::Raft(m)) = &message.message else { return None };
    match m.msg_type {
        REQUEST_VOTE => Some((message.from, m.term, message.from)),
        REQUEST_VOTE_RESPONSE if !m.reject => Some((message.from, m.term, message.to)),
        _ => None,
    }
}

pub(crate) fn is_vote(message: &PeerMessage) -> bool {
    vote(message).is_some()
}

/// The record of discovered targets in a state.
fn found(state: &State) -> DiscoveryRecord {
    probity_core::discovery::of_probe(state, "default", crate::inventory::PROBE)
        .cloned()
        .unwrap_or_default()
}

/// A checksum of the complete state, without the damage that the simulation may have done to it.
fn checksum(state: &State) -> u32 {
    state.rows().filter(|(table, key, _)| !damage::is_damage(*table, key)).fold(
        0,
        |crc, (table, key, value)| {
            let crc = crc32c::crc32c_append(crc, &table.to_le_bytes());
            let crc = crc32c::crc32c_append(crc, key.as_bytes());
            crc32c::crc32c_append(crc, &value)
        },
    )
}

/// A log entry that a member applied.
#[derive(Debug)]
pub(crate) struct Applied {
    pub(crate) index: u64,
    pub(crate) term: u64,
    pub(crate) data: Vec<u8>,
}

impl Checks {
    pub(crate) fn new() -> Checks {
        Checks::default()
    }

    /// Forgets what was recorded about the member on host `m`. Call this when the host gets a new
    /// disk, because the host then becomes a new member.
    pub(crate) fn renewed(&mut self, m: usize) {
        self.members[m] = MemberView::default();
    }

    pub(crate) fn add_member(&mut self) {
        self.members.push(MemberView::default());
    }

    fn violate(&mut self, now: u64, rule: &'static str, detail: String) {
        self.violation.get_or_insert(Violation { rule, detail, at_us: now });
    }

    /// Records the state with which member `m` starts. Reports a violation if the member has
    /// forgotten a raft term. For example, a member that has sent messages in term 5 must not
    /// restart in term 4.
    pub(crate) fn started(&mut self, m: usize, replica: &Replica, now: u64) {
        let status = replica.status();
        let view = &mut self.members[m];
        view.applied = status.applied;
        view.found = found(replica.state());
        let promised = view.term;
        if status.term < promised {
            self.violate(
                now,
                "raft: a term is never forgotten",
                format!(
                    "member {m} starts in term {} but sent messages of term {promised} before",
                    status.term
                ),
            );
        }
    }

    /// Checks a member after each of its steps.
    pub(crate) fn stepped(
        &mut self,
        m: usize,
        replica: &Replica,
        messages: &[PeerMessage],
        entries: &[Applied],
        now: u64,
    ) {
        self.check_elections(m, replica, messages, now);
        self.check_log(m, replica, entries, now);
    }

    fn check_elections(&mut self, m: usize, replica: &Replica, messages: &[PeerMessage], now: u64) {
        let status = replica.status();
        if status.role == Role::Leader {
            let leader = *self.leaders.entry(status.term).or_insert(status.identity.id);
            if leader != status.identity.id {
                self.violate(
                    now,
                    "raft: one leader per term",
                    format!("{leader} and {} lead in term {}", status.identity.id, status.term),
                );
            }
        }
        for message in messages {
            if let Some((voter, term, candidate)) = vote(message) {
                let first = *self.votes.entry((voter, term)).or_insert(candidate);
                if first != candidate {
                    self.violate(
                        now,
                        "raft: one vote per term",
                        format!("{voter} voted for {first} and {candidate} in term {term}"),
                    );
                }
            }
            if let Some(Peer::Raft(raft)) = &message.message
                && !PRE_VOTES.contains(&raft.msg_type)
            {
                self.members[m].term = self.members[m].term.max(raft.term);
            }
        }
    }

    /// Checks that all members apply the same entry at the same index.
    fn check_log(&mut self, m: usize, replica: &Replica, entries: &[Applied], now: u64) {
        let (before, applied) = (self.members[m].applied, replica.status().applied);
        if applied < before {
            return self.violate(
                now,
                "R3",
                format!("member {m} applied up to {before}, then up to {applied}"),
            );
        }
        if applied == before {
            return;
        }
        self.members[m].applied = applied;
        for Applied { index, term, data } in entries {
            let (index, term, checksum) = (*index, *term, crc32c::crc32c(data));
            if let Some(known) = self.committed.get(&index) {
                if (known.term, known.checksum) != (term, checksum) {
                    let detail = format!(
                        "index {index}: member {m} applied an entry of term {term}, but another \
                         member applied an entry of term {}",
                        known.term
                    );
                    return self.violate(now, "raft: log matching", detail);
                }
                continue;
            }
            let command = Command::decode(&data[..]).unwrap_or_default();
            self.discovered.committed(index, command.op.as_ref());
            self.truth.committed(&command);
            self.committed
                .insert(index, Committed { term, checksum, request_id: command.request_id });
        }
        let now_known =
            probity_core::discovery::of_probe(replica.state(), "default", crate::inventory::PROBE);
        if now_known.is_some_and(|known| *known != self.members[m].found) {
            let (was, is) = (std::mem::take(&mut self.members[m].found), found(replica.state()));
            if let Some(detail) = self.discovered.check_change((before, &was), (applied, &is)) {
                self.violate(now, "discovery", format!("member {m}: {detail}"));
            }
            self.members[m].found = is;
        }
        if applied.is_multiple_of(CHECK_EVERY) {
            self.check_state(m, replica, now);
        }
    }

    /// R3: members must have the same state at the same log index. Also checks the invariants of
    /// that state.
    fn check_state(&mut self, m: usize, replica: &Replica, now: u64) {
        let (state, applied) = (replica.state(), replica.status().applied);
        let sum = checksum(state);
        match self.hashes.get(&applied) {
            Some(known) if *known != sum => self.violate(
                now,
                "R3",
                format!(
                    "at index {applied} the state of member {m} \
                    differs from that of the other members"
                ),
            ),
            Some(_) => {}
            None => {
                self.hashes.insert(applied, sum);
                if let Some(first) = invariants::check(state).first() {
                    self.violate(now, first.rule, format!("at index {applied}: {}", first.detail));
                }
                if let Some(detail) = self.rows.counted_once(state) {
                    self.violate(now, "R2", format!("at index {applied}: {detail}"));
                }
                rare_cases::count(state, &mut self.truth.counts);
                let statement = self.truth.false_statement(state);
                let statement = statement.or_else(|| self.false_pass(state));
                if let Some(detail) = statement.or_else(|| self.false_delivery(state)) {
                    self.violate(now, "R15", format!("at index {applied}: {detail}"));
                }
                if let Some(detail) = notifications::wrong_timer(state, &self.truth) {
                    self.violate(now, "routes", format!("at index {applied}: {detail}"));
                }
            }
        }
    }

    /// A client received the acknowledgement of its change.
    pub(crate) fn change_acked(&mut self, index: u64, request_id: String) {
        self.acked_changes.push((index, request_id));
    }

    /// Looks for a change that was acknowledged to a client and then lost (R2). Each
    /// acknowledgement names a log index, and the change must be committed there. Returns a
    /// description of the first lost change.
    fn lost_change(&self) -> Option<String> {
        self.acked_changes.iter().find_map(|(index, request_id)| match self.committed.get(index) {
            Some(c) if c.request_id == *request_id => None,
            Some(c) => Some(format!(
                "the change {request_id:?} was acknowledged at index {index}, \
                but {:?} was committed there",
                c.request_id
            )),
            None => Some(format!(
                "the change {request_id:?} was acknowledged at index {index}, but \
                nothing was committed there"
            )),
        })
    }

    /// Looks for a request that took effect twice (R2), and returns a description of it. Each
    /// request writes a unique value. So the audit records must never show a key being set to the
    /// same value twice.
    fn done_twice(&self, state: &State) -> Option<String> {
        let mut seen = BTreeSet::new();
        let mut writes = state
            .audit
            .iter()
            .filter(|a| a.subject.starts_with("Receiver/key") && !a.after_json.is_empty());
        let twice = writes.find(|a| !seen.insert((&a.subject, &a.after_json)));
        twice.map(|a| {
            format!("{} was set to {} twice by one request of {}", a.subject, a.after_json, a.actor)
        })
    }

    /// A receiver accepted a notification.
    pub(crate) fn delivered(&mut self, row: &OutboxRecord, now: u64) {
        let key = (row.episode.clone(), row.receiver.clone(), row.revision);
        if *self.notified.entry(key).or_insert(row.resolved) != row.resolved {
            self.violate(
                now,
                "R4",
                format!(
                    "{} received two different messages with revision {} of {}",
                    row.receiver, row.revision, row.episode
                ),
            );
        }
        self.delivered
            .entry((row.episode.clone(), row.receiver.clone()))
            .or_default()
            .push(row.resolved);
    }

    fn has_arrived(&self, row: &OutboxRecord) -> bool {
        let delivered = self.delivered.get(&(row.episode.clone(), row.receiver.clone()));
        delivered.is_some_and(|d| d.contains(&row.resolved))
    }

    /// R4: every notification arrives at least once, and no resolve is lost. Suppressed
    /// notifications are exempt, because they are not sent. So is an alert that the message of its
    /// group covers. Its resolve needs a message of its own, or that of another alert of the group.
    fn missing_notification(&self, state: &State) -> Option<String> {
        let is_sent = |row: &&OutboxRecord| !row.suppressed && (!row.covered || row.resolved);
        let has_arrived = |row: &OutboxRecord| self.has_arrived(row);
        state.outbox.iter().filter(is_sent).find_map(|row| {
            let stands_for_row = |other: &OutboxRecord| {
                (&other.receiver, other.group, other.resolved, other.delivered_at_us)
                    == (&row.receiver, row.group, true, row.delivered_at_us)
            };
            let arrived = has_arrived(row)
                || row.covered && state.outbox.iter().any(|o| stands_for_row(o) && has_arrived(o));
            (!arrived).then(|| {
                format!(
                    "{} was never notified that {} is {}",
                    row.receiver,
                    row.episode,
                    if row.resolved { "resolved" } else { "firing" }
                )
            })
        })
    }

    pub(crate) fn sent(&mut self, rows: &[ReportRow]) {
        self.rows.sent(rows);
    }

    pub(crate) fn acked(&mut self, ack: &RowsAck) {
        self.rows.acked(ack);
    }
}
