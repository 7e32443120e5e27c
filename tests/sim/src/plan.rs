//! The plan of one run, drawn from its seed: how many hosts, which faults, and how often. Each run
//! leaves some kinds of faults out, because one fault can hide the effect of another.

use probity_core::{COMMAND_VERSION, LAST_RELEASE_VERSION};

use crate::net::LinkQuality;
use crate::rng::Rng;

const SECOND: u64 = 1_000_000;

/// A kind of fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Fault {
    /// The hosts are split into two sides that cannot reach each other.
    Partition,
    /// Some links lose packets in one direction.
    OneWay,
    /// The leader is cut off.
    IsolateLeader,
    /// A process ends. Its disk keeps everything.
    Kill,
    /// A host loses power. Unsynced writes are lost or torn.
    PowerCut,
    /// A host loses power during a write or a sync.
    CrashInWrite,
    /// The process or the host of a prober ends.
    ProberCrash,
    /// A prober cannot reach any coordinator for a long time. The simulation prefers a prober that
    /// has an active game-day fault.
    ProberAlone,
    /// A member's process is frozen for a while, as by SIGSTOP. Its clocks keep running, and it is
    /// not told about the pause.
    Pause,
    /// A wall clock is set to another time.
    ClockJump,
    /// A monotonic clock runs faster or slower.
    Drift,
    /// Packets are lost, delayed, reordered or duplicated.
    Weather,
    /// The disk of a member is slow.
    SlowDisk,
    /// The targets of the probes are down.
    Outage,
    /// The disk of a member is full.
    DiskFull,
    /// A sync fails.
    SyncError,
    /// Bits on a member's disk change.
    BitRot,
    /// Members join, are replaced and are removed, and leadership is handed over.
    Membership,
    /// Members run newer and older builds, and the cluster's version is raised.
    Upgrade,
    /// A prober loses its disk.
    ProberWiped,
    /// Operators remove silent probers, which later come back.
    ProberRemoved,
    /// A fault in the inventory, the service from which targets are discovered. The inventory
    /// returns a changed list, an empty list or an error.
    Inventory,
    /// A member's host has little processor time, so each step takes long.
    Busy,
    /// A member has no free descriptors, so it accepts no connections.
    NoDescriptors,
    /// The state of one member changes outside the log, as by a bug or by faulty memory.
    StateDamage,
}

const ALL: &[Fault] = &[
    Fault::Partition,
    Fault::OneWay,
    Fault::IsolateLeader,
    Fault::Kill,
    Fault::PowerCut,
    Fault::CrashInWrite,
    Fault::ProberCrash,
    Fault::ProberAlone,
    Fault::Pause,
    Fault::ClockJump,
    Fault::Drift,
    Fault::Weather,
    Fault::SlowDisk,
    Fault::Outage,
    Fault::DiskFull,
    Fault::SyncError,
    Fault::BitRot,
    Fault::Membership,
    Fault::Upgrade,
    Fault::ProberWiped,
    Fault::ProberRemoved,
    Fault::Inventory,
];

/// Faults that exhaust a host's resources. They are not in `ALL`, because a plan chooses them last.
/// Choosing them earlier would use up random numbers, and so change the rest of every seed's plan.
const LIMITS: &[Fault] = &[Fault::Busy, Fault::NoDescriptors];

/// The parameters of one simulation. They are chosen at random from its seed.
#[derive(Debug, Clone)]
pub(crate) struct Plan {
    /// The number of initial voters.
    pub(crate) members: usize,
    /// The number of hosts that may join later.
    pub(crate) spares: usize,
    /// Whether a leader sends entries before it has finished writing them to its own disk.
    pub(crate) early: bool,
    pub(crate) probers: usize,
    pub(crate) clients: usize,
    /// Faults are injected until this time. Until then, the simulation checks only that the rules
    /// hold, and does not require progress.
    pub(crate) chaos_us: u64,
    /// After the end of all faults, the cluster must make progress within this time.
    pub(crate) heal_us: u64,
    pub(crate) faults: Vec<Fault>,
    /// The average time between two faults.
    pub(crate) pace_us: u64,
    pub(crate) weather: LinkQuality,
    pub(crate) flush_entries: u64,
    pub(crate) flush_ticks: u64,
    /// A member saves its state to disk in pieces, one piece per tick. This is the approximate size
    /// of a piece. With a small value, saving the state takes many ticks.
    pub(crate) piece_bytes: usize,
    /// A member applies about this many bytes of committed log entries at a time, and leaves the
    /// rest for later. A small value splits a backlog into many batches.
    pub(crate) apply_bytes: u64,
    /// A size threshold for rewriting a cluster member's whole state on disk. The member normally
    /// appends only the changes. Their size can trigger a rewrite only when it exceeds this
    /// threshold. So a small value causes frequent rewrites.
    pub(crate) changes_bytes_min: u64,
    pub(crate) log_entries_max: u64,
    /// Each member picks its raft election time-out at random. This is the width of the range that
    /// it picks from, in ticks. With a narrow range, members often start elections together, and
    /// none of them wins.
    pub(crate) election_spread: u64,
    /// How often a member crashes right after it has voted, in parts per million.
    pub(crate) crash_after_vote_ppm: u64,
    pub(crate) max_drift_ppm: u64,
    pub(crate) sync_us: u64,
    /// Whether the operator halts all game days at the end of the simulation. Otherwise the
    /// operator waits for them to finish.
    pub(crate) halt_at_the_end: bool,
    /// Whether a route groups, reminds and escalates.
    pub(crate) has_timed_route: bool,
    /// How many reports of a prober share a commit. 1 is the case of reports that fill one alone.
    pub(crate) reports_per_commit: usize,
}

