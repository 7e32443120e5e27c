//! Drives a [`Replica`]: it batches proposals, routes replies to callers, and prepares a newly
//! elected member to lead.
//!
//! The driver has no clock, thread or socket. The caller runs it in a loop: collect
//! [`DriverEvent`]s, pass them to `Driver::step` with the current time, and carry out the returned
//! [`Actions`]. A coordinator runs this loop on a thread, and the simulator in simulated time.
//!
//! An elected member does not lead at once. It waits until it has compared the wall clocks,
//! sets the cluster's time, and commits `LeaderStarted`. From then on it proposes a `Tick` whenever
//! a deadline in the state has passed.
//!
//! While another thread applies a long command, that thread owns the state, and proposals wait.

mod interface;

use std::collections::BTreeMap;

use probity_core::next_deadline;
use probity_proto::bugs::{self, Bug};
use probity_proto::v1::command::Op;
use probity_proto::v1::*;

use crate::Fatal;
use crate::clock::ClusterClock;
use crate::clock_quorum::HostTime;
use crate::interface::{Input, Reply, Role};
use crate::node::Replica;
use crate::proposal_batcher::ProposalBatcher;
use crate::propose::Draft;
pub use interface::{Actions, DriverEvent, Leadership, Notice, Proposal};

/// The maximum number of events to pass to one call of `Driver::step`. Events pile up during a slow
/// disk write, and this limit keeps the next step short.
pub const EVENTS_MAX: usize = 512;

/// The recipient of a reply from the replica: a caller, or the driver itself for its own proposals.
#[derive(Debug)]
enum Waiter<C> {
    Change(C),
    Read(C),
    LeaderStarted,
    Tick,
    Comparison,
    Clock,
}

/// This member's phase on the way from follower to active leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// Another member leads, or none does.
    Following,
    /// This member was elected, and compares the wall clocks.
    Elected,
    /// This member has proposed `LeaderStarted`, and waits for the result.
    Starting,
    /// This member acts as the leader.
    Leading(TickCommand),
}

/// The state of the leader's `Tick` command. That command processes the deadlines that have passed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum TickCommand {
    /// No `Tick` command is in progress. The driver waits for its timer, and then checks whether a
    /// new `Tick` is needed.
    Idle,
    /// The last `Tick` command left work unfinished. So the driver checks at once whether another
    /// `Tick` is needed, without waiting for its timer.
    Due,
    /// A `Tick` command was proposed, and is not answered yet.
    Proposed,
}

/// Collects the inputs for one step.
struct Batch<C> {
    now: HostTime,
    /// Whether a tick has passed since the last step.
    ticked: bool,
    inputs: Vec<Input>,
    notices: Vec<Notice>,
    replies: Vec<(C, Reply)>,
}

/// Drives a replica.
#[derive(Debug)]
pub struct Driver<C> {
    replica: Replica,
    clock: ClusterClock,
    phase: Phase,
    term: u64,
    leader: Option<u64>,
    disk_full: bool,
    proposals: ProposalBatcher<(Proposal, C)>,
    /// Maps the tag of each pending request to the recipient of its reply.
    waiting: BTreeMap<u64, Waiter<C>>,
    next_tag: u64,
    /// The first request tag that was issued after the last change of term or leader. Proposals
    /// with earlier tags may never be answered, so they do not count as in progress.
    first_tag_of_term: u64,
}

impl<C> Driver<C> {
    /// Drives a replica that was just opened.
    pub fn new(replica: Replica, now: HostTime) -> Driver<C> {
        Driver {
            disk_full: replica.disk_full(),
            replica,
            clock: ClusterClock::new(now.wall_us, now.mono_us),
            phase: Phase::Following,
            term: 0,
            leader: None,
            proposals: ProposalBatcher::default(),
            waiting: BTreeMap::new(),
            next_tag: 1,
            first_tag_of_term: 1,
        }
    }

    /// The replica.
    pub fn replica(&self) -> &Replica {
        &self.replica
    }

    /// Returns the replica for direct changes that do not go through `Driver::step`. Use it to form
    /// a Raft group, to join one, or to write the state to disk.
    pub fn replica_mut(&mut self) -> &mut Replica {
        &mut self.replica
    }

    /// Forgets callers that have stopped waiting. Raft may drop a read without a reply, and only
    /// this method removes such a request.
    pub fn forget_callers(&mut self, still_waits: impl Fn(&C) -> bool) {
        self.waiting.retain(|_, waiter| match waiter {
            Waiter::Change(caller) | Waiter::Read(caller) => still_waits(caller),
            Waiter::LeaderStarted | Waiter::Tick | Waiter::Comparison | Waiter::Clock => true,
        });
    }

