//! Reads the records of checks and load. These *helpers* are ordered, leased and halted like
//! faults, but they have no clock, and explain no failure.

use probity_proto::commands::{self, LOAD_KIND};
use probity_proto::v1::*;

use crate::gameday::clocks;
use crate::gameday::timeline::Event;
use crate::state::State;

pub(in crate::gameday) fn is_helper(fault: &FaultRecord) -> bool {
    fault.spec.as_ref().is_some_and(|spec| commands::is_helper(&spec.kind))
}

pub(in crate::gameday) fn is_load(fault: &FaultRecord) -> bool {
    fault.spec.as_ref().is_some_and(|spec| spec.kind == LOAD_KIND)
}

/// The helpers of a check or a load that have been ordered.
pub(in crate::gameday) fn of_step<'a>(
    state: &'a State,
    step: &'a PlannedStep,
) -> impl Iterator<Item = &'a FaultRecord> {
    step.helpers.iter().filter_map(|helper| state.faults.get(&helper.fault_id))
}

pub(in crate::gameday) fn exit_code(helper: &FaultRecord) -> Option<i32> {
    helper.helper_end.as_ref()?.exit_code
}

/// The first check that has ended without the exit code 0.
pub(in crate::gameday) fn unpassed_check<'a>(
    state: &State,
    plan: &'a GameDayPlan,
) -> Option<&'a PlannedStep> {
    plan.steps.iter().find(|step| of_step(state, step).any(|check| exit_code(check) != Some(0)))
}

fn has_crashed(load: &FaultRecord) -> bool {
    load.ended_unasked && exit_code(load) != Some(0)
}

/// Describes a load that failed before the game day stopped it.
pub(in crate::gameday) fn load_crash(state: &State, plan: &GameDayPlan) -> Option<String> {
    plan.load.iter().find_map(|load| {
        let crashed = of_step(state, load).find(|one| has_crashed(one))?;
        let why = match exit_code(crashed) {
            Some(code) => format!("exit code {code}"),
            None => crashed.detail.clone(),
        };
        Some(format!("load {} on {} failed during the game day: {why}", load.name, crashed.prober))
    })
}

/// Describes a load that failed before the first fault. A check then finds nothing lost.
pub(in crate::gameday) fn load_doubt(state: &State, plan: &GameDayPlan) -> Option<String> {
    let ordered_us = clocks::ordered_at_us(state, &plan.steps)?;
    let has_failed = |one: &FaultRecord| has_crashed(one) && one.ended_at_us <= ordered_us;
    let load = plan.load.iter().find(|load| of_step(state, load).any(has_failed))?;
    Some(format!("load {} failed before the first fault, so it tested nothing", load.name))
}

/// The entry in the timeline for a report about a helper.
pub(in crate::gameday) fn entry(
    plan: &GameDayPlan,
    helper: &FaultRecord,
) -> Option<(Event, String)> {
    let mut all = plan.steps.iter().chain(&plan.load);
    let step = all.find(|step| step.helpers.iter().any(|one| one.fault_id == helper.id))?;
    let event = if is_load(helper) { Event::Load } else { Event::Check };
    Some((event, format!("{} on {}: {}", step.name, helper.prober, helper.detail)))
}
