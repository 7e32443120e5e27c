//! Converts the record of a scenario to its status in the read API.

use std::collections::BTreeSet;

use probity_api as wire;
use probity_core::gameday::launch;
use probity_core::{State, path_key};
use probity_proto::v1::*;

use super::game_days;
use crate::read::convert::{time, timestamp};

pub(crate) fn status(state: &State, scenario: &Resource) -> wire::Scenario {
    let last_result = last_result(state, scenario);
    let Some(record) = state.scenarios.get(&path_key([&scenario.namespace, &scenario.name])) else {
        return wire::Scenario { last_result, ..wire::Scenario::default() };
    };
    let request = |request: &ApprovalRequest| {
        Some(wire::ApprovalRequest {
            number: request.number,
            actor: request.actor.clone(),
            scheduled: request.scheduled,
            expires_at: timestamp(request.expires_at_us),
            plan: game_days::plan(&state.meta().cluster_name, request.plan.as_ref()?, &[]),
        })
    };
    wire::Scenario {
        next_at: record.schedule.as_ref().and_then(|schedule| time(schedule.next_at_us)),
        scheduled_by: record.schedule.as_ref().map(|schedule| schedule.owner.clone()),
        request: record.request.as_ref().and_then(request),
        last_result,
        attempts: record.attempts.iter().map(attempt).collect(),
    }
}

fn attempt(attempt: &LaunchAttempt) -> wire::LaunchAttempt {
    wire::LaunchAttempt {
        at: timestamp(attempt.at_us),
        outcome: match attempt.outcome() {
            LaunchOutcome::Started => wire::LaunchOutcome::Started,
            LaunchOutcome::IncidentOpen => wire::LaunchOutcome::IncidentOpen,
            LaunchOutcome::BudgetLow => wire::LaunchOutcome::BudgetLow,
            LaunchOutcome::Late => wire::LaunchOutcome::Late,
            LaunchOutcome::Revoked => wire::LaunchOutcome::Revoked,
            LaunchOutcome::Refused => wire::LaunchOutcome::Refused,
            LaunchOutcome::Expired => wire::LaunchOutcome::Expired,
            LaunchOutcome::Rejected => wire::LaunchOutcome::Rejected,
            LaunchOutcome::ScenarioChanged => wire::LaunchOutcome::ScenarioChanged,
        },
        message: launch::describe(attempt),
        request: Some(attempt.request).filter(|number| *number != 0),
        game_day: (attempt.outcome() == LaunchOutcome::Started).then(|| attempt.subject.clone()),
    }
}

/// The newest game day of a scenario that has ended.
pub fn last_result(state: &State, scenario: &Resource) -> Option<wire::ScenarioResult> {
    let all =
        state.game_days.prefix(&path_key([&scenario.namespace, &format!("{}-", scenario.name)]));
    let own = all.filter(|day| {
        day.ended_at_us != 0 && day.plan.iter().any(|plan| plan.scenario == scenario.name)
    });
    let day = own.max_by_key(|day| day.ended_at_us)?;
    let plan = day.plan.as_ref()?;
    let mut services = Vec::from_iter(day.accounts.iter().map(|account| account.probe.clone()));
    if services.is_empty() {
        services.extend(day.budgets.iter().map(|budget| budget.slo.clone()));
    }
    if services.is_empty() {
        services.push(scenario.name.clone());
    }
    let faults = plan.steps.iter().filter_map(|step| step.faults.first()?.spec.as_ref());
    Some(wire::ScenarioResult {
        game_day: plan.name.clone(),
        ended_at: timestamp(day.ended_at_us),
        result: game_days::result(day),
        services,
        faults: BTreeSet::from_iter(faults.map(|spec| spec.kind.clone())).into_iter().collect(),
    })
}
