//! Connects prober sessions to the core over a network that loses, repeats and reorders messages.
//! Every planned slot must be accounted for (R1). It must count only once, with the outcome that
//! the prober reported (R2).
//!
//! A separate model computes the expected counts, and shares no code with the core. The model takes
//! the planned slots from the assignments. It takes the outcomes from the rows, but ignores any row
//! that arrives out of sequence.

mod disk;
mod expected;
mod restores;

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};

use disk::Disk;
use expected::{Ledger, planned};
use probity_core::desired::{desired_since, is_news};
use probity_core::{account, assign, rows};
use probity_proto::v1::command::Op;
use probity_proto::v1::*;
use probity_session::{Config, RunDone, Session, WriteNeed};
use proptest::prelude::*;

use crate::common::*;

const PROBERS: [&str; 4] = ["p0", "p1", "p2", "p3"];
const PROBES: [&str; 3] = ["web", "db", "mail"];
/// Small enough that the spool drops rows now and then.
const SPOOL_BYTES: u64 = 3_000;
const STEP_US: i64 = 200_000;

#[derive(Debug, Clone)]
enum Step {
    Pass {
        ms: i64,
    },
    /// Creates a probe or changes its interval.
    Put {
        probe: usize,
        interval: usize,
    },
    Delete {
        probe: usize,
    },
    /// Cuts the stream. Rows that are already on their way can still arrive late.
    Cut {
        prober: usize,
    },
    Connect {
        prober: usize,
    },
    /// Kills the prober's process (kill -9). The next `Connect` step starts it again.
    Crash {
        prober: usize,
    },
    /// Kills the process and deletes its disk.
    Wipe {
        prober: usize,
    },
    /// Copies the disk of a host, as a backup does.
    Copy {
        prober: usize,
    },
    /// Kills the prober's process, and restores its disk from the backup that the last `Step::Copy`
    /// made.
    Restore {
        prober: usize,
    },
    /// Duplicates a message that is on its way from a prober to the coordinator.
    Repeat {
        pick: usize,
    },
    /// Swaps two messages in the queue to the coordinator: the first message, and the message at
    /// index `pick` (modulo the queue's length).
    Swap {
        pick: usize,
    },
    /// Drops a message that is on its way from a prober to the coordinator, and cuts that prober's
    /// connection.
    Lose {
        pick: usize,
    },
    /// Makes a prober miss the pending changes to its desired set. The coordinator acts as if it
    /// had already sent them.
    Deafen {
        prober: usize,
    },
    NewLeader,
    Leave {
        prober: usize,
    },
}

fn step() -> impl Strategy<Value = Step> {
    let prober = 0..PROBERS.len();
    let probe = 0..PROBES.len();
    prop_oneof![
        12 => (1..8_000i64).prop_map(|ms| Step::Pass { ms }),
        1 => (30_000..90_000i64).prop_map(|ms| Step::Pass { ms }),
        3 => (probe.clone(), 0..3usize).prop_map(|(probe, interval)| Step::Put { probe, interval }),
        1 => probe.prop_map(|probe| Step::Delete { probe }),
        3 => prober.clone().prop_map(|prober| Step::Cut { prober }),
        5 => prober.clone().prop_map(|prober| Step::Connect { prober }),
        2 => prober.clone().prop_map(|prober| Step::Crash { prober }),
        1 => prober.clone().prop_map(|prober| Step::Wipe { prober }),
        2 => prober.clone().prop_map(|prober| Step::Copy { prober }),
        2 => prober.clone().prop_map(|prober| Step::Restore { prober }),
        2 => any::<usize>().prop_map(|pick| Step::Repeat { pick }),
        2 => any::<usize>().prop_map(|pick| Step::Swap { pick }),
        2 => any::<usize>().prop_map(|pick| Step::Lose { pick }),
        1 => prober.clone().prop_map(|prober| Step::Deafen { prober }),
        1 => Just(Step::NewLeader),
        1 => prober.prop_map(|prober| Step::Leave { prober }),
    ]
}

/// The host of a prober.
#[derive(Default)]
struct Host {
    disk: Disk,
    copy: Vec<u8>,
    session: Option<Session>,
    /// How many prober processes have started on the host. Each process uses this number in its
    /// spool id, if it starts a new spool.
    starts: u32,
    connected: bool,
    cut_at: i64,
    /// The newest revision that the coordinator sent on this stream.
    sent_revision: u64,
    down: VecDeque<DesiredSet>,
    /// Running probes: (end time, assignment, slot).
    running: Vec<(i64, u64, u64)>,
}

