//! Simulates the process of a member, step by step. It runs the same driver as production does
//! (`coordinator/node/src/driver.rs`). It passes events to each step of the driver, and carries out
//! the resulting actions once the step's writes are on disk.

use probity_proto::v1::*;
use probity_replica::{
    Actions, Draft, DriverEvent, EVENTS_MAX, Fatal, FormError, HandoverReason, Notice, Proposal,
    Role,
};

use crate::checks::Applied;
use crate::member::{Request, TICK_US, Waiter, guarded, lock};
use crate::net::Host;
use crate::world::{Event, World};

/// How long a member waits for raft to answer a proposal. After that, the member treats the result
/// as unknown.
const PROPOSE_TIMEOUT_US: u64 = 5_000_000;
/// How often a member's raft driver is told the latency of the disk, in ticks.
const PERSISTENCE_TICKS: u64 = 20;

/// Values recorded before a member's step, to compare with those after it.
#[derive(Clone, Copy)]
struct Before {
    role: Role,
    term: u64,
    compactions: u64,
    syncs: u64,
}

impl World {
    pub(crate) fn new_election_timeout(&mut self, m: usize) {
        let timeout = 10 + self.rng.elections.below(self.plan.election_spread) as usize;
        if let Some(node) = &mut self.members[m].node {
            node.election = timeout;
            node.driver.replica_mut().set_election_timeout(timeout);
        }
    }

    /// Returns the time at which the pause of cluster member `m` ends, or `None` if the member is
    /// not paused.
    pub(crate) fn paused(&self, m: usize) -> Option<u64> {
        Some(self.members[m].paused_until).filter(|until| *until > self.now)
    }

    /// Schedules a step of a member if it has inputs.
    pub(crate) fn schedule_step(&mut self, m: usize) {
        let life = self.members[m].life;
        let Some(node) = &mut self.members[m].node else { return };
        if !node.step_planned {
            node.step_planned = true;
            let at = node.busy_until;
            self.at(at, Event::Step { m, life });
        }
    }

    pub(crate) fn request(&mut self, m: usize, request: Request) {
        let life = self.members[m].life;
        let Some(node) = &mut self.members[m].node else { return };
        let ticket = node.next_ticket;
        node.next_ticket += 1;
        let (event, waiter) = match request {
            Request::Propose(command, waiter) => {
                let proposal = Proposal::Command(Draft::of(*command));
                (DriverEvent::Propose(proposal, ticket), waiter)
            }
            Request::Read(waiter) => (DriverEvent::Read(ticket), waiter),
            Request::Configure(command) => {
                (DriverEvent::Configure(command, ticket), Waiter::Operator)
            }
            Request::Transfer(to) => (DriverEvent::Transfer(to, ticket), Waiter::Operator),
        };
        node.waiting.insert(ticket, waiter);
        node.inbox.push_back(event);
        let timeout_us = node.replica().stretch().count(PROPOSE_TIMEOUT_US);
        self.after(timeout_us, Event::Expire { m, life, ticket });
        self.schedule_step(m);
    }

    /// Tells member `m` to join the cluster. The member does so the next time it processes events.
    pub(crate) fn join(&mut self, m: usize) {
        if let Some(node) = &mut self.members[m].node {
            node.joins = true;
            self.schedule_step(m);
        }
    }

    pub(crate) fn member_tick(&mut self, m: usize, life: u64) {
        if self.members[m].life != life {
            return;
        }
        // A process that was paused gets a single tick in place of all the ticks that it missed.
        let (next, p99_us) = (self.members[m].clock.true_us(TICK_US), self.members[m].sync_us);
        let Some(node) = &mut self.members[m].node else { return };
        node.inbox.push_back(DriverEvent::Tick);
        node.ticks += 1;
        if node.ticks.is_multiple_of(PERSISTENCE_TICKS) {
            node.inbox.push_back(DriverEvent::Persistence { p99_us });
        }
        self.schedule_step(m);
        self.after(next, Event::Tick { m, life });
    }

    /// Returns the cluster's time as a member knows it.
    pub(crate) fn cluster_us(&self, m: usize) -> i64 {
        let member = &self.members[m];
        member.node.as_ref().map_or(0, |n| n.clock.now_us(member.clock.mono_us(self.now)))
    }

