//! Simulates the host of a coordinator: its disk, its clock, and its process, which starts and
//! ends. The work of the process is in `step` and `lead`.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use probity_core::alerting::no_quorum::Watch;
use probity_proto::v1::command::Op;
use probity_proto::v1::*;
use probity_replica::{
    ClusterClock, Config, Driver, DriverEvent, HostTime, Leadership, Medium, OpenError, Replica,
};

use crate::bad_day::script::Task;
use crate::bad_day::sending::{Attempt, Sending};
use crate::checks::Applied;
use crate::client::{Ask, Caller};
use crate::clock::HostClock;
use crate::disk::Disk;
use crate::fleet::Session;
use crate::inventory::QueryState;
use crate::plan::Plan;
use crate::world::{Event, World};

/// The length of raft's tick on the host's monotonic clock.
pub(crate) const TICK_US: u64 = 50_000;
/// How long a member normally needs to process one batch of events (one step). The time for disk
/// syncs is added to this.
pub(crate) const STEP_US: u64 = 30;
/// Says where a reply from raft should go. A member keeps one `Waiter` for each unanswered request,
/// such as a proposed command.
#[derive(Debug)]
pub(crate) enum Waiter {
    Call {
        caller: Caller,
        ask: Box<Ask>,
        tries: u32,
    },
    Read {
        caller: Caller,
        key: String,
    },
    /// A prober waits for its hello message or report to be committed. The wait has no time-out,
    /// but it is abandoned if the member stops leading.
    ///
    /// The field `command` is kept for a retry, in case raft is busy. The field `said` tells which
    /// kind of message the prober sent, because each kind gets a different answer. For a fault
    /// report, `said` also holds the acknowledgement to send back.
    Prober {
        stream: u64,
        command: Box<Command>,
        said: ProberInput,
    },
    Left,
    Found,
    Effect {
        key: (String, String, u32),
    },
    /// The actions of a bad day's attempt that wait for raft.
    Confirm(Box<Attempt>),
    Commit(Box<Attempt>),
    LateSends,
    /// The simulation itself proposed the change. It needs no reply, because it reads the result
    /// from the state.
    Operator,
}

/// The kind of message that a prober sent. The leader must commit each of these messages before it
/// answers.
#[derive(Debug, Clone)]
pub(crate) enum ProberInput {
    Hello,
    Rows,
    Fault(FaultAck),
}

/// A request to the task that owns the replica.
#[derive(Debug)]
pub(crate) enum Request {
    Propose(Box<Command>, Waiter),
    Read(Waiter),
    Configure(Box<Command>),
    Transfer(u64),
}

/// Why a store cannot be opened.
enum OpenFailure {
    Version,
    Removed,
    Other(String),
}

/// The process of a coordinator.
pub(crate) struct Node {
    /// Drives the replica. Each `u64` is a ticket number, which identifies a caller that waits for
    /// an answer.
    pub(crate) driver: Driver<u64>,
    /// This coordinator's estimate of the cluster's shared time. It is copied from the output of
    /// `driver`.
    pub(crate) clock: ClusterClock,
    /// This coordinator's view of which member leads. It is copied from the output of `driver`.
    pub(crate) leadership: Leadership,
    pub(crate) ticks: u64,
    /// The callers that wait for a reply, by the ticket number of their request.
    pub(crate) waiting: BTreeMap<u64, Waiter>,
    pub(crate) next_ticket: u64,
    pub(crate) inbox: VecDeque<DriverEvent<u64>>,
    /// Whether the member joins the group in its next step, because an operator has added it.
    pub(crate) joins: bool,
    pub(crate) busy_until: u64,
    pub(crate) step_planned: bool,
    pub(crate) election: usize,
    /// When each prober was heard last, on the monotonic clock.
    pub(crate) heard: BTreeMap<String, u64>,
    pub(crate) grace_from: u64,
    pub(crate) left_under_way: bool,
    pub(crate) watch: Watch,
    /// When this member last had a leader, in true time.
    pub(crate) led_at: Option<u64>,
    pub(crate) deliveries: BTreeSet<(String, String, u32)>,
    pub(crate) sending: Sending,
    /// When it last repeated its firing alerts without a quorum, in true time.
    pub(crate) repeated_at: Option<u64>,
    pub(crate) sessions: BTreeMap<u64, Session>,
    pub(crate) asked: QueryState,
}