struct Net {
    world: World,
    hosts: Vec<Host>,
    /// The batches of rows that are in flight to the coordinator. They can arrive in any order.
    up: VecDeque<Vec<ReportRow>>,
    ledger: Ledger,
}

impl Net {
    fn new() -> Net {
        let mut net = Net {
            world: World::new(),
            hosts: Vec::new(),
            up: VecDeque::new(),
            ledger: Ledger::default(),
        };
        net.hosts.resize_with(PROBERS.len(), Host::default);
        for prober in 0..PROBERS.len() {
            net.connect(prober);
        }
        net
    }

    fn open(&mut self, prober: usize) {
        let (now, host) = (self.world.time_us, &mut self.hosts[prober]);
        host.starts += 1;
        let config = Config {
            prober: PROBERS[prober].to_owned(),
            new_spool_id: format!("{}-{}", PROBERS[prober], host.starts),
            spool_bytes_max: SPOOL_BYTES,
            flush_us: 3_000_000,
            unsteady_flush_us: 200_000,
            ahead_us: 0,
        };
        let db = redb::Database::builder().create_with_backend(host.disk.clone()).expect("opens");
        host.session = Some(Session::open(db, config, now).expect("opens"));
    }

    fn connect(&mut self, prober: usize) {
        if self.hosts[prober].connected {
            return;
        }
        if self.hosts[prober].session.is_none() {
            self.open(prober);
        }
        let name = PROBERS[prober].to_owned();
        let Some(session) = &mut self.hosts[prober].session else { return };
        let labels = [("zone".to_owned(), "z".to_owned())].into();
        let hello = ProberHello {
            name: name.clone(),
            labels,
            spool_id: session.spool_id().to_owned(),
            desired_revision: session.revision(),
            ..ProberHello::default()
        };
        let follows = if session.cluster_id() == "c1" { session.revision() } else { 0 };
        session.on_connected();
        session.on_welcome("c1");
        // One prober talks to the coordinators as to those of an earlier release.
        session.set_sends_unwritten(prober != 0);
        let spool_id = session.spool_id().to_owned();
        self.world.apply(Op::FleetChange(FleetChange {
            joined: vec![ProberJoined { hello: Some(hello) }],
            ..FleetChange::default()
        }));
        let position = rows::position(&self.world.state, &name, &spool_id);
        let host = &mut self.hosts[prober];
        (host.connected, host.sent_revision) = (true, follows);
        host.down.clear();
        let old_copy = host.session.as_mut().and_then(|session| session.on_ack(&position));
        if old_copy.is_some() {
            self.cut(prober);
            self.connect(prober);
        }
    }

    fn cut(&mut self, prober: usize) {
        let host = &mut self.hosts[prober];
        if host.connected {
            (host.connected, host.cut_at) = (false, self.world.time_us);
            host.down.clear();
        }
    }

    fn crash(&mut self, prober: usize) {
        self.cut(prober);
        // A coordinator answers a hello after the rows of earlier streams are committed or lost.
        self.up.retain(|rows| rows[0].prober != PROBERS[prober]);
        let host = &mut self.hosts[prober];
        host.session = None;
        host.running.clear();
    }

    /// Lets a host do everything that is due.
    fn run_host(&mut self, prober: usize) {
        let now = self.world.time_us;
        let Host { session: Some(session), connected, sent_revision, down, running, .. } =
            &mut self.hosts[prober]
        else {
            return;
        };
        if *connected {
            if is_news(&self.world.state, PROBERS[prober], *sent_revision) {
                let set = desired_since(&self.world.state, PROBERS[prober], *sent_revision, 0);
                *sent_revision = set.revision;
                down.push_back(set);
            }
            for set in down.drain(..) {
                session.on_desired(set, now);
            }
        }
        for start in session.due(now) {
            // Some runs take long, and the rows of later slots wait for them.
            let takes =
                if pseudo_random(start.n, prober, 1).is_multiple_of(13) { 2_500_000 } else { 0 };
            running.push((now + takes, start.assignment, start.n));
        }
        for (_, assignment, n) in running.extract_if(.., |(ends, ..)| *ends <= now) {
            let reason = if pseudo_random(n, prober, assignment).is_multiple_of(4) {
                Reason::ConnectRefused
            } else {
                Reason::Good
            };
            session.on_run_done(
                assignment,
                n,
                RunDone { reason, started_at_us: now, duration_us: 1_000, ..RunDone::default() },
                now,
            );
        }
        session.close_rows(now);
        // The disk is slower than the rest. A crash loses writes that are not committed yet.
        let is_needed = session.write_need(now) != WriteNeed::None;
        if is_needed && !pseudo_random(now as u64, prober, 7).is_multiple_of(3) {
            session.commit().expect("stored");
        }
        if !*connected {
            return;
        }
        let rows = session.rows_to_send();
        let lost = session.revision() == 0;
        if !rows.is_empty() {
            self.up.push_back(rows);
        }
        if lost {
            self.cut(prober);
        }
    }

