//! The runs of a simulated prober: the world decides each result, and how long the run takes.

use probity_proto::v1::*;
use probity_session::{RunDone, SlotStart};

use crate::world::{Event, World};

impl World {
    /// The session hands out a slot early. Its run meets the world as it is at the due time.
    pub(super) fn schedule_run(&mut self, p: usize, slot: SlotStart, cluster: i64) {
        let life = self.probers[p].life;
        if let Some(broken) = self.checks.rows.started((p, life), slot.assignment, slot.n) {
            return self.violate("R1", broken);
        }
        if self.probers[p].process.as_ref().is_some_and(|process| !process.engine.disturbs()) {
            self.checks.truth.undisturbed.insert((slot.assignment, slot.n));
        }
        let at_us = slot.due_us.max(cluster);
        let starts = Event::RunStarts { p, life, slot: Box::new(slot), at_us };
        self.after((at_us - cluster) as u64, starts);
    }

    pub(crate) fn start_run(&mut self, p: usize, life: u64, slot: &SlotStart, at_us: i64) {
        let prober = &self.probers[p];
        if prober.life != life {
            return;
        }
        let disturbed = prober.process.as_ref().is_some_and(|q| q.engine.disturbs());
        if self.checks.truth.undisturbed.remove(&(slot.assignment, slot.n)) && disturbed {
            self.counts.add("rare: a fault begins just before a run is due");
        }
        let (reason, took) = match (self.targets_up, disturbed) {
            _ if prober.is_sick => (Reason::ProberSick, 500),
            _ if !prober.has_secret => (Reason::SecretMissing, 500),
            (_, true) => (Reason::ConnectionReset, self.rng.probes.skewed(500, 20_000)),
            (true, false) => (Reason::Good, self.rng.probes.skewed(500, 80_000)),
            (false, false) if self.rng.probes.percent(50) => (Reason::ConnectTimeout, 1_000_000),
            (false, false) => (Reason::ConnectRefused, self.rng.probes.skewed(200, 5_000)),
        };
        self.checks.truth.run_starts(slot, reason, crate::clock::EPOCH_US + self.now as i64);
        let run = RunDone { reason, started_at_us: at_us, duration_us: took, ..RunDone::default() };
        self.after(
            took,
            Event::Ran { p, life, assignment: slot.assignment, n: slot.n, run: Box::new(run) },
        );
    }

    pub(crate) fn prober_ran(
        &mut self,
        p: usize,
        life: u64,
        assignment: u64,
        n: u64,
        run: RunDone,
    ) {
        if self.probers[p].life != life {
            return;
        }
        let cluster = self.probers[p].cluster_us(self.now);
        self.counts.add("probe runs");
        self.checks.rows.ran(assignment, n);
        let Some(process) = &mut self.probers[p].process else { return };
        process.session.on_run_done(assignment, n, run, cluster);
        self.prober_turn(p);
    }
}