    /// Takes the events since the last step, and runs one step of the replica.
    ///
    /// The closures of `Proposal::FromState` can be slow. So proposals are processed only while
    /// `has_time` returns true, and the rest wait for the next step.
    pub fn step(
        &mut self,
        now: HostTime,
        events: impl IntoIterator<Item = DriverEvent<C>>,
        has_time: impl Fn() -> bool,
    ) -> Result<Actions<C>, Fatal> {
        let (clock, leadership) = (self.clock, self.leadership());
        let mut batch = self.collect(now, events);
        self.start_leading(&mut batch);
        self.propose_clock(&mut batch);
        self.propose_tick(&mut batch);
        self.propose_comparison(&mut batch);
        self.propose_for_callers(&mut batch, has_time);
        let Batch { inputs, notices, replies, .. } = batch;
        let outputs = self.replica.step(inputs)?;
        if outputs.applied && self.replica.role() != Role::Leader {
            self.clock.follow(self.replica.state().now(), now.mono_us);
        }
        self.follow_leader();
        let mut actions = Actions {
            notices,
            clock: None,
            applied: outputs.applied,
            messages: outputs.messages,
            replies,
            leadership: None,
            // Computed before the replies are handled: if raft has rejected `LeaderStarted`, this
            // member must not try again at once.
            more: outputs.more || self.may_start(),
        };
        actions.notices.extend(outputs.repaired.map(Notice::Repaired));
        actions.notices.extend(outputs.handovers.into_iter().map(Notice::HandsOver));
        actions.notices.extend(
            outputs
                .rejected_messages
                .into_iter()
                .map(|(from, why)| Notice::InvalidMessage { from, why }),
        );
        self.check_disk(&mut actions);
        for (tag, reply) in outputs.replies {
            self.take_reply(tag, reply, &mut actions);
        }
        let has_work = self.phase == Phase::Leading(TickCommand::Due)
            || self.proposals.is_due(self.in_progress());
        actions.more |= has_work && !self.replica.is_applying();
        actions.clock = (self.clock != clock).then_some(self.clock);
        actions.leadership = Some(self.leadership()).filter(|new| *new != leadership);
        Ok(actions)
    }

    /// For how long the caller may put off its ticks if no other event arrives. Only a member that
    /// is alone in its cluster, and has no work in progress, may rest. `now_us` is cluster time.
    pub fn rest_us(&self, now_us: i64) -> Option<u64> {
        let is_idle = self.phase == Phase::Leading(TickCommand::Idle)
            && self.waiting.is_empty()
            && !self.proposals.is_due(0)
            && !self.disk_full
            && !self.replica.is_applying()
            && !self.replica.is_saving();
        if !is_idle || !self.replica.is_alone() {
            return None;
        }
        let until_us = next_deadline(self.replica.state()).unwrap_or(i64::MAX);
        u64::try_from(until_us.saturating_sub(now_us)).ok()
    }

    /// How many ticks a follower without work may take late. The leader's next heartbeat wakes it
    /// anyway, and no election can be due that soon after the last one.
    pub fn ticks_to_spare(&self) -> u32 {
        let is_idle = self.phase == Phase::Following
            && self.waiting.is_empty()
            && !self.disk_full
            && !self.replica.is_saving();
        match self.replica.silent_ticks() {
            Some(0) if is_idle => self.replica.config.heartbeat_ticks as u32 + 1,
            Some(_) | None => 0,
        }
    }

    fn leadership(&self) -> Leadership {
        let leading = matches!(self.phase, Phase::Leading(_));
        Leadership { leading, term: self.term, leader: self.leader }
    }

    /// Converts `events` into a batch of inputs for the replica. Proposals are not part of this
    /// batch: they are queued in `self.proposals` and handled later.
    fn collect(
        &mut self,
        now: HostTime,
        events: impl IntoIterator<Item = DriverEvent<C>>,
    ) -> Batch<C> {
        let HostTime { mono_us, wall_us } = now;
        let mut inputs = vec![Input::Clock { mono_us, wall_us }];
        let mut ticked = false;
        for event in events {
            inputs.push(match event {
                DriverEvent::Tick => {
                    ticked = true;
                    Input::Tick
                }
                DriverEvent::Persistence { p99_us } => Input::Persistence { p99_us },
                DriverEvent::Peer(message) => Input::Peer(message),
                DriverEvent::Unreachable(id) => Input::Unreachable(id),
                DriverEvent::Measured(id, stretch) => Input::Measured(id, stretch),
                DriverEvent::Applied(job) => Input::Applied(job),
                DriverEvent::Propose(proposal, caller) => {
                    self.proposals.push((proposal, caller));
                    continue;
                }
                DriverEvent::Read(caller) => Input::Read { tag: self.tag(Waiter::Read(caller)) },
                DriverEvent::Configure(command, caller) => {
                    let version = command.version.clamp(1, self.replica.command_version());
                    let time_us = self.clock.now_us(mono_us);
                    let command = Command { version, time_us, ..*command };
                    Input::Configure { tag: self.tag(Waiter::Change(caller)), command }
                }
                DriverEvent::Transfer(to, caller) => {
                    Input::Transfer { tag: self.tag(Waiter::Change(caller)), to }
                }
            });
        }
        Batch { now, ticked, inputs, notices: Vec::new(), replies: Vec::new() }
    }