impl Node {
    pub(crate) fn replica(&self) -> &Replica {
        self.driver.replica()
    }
}

/// The host of a coordinator.
pub(crate) struct Member {
    pub(crate) id: u64,
    pub(crate) disk: Disk,
    pub(crate) clock: HostClock,
    /// Identifies the host's current process. The number grows each time the process ends.
    pub(crate) life: u64,
    pub(crate) node: Option<Node>,
    pub(crate) paused_until: u64,
    /// Events that wait until the paused process continues.
    pub(crate) held: VecDeque<Event>,
    /// If set: the next time the process ends, it restarts after this delay.
    pub(crate) restart_us: Option<u64>,
    pub(crate) sync_us: u64,
    /// How long the coordinator needs to process one batch of events. The time for disk syncs is
    /// added to this.
    pub(crate) step_us: u64,
    /// Whether the member accepts new connections.
    pub(crate) accepts: bool,
    /// Whether the pause comes from a sync that hangs. The process then still accepts connections.
    pub(crate) disk_hangs: bool,
    pub(crate) reaches_pager: bool,
    /// Whether the member can open new connections.
    pub(crate) dials: bool,
    /// Whether the process runs, but cannot count for a quorum.
    pub(crate) is_lost: bool,
    pub(crate) stalled: Option<Task>,
    /// The file with the pages about a lost quorum.
    pub(crate) quorum_pages: QuorumPages,
    /// Whether the host is unused: it is not a member of the cluster, and runs no process. Only an
    /// unused host may be added to the cluster.
    pub(crate) gone: bool,
    /// The newest command version that this host supports. The simulation uses this number to model
    /// older and newer releases of Probity.
    pub(crate) build: u32,
    /// How many disks this host has had.
    disks: u64,
    /// Whether the member's store was found to be damaged. Such a member has to be replaced.
    pub(crate) damaged: bool,
    /// When the host's wall clock was last set.
    pub(crate) clock_set_at: u64,
    /// Messages that the member sends early, before its disk write has finished.
    pub(crate) early: Arc<Mutex<Vec<PeerMessage>>>,
    /// The commands that the member applied in its last step.
    pub(crate) applied: Arc<Mutex<Vec<Applied>>>,
}

impl Member {
    pub(crate) fn new(m: usize, clock: HostClock, plan: &Plan) -> Member {
        Member {
            id: member_id(m, 0),
            disk: Disk::default(),
            clock,
            life: 0,
            node: None,
            paused_until: 0,
            held: VecDeque::new(),
            restart_us: None,
            sync_us: plan.sync_us,
            step_us: STEP_US,
            accepts: true,
            disk_hangs: false,
            reaches_pager: true,
            dials: true,
            is_lost: false,
            stalled: None,
            quorum_pages: QuorumPages::default(),
            gone: m >= plan.members,
            build: plan.first_build(),
            disks: 0,
            damaged: false,
            clock_set_at: 0,
            early: Arc::default(),
            applied: Arc::default(),
        }
    }

    /// Returns the times that the host's clocks show.
    pub(crate) fn host_time(&self, now: u64) -> HostTime {
        HostTime { mono_us: self.clock.mono_us(now), wall_us: self.clock.wall_us(now) }
    }

    /// Returns the record that the member reports about itself.
    pub(crate) fn record(&self, m: usize) -> MemberRecord {
        MemberRecord {
            id: self.id,
            name: format!("c{m}"),
            address: format!("c{m}"),
            max_command_version: self.build,
            ..MemberRecord::default()
        }
    }

    /// Gives the host a new disk. The host becomes a new member with a new id, and the old id is
    /// never used again.
    pub(crate) fn renew(&mut self, m: usize) {
        self.disks += 1;
        self.disk.wipe();
        self.life += 1;
        self.id = member_id(m, self.disks);
        self.damaged = false;
        self.gone = false;
    }
}

/// Returns the member id for host `m` and its disk number `disk`. Each new disk gives a new id.
fn member_id(m: usize, disk: u64) -> u64 {
    1_000 + 37 * (m as u64 + 1) + 10_000 * disk
}

fn config(plan: &Plan, id: u64, build: u32) -> Config {
    Config {
        new_id: id,
        flush_entries: plan.flush_entries,
        flush_ticks: plan.flush_ticks,
        compare_every_us: 2_000_000,
        routine_periods: 3,
        piece_bytes: plan.piece_bytes,
        apply_bytes: plan.apply_bytes,
        changes_bytes_min: plan.changes_bytes_min,
        log_entries_max: plan.log_entries_max,
        compact_bytes_min: 1 << 20,
        slow_persist_us: 20_000,
        slow_ticks: 20,
        command_version: build,
        ..Config::default()
    }
}

