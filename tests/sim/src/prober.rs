//! Simulates the host of a prober. The host runs the real session code. A small driver imitates the
//! production driver in `prober/src/driver/mod.rs`.

mod faults;
mod runs;

use probity_proto::bugs::{self, Bug};
use probity_proto::v1::coordinator_message::Message as FromCoordinator;
use probity_proto::v1::prober_message::Message as ToCoordinator;
use probity_proto::v1::*;
use probity_session::routing::Symptom;
use probity_session::{Batch, Clock, Config, FaultAction, Session, StoreError, WriteNeed};

use crate::bad_link::Ways;
use crate::clock::HostClock;
use crate::disk::Disk;
use crate::engine::{Engine, Journal, Order};
use crate::fleet::HEARTBEAT_US;
use crate::world::{Event, Phase, World};

/// The longest time between two wake-ups.
const SLEEP_MAX_US: u64 = 500_000;
/// The session hands each slot to the driver this long before the slot is due.
const AHEAD_US: i64 = 20_000;
/// How often the driver checks an active fault.
const FAULT_CHECK_US: u64 = 50_000;
/// How long a write needs to reach the disk.
const WRITE_US: u64 = 20_000;

/// How many times a prober may lose its disk. The cluster remembers only a limited number of spools
/// per prober.
const WIPES_MAX: u32 = 5;

/// If a prober's estimate of the cluster's time jumps ahead by more than this, the simulation
/// allows the prober to skip some slots. After such a jump, several slots of a check can be due at
/// once, and the prober runs only the newest.
const CLOCK_STEP_US: i64 = 100_000;

/// The shortest interval of a probe.
const INTERVAL_MIN_US: u64 = 500_000;

/// The host of a prober.
pub(crate) struct Prober {
    pub(crate) name: String,
    pub(crate) disk: Disk,
    pub(crate) clock: HostClock,
    pub(crate) journal: Journal,
    /// Identifies the host's current process. The number grows each time the process ends.
    pub(crate) life: u64,
    pub(crate) process: Option<Process>,
    /// When the prober's process stopped. `None` while the process runs. Each restart adds the
    /// downtime to the total in `off_us`.
    pub(crate) off_since: Option<u64>,
    pub(crate) off_us: u64,
    pub(crate) starts: u64,
    pub(crate) wiped: u32,
    /// How many slots the simulation allows this prober to skip. The limit grows when the prober's
    /// estimate of the cluster's time jumps ahead, because a jump can pass over slots. Each
    /// increase assumes the worst case.
    pub(crate) skipped_max: u64,
    /// Whether the self-check fails.
    pub(crate) is_sick: bool,
    pub(crate) has_secret: bool,
    /// `None`: the uplink is fast.
    pub(crate) uplink_bytes_per_s: Option<u64>,
}

/// A running prober process.
pub(crate) struct Process {
    pub(crate) session: Session,
    /// The batch that is being written to disk. A crash loses it.
    writing: Option<Batch>,
    clock: Clock,
    /// What the host's clocks showed when this process started, as (wall clock, monotonic clock).
    /// The process computes the current time as this wall time plus the monotonic time that has
    /// passed.
    start: (i64, u64),
    pub(crate) stream: Option<u64>,
    pub(crate) welcomed: bool,
    next_heartbeat: u64,
    pub(crate) engine: Engine,
    /// The number of the newest planned wake-up. Older ones are ignored.
    turn: u64,
    next_member: usize,
    pub(crate) ways: Ways,
    failures: u32,
    /// The newest row that the store knew at the start. `None` after the first acknowledgement.
    stored_sequence: Option<u64>,
    fence: u64,
}

impl Process {
    /// Completes the present write, and starts the next one.
    fn write(&mut self, now_us: i64) -> Result<(), StoreError> {
        if let Some(batch) = self.writing.take() {
            let written = batch.commit()?;
            self.session.on_written(written);
        }
        if self.session.write_need(now_us) != WriteNeed::None {
            self.writing = self.session.take_batch();
        }
        Ok(())
    }
}

impl Prober {
    /// Converts the simulation's time `now` to the time that the prober's process sees. That time
    /// starts from the wall clock when the process starts, and then advances with the monotonic
    /// clock. Returns 0 if the process is not running.
    fn mono_us(&self, now: u64) -> u64 {
        let Some(process) = &self.process else { return 0 };
        let (wall, mono) = process.start;
        wall as u64 + (self.clock.mono_us(now) - mono)
    }