    /// Returns a new tag that identifies a request, and records `waiter` as the recipient of the
    /// reply.
    fn tag(&mut self, waiter: Waiter<C>) -> u64 {
        let tag = self.next_tag;
        self.next_tag += 1;
        self.waiting.insert(tag, waiter);
        tag
    }

    fn propose(&mut self, draft: &Draft, waiter: Waiter<C>, batch: &mut Batch<C>) {
        let time_us = self.clock.now_us(batch.now.mono_us);
        let newest = self.replica.command_version();
        let is_upgrading = (1..newest).contains(&self.replica.state().meta().version);
        let refused = if is_upgrading { draft.during_upgrade_to(newest) } else { None };
        let command = refused.as_ref().unwrap_or(draft).stamped(newest, time_us);
        batch.inputs.push(Input::Propose { tag: self.tag(waiter), command });
    }

    fn propose_own(&mut self, op: Op, waiter: Waiter<C>, batch: &mut Batch<C>) {
        let command = Command { op: Some(op), ..Command::default() };
        self.propose(&Draft::of(command), waiter, batch);
    }

    /// Whether this member may now start to act as the leader. It must have won the election, and
    /// have compared the wall clocks. It also waits until any slow command has been
    /// applied.
    fn may_start(&self) -> bool {
        matches!(self.phase, Phase::Elected)
            && !self.replica.is_applying()
            && self.replica.clocks_are_checked()
    }

    /// Starts this member's leadership, once it has won the election and has compared the
    /// wall clocks. Sets the cluster's clock and proposes the `LeaderStarted` command.
    fn start_leading(&mut self, batch: &mut Batch<C>) {
        if !self.may_start() {
            return;
        }
        let now = batch.now;
        let wall_us = if self.replica.clocks_agree() {
            let wall_us = self.replica.agreed_wall_us(now.mono_us).unwrap_or(now.wall_us);
            batch.notices.push(Notice::StartsToLead { wall_us });
            wall_us
        } else {
            batch.notices.push(Notice::ClocksDisagree);
            self.replica.most_clocks(now).map_or(0, |most| most.wall_us)
        };
        let state = self.replica.state();
        self.clock.lead_from(state.now(), state.calendar().ahead_us(), wall_us, now.mono_us);
        self.phase = Phase::Starting;
        let started = LeaderStarted {
            member: self.replica.identity().id,
            term: self.term,
            command_version: self.replica.command_version(),
        };
        self.propose_own(Op::LeaderStarted(started), Waiter::LeaderStarted, batch);
    }

    /// Commits a step of the wall clocks, if this member leads. Before the cluster is initialised,
    /// it can only follow a step forward.
    fn propose_clock(&mut self, batch: &mut Batch<C>) {
        let looks = match self.phase {
            Phase::Starting => true,
            Phase::Leading(_) => batch.ticked,
            Phase::Following | Phase::Elected => false,
        };
        if !looks
            || self.replica.is_applying()
            || bugs::is_active(Bug::ClockStepIgnored)
            || self.waiting.values().any(|waiter| matches!(waiter, Waiter::Clock))
        {
            return;
        }
        let Some(most) = self.replica.most_clocks(batch.now) else { return };
        let state = self.replica.state();
        match self.clock.follow_step(most, state.calendar().ahead_us(), batch.now.mono_us) {
            Some(step) if state.has_version() => {
                self.propose_own(Op::SetClock(step), Waiter::Clock, batch)
            }
            Some(step) if step.skipped_us > 0 => {
                self.propose_own(Op::Tick(Tick {}), Waiter::Clock, batch)
            }
            Some(_) | None => {}
        }
    }