fn open(config: Config, disk: &Disk, incarnation: u64) -> Result<Replica, OpenFailure> {
    let files = Medium::open(&mut disk.clone()).map_err(|e| OpenFailure::Other(e.to_string()))?;
    Replica::open_on(config, files, Box::new(disk.clone()), incarnation).map_err(|e| match e {
        OpenError::Version { .. } => OpenFailure::Version,
        OpenError::Removed { .. } => OpenFailure::Removed,
        e => OpenFailure::Other(format!("{e:?}")),
    })
}

/// Locks a mutex. The simulation has only one thread. It still needs mutexes to share data with the
/// replica's callbacks, because those callbacks must be `Send`.
pub(crate) fn lock<T>(shared: &Mutex<T>) -> MutexGuard<'_, T> {
    shared.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Runs `f`. If the store is `damaged`, a panic in `f` does not end the simulation, and the result
/// is `None`.
#[allow(clippy::disallowed_methods, reason = "the simulator is not a server")]
pub(crate) fn guarded<T>(damaged: bool, f: impl FnOnce() -> T) -> Option<T> {
    if damaged { crate::quietly(|| catch_unwind(AssertUnwindSafe(f)).ok()) } else { Some(f()) }
}

impl World {
    pub(crate) fn member_of(&self, id: u64) -> Option<usize> {
        (0..self.members.len()).find(|m| self.members[*m].id == id)
    }

    /// Returns the index of the current leader. A newly elected member counts only after it has
    /// applied its `LeaderStarted` command.
    ///
    /// An old leader may not know yet that it was replaced. So if several members claim to lead,
    /// the one with the highest term is returned.
    pub(crate) fn leader(&self) -> Option<usize> {
        let leads =
            |m: &usize| self.members[*m].node.as_ref().is_some_and(|n| n.leadership.leading);
        (0..self.members.len())
            .filter(leads)
            .max_by_key(|m| self.members[*m].node.as_ref().map_or(0, |n| n.leadership.term))
    }

    /// Starts the process of a member.
    pub(crate) fn start_member(&mut self, m: usize) {
        let founder = |m| MemberRecord { id: member_id(m, 0), ..MemberRecord::default() };
        let members = (0..self.plan.members).map(founder).collect();
        let formation = Formation { cluster_id: "sim".to_owned(), attempt: 1, members };
        let member = &mut self.members[m];
        if member.node.is_some() || member.gone || member.damaged {
            return;
        }
        let config = config(&self.plan, member.id, member.build);
        let first = member.disks == 0 && m < self.plan.members;
        let (disk, incarnation) = (member.disk.clone(), (m as u64 + 1) << 40 | member.life << 8);
        let opened = guarded(disk.is_rotten(), || {
            let mut replica = open(config, &disk, incarnation)?;
            if first {
                replica.form(&formation).map_err(|e| OpenFailure::Other(format!("{e:?}")))?;
            }
            Ok(replica)
        });
        match opened {
            Some(Ok(replica)) => self.run_member(m, replica),
            Some(Err(failure)) => self.member_does_not_start(m, Some(failure)),
            None => self.member_does_not_start(m, None),
        }
    }

    /// Decides what happens to a member whose store cannot be opened. `failure` is `None` if
    /// opening the store panicked.
    fn member_does_not_start(&mut self, m: usize, failure: Option<OpenFailure>) {
        let member = &mut self.members[m];
        if failure.is_some() && member.disk.is_dead() {
            return self.crash_member(m, true);
        }
        if failure.is_some() && member.disk.take_sync_failed() {
            self.counts.add("member ended by a failed sync");
            return self.crash_member(m, true);
        }
        match failure {
            Some(OpenFailure::Version) => {
                self.counts.add("rare: downgrade refused");
                member.build = probity_core::COMMAND_VERSION;
                self.after(100_000, Event::StartMember { m });
            }
            Some(OpenFailure::Removed) => self.retire(m),
            // Before the member takes part in the group, a full disk is an ordinary error, and the
            // member is started again.
            Some(OpenFailure::Other(_)) if member.disk.has_limit() => {
                self.counts.add("member did not start on a full disk");
                self.after(1_000_000, Event::StartMember { m });
            }
            None | Some(OpenFailure::Other(_)) if member.disk.is_rotten() => {
                self.counts.add("bit rot found, member refuses to start");
                self.found_damaged(m);
            }
            Some(OpenFailure::Other(e)) => {
                self.violate("R2", format!("member {m} cannot open its own store: {e}"));
            }
            None => self.violate("R2", format!("member {m} panics over its own store")),
        }
    }

