//! Draws the histories that each have one kind of situation, for one probe.
//!
//! The seed's number chooses the variant, so that three consecutive seeds have them all.

use std::ops::Range;

use probity_proto::times::{MINUTE_US, SECOND_US};
use rand::RngExt;
use rand::seq::IndexedRandom;

use super::{ALL, Act, Author, Errors, Failure, Probe, SITES, Situation, Story, WARM_UP_US};

const PROBE: usize = 0;

fn total(time: Range<i64>) -> Failure {
    Failure { probe: PROBE, targets: ALL, zones: ALL, time, errors: Errors::All }
}

impl Author {
    pub(super) fn add_situation(&mut self, situation: Situation) {
        let interval_us = [10, 30, 60].choose(&mut self.rng).unwrap_or(&30) * SECOND_US;
        let probe = Probe { name: SITES[PROBE], interval_us, targets: 1, ..Probe::default() };
        self.history.probes.push(probe);
        self.plan(0, Act::Add { probe: PROBE });
        let from_us = self.time(WARM_UP_US..2 * WARM_UP_US);
        let variant = (self.history.seed % 3) as usize;
        match situation {
            Situation::Stories => unreachable!("stories have several probes"),
            Situation::SlowRuns => self.add_slow_runs(from_us, variant),
            Situation::Pause => self.add_pause(from_us, variant),
            Situation::FailureInWindow => self.add_failure_in_window(from_us, variant),
            Situation::WindowInOutage => self.add_window_in_outage(from_us, variant),
            Situation::Rename => self.add_rename(from_us, variant),
            Situation::DeadProber => self.add_dead_prober(from_us, variant),
            Situation::Restart => self.add_restart(from_us, variant),
            Situation::ClosedOutage => {
                let story = [Story::Total, Story::Recurring, Story::ScatteredThenTotal][variant];
                let until_us = self.add_story(story, PROBE, from_us);
                self.add(total(until_us..until_us + 5 * MINUTE_US));
            }
        }
    }

    fn plan(&mut self, at_us: i64, act: Act) {
        self.history.acts.push((at_us, act));
    }

    /// A time by which a failure has paged.
    fn paged_us(&mut self, from_us: i64) -> i64 {
        from_us + MINUTE_US + self.runs(PROBE, 4..7)
    }

    /// A time that is longer than any result stays recent.
    fn gap_us(&mut self) -> i64 {
        MINUTE_US + self.runs(PROBE, 4..7)
    }

    /// All zones are slow, or one is, or all are slow and then fail.
    fn add_slow_runs(&mut self, from_us: i64, variant: usize) {
        self.history.probes[PROBE].has_slow_alert = true;
        let until_us = from_us + self.time(7 * MINUTE_US..11 * MINUTE_US);
        let zones = if variant == 1 { 1 } else { ALL };
        self.add(Failure { zones, errors: Errors::Slow, ..total(from_us..until_us) });
        self.plan(until_us - SECOND_US, Act::Browse);
        if variant == 2 {
            let repaired_us = self.paged_us(until_us);
            self.add(total(until_us..repaired_us));
        }
    }

    /// The outage ends in the pause, or outlasts it, or begins in it.
    fn add_pause(&mut self, from_us: i64, variant: usize) {
        let start_us = self.paged_us(from_us);
        let length_us = self.gap_us();
        let (middle_us, end_us) = (start_us + length_us / 2, start_us + length_us);
        let later_us = self.paged_us(end_us);
        let times = [from_us..middle_us, from_us..later_us, middle_us..later_us];
        self.add(total(times[variant].clone()));
        self.plan(start_us, Act::Pause { probe: PROBE, length_us });
        self.plan(end_us - SECOND_US, Act::Browse);
        self.visit_after_gap(end_us);
    }

    /// Users look before the second run after a gap.
    fn visit_after_gap(&mut self, end_us: i64) {
        let at_us = end_us + SECOND_US + self.runs(PROBE, 0..2);
        self.plan(at_us, Act::Browse);
    }

