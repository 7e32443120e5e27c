//! Reads the evidence about one probe in one step of an exploration.

use probity_proto::v1::*;

use super::consequences;
use crate::checks::{self, assign};
use crate::gameday::faults::senders;
use crate::gameday::measure::{sightings, step_runs};
use crate::gameday::readings;
use crate::pair_key;
use crate::state::State;

pub(super) struct Trial<'a> {
    pub(super) state: &'a State,
    pub(super) day: &'a GameDayRecord,
    pub(super) plan: &'a GameDayPlan,
    /// The index in the plan.
    pub(super) step: usize,
    /// The faults of the step. All of them have been injected.
    pub(super) faults: &'a [FaultRecord],
    pub(super) expected: &'a VerdictExpectation,
    /// How long to wait for missing runs.
    pub(super) patience_us: i64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Recovery {
    Awaited,
    Done,
    /// A run has failed after the limit.
    Stuck,
    /// The limit has long passed, and runs are missing.
    Unseen,
}

/// When the newest bad run of a probe was due, or 0.
pub(super) fn last_bad_us(state: &State, namespace: &str, probe: &str) -> i64 {
    let voter = |a: &AssignmentRecord| state.voters.get(&pair_key(&a.check, &a.prober));
    let voters = assign::of_probe(state, namespace, probe).filter_map(voter);
    voters.map(|voter| voter.last_bad_at_us).max().unwrap_or(0)
}

/// For how long the runs must be good, so that scattered failures do not pass for a recovery.
pub(super) fn recovery_us(expected: &VerdictExpectation) -> i64 {
    expected.within_us as i64 / 2
}