    /// Proposes a `Tick` command if this member leads and some scheduled work is due, such as the
    /// end of a silence. Applying the `Tick` carries out that work.
    fn propose_tick(&mut self, batch: &mut Batch<C>) {
        let looks = match self.phase {
            Phase::Leading(TickCommand::Due) => true,
            Phase::Leading(TickCommand::Idle) => batch.ticked,
            Phase::Leading(TickCommand::Proposed)
            | Phase::Following
            | Phase::Elected
            | Phase::Starting => false,
        };
        if !looks || self.replica.is_applying() {
            return;
        }
        let now_us = self.clock.now_us(batch.now.mono_us);
        if next_deadline(self.replica.state()).is_some_and(|at_us| at_us <= now_us) {
            self.phase = Phase::Leading(TickCommand::Proposed);
            self.propose_own(Op::Tick(Tick {}), Waiter::Tick, batch);
        } else {
            self.phase = Phase::Leading(TickCommand::Idle);
        }
    }

    /// Proposes what is new about the members' state hashes, if this member leads.
    fn propose_comparison(&mut self, batch: &mut Batch<C>) {
        let leads = matches!(self.phase, Phase::Leading(_));
        if !leads || !batch.ticked || self.replica.is_applying() {
            return;
        }
        if let Some(news) = self.replica.comparison_news()
            && !self.waiting.values().any(|waiter| matches!(waiter, Waiter::Comparison))
        {
            self.propose_own(Op::StatesCompared(news), Waiter::Comparison, batch);
        }
    }

    /// Passes the callers' queued proposals to the replica, if the next batch is due.
    fn propose_for_callers(&mut self, batch: &mut Batch<C>, has_time: impl Fn() -> bool) {
        if self.replica.is_applying() {
            return;
        }
        let leads = matches!(self.phase, Phase::Leading(_));
        let at_once = batch.ticked || !leads;
        let mut proposals = self.proposals.take(self.in_progress(), at_once).into_iter();
        while has_time()
            && let Some((proposal, caller)) = proposals.next()
        {
            let draft = match proposal {
                Proposal::Command(draft) => draft,
                Proposal::FromState(_) if !leads => {
                    batch.replies.push((caller, Reply::NotLeader { leader: self.leader }));
                    continue;
                }
                Proposal::FromState(read) => match read(self.replica.state()) {
                    Some(draft) => draft,
                    None => continue,
                },
            };
            self.propose(&draft, Waiter::Change(caller), batch);
        }
        self.proposals.put_back(proposals);
    }

    /// The number of callers that wait for the result of a change.
    fn in_progress(&self) -> usize {
        let waiters = self.waiting.range(self.first_tag_of_term..);
        waiters.filter(|(_, waiter)| matches!(waiter, Waiter::Change(_))).count()
    }

    /// Reacts to a new Raft term or a new leader. Sets `self.phase` to `Elected` if this member is
    /// now the leader, and to `Following` otherwise.
    fn follow_leader(&mut self) {
        let (term, leader) = (self.replica.term(), self.replica.leader());
        if (self.term, self.leader) == (term, leader) {
            return;
        }
        (self.term, self.leader) = (term, leader);
        self.phase = match self.replica.role() {
            Role::Leader => Phase::Elected,
            Role::Unformed | Role::Follower | Role::Candidate => Phase::Following,
        };
        // The driver's own proposals from an earlier leadership may never be answered, and no
        // longer matter.
        self.waiting.retain(|_, waiter| matches!(waiter, Waiter::Change(_) | Waiter::Read(_)));
        self.first_tag_of_term = self.next_tag;
    }

    fn check_disk(&mut self, actions: &mut Actions<C>) {
        if self.replica.disk_full() != self.disk_full {
            self.disk_full = !self.disk_full;
            let notice = if self.disk_full { Notice::DiskFull } else { Notice::DiskHasSpace };
            actions.notices.push(notice);
        }
    }

    fn take_reply(&mut self, tag: u64, reply: Reply, actions: &mut Actions<C>) {
        match self.waiting.remove(&tag) {
            Some(Waiter::Change(caller) | Waiter::Read(caller)) => {
                actions.replies.push((caller, reply));
            }
            Some(Waiter::LeaderStarted) => {
                self.phase = match reply {
                    Reply::Applied { .. } => Phase::Leading(TickCommand::Idle),
                    // raft accepts no proposals during a transfer of leadership. If the transfer
                    // fails, this member still has to start.
                    Reply::NotLeader { .. } | Reply::Busy | Reply::ReadReady => Phase::Elected,
                };
            }
            Some(Waiter::Tick) => {
                let applied = matches!(reply, Reply::Applied { .. });
                // If the placement pass still has checks to move, the next `Tick` follows at once.
                let unfinished = applied && !self.replica.state().passes.is_empty();
                let tick = if unfinished { TickCommand::Due } else { TickCommand::Idle };
                self.phase = Phase::Leading(tick);
            }
            Some(Waiter::Comparison | Waiter::Clock) | None => {}
        }
    }
}
