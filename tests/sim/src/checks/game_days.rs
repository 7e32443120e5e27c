//! Checks R15 for game days: each expectation of one that has passed was really met in each step.
//!
//! The judge reads the plan and the times of the faults, but not the report. It compares them with
//! the runs that the probers really made, and with the pages that really arrived.

use std::ops::Range;

use probity_core::State;
use probity_core::alerting::HasSource;
use probity_proto::v1::expectation::Expect;
use probity_proto::v1::*;

use super::Checks;

/// A run can meet a fault although it was due this much earlier.
const LATE_START_US: i64 = 1_000_000;

impl Checks {
    /// Judges the game days that have passed since the last call.
    pub(super) fn false_pass(&mut self, state: &State) -> Option<String> {
        let is_covered = has_page_covered_by_earlier_step(state);
        self.truth
            .counts
            .add_n("rare: only an earlier step's message covers a page", is_covered.into());
        for day in state.game_days.iter().filter(|day| day.result() == GameDayResult::Passed) {
            let Some(plan) = &day.plan else { continue };
            if !self.judged_days.insert(plan.name.clone()) {
                continue;
            }
            self.truth.counts.add("statement judged: a game day passed");
            for step in &plan.steps {
                let faults = || step.faults.iter().filter_map(|f| state.faults.get(&f.fault_id));
                if faults().filter(|f| f.state() == FaultState::Undone).count() < step.faults.len()
                {
                    return Some(format!("{} passed without its step {}", plan.name, step.name));
                }
                let fault = faults().map(|f| f.active_at_us).min()?
                    ..faults().map(|f| f.ended_at_us).max()?;
                let first_undo_us = faults().map(|f| f.ended_at_us).min()?;
                let (early, _) = self.truth.count_runs("steady", first_undo_us..fault.end);
                self.truth.counts.add_n("rare: a run is good before the last undo", early as u64);
                let mut own =
                    plan.expect.iter().filter(|e| e.step.is_empty() || e.step == step.name);
                if let Some(why) =
                    own.find_map(|e| self.unmet(state, day, &fault, first_undo_us, e))
                {
                    return Some(format!(
                        "{} passed, but in {} {why}: {day:?}",
                        plan.name, step.name
                    ));
                }
            }
        }
        None
    }

    fn unmet(
        &self,
        state: &State,
        day: &GameDayRecord,
        fault: &Range<i64>,
        first_undo_us: i64,
        expectation: &Expectation,
    ) -> Option<&'static str> {
        let after = |from: i64, within_us: u64| from - LATE_START_US..from + within_us as i64;
        let (good, bad) = self.truth.count_runs("steady", fault.clone());
        let is_spared = expectation.step.is_empty() && good > 0 && bad == 0;
        match expectation.expect.as_ref()? {
            Expect::Verdict(e) if e.within_us == 0 => (good == 0).then_some("no run was good"),
            Expect::Alert(e) if e.never => {
                let has_fired = episodes(state, &e.alert).any(|episode| {
                    // The record of an outage that was reported late has the time of that report.
                    let late = episode.outage.filter(|_| episode.reported_late);
                    let end_us = late.map_or(episode.resolved_at_us, |runs| runs.last_us);
                    episode.fired_at_us <= day.ended_at_us && (end_us == 0 || end_us > fault.start)
                });
                (has_fired || good + bad == 0).then_some("the alert fired, or had no run")
            }
            Expect::Verdict(_) | Expect::Alert(_) if is_spared => None,
            Expect::Verdict(e) => {
                let (_, failed) = self.truth.count_runs(&e.probe, after(fault.start, e.within_us));
                // The good runs of the prober that undid its fault first can change the verdict.
                let recovery =
                    first_undo_us - LATE_START_US..after(fault.end, e.recovers_within_us).end;
                let (recovered, _) = self.truth.count_runs(&e.probe, recovery);
                // The probe needs two runs in a row for each verdict.
                (failed < 2 || recovered < 2).then_some("the runs did not fail or recover in time")
            }
            Expect::Alert(e) => {
                let in_time = fault.start..=fault.start + e.fires_within_us as i64;
                let was_heard = |episode: &EpisodeRecord| {
                    let mut heard = self.delivered.iter();
                    in_time.contains(&episode.fired_at_us)
                        && heard.any(|((id, _), said)| *id == episode.id && said.contains(&false))
                };
                (!episodes(state, &e.alert).any(was_heard)).then_some("no page arrived in time")
            }
            Expect::Budget(_) | Expect::Move(_) | Expect::Ready(_) | Expect::Promql(_) => {
                (good + bad == 0).then_some("no run was made")
            }
        }
    }
}

/// Whether an alert fired during a fault, and only a message from before that fault tells of it.
fn has_page_covered_by_earlier_step(state: &State) -> bool {
    state.outbox.iter().filter(|row| row.covered).any(|row| {
        let fired_us = state.episodes.get(&row.episode).map_or(0, |episode| episode.fired_at_us);
        state.faults.iter().any(|fault| {
            (fault.active_at_us..fault.ended_at_us).contains(&fired_us)
                && (1..fault.active_at_us).contains(&row.first_delivered_at_us)
        })
    })
}

fn episodes<'a>(state: &'a State, alert: &'a str) -> impl Iterator<Item = &'a EpisodeRecord> {
    state.episodes.iter().filter(move |episode| episode.source().alert_name(&episode.rule) == alert)
}