    fn cluster_us(&self, now: u64) -> i64 {
        self.process.as_ref().map_or(0, |p| p.clock.cluster_us(self.mono_us(now)))
    }

    fn lease_clock_us(&self, now: u64) -> u64 {
        if bugs::is_active(Bug::LeaseByWallClock) {
            self.clock.wall_us(now) as u64
        } else {
            self.clock.mono_us(now)
        }
    }
}

impl World {
    pub(crate) fn start_prober(&mut self, p: usize) {
        let prober = &mut self.probers[p];
        if prober.process.is_some() {
            return;
        }
        let wall = prober.clock.wall_us(self.now);
        let config = Config {
            prober: prober.name.clone(),
            new_spool_id: format!("{}-{}", prober.name, prober.life),
            spool_bytes_max: 64 << 20,
            flush_us: 10_000_000,
            unsteady_flush_us: 200_000,
            ahead_us: AHEAD_US,
        };
        let opened = prober
            .disk
            .open()
            .map_err(|e| e.to_string())
            .and_then(|db| Session::open(db, config, wall).map_err(|e| format!("{e:?}")));
        let session = match opened {
            Ok(session) => session,
            Err(_) if prober.disk.is_dead() || prober.disk.take_sync_failed() => {
                return self.crash_prober(p, true);
            }
            Err(e) => {
                return self.violate("R9", format!("prober {p} cannot open its spool: {e}"));
            }
        };
        let mono = prober.clock.mono_us(self.now);
        prober.process = Some(Process {
            stored_sequence: Some(session.acknowledged() + session.spooled().0),
            session,
            writing: None,
            clock: Clock::new(0),
            start: (wall, mono),
            stream: None,
            welcomed: false,
            next_heartbeat: 0,
            engine: Engine::default(),
            turn: 0,
            next_member: p,
            ways: Ways::default(),
            failures: 0,
            fence: 0,
        });
        prober.starts += 1;
        if let Some(since) = prober.off_since.take() {
            prober.off_us += self.now - since;
        }
        // The faults of the previous process ended with it.
        let left = std::mem::take(&mut prober.journal.open);
        if !left.is_empty() {
            self.after_a_fault_was_left(p);
        }
        for id in left {
            self.fault_event(p, &id, FaultState::Undone, "the fault ended with its process");
        }
        self.connect_later(p, None);
        self.prober_turn(p);
    }

    pub(crate) fn crash_prober(&mut self, p: usize, power: bool) {
        let prober = &mut self.probers[p];
        prober.life += 1;
        if power {
            prober.disk.cut_power(&mut self.rng.disks);
            self.counts.add("prober lost power");
        } else {
            prober.disk.kill();
            self.counts.add("prober killed");
        }
        prober.off_since.get_or_insert(self.now);
        let process = prober.process.take();
        if let Some(stream) = process.as_ref().and_then(|p| p.stream) {
            self.break_stream(stream, power);
        }
        drop(process);
        let wait = if self.phase == Phase::Heal {
            200_000
        } else {
            self.rng.hosts.skewed(60_000, 6_000_000)
        };
        self.after(wait, Event::StartProber { p });
    }

    /// Restarts a prober's host with an empty disk.
    pub(crate) fn wipe_prober(&mut self, p: usize) {
        if self.probers[p].wiped >= WIPES_MAX || self.probers[p].process.is_none() {
            return;
        }
        self.crash_prober(p, true);
        let prober = &mut self.probers[p];
        prober.wiped += 1;
        prober.disk.wipe();
        // The journal was on the same disk.
        prober.journal = Journal::default();
        self.counts.add("prober lost its disk");
    }

    /// Makes prober `p` connect to a coordinator after a short delay. `hint` names the coordinator
    /// to try. Without a hint, the prober tries the coordinators in turn.
    pub(crate) fn connect_later(&mut self, p: usize, hint: Option<usize>) {
        let (members, life) = (self.plan.hosts(), self.probers[p].life);
        let Some(process) = &mut self.probers[p].process else { return };
        process.ways.named = hint;
        let m = hint.unwrap_or_else(|| {
            process.next_member += 1;
            process.next_member % members
        });
        let longest = 100_000u64 << process.failures.min(4);
        process.failures += 1;
        let pause = self.rng.hosts.between(longest / 2, longest);
        self.after(pause, Event::Connect { p, life, m });
    }

