//! The main loop of a simulation. It keeps the simulated time and a queue of future events. It
//! takes the earliest event from the queue, advances the time, and calls the event's handler.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

use probity_proto::v1::*;
use probity_replica::Actions;
use prost::Message as _;

use crate::bad_day::BadDay;
use crate::bad_day::script::Script;
use crate::bad_day::sending::Attempt;
use crate::bad_link::{BadLink, LinkEvent};
use crate::change::Change;
use crate::checks::Checks;
use crate::client::{Answer, Call, Caller, Client};
use crate::duties::Delivery;
use crate::fleet::Stream;
use crate::inventory::Inventory;
use crate::member::{Member, ProberInput};
use crate::nemesis::Nemesis;
use crate::net::{Host, Net};
use crate::plan::Plan;
use crate::prober::Prober;
use crate::report::{Counts, Report, Trace, Violation};
use crate::rng::Rng;
use crate::wide::Wide;
use probity_session::{RunDone, SlotStart};

/// Something that is scheduled to happen in the simulation.
///
/// A process can end before an event reaches it. So each host numbers its processes, and many
/// events carry the number of their process in the field `life`. The simulation ignores an event if
/// that process has ended.
#[derive(Debug)]
pub(crate) enum Event {
    Tick { m: usize, life: u64 },
    Resume { m: usize, life: u64 },
    Step { m: usize, life: u64 },
    Emit { m: usize, life: u64, actions: Actions<u64> },
    Duties { m: usize, life: u64 },
    Expire { m: usize, life: u64, ticket: u64 },
    ProposeAgain { m: usize, life: u64, stream: u64, command: Box<Command>, said: ProberInput },
    Delivered { m: usize, life: u64, delivery: Box<Delivery> },
    Attempt { m: usize, life: u64, attempt: Box<Attempt> },
    Found { m: usize, life: u64, found: Box<DiscoverTargets> },
    Peer { m: usize, message: PeerMessage },
    Call { m: usize, call: Call },
    HandedBack { m: usize, life: u64, caller: Caller, answer: Answer },
    Answer { c: usize, op: u64, answer: Answer },
    ClientTurn { c: usize },
    ClientRetry { c: usize, op: u64, attempt: u32 },
    ClientTimeout { c: usize, op: u64, attempt: u32 },
    Connect { p: usize, life: u64, m: usize },
    ToMember { stream: u64, message: Box<ProberMessage> },
    ToProber { stream: u64, message: Box<CoordinatorMessage> },
    MemberLearnsBreak { stream: u64 },
    ProberLearnsBreak { stream: u64 },
    Wake { p: usize, life: u64, turn: u64 },
    RunStarts { p: usize, life: u64, slot: Box<SlotStart>, at_us: i64 },
    Ran { p: usize, life: u64, assignment: u64, n: u64, run: Box<RunDone> },
    CrashMember { m: usize, life: u64, power: bool },
    CrashProber { p: usize, life: u64, power: bool },
    StartMember { m: usize },
    StartProber { p: usize },
    Nemesis,
    Operator,
    Undo(crate::nemesis::Undo),
    Progress,
    BadDay,
    Wide,
    Link(LinkEvent),
}

struct Scheduled {
    at: u64,
    /// Events at the same time happen in the order in which they were scheduled.
    order: u64,
    event: Event,
}

impl PartialEq for Scheduled {
    fn eq(&self, other: &Self) -> bool {
        (self.at, self.order) == (other.at, other.order)
    }
}

impl Eq for Scheduled {}

impl PartialOrd for Scheduled {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Scheduled {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        (self.at, self.order).cmp(&(other.at, other.order))
    }
}

/// A separate random stream for each part of the simulation.
pub(crate) struct Streams {
    pub(crate) disks: Rng,
    pub(crate) elections: Rng,
    pub(crate) hosts: Rng,
    pub(crate) clients: Rng,
    pub(crate) probes: Rng,
}

/// The phases of a simulation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Phase {
    /// Faults are injected, and the rules must hold.
    Chaos,
    /// No more faults are injected, and all open work must complete.
    Heal,
    /// The cluster has recovered and finished all its work, so the simulation ends.
    Done,
}

/// The kinds of simulation.
pub(crate) enum Mode {
    Faults,
    BadDay(Script),
    BadLink,
    Wide,
}

/// The complete simulation.
pub(crate) struct World {
    pub(crate) seed: u64,
    pub(crate) now: u64,
    queue: BinaryHeap<Reverse<Scheduled>>,
    scheduled: u64,
    pub(crate) phase: Phase,
    pub(crate) plan: Plan,
    pub(crate) rng: Streams,
    pub(crate) net: Net,
    pub(crate) members: Vec<Member>,
    pub(crate) probers: Vec<Prober>,
    pub(crate) clients: Vec<Client>,
    pub(crate) streams: BTreeMap<u64, Stream>,
    pub(crate) next_stream: u64,
    pub(crate) nemesis: Nemesis,
    /// The membership change that is in progress, if any.
    pub(crate) change: Option<Change>,
    /// Set when the leader's configuration first shows that the change of members is complete. The
    /// value is the leader's last log index at that moment.
    pub(crate) settled_at: Option<u64>,
    pub(crate) changes_asked: u64,
    pub(crate) checks: Checks,
    pub(crate) counts: Counts,
    pub(crate) trace: Trace,
    /// Whether the targets of the probes answer.
    pub(crate) targets_up: bool,
    /// Whether the receivers answer.
    pub(crate) receivers_up: bool,
    pub(crate) inventory: Inventory,
    pub(crate) bad_day: Option<BadDay>,
    pub(crate) wide: Option<Wide>,
    pub(crate) bad_link: Option<BadLink>,
}