    /// Starts the simulated process of cluster member `m`, and schedules its first events.
    /// `replica` holds the data that the member has loaded from its disk.
    fn run_member(&mut self, m: usize, mut replica: Replica) {
        let member = &mut self.members[m];
        if self.plan.early {
            let early = member.early.clone();
            replica.send_early(move |message| lock(&early).push(message));
        }
        let applied = member.applied.clone();
        replica.watch_applied(move |index, term, data| {
            lock(&applied).push(Applied { index, term, data: data.to_vec() })
        });
        self.checks.started(m, &replica, self.now);
        let now = member.host_time(self.now);
        member.node = Some(Node {
            driver: Driver::new(replica, now),
            clock: ClusterClock::new(now.wall_us, now.mono_us),
            leadership: Leadership::default(),
            ticks: 0,
            waiting: BTreeMap::new(),
            next_ticket: 1,
            inbox: VecDeque::new(),
            joins: false,
            busy_until: self.now,
            step_planned: false,
            election: 10,
            heard: BTreeMap::new(),
            grace_from: now.mono_us,
            left_under_way: false,
            watch: Watch::new(member.quorum_pages.clone()),
            led_at: None,
            deliveries: BTreeSet::new(),
            sending: Sending::default(),
            repeated_at: None,
            sessions: BTreeMap::new(),
            asked: QueryState::default(),
        });
        let life = member.life;
        self.new_election_timeout(m);
        let (tick, duties) = (self.rng.hosts.below(TICK_US), self.rng.hosts.below(200_000));
        self.after(tick, Event::Tick { m, life });
        self.after(duties, Event::Duties { m, life });
        self.schedule_step(m);
    }

    /// Ends the process of a removed member for good.
    pub(crate) fn retire(&mut self, m: usize) {
        if self.members[m].node.is_some() {
            self.end_member(m, false);
        }
        self.members[m].gone = true;
        self.counts.add("removed member stopped");
    }

    pub(crate) fn found_damaged(&mut self, m: usize) {
        if self.members[m].node.is_some() {
            self.end_member(m, false);
        }
        self.members[m].damaged = true;
        self.replace(m);
    }

    /// Crashes member `m`, and schedules its restart. If `power` is true, the host loses power, and
    /// unsynced writes may be lost. Otherwise the process is just killed, and all its writes reach
    /// the disk.
    pub(crate) fn crash_member(&mut self, m: usize, power: bool) {
        self.end_member(m, power);
        let soon = self.members[m]
            .restart_us
            .take()
            .or((self.phase == crate::world::Phase::Heal).then_some(200_000));
        let wait = soon.unwrap_or_else(|| self.rng.hosts.skewed(60_000, 6_000_000));
        self.after(wait, Event::StartMember { m });
    }

    pub(crate) fn end_member(&mut self, m: usize, power: bool) {
        let member = &mut self.members[m];
        member.life += 1;
        member.paused_until = 0;
        member.held.clear();
        lock(&member.early).clear();
        lock(&member.applied).clear();
        if power {
            let (lost, torn) = member.disk.cut_power(&mut self.rng.disks);
            self.counts.add_n("unsynced write lost", lost);
            self.counts.add_n("unsynced write torn", torn);
            self.counts.add("member lost power");
        } else {
            member.disk.kill();
            self.counts.add("member killed");
        }
        // If redb has panicked over a damaged page, it can panic again when it is closed.
        let node = member.node.take();
        guarded(member.disk.is_rotten(), || drop(node));
        let streams: Vec<u64> =
            self.streams.iter().filter(|(_, s)| s.m == m).map(|(id, _)| *id).collect();
        for stream in streams {
            self.break_stream(stream, power);
        }
    }
}

/// Creates a command with only its operation. The driver adds version and time.
pub(crate) fn command(op: Op) -> Box<Command> {
    Box::new(Command { op: Some(op), ..Command::default() })
}