    pub(crate) fn prober_connected(&mut self, p: usize, stream: u64) {
        let Some(process) = &mut self.probers[p].process else { return };
        process.stream = Some(stream);
        process.welcomed = false;
        process.session.on_connected();
        let hello = ProberHello {
            spool_id: process.session.spool_id().to_owned(),
            desired_revision: process.session.revision(),
            cluster_id: process.session.cluster_id().to_owned(),
            acknowledged: process.session.acknowledged(),
            fence: process.session.fence(),
            name: self.probers[p].name.clone(),
            labels: [("zone".to_owned(), format!("z{}", p % 3))].into(),
            ..ProberHello::default()
        };
        self.tell_member(stream, ToCoordinator::Hello(hello));
    }

    pub(crate) fn prober_loses(&mut self, stream: u64, hint: Option<usize>) {
        let Some(s) = self.streams.remove(&stream) else { return };
        let prober = &mut self.probers[s.p];
        if prober.life != s.prober_life {
            return;
        }
        if let Some(process) = prober.process.as_mut().filter(|p| p.stream == Some(stream)) {
            process.stream = None;
            let was_welcomed = std::mem::take(&mut process.welcomed);
            if was_welcomed && hint.is_none() {
                let symptom =
                    if s.tunnel.is_some() { Symptom::TunnelEnded } else { Symptom::StreamEnded };
                self.search(s.p, s.m, symptom);
            }
            self.connect_later(s.p, hint);
        }
    }

    pub(crate) fn prober_hears(&mut self, stream: u64, message: CoordinatorMessage) {
        let Some((p, life)) = self.streams.get(&stream).map(|s| (s.p, s.prober_life)) else {
            return;
        };
        let now = self.now;
        let prober = &mut self.probers[p];
        if prober.life != life || prober.process.as_ref().is_none_or(|q| q.stream != Some(stream)) {
            return;
        }
        let cluster = prober.cluster_us(now);
        let Some(process) = &mut prober.process else { return };
        match message.message {
            Some(FromCoordinator::Welcome(welcome)) => {
                process.welcomed = true;
                process.failures = 0;
                process.session.set_flush(welcome.flush_us, welcome.unsteady_flush_us);
                process.session.set_sends_unwritten(welcome.takes_unwritten_rows);
                process.next_heartbeat = 0;
                if process.session.on_welcome(&welcome.cluster_id) {
                    self.counts.add("prober joined another cluster");
                    return self.prober_loses(stream, None);
                }
            }
            Some(FromCoordinator::Desired(set)) => {
                let older = set.fence < process.fence;
                process.fence = process.fence.max(set.fence);
                process.session.on_desired(set, cluster);
                let lost = process.session.revision() == 0;
                self.counts.add_n("desired set of an older fence", u64::from(older));
                if lost {
                    // The set is a change to a revision that the prober does not have. A new hello
                    // requests the full set.
                    self.counts.add("full desired set requested");
                    return self.prober_loses(stream, None);
                }
            }
            Some(FromCoordinator::Ack(ack)) => {
                self.checks.acked(&ack);
                if std::mem::take(&mut process.stored_sequence).is_some_and(|s| s < ack.sequence) {
                    self.counts.add("prober continued after rows that it had not written");
                }
                if let Some(old) = process.session.on_ack(&ack) {
                    return self.violate("R9", format!("prober {p} takes its store for {old:?}"));
                }
            }
            Some(FromCoordinator::Heartbeat(reply)) => self.prober_hears_time(p, &reply),
            Some(
                FromCoordinator::AskToVouch(_)
                | FromCoordinator::Trial(_)
                | FromCoordinator::Members(_),
            ) => {}
            Some(FromCoordinator::FaultAck(ack)) => process.session.faults.on_ack(&ack),
            Some(FromCoordinator::NotLeader(not)) => {
                let hint = not.leader_address.strip_prefix('c').and_then(|n| n.parse().ok());
                return self.prober_loses(stream, hint);
            }
            None => {}
        }
        self.prober_turn(p);
    }

    fn prober_hears_time(&mut self, p: usize, reply: &HeartbeatReply) {
        let prober = &mut self.probers[p];
        let received = prober.mono_us(self.now);
        let Some(process) = &mut prober.process else { return };
        let before = process.clock.cluster_us(received);
        let step_us = process.clock.on_sample(reply.echo_us, received, reply.cluster_time_us);
        let cluster = process.clock.cluster_us(received);
        if step_us.is_some_and(|step_us| process.session.on_clock_step(step_us, cluster)) {
            self.counts.add("prober went back to the cluster's time");
            self.checks.rows.went_back(p);
        }
        // The cluster time can jump ahead after a change of leader. Slots that all become
        // due at once are skipped.
        let step = process.clock.cluster_us(received) - before;
        if step > CLOCK_STEP_US {
            let of_each = 1 + step as u64 / INTERVAL_MIN_US;
            prober.skipped_max += of_each * process.session.assignments() as u64;
            self.counts.add("prober's clock stepped forward");
        }
        process.session.faults.set_clock_error(process.clock.error_us());
        process.session.on_heartbeat(reply, cluster);
    }