    pub(crate) fn member_step(&mut self, m: usize, life: u64) {
        if self.members[m].life != life {
            return;
        }
        let member = &mut self.members[m];
        let now = member.host_time(self.now);
        let Some(node) = &mut member.node else { return };
        node.step_planned = false;
        let before = Before {
            role: node.replica().role(),
            term: node.replica().term(),
            compactions: node.replica().compactions(),
            syncs: member.disk.work().0,
        };
        let taken = node.inbox.len().min(EVENTS_MAX);
        let events: Vec<DriverEvent<u64>> = node.inbox.drain(..taken).collect();
        let (driver, waiting) = (&mut node.driver, &node.waiting);
        driver.forget_callers(|ticket| waiting.contains_key(ticket));
        let joins = std::mem::take(&mut node.joins);
        let joined = if joins { driver.replica_mut().join("sim") } else { Ok(()) };
        let stepped = if let Err(FormError::Fatal(fatal)) = joined {
            // A failed store ends the member.
            Some(Err(fatal))
        } else {
            guarded(member.disk.is_rotten(), || driver.step(now, events, || true))
        };
        // These messages were sent before the disk was done, whether the write succeeded or not.
        let early = std::mem::take(&mut *lock(&member.early));
        let applied = std::mem::take(&mut *lock(&member.applied));
        if member.disk.is_dead() {
            self.counts.add("member died in a write or sync");
            self.send_to_peers(m, early);
            return self.crash_member(m, true);
        }
        match stepped {
            Some(Ok(actions)) => {
                self.counts.add_n("entries sent before they were written", early.len() as u64);
                self.send_to_peers(m, early);
                self.end_step(m, before, &applied, actions);
            }
            Some(Err(fatal)) => self.member_fails(m, before.role, Some(fatal), early),
            None => self.member_fails(m, before.role, None, early),
        }
    }

    /// Handles a member that failed while it processed events. Ends the member's process if the
    /// failure has a known cause, and otherwise reports a violation.
    ///
    /// `error` is `None` after a panic. `role` is the member's raft role before the failure.
    /// `early` holds the messages that the member sent without waiting for its disk.
    fn member_fails(
        &mut self,
        m: usize,
        role: Role,
        error: Option<Fatal>,
        early: Vec<PeerMessage>,
    ) {
        let member = &mut self.members[m];
        if error.is_some() && member.disk.take_sync_failed() {
            self.counts.add("member ended by a failed sync");
            self.send_to_peers(m, early);
            return self.crash_member(m, true);
        }
        match error {
            Some(Fatal::Version { .. }) => {
                self.counts.add("older build stopped by the cluster's version");
                member.build = probity_core::COMMAND_VERSION;
                self.crash_member(m, false);
            }
            Some(Fatal::Removed { .. }) => self.retire(m),
            // A full disk ends a member only before it takes part in the group. Later the member
            // survives it.
            Some(_) if member.disk.has_limit() && role == Role::Unformed => {
                self.counts.add("member did not start on a full disk");
                self.crash_member(m, false);
            }
            _ if member.disk.is_rotten() => {
                self.counts.add("bit rot found by a running member");
                self.found_damaged(m);
            }
            Some(e) => self.violate(
                "R2",
                format!("member {m} stopped although nothing was wrong with its disk: {e:?}"),
            ),
            None => self.violate("R2", format!("member {m} panics")),
        }
    }