impl World {
    pub(crate) fn new(seed: u64, mode: Mode) -> World {
        let bad_link = matches!(mode, Mode::BadLink).then(|| BadLink::new(seed));
        let (plan, bad_day, wide) = match mode {
            Mode::Faults => (Plan::new(seed), None, None),
            Mode::BadDay(script) => {
                (Plan::without_faults(seed, script.members), Some(BadDay::new(script)), None)
            }
            Mode::BadLink => (Plan::with_followers(seed), None, None),
            Mode::Wide => (Plan::wide(seed), None, Some(Wide::new(seed))),
        };
        let stream = |name: &str| Rng::new(seed, name);
        let rng = Streams {
            disks: stream("disks"),
            elections: stream("elections"),
            hosts: stream("hosts"),
            clients: stream("clients"),
            probes: stream("probes"),
        };
        let mut world = World {
            seed,
            now: 0,
            queue: BinaryHeap::new(),
            scheduled: 0,
            phase: Phase::Chaos,
            rng,
            net: Net::new(stream("net")),
            members: Vec::new(),
            probers: Vec::new(),
            clients: Vec::new(),
            streams: BTreeMap::new(),
            next_stream: 0,
            nemesis: Nemesis::new(stream("nemesis")),
            change: None,
            settled_at: None,
            changes_asked: 0,
            checks: Checks::new(),
            counts: Counts::default(),
            trace: Trace::new(),
            targets_up: true,
            receivers_up: true,
            inventory: Inventory::new(),
            bad_day,
            wide,
            bad_link,
            plan,
        };
        world.set_up();
        world
    }

    /// Schedules an event. A time in the past means now.
    pub(crate) fn at(&mut self, at: u64, event: Event) {
        self.scheduled += 1;
        self.queue.push(Reverse(Scheduled { at: at.max(self.now), order: self.scheduled, event }));
    }

    pub(crate) fn after(&mut self, us: u64, event: Event) {
        self.at(self.now + us, event);
    }

    /// Reports a broken rule, which ends the simulation.
    pub(crate) fn violate(&mut self, rule: &'static str, detail: String) {
        let at_us = self.now;
        self.checks.violation.get_or_insert(Violation { rule, detail, at_us });
    }

    pub(crate) fn run(mut self) -> Report {
        while self.checks.violation.is_none() && self.phase != Phase::Done {
            let Some(Reverse(next)) = self.queue.pop() else { break };
            self.now = next.at;
            self.counts.add("events");
            self.handle(next.event);
        }
        self.counts.merge(&self.checks.discovered.counts);
        self.counts.merge(&self.checks.truth.counts);
        self.counts.add_n("simulated seconds", self.now / 1_000_000);
        Report {
            seed: self.seed,
            trace: self.trace.hash(),
            counts: self.counts,
            violation: self.checks.violation,
        }
    }

    /// Adds an event to the hash that shows whether two simulations behaved identically. Call this
    /// when the event happens, not when it is scheduled.
    ///
    /// Only process starts, steps of members and message deliveries are hashed. All other events
    /// follow from these and from the seed.
    fn trace_event(&mut self, event: &Event) {
        let (kind, subject, content) = match event {
            Event::Step { m, .. } => (1, *m as u64, Vec::new()),
            Event::Peer { m, message } => (2, *m as u64, message.encode_to_vec()),
            Event::Answer { c, .. } => (3, *c as u64, Vec::new()),
            Event::ToMember { stream, message } => (4, *stream, message.encode_to_vec()),
            Event::ToProber { stream, message } => (5, *stream, message.encode_to_vec()),
            Event::StartMember { m } => (6, *m as u64, Vec::new()),
            Event::StartProber { p } => (7, *p as u64, Vec::new()),
            // The others follow from these and from the seed.
            _ => return,
        };
        self.trace.bytes(&[kind]);
        self.trace.number(self.now);
        self.trace.number(subject);
        self.trace.bytes(&content);
    }