impl Trial<'_> {
    fn checks(&self) -> impl Iterator<Item = &CheckRecord> {
        checks::records_of_probe(self.state, &self.plan.namespace, &self.expected.probe)
    }

    fn ordered_us(&self) -> i64 {
        self.faults.first().map_or(0, |fault| fault.created_at_us)
    }

    fn undone_us(&self) -> i64 {
        self.faults.iter().map(|fault| fault.ended_at_us).max().unwrap_or(0)
    }

    /// The newest bad run since the order of the faults.
    fn last_bad_us(&self) -> Option<i64> {
        let at_us = last_bad_us(self.state, &self.plan.namespace, &self.expected.probe);
        (at_us >= self.ordered_us()).then_some(at_us)
    }

    /// The good and the bad runs during the faults.
    fn counts(&self) -> (u64, u64) {
        let runs = step_runs::of_probe(self.day, &self.expected.probe, self.step..self.step + 1);
        runs.fold((0, 0), |(good, bad), runs| (good + runs.good, bad + runs.bad))
    }

    fn is_reported(&self, until_us: i64) -> bool {
        self.state.now() >= until_us
            && readings::is_reported(
                self.state,
                &self.plan.namespace,
                &self.expected.probe,
                until_us,
            )
    }

    fn was(&self, reading: Reading) -> bool {
        let all = self.day.evidence.iter().flat_map(|evidence| &evidence.sightings);
        let mut recent = all.rev().take_while(|seen| seen.log_time_us > self.ordered_us());
        recent
            .any(|s| s.subject == self.expected.probe && sightings::reading_of(s) == Some(reading))
    }

    /// Until when the runs must be good. The time begins when traffic has met each of the faults.
    fn proof_until_us(&self) -> Option<i64> {
        let seen = self.faults.iter().map(|fault| fault.seen_at_us);
        let last_us = seen.clone().max().filter(|_| seen.min() != Some(0))?;
        Some(last_us.saturating_add_unsigned(self.expected.within_us))
    }

    /// Whether a target is down since a run that was over before the faults were ordered.
    pub(super) fn failed_before(&self) -> bool {
        self.checks().any(|check| {
            let timeout_us = check.spec.as_ref().map_or(0, CheckSpec::longest_us);
            check.verdict() == Verdict::Down
                && (1..self.ordered_us() - timeout_us as i64).contains(&check.failing_since_us)
        })
    }

    pub(super) fn has_answer(&self) -> bool {
        let Some(mut until_us) = self.proof_until_us() else { return false };
        // A probe that has begun to fail gets more time for its verdict.
        if self.last_bad_us().is_some() {
            until_us += recovery_us(self.expected);
        }
        self.was(Reading::Bad) || self.is_reported(until_us)
    }

    pub(super) fn recovery(&self) -> Recovery {
        let Trial { state, plan, expected, .. } = *self;
        let limit_us = self.undone_us().saturating_add_unsigned(expected.recovers_within_us);
        let (good, bad) = self.counts();
        // Failures that were rare during the fault need longer to show that they are over.
        let recovery_us = recovery_us(expected) * if good > bad { 4 } else { 1 };
        let good_until_us = self.last_bad_us().map_or(0, |at_us| at_us + recovery_us);
        if self.last_bad_us() > Some(limit_us) {
            Recovery::Stuck
        } else if readings::probe(state, &plan.namespace, &expected.probe) == Reading::Good
            && self.is_reported(good_until_us.max(self.undone_us()))
        {
            Recovery::Done
        } else if state.now() - limit_us > recovery_us + self.patience_us {
            Recovery::Unseen
        } else {
            Recovery::Awaited
        }
    }

    /// Says why the runs of the step prove nothing, of which this many were bad.
    fn doubt(&self, bad: u64) -> Option<String> {
        let (probe, dependency) = (&self.expected.probe, &self.plan.steps[self.step].dependency);
        let lasted = |fault: &FaultRecord| {
            let end_us = fault.active_at_us + (fault.in_force_us + fault.clock_error_us) as i64;
            self.proof_until_us().is_some_and(|until_us| end_us >= until_us)
        };
        if self.faults.iter().all(|fault| fault.seen_at_us == 0) {
            Some(format!("no traffic to {dependency} met the fault"))
        } else if bad > 0 {
            None
        } else if let Some(doubt) =
            senders::doubt(self.state, self.plan, &[probe], self.faults.iter())
        {
            Some(format!("{dependency}: {doubt}"))
        } else if self.last_bad_us().is_some() {
            Some(format!("{probe} failed only at the edge of the fault on {dependency}"))
        } else if !self.faults.iter().all(lasted) {
            Some(format!("traffic to {dependency} met the fault for too short a time"))
        } else if self.was(Reading::Unknown) {
            Some(format!("{probe} had no data for a part of the fault on {dependency}"))
        } else {
            step_runs::gap(self.state, self.day, probe, self.step..self.step + 1)
        }
    }

    pub(super) fn impact(&self) -> Impact {
        let (probe, namespace) = (&self.expected.probe, &self.plan.namespace);
        let (good, bad) = self.counts();
        let (doubt, recovery) = (self.doubt(bad), self.recovery());
        let fate = match doubt {
            Some(_) => Fate::Unknown,
            None if bad == 0 => Fate::Survives,
            None if self.was(Reading::Bad) => Fate::Down,
            None => Fate::Failing,
        };
        let interval_us = self.checks().next().map_or(0, |check| check.interval_us);
        let back_us = |at_us: i64| (at_us + interval_us as i64 - self.undone_us()).max(0) as u64;
        let step = &self.plan.steps[self.step];
        let runs = step_runs::of_probe(self.day, probe, self.step..self.step + 1);
        let failed = runs.filter(|r| r.bad > 0).map(|r| r.last_bad_us.abs_diff(r.first_bad_us));
        let mut impact = Impact {
            failed_us: failed.max().map_or(0, |span_us| span_us + interval_us),
            step: self.step as u32,
            probe: probe.clone(),
            fate: fate as i32,
            good,
            bad,
            back_us: self.last_bad_us().filter(|_| recovery == Recovery::Done).map(back_us),
            receivers: Vec::new(),
            declared: consequences::is_declared(self.state, namespace, probe, step),
            doubt: doubt.unwrap_or_default(),
            stuck: recovery == Recovery::Stuck,
        };
        impact.receivers = consequences::receivers(self.state, namespace, &impact);
        impact
    }
}