impl Plan {
    pub(crate) fn new(seed: u64) -> Plan {
        let rng = &mut Rng::new(seed, "plan");
        let members = match rng.below(10) {
            0 => 1,
            1 => 5,
            _ => 3,
        };
        let faults: Vec<Fault> = ALL.iter().copied().filter(|_| rng.percent(55)).collect();
        let weather = LinkQuality {
            delay_us: (200, rng.skewed(1_000, 60_000)),
            loss_ppm: if rng.percent(60) { rng.skewed(1_000, 150_000) } else { 0 },
            duplicate_ppm: if rng.percent(50) { rng.skewed(1_000, 100_000) } else { 0 },
            late_ppm: if rng.percent(50) { rng.skewed(1_000, 100_000) } else { 0 },
            late_us: rng.skewed(20_000, 2 * SECOND),
        };
        let spares = if faults.contains(&Fault::Membership) { rng.below(3) as usize } else { 0 };
        // With a short log, a member that lags behind needs a snapshot.
        let log_entries_max =
            if rng.percent(40) { rng.between(8, 40) } else { rng.skewed(16, 2_000) };
        let mut plan = Plan {
            members,
            spares,
            early: rng.percent(80),
            probers: rng.between(1, 4) as usize,
            clients: rng.between(1, 3) as usize,
            chaos_us: if rng.percent(25) { rng.between(40, 60) } else { rng.between(8, 20) }
                * SECOND,
            heal_us: 180 * SECOND,
            faults,
            pace_us: rng.skewed(100_000, 3 * SECOND),
            weather,
            flush_entries: rng.skewed(8, 512),
            flush_ticks: rng.skewed(10, 200),
            log_entries_max,
            election_spread: rng.between(1, 10),
            crash_after_vote_ppm: if rng.percent(70) { rng.skewed(50_000, 500_000) } else { 0 },
            max_drift_ppm: rng.skewed(10, 500),
            sync_us: rng.skewed(50, 4_000),
            halt_at_the_end: rng.percent(30),
            piece_bytes: rng.skewed(200, 512 << 10) as usize,
            changes_bytes_min: rng.skewed(1_000, 8 << 20),
            apply_bytes: rng.skewed(100, 512 << 10),
            has_timed_route: false,
            reports_per_commit: 1,
        };
        plan.faults.extend(LIMITS.iter().filter(|_| rng.percent(40)));
        plan.faults.extend(rng.percent(40).then_some(Fault::StateDamage));
        plan.has_timed_route = rng.percent(50);
        plan
    }

    /// The plan of a bad day, on which only the troubles of its script happen.
    pub(crate) fn without_faults(seed: u64, members: usize) -> Plan {
        Plan {
            members,
            spares: 0,
            probers: 3,
            clients: 1,
            faults: Vec::new(),
            election_spread: 10,
            flush_entries: 512,
            flush_ticks: 200,
            piece_bytes: 512 << 10,
            ..Plan::new(seed)
        }
    }

    /// The usual plan, with enough members for a tunnel.
    pub(crate) fn with_followers(seed: u64) -> Plan {
        let plan = Plan::new(seed);
        Plan { members: plan.members.max(3), ..plan }
    }

    /// The plan for a wide network.
    pub(crate) fn wide(seed: u64) -> Plan {
        Plan {
            early: true,
            sync_us: 300_000,
            log_entries_max: 2_000,
            apply_bytes: 64 << 10,
            reports_per_commit: 256,
            ..Plan::without_faults(seed, 3)
        }
    }

    /// Returns the number of hosts for coordinators.
    pub(crate) fn hosts(&self) -> usize {
        self.members + self.spares
    }

    /// The command version that the members understand at first.
    pub(crate) fn first_build(&self) -> u32 {
        if self.has(Fault::Upgrade) { LAST_RELEASE_VERSION } else { COMMAND_VERSION }
    }

    pub(crate) fn has(&self, fault: Fault) -> bool {
        self.faults.contains(&fault)
    }
}