    /// The member whose process handles the event, if there is one.
    fn member_of_event(&self, event: &Event) -> Option<usize> {
        match event {
            Event::Tick { m, .. }
            | Event::Step { m, .. }
            | Event::Emit { m, .. }
            | Event::Duties { m, .. }
            | Event::Expire { m, .. }
            | Event::ProposeAgain { m, .. }
            | Event::HandedBack { m, .. }
            | Event::Found { m, .. }
            | Event::Delivered { m, .. }
            | Event::Attempt { m, .. }
            | Event::Peer { m, .. }
            | Event::Call { m, .. } => Some(*m),
            Event::ToMember { stream, .. } | Event::MemberLearnsBreak { stream } => {
                self.streams.get(stream).map(|s| s.m)
            }
            Event::Resume { .. }
            | Event::Answer { .. }
            | Event::ClientTurn { .. }
            | Event::ClientRetry { .. }
            | Event::ClientTimeout { .. }
            | Event::Connect { .. }
            | Event::ToProber { .. }
            | Event::ProberLearnsBreak { .. }
            | Event::Wake { .. }
            | Event::RunStarts { .. }
            | Event::Ran { .. }
            | Event::CrashMember { .. }
            | Event::CrashProber { .. }
            | Event::StartMember { .. }
            | Event::StartProber { .. }
            | Event::Nemesis
            | Event::Operator
            | Event::Undo(_)
            | Event::BadDay
            | Event::Wide
            | Event::Link(_)
            | Event::Progress => None,
        }
    }

    /// Handles an event. Events for a paused process wait until it resumes, and then happen in the
    /// same order.
    fn handle(&mut self, event: Event) {
        if let Some(m) = self
            .member_of_event(&event)
            .filter(|m| self.paused(*m).is_some() || !self.members[*m].held.is_empty())
        {
            let member = &mut self.members[m];
            if member.held.is_empty() {
                let (life, at) = (member.life, member.paused_until);
                self.at(at, Event::Resume { m, life });
            }
            self.members[m].held.push_back(event);
            return;
        }
        self.trace_event(&event);
        match event {
            Event::Resume { m, life } => self.member_resumes(m, life),
            Event::Tick { m, life } => self.member_tick(m, life),
            Event::Step { m, life } => self.member_step(m, life),
            Event::Emit { m, life, actions } => self.member_emit(m, life, actions),
            Event::Duties { m, life } => self.member_duties(m, life),
            Event::Expire { m, life, ticket } => self.member_expire(m, life, ticket),
            Event::ProposeAgain { m, life, stream, command, said } => {
                self.propose_again(m, life, stream, command, said)
            }
            Event::Delivered { m, life, delivery } => self.member_delivered(m, life, *delivery),
            Event::Attempt { m, life, attempt } => self.continue_attempt(m, life, attempt),
            Event::Found { m, life, found } => self.member_found(m, life, *found),
            Event::Peer { m, message } => self.receive_peer_message(m, message),
            Event::Call { m, call } => self.member_call(m, call),
            Event::HandedBack { m, life, caller, answer } => {
                self.handed_back(m, life, caller, answer)
            }
            Event::Answer { c, op, answer } => self.client_answer(c, op, answer),
            Event::ClientTurn { c } => self.client_turn(c),
            Event::ClientRetry { c, op, attempt } => self.client_retry(c, op, attempt),
            Event::ClientTimeout { c, op, attempt } => self.client_timeout(c, op, attempt),
            Event::Connect { p, life, m } => self.connect(p, life, m),
            Event::ToMember { stream, message } => self.member_hears(stream, *message),
            Event::ToProber { stream, message } => self.prober_hears(stream, *message),
            Event::MemberLearnsBreak { stream } => self.member_loses(stream),
            Event::ProberLearnsBreak { stream } => self.prober_loses(stream, None),
            Event::Wake { p, life, turn } => self.prober_wake(p, life, turn),
            Event::RunStarts { p, life, slot, at_us } => self.start_run(p, life, &slot, at_us),
            Event::Ran { p, life, assignment, n, run } => {
                self.prober_ran(p, life, assignment, n, *run)
            }
            Event::CrashMember { m, life, power } => {
                if self.members[m].life == life {
                    self.crash_member(m, power);
                }
            }
            Event::CrashProber { p, life, power } => {
                if self.probers[p].life == life && self.probers[p].process.is_some() {
                    self.counts.add("prober ended soon after a fault began or ended");
                    self.crash_prober(p, power);
                }
            }
            Event::StartMember { m } => self.start_member(m),
            Event::StartProber { p } => self.start_prober(p),
            Event::Nemesis => self.nemesis_turn(),
            Event::Operator => self.operator_turn(),
            Event::Undo(undo) => self.undo(undo),
            Event::BadDay => self.bad_day_turn(),
            Event::Link(event) => self.on_link_event(event),
            Event::Wide => self.wide_turn(),
            Event::Progress => self.progress_turn(),
        }
    }

    fn member_resumes(&mut self, m: usize, life: u64) {
        if self.members[m].life != life {
            return;
        }
        if let Some(until) = self.paused(m) {
            return self.at(until, Event::Resume { m, life });
        }
        for event in std::mem::take(&mut self.members[m].held) {
            self.handle(event);
        }
    }

    /// Sends a datagram. `event` creates the event for each copy that arrives.
    pub(crate) fn send(&mut self, from: Host, to: Host, mut event: impl FnMut() -> Event) {
        for delay in self.net.send(from, to, &mut self.counts) {
            self.after(delay, event());
        }
    }
}
