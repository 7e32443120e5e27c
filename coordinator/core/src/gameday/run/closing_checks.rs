//! Runs the checks that follow the last fault, once an abort has undone the faults and the load.
//!
//! An aborted game day can have lost data too. Its result stays "aborted", and its expectations are
//! evaluated before the checks, because their limits must not run out while no fault is active.
//!
//! The checks wait until the probes are up again, for at most the wait limit. A check that is
//! stopped or does not run is unknown.

use probity_proto::v1::*;

use super::helper_steps;
use crate::gameday::faults::{helpers, roles};
use crate::gameday::measure::sightings;
use crate::gameday::result::failure_words::describe_failures;
use crate::gameday::result::judge;
use crate::gameday::{clocks, faults, readings};
use crate::state::State;

/// The checks that directly follow the last fault. Those behind a gate need its confirmation.
fn steps_of<'a>(day: &GameDayRecord, plan: &'a GameDayPlan) -> Vec<&'a PlannedStep> {
    let first = clocks::rounds(plan).last().map_or(0, |round| round.end);
    let rest = plan.steps.iter().skip(first.max(day.step as usize));
    rest.take_while(|step| !step.helpers.is_empty()).collect()
}

/// Advances the closing checks of an aborted game day. Returns whether the game day can end.
pub(in crate::gameday) fn advance(
    state: &mut State,
    day: &mut GameDayRecord,
    plan: &GameDayPlan,
) -> bool {
    let steps = steps_of(day, plan);
    if steps.is_empty() || day.injected_at_us == 0 {
        return true;
    }
    if day.closing_since_us == 0 {
        day.closing_since_us = state.now();
        day.measured = judge::measure(state, day, plan);
    }
    if !run_in_turn(state, day, plan, &steps) {
        return false;
    }
    let is_closing = |line: &Measured| {
        line.kind() == MeasuredKind::Check && steps.iter().any(|step| step.name == line.step)
    };
    let mut lines = judge::measure(state, day, plan);
    lines.retain(is_closing);
    for failure in describe_failures(state, &lines, |line| !line.ok && !line.unknown) {
        day.result_reason = format!("{}; {failure}", day.result_reason);
    }
    day.measured.retain(|line| !is_closing(line));
    day.measured.extend(lines);
    true
}

/// Starts or awaits the first check that has not ended. Returns whether no more will run.
fn run_in_turn(
    state: &mut State,
    day: &mut GameDayRecord,
    plan: &GameDayPlan,
    steps: &[&PlannedStep],
) -> bool {
    let mut idle_since_us = day.closing_since_us;
    for step in steps {
        let checks: Vec<FaultRecord> = helpers::of_step(state, step).cloned().collect();
        if let Some(ended_us) = checks.iter().map(|check| check.ended_at_us).max() {
            if !helper_steps::await_checks(state, &checks) {
                return false;
            }
            idle_since_us = idle_since_us.max(ended_us);
            continue;
        }
        if day.closing_cancelled {
            return true;
        }
        let is_due = state.now() >= idle_since_us.saturating_add_unsigned(step.after_us);
        let may_wait = state.now() < day.closing_since_us + judge::patience_us(state, day, plan);
        let is_ready = has_recovered(state, day, plan) && roles::choose(state, plan, step).is_ok();
        if !is_due || may_wait && !is_ready {
            return false;
        }
        let Ok(chosen) = roles::settle(state, day, step) else { return true };
        faults::request(state, day, &chosen);
        return false;
    }
    true
}

/// Whether each probe that was up before the first fault has had good runs since the undo.
fn has_recovered(state: &State, day: &GameDayRecord, plan: &GameDayPlan) -> bool {
    let began_us = clocks::ordered_at_us(state, &plan.steps).unwrap_or(0);
    day.accounts.iter().all(|ProbeAccount { probe, .. }| {
        let latest = readings::newest_runs(state, &plan.namespace, probe, day.undone_at_us);
        latest == Reading::Good || sightings::reading_at(day, probe, began_us) != Reading::Good
    })
}