    /// The failure ends in its window, or outlasts it. In one variant, an outage follows later.
    fn add_failure_in_window(&mut self, start_us: i64, variant: usize) {
        let from_us = start_us + self.runs(PROBE, 1..3);
        let inside_us = self.paged_us(from_us);
        let end_us = inside_us + self.runs(PROBE, 3..6);
        let until_us = if variant == 1 { self.paged_us(end_us) } else { inside_us };
        self.add(total(from_us..until_us));
        self.plan(start_us, Act::StartWindow { probe: PROBE, length_us: end_us - start_us });
        self.plan(inside_us - SECOND_US, Act::Browse);
        if variant == 2 {
            let next_us = end_us + self.gap_us();
            let repaired_us = self.paged_us(next_us);
            self.add(total(next_us..repaired_us));
        }
    }

    /// The outage ends in the window, or outlasts it, or is that of one zone.
    fn add_window_in_outage(&mut self, from_us: i64, variant: usize) {
        let start_us = self.paged_us(from_us);
        let inside_us = start_us + self.gap_us();
        let end_us = inside_us + self.runs(PROBE, 3..6);
        let until_us = if variant == 1 { self.paged_us(end_us) } else { inside_us };
        self.add(Failure { zones: if variant == 2 { 1 } else { ALL }, ..total(from_us..until_us) });
        self.plan(start_us, Act::StartWindow { probe: PROBE, length_us: end_us - start_us });
        self.plan(inside_us - SECOND_US, Act::Browse);
    }

    /// The rename comes during the outage, or its recovery, or after its incident.
    fn add_rename(&mut self, from_us: i64, variant: usize) {
        self.history.probes[PROBE].has_slo = self.rng.random_bool(0.5);
        self.history.probes[PROBE].targets = self.rng.random_range(1..=2);
        let paged_us = self.paged_us(from_us);
        let until_us = paged_us + self.gap_us();
        self.add(total(from_us..until_us));
        let recovery_us = until_us + self.runs(PROBE, 1..4);
        let at_us = [paged_us, recovery_us, until_us + 12 * MINUTE_US][variant];
        self.plan(at_us, Act::Rename { probe: PROBE });
        self.visit_after_gap(at_us);
    }

    /// The prober of the only failing zone dies, or that of one among all. In the last variant, it
    /// returns after the repair.
    fn add_dead_prober(&mut self, from_us: i64, variant: usize) {
        let prober = self.rng.random_range(0..self.history.probers.len());
        let zones = if variant == 1 { ALL } else { 1 << self.history.probers[prober] };
        let death_us = self.paged_us(from_us);
        let until_us = death_us + self.gap_us();
        self.add(Failure { zones, ..total(from_us..until_us) });
        self.plan(death_us, Act::StopProber { prober });
        self.plan(until_us - SECOND_US, Act::Browse);
        if variant == 2 {
            let return_us = until_us + self.gap_us();
            self.plan(return_us, Act::StartProber { prober });
            self.visit_after_gap(return_us);
        }
    }

    /// All processes stop, and the outage ends meanwhile or goes on. In the last variant, only the
    /// coordinator stops, and the probers report the repair late.
    fn add_restart(&mut self, from_us: i64, variant: usize) {
        let stop_us = self.paged_us(from_us);
        let start_us = stop_us + self.gap_us();
        let until_us =
            if variant == 1 { self.paged_us(start_us) } else { stop_us.midpoint(start_us) };
        self.add(total(from_us..until_us));
        self.plan(start_us, Act::StartCoordinator);
        for prober in (0..self.history.probers.len()).filter(|_| variant != 2) {
            self.plan(stop_us, Act::StopProber { prober });
            self.plan(start_us, Act::StartProber { prober });
        }
        self.plan(stop_us, Act::StopCoordinator);
        self.visit_after_gap(start_us);
    }
}