    /// Finishes a successful step, in which member `m` processed one batch of events. Checks that
    /// the member broke no rule about elections or the log. Then schedules the resulting actions,
    /// such as sending messages, for the moment when the step's data is on disk.
    fn end_step(&mut self, m: usize, before: Before, applied: &[Applied], actions: Actions<u64>) {
        for notice in &actions.notices {
            self.take_notice(m, notice);
        }
        let chunks = actions
            .messages
            .iter()
            .filter(|message| matches!(message.message, Some(peer_message::Message::Chunk(_))));
        self.counts.add_n("snapshot chunk sent", chunks.count() as u64);
        let member = &mut self.members[m];
        let Some(node) = &mut member.node else { return };
        let replica = node.driver.replica();
        self.counts.add_n("file made smaller", replica.compactions() - before.compactions);
        self.checks.stepped(m, replica, &actions.messages, applied, self.now);
        let same_term = (before.role, before.term) == (replica.role(), replica.term());
        let took = member.step_us + (member.disk.work().0 - before.syncs) * member.sync_us;
        node.busy_until = self.now + took;
        let more = actions.more || !node.inbox.is_empty();
        let life = member.life;
        if same_term {
            node.driver.replica_mut().set_election_timeout(node.election);
        } else {
            self.new_election_timeout(m);
        }
        self.after(took, Event::Emit { m, life, actions });
        if more {
            self.schedule_step(m);
        }
    }

    fn take_notice(&mut self, m: usize, notice: &Notice) {
        let name = match notice {
            Notice::StartsToLead { wall_us } => return self.start_grace(m, Some(*wall_us)),
            Notice::ClocksDisagree => {
                self.start_grace(m, None);
                "elected member without a quorum of clocks"
            }
            Notice::HandsOver(handover) => match handover.reason {
                HandoverReason::Operator => "leadership handed over on request",
                HandoverReason::Removed => "leadership handed over by a removed member",
                HandoverReason::SlowDisk => "leadership handed over for a slow disk",
                HandoverReason::Clock => "leadership handed over for a wall clock",
                HandoverReason::FullDisk => "leadership handed over for a full disk",
                HandoverReason::StateDiffers => "leadership handed over for a state that differs",
            },
            Notice::Repaired(_) => "state repaired",
            Notice::DiskFull => "disk full",
            Notice::DiskHasSpace => {
                // After a full disk, the member continues from what was written, as after a
                // restart.
                if let Some(node) = &self.members[m].node {
                    self.checks.started(m, node.replica(), self.now);
                }
                "member back after a full disk"
            }
            Notice::InvalidMessage { .. } => "invalid message dropped",
        };
        self.counts.add(name);
    }

    fn send_to_peers(&mut self, m: usize, messages: Vec<PeerMessage>) {
        for message in messages {
            let Some(to) = self.member_of(message.to) else { continue };
            if let Some(wide) = &mut self.wide {
                // No connection leads to a member that is down.
                if self.members[to].node.is_some() {
                    let at = wide.send(m, to, &message, self.now);
                    self.at(at, Event::Peer { m: to, message });
                }
            } else {
                self.send(Host::Member(m), Host::Member(to), || Event::Peer {
                    m: to,
                    message: message.clone(),
                });
            }
        }
    }

    /// Carries out the actions of a step, once the step's writes are on disk.
    pub(crate) fn member_emit(&mut self, m: usize, life: u64, actions: Actions<u64>) {
        if self.members[m].life != life {
            return;
        }
        let Some(node) = &mut self.members[m].node else { return };
        node.clock = actions.clock.unwrap_or(node.clock);
        let voted = actions.messages.iter().any(crate::checks::is_vote);
        self.send_to_peers(m, actions.messages);
        for (ticket, reply) in actions.replies {
            let waiter = self.members[m].node.as_mut().and_then(|n| n.waiting.remove(&ticket));
            if let Some(waiter) = waiter {
                self.reply(m, waiter, Some(reply));
            }
        }
        if let Some(leadership) = actions.leadership {
            self.follow_leadership(m, leadership);
        }
        if actions.applied {
            self.tell_desired(m);
        }
        if voted
            && self.phase == crate::world::Phase::Chaos
            && self.rng.hosts.chance(self.plan.crash_after_vote_ppm)
        {
            self.counts.add("member lost power right after a vote");
            let wait = self.rng.hosts.below(3_000);
            // The member returns before the election is over, so it must remember its vote.
            self.members[m].restart_us = Some(self.rng.hosts.between(5_000, 100_000));
            self.after(wait, Event::CrashMember { m, life, power: true });
        }
    }

    pub(crate) fn receive_peer_message(&mut self, m: usize, message: PeerMessage) {
        if let Some(node) = &mut self.members[m].node {
            node.inbox.push_back(DriverEvent::Peer(message));
            self.schedule_step(m);
        }
    }
}