    /// Delivers one message from a prober to the coordinator, which commits the rows in it. The
    /// prober gets the acknowledgement only if it is connected.
    fn deliver(&mut self, rows: Vec<ReportRow>) {
        let prober = rows[0].prober.clone();
        for row in rows {
            let present = self
                .world
                .state
                .assignments
                .get(&probity_core::number_key(row.assignment))
                .cloned();
            self.ledger.count_row(&row, present.as_ref());
            self.world.rows(vec![row]);
        }
        let known = self.world.state.probers.get(&prober).expect("joined");
        let ack = RowsAck { spool_id: known.spool_id.clone(), sequence: known.last_sequence };
        assert_eq!(self.ledger.spools[&prober].1, ack.sequence, "the acknowledged sequence number");
        let host = &mut self.hosts[PROBERS.iter().position(|p| *p == prober).expect("known")];
        if let Some(session) = host.session.as_mut().filter(|_| host.connected) {
            session.on_ack(&ack);
        }
    }

    fn pass(&mut self, us: i64) {
        let end = self.world.time_us + us;
        while self.world.time_us < end {
            self.world.pass(STEP_US.min(end - self.world.time_us));
            for (prober, name) in PROBERS.iter().enumerate() {
                self.run_host(prober);
                let host = &self.hosts[prober];
                let alive = self.world.state.probers.get(name).is_some_and(|p| p.alive);
                if alive && !host.connected && self.world.time_us - host.cut_at > 3 * S {
                    self.world.leave(&[name]);
                }
            }
            // Messages are delayed: one arrives now and then.
            if pseudo_random(self.world.time_us as u64, 0, 0).is_multiple_of(2)
                && let Some(rows) = self.up.pop_front()
            {
                self.deliver(rows);
            }
        }
    }

    fn step(&mut self, step: &Step) {
        let pick = |at: usize, of: usize| at.checked_rem(of).filter(|_| of > 1);
        match *step {
            Step::Pass { ms } => self.pass(ms * 1_000),
            Step::Put { probe: which, interval } => {
                drop(self.world.put(vec![probe(PROBES[which], [S, 700_000, 5 * S][interval])]))
            }
            Step::Delete { probe } => drop(self.world.delete("Probe", PROBES[probe])),
            Step::Cut { prober } => self.cut(prober),
            Step::Connect { prober } => self.connect(prober),
            Step::Crash { prober } => self.crash(prober),
            Step::Wipe { prober } => {
                self.crash(prober);
                // The core remembers only a limited number of old spool ids, so a host has at most
                // eight spools.
                if self.hosts[prober].starts < 8 {
                    self.hosts[prober].disk = Disk::default();
                }
            }
            Step::Copy { prober } => {
                let host = &mut self.hosts[prober];
                host.copy = host.disk.0.lock().expect("one thread").clone();
            }
            Step::Restore { prober } => {
                self.crash(prober);
                let host = &mut self.hosts[prober];
                if host.starts < 8 {
                    host.disk = Disk(Arc::new(Mutex::new(host.copy.clone())));
                }
            }
            Step::Repeat { pick: at } => pick(at, self.up.len())
                .into_iter()
                .for_each(|at| self.up.push_back(self.up[at].clone())),
            Step::Swap { pick: at } => {
                pick(at, self.up.len()).into_iter().for_each(|at| self.up.swap(at, 0))
            }
            // A stream loses messages only when it is cut.
            Step::Lose { pick: at } => {
                if let Some(rows) = pick(at, self.up.len()).and_then(|at| self.up.remove(at)) {
                    let prober = PROBERS.iter().position(|p| *p == rows[0].prober).expect("known");
                    self.cut(prober);
                }
            }
            Step::Deafen { prober } => {
                self.hosts[prober].sent_revision = self.world.state.meta().desired_revision.max(1)
            }
            Step::NewLeader => {
                self.world.apply(Op::LeaderStarted(LeaderStarted {
                    member: 1,
                    term: 2,
                    command_version: 0,
                }));
                (0..PROBERS.len()).for_each(|p| self.cut(p));
            }
            Step::Leave { prober } => self.world.leave(&[PROBERS[prober]]),
        }
    }