    /// Checks the result of a write to the prober's store. If the store has failed, the prober
    /// stops. Returns whether the prober may continue.
    fn prober_stored(&mut self, p: usize, done: Result<(), StoreError>) -> bool {
        if self.probers[p].disk.is_dead() {
            self.counts.add("prober died in a write or sync");
            self.crash_prober(p, true);
            return false;
        }
        if done.is_err() && self.probers[p].disk.take_sync_failed() {
            self.counts.add("prober stopped by a failed sync");
            self.crash_prober(p, true);
            return false;
        }
        if let Err(e) = done {
            self.violate("R9", format!("prober {p} stopped although its disk works: {e:?}"));
            return false;
        }
        true
    }

    /// Lets prober `p` do all its pending work, such as starting runs and sending reports. Then
    /// schedules its next wake-up.
    fn prober_turn(&mut self, p: usize) {
        let now = self.now;
        let cluster = self.probers[p].cluster_us(now);
        let Some(process) = &mut self.probers[p].process else { return };
        for slot in process.session.due(cluster) {
            self.schedule_run(p, slot, cluster);
        }
        let Some(process) = &mut self.probers[p].process else { return };
        process.session.close_rows(cluster);
        process.session.save_faults();
        let stored = process.write(cluster);
        if !self.prober_stored(p, stored) {
            return;
        }
        self.end_leases(p);
        self.apply_fault_actions(p);
        self.report(p);
        self.heartbeat(p);
        self.plan_wake(p);
    }

    fn report(&mut self, p: usize) {
        let mono = self.probers[p].mono_us(self.now);
        if let Some(process) = &mut self.probers[p].process
            && let Some(stream) = process.stream
            && process.session.tend_stream(mono)
        {
            self.counts.add("prober left a coordinator that acknowledged nothing");
            process.next_member = self.streams.get(&stream).map_or(0, |s| s.m);
            return self.prober_loses(stream, None);
        }
        loop {
            let Some(process) = &mut self.probers[p].process else { return };
            let Some(stream) = process.stream.filter(|_| process.welcomed) else { return };
            let faults: Vec<FaultReport> =
                std::iter::from_fn(|| process.session.next_fault_report()).collect();
            let rows = process.session.rows_to_send();
            if faults.is_empty() && rows.is_empty() {
                return;
            }
            for report in faults {
                self.tell_member(stream, ToCoordinator::Fault(report));
            }
            if !rows.is_empty() {
                self.checks.sent(&rows);
                self.tell_member(stream, ToCoordinator::Rows(ReportRows { rows }));
            }
        }
    }

    fn heartbeat(&mut self, p: usize) {
        let mono = self.probers[p].mono_us(self.now);
        let Some(process) = &mut self.probers[p].process else { return };
        let Some(stream) =
            process.stream.filter(|_| process.welcomed && mono >= process.next_heartbeat)
        else {
            return;
        };
        process.next_heartbeat = mono + HEARTBEAT_US;
        let heartbeat = Heartbeat {
            sent_us: mono,
            desired_revision: process.session.revision(),
            sick: self.probers[p].is_sick,
            ..Heartbeat::default()
        };
        self.tell_member(stream, ToCoordinator::Heartbeat(heartbeat));
    }

    fn plan_wake(&mut self, p: usize) {
        let (cluster, life) = (self.probers[p].cluster_us(self.now), self.probers[p].life);
        let Some(process) = &mut self.probers[p].process else { return };
        let wait = process
            .session
            .next_wakeup()
            .map_or(SLEEP_MAX_US, |at| (at - cluster).max(0) as u64 + 1);
        let longest = if process.engine.disturbs() { FAULT_CHECK_US } else { SLEEP_MAX_US };
        let longest = if process.writing.is_some() { WRITE_US } else { longest };
        process.turn += 1;
        let turn = process.turn;
        self.after(wait.min(longest), Event::Wake { p, life, turn });
    }

    pub(crate) fn prober_wake(&mut self, p: usize, life: u64, turn: u64) {
        let current = self.probers[p].process.as_ref().is_some_and(|q| q.turn == turn);
        if self.probers[p].life == life && current {
            self.prober_turn(p);
        }
    }
}
