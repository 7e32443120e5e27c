//! Explorations: game days with `verdict: any`, which find out what each step does to each probe.
//!
//! A fault ends as soon as all probes have answered. Their impacts are recorded when they are back,
//! and only then may the next step begin. An outage that the fault does not explain ends the game
//! day, and with it the hold on its pages.
//!
//! The next fault waits for half of `within` without a bad run, or for twice `within` after a
//! partial failure. A step runs once more after a partial failure, or if the recovery takes longer
//! than `within`.

mod consequences;
mod second_try;
mod trial;

use probity_proto::footprint::explored;
use probity_proto::units::{format_duration, parse_duration};
use probity_proto::v1::*;

use crate::gameday::faults::undo;
use crate::gameday::{clocks, faults};
use crate::state::State;
pub use second_try::first_try;
use trial::{Recovery, Trial, last_bad_us};

/// The impacts of the finished steps.
pub(in crate::gameday) fn impacts(day: &GameDayRecord) -> &[Impact] {
    day.evidence.as_ref().map_or(&[], |evidence| &evidence.impacts)
}

/// Whether a game day explores, and has yet to record the impacts of this step.
pub(in crate::gameday) fn is_open(day: &GameDayRecord, plan: &GameDayPlan, step: usize) -> bool {
    explored(&plan.expect).next().is_some()
        && impacts(day).last().is_none_or(|last| (last.step as usize) < step)
}

/// A probe with bad runs of its own cannot show what a fault does.
pub(in crate::gameday) fn obstacle(state: &State, plan: &GameDayPlan) -> Option<String> {
    let restless = explored(&plan.expect).find(|e| {
        state.now() - last_bad_us(state, &plan.namespace, &e.probe) < trial::recovery_us(e)
    })?;
    Some(format!("probe {} has bad runs without a fault", restless.probe))
}

/// Whether the current step slows a dependency that has taken all probes down with a shorter delay.
pub(in crate::gameday) fn is_needless(day: &GameDayRecord, plan: &GameDayPlan) -> bool {
    let Some(last) = impacts(day).last() else { return false };
    let (earlier, next) = (&plan.steps[last.step as usize], &plan.steps[day.step as usize]);
    let delay_us = |step: &PlannedStep| {
        parse_duration(step.faults.first()?.spec.as_ref()?.params.get("delay")?).ok()
    };
    earlier.dependency == next.dependency
        && delay_us(earlier).is_some()
        && delay_us(earlier) < delay_us(next)
        && impacts(day).iter().all(|one| one.step != last.step || one.fate() == Fate::Down)
        && explored(&plan.expect).all(|e| !e.survives.contains(&next.name))
}

/// Ends the faults of the newest step, or records its impacts, if either is due.
pub(in crate::gameday) fn advance(
    state: &mut State,
    day: &mut GameDayRecord,
    plan: &GameDayPlan,
    patience_us: i64,
) {
    let faults_of = |step: usize| clocks::faults_of(state, &plan.steps[step..=step]);
    let newest = (0..plan.steps.len()).rfind(|step| faults_of(*step).next().is_some());
    let Some(step) = newest.filter(|step| !day.abort_asked && is_open(day, plan, *step)) else {
        return;
    };
    let faults: Vec<FaultRecord> = faults_of(step).cloned().collect();
    if faults.iter().any(|fault| fault.active_at_us == 0) {
        return;
    }
    let trial = |expected| Trial { state, day, plan, step, faults: &faults, expected, patience_us };
    let trials: Vec<Trial<'_>> = explored(&plan.expect).map(trial).collect();
    let name = &plan.steps[step].name;
    if let Some(early) = trials.iter().find(|trial| trial.failed_before()) {
        let reason = format!("{} began to fail before step {name}", early.expected.probe);
        return undo::abort(state, day, &reason);
    }
    if faults.iter().all(|fault| fault.wanted) && trials.iter().all(Trial::has_answer) {
        return end_early(state, &faults);
    }
    if faults.iter().any(|fault| fault.ended_at_us == 0) {
        return;
    }
    let with = |recovery| trials.iter().find(|trial| trial.recovery() == recovery);
    let lost = with(Recovery::Stuck).or_else(|| with(Recovery::Unseen)).map(|trial| trial.expected);
    if lost.is_none() && with(Recovery::Awaited).is_some() {
        return;
    }
    let reason = lost.map(|VerdictExpectation { probe, recovers_within_us, .. }| {
        let limit = format_duration(*recovers_within_us);
        format!("{probe} was not seen to recover within {limit} after step {name}")
    });
    let found: Vec<Impact> = trials.iter().map(Trial::impact).collect();
    match reason.or_else(|| second_try::real_outage(plan, step, impacts(day), &found)) {
        Some(reason) => undo::abort(state, day, &reason),
        None => second_try::add_if_needed(day, step, &found),
    }
    day.evidence.get_or_insert_default().impacts.extend(found);
}

/// These faults have then lasted as long as they were meant to.
fn end_early(state: &mut State, ended: &[FaultRecord]) {
    let now = state.now();
    for fault in ended {
        if let Some(fault) = state.faults.get_mut(&fault.id) {
            fault.hold_us = (now - fault.active_at_us).max(0) as u64;
        }
    }
    faults::withdraw(state, ended);
}