    /// Repairs everything, and waits until all messages have arrived.
    fn heal(&mut self) {
        for prober in 0..PROBERS.len() {
            self.cut(prober);
            self.connect(prober);
        }
        self.pass(40 * S);
        while let Some(rows) = self.up.pop_front() {
            self.deliver(rows);
        }
        // Lost or reordered rows are sent again on a new stream, now in order.
        for prober in 0..PROBERS.len() {
            self.cut(prober);
            self.connect(prober);
        }
        for _ in 0..100 {
            self.pass(STEP_US);
            while let Some(rows) = self.up.pop_front() {
                self.deliver(rows);
            }
        }
    }
}

/// A pseudo-random number that is always the same for the same arguments.
fn pseudo_random(a: u64, b: usize, c: u64) -> u64 {
    let mut x = a.wrapping_mul(0x9e37_79b9_7f4a_7c15)
        ^ (b as u64).wrapping_mul(0xbf58_476d_1ce4_e5b9)
        ^ c.wrapping_mul(0x94d0_49bb_1331_11eb);
    x ^= x >> 29;
    x = x.wrapping_mul(0xbf58_476d_1ce4_e5b9);
    x ^ x >> 32
}

fn check_history(steps: &[Step]) -> Result<(), TestCaseError> {
    let mut net = Net::new();
    net.world.put(vec![probe("web", S), probe("db", 2 * S)]);
    for step in steps {
        net.step(step);
    }
    net.heal();
    let now = net.world.time_us;
    let (mut view, ledger) = (account::total(&net.world.state, now), &net.ledger);
    prop_assert_eq!(view.planned, planned(&net.world, now), "planned");
    // A prober can fail alone by chance. It is then sick for a while, and its runs do not count.
    let sick = view.missed.get(&(Reason::ProberSick as u32)).copied().unwrap_or(0);
    prop_assert_eq!(
        (view.good + view.bad + sick, view.extra),
        (ledger.good + ledger.bad, ledger.extra),
        "runs, extra"
    );
    prop_assert!(
        view.good <= ledger.good && view.bad <= ledger.bad,
        "{view:?} has more good or bad runs than were reported"
    );
    view.missed.remove(&(Reason::ProberSick as u32));
    let gap_reasons = [Reason::SpoolDropped as u32, Reason::SpoolReplaced as u32];
    let of = |missed: &BTreeMap<u32, u64>, gaps: bool| {
        missed
            .iter()
            .filter(|(r, _)| gap_reasons.contains(r) == gaps)
            .map(|(r, n)| (*r, *n))
            .collect::<Vec<_>>()
    };
    prop_assert_eq!(
        of(&view.missed, false),
        of(&ledger.missed, false),
        "missed slots that the probers reported"
    );
    let reported_dropped: u64 = of(&ledger.missed, true).iter().map(|(_, n)| n).sum();
    prop_assert_eq!(
        of(&view.missed, true).iter().map(|(_, n)| n).sum::<u64>(),
        reported_dropped + ledger.gaps,
        "missed slots that no row covered"
    );
    // Only slots of the last seconds may still be unreported.
    for a in net.world.state.assignments.iter() {
        let lately = now - 12 * S;
        prop_assert!(
            a.next_n >= assign::end_n(a, lately),
            "{} has not reported slots from {} on: {:?}",
            a.prober,
            a.next_n,
            a
        );
    }
    Ok(())
}

#[test]
fn slot_that_is_reported_at_its_due_time_is_planned() -> Result<(), TestCaseError> {
    let pass = |ms| Step::Pass { ms };
    let cut = |prober| Step::Cut { prober };
    let start = [pass(3_927), Step::Put { probe: 1, interval: 0 }, cut(2), pass(5_671), cut(0)];
    let rest = [1_683, 1_048, 4_868, 3_291, 2_928].map(pass);
    check_history(&start.into_iter().chain(rest).collect::<Vec<_>>())
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 40,
        max_shrink_iters: 2_000,
        failure_persistence: None,
        ..ProptestConfig::default()
    })]
    #[test]
    fn every_slot_counts_once_over_a_faulty_network(
        steps in proptest::collection::vec(step(), 1..60)
    ) {
        check_history(&steps)?;
    }
}
