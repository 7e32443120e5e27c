//! Starts and stops the load and the checks of a game day.
//!
//! The load starts after the checks that precede the first fault, and stops before those that
//! follow the last. So these checks see data that no longer changes.
//!
//! If the load cannot start, no fault is injected. If it exits early, the game day continues, but
//! an error makes a pass inconclusive. An error while the load is being stopped fails nothing.

use probity_proto::v1::*;

use super::readiness;
use crate::gameday::faults::{helpers, roles, undo};
use crate::gameday::result::judge;
use crate::gameday::{clocks, faults};
use crate::state::State;

fn load_of(state: &State, plan: &GameDayPlan) -> Vec<FaultRecord> {
    plan.load.iter().flat_map(|load| helpers::of_step(state, load)).cloned().collect()
}

/// Orders a step or a load on its final targets, or gives up the game day.
pub(in crate::gameday) fn order(state: &mut State, day: &mut GameDayRecord, step: &PlannedStep) {
    match roles::settle(state, day, step) {
        Ok(step) => faults::request(state, day, &step),
        Err(why) => {
            let reason = format!("step {} was not injected: {why}", step.name);
            undo::give_up(state, day, &reason);
        }
    }
}

/// Starts the load. Returns whether each of its commands has started.
pub(in crate::gameday) fn start_load(
    state: &mut State,
    day: &mut GameDayRecord,
    plan: &GameDayPlan,
) -> bool {
    if plan.load.is_empty() {
        return true;
    }
    let load = load_of(state, plan);
    if load.is_empty() {
        if readiness::await_helpers(state, day, plan, &plan.load) {
            plan.load.iter().for_each(|load| order(state, day, load));
        }
        return false;
    }
    let Some(late) = load.iter().find(|one| one.active_at_us == 0) else { return true };
    if late.ended_at_us != 0 || state.now() >= late.created_at_us + faults::CONFIRM_US {
        let why = if late.ended_at_us == 0 { "it was not confirmed in time" } else { &late.detail };
        let reason = format!("the load did not start on {}: {why}", late.prober);
        undo::give_up(state, day, &reason);
    }
    false
}

/// Stops the load. Returns whether each of its commands has ended.
pub(in crate::gameday) fn stop_load(state: &mut State, plan: &GameDayPlan) -> bool {
    stop(state, &load_of(state, plan))
}

fn stop(state: &mut State, helpers: &[FaultRecord]) -> bool {
    if helpers.iter().any(|helper| helper.wanted) {
        faults::withdraw(state, helpers);
    }
    faults::end_unreported(state, helpers);
    helpers.iter().all(|helper| helper.ended_at_us != 0)
}

/// Advances the current step, which is a check. Returns whether the check is over.
pub(in crate::gameday) fn run_check(
    state: &mut State,
    day: &mut GameDayRecord,
    plan: &GameDayPlan,
) -> bool {
    let rest = &plan.steps[day.step as usize..];
    let checks: Vec<FaultRecord> = helpers::of_step(state, &rest[0]).cloned().collect();
    if checks.is_empty() {
        let is_after_faults = rest.iter().all(|step| step.faults.is_empty());
        if is_after_faults && let Some(last) = clocks::of_step(state, plan, "").pop() {
            day.undone_at_us = last.undone.at_us;
            day.undone_error_us = last.undone.clock_error_us;
        }
        if state.now() < day.deadline_us {
            return false;
        }
        if is_after_faults && judge::is_settled(state, day, plan) && !stop_load(state, plan) {
            return false;
        }
        if readiness::await_helpers(state, day, plan, &rest[..1]) {
            order(state, day, &rest[0]);
        }
        return false;
    }
    await_checks(state, &checks)
}

/// Stops the commands of a check at their timeout. Returns whether each of them has ended.
pub(in crate::gameday) fn await_checks(state: &mut State, checks: &[FaultRecord]) -> bool {
    let has_time = |check: &FaultRecord| match check.active_at_us {
        0 => state.now() < check.created_at_us + faults::CONFIRM_US,
        since_us => state.now() < since_us.saturating_add_unsigned(check.hold_us),
    };
    !checks.iter().any(|check| check.wanted && has_time(check)) && stop(state, checks)
}
