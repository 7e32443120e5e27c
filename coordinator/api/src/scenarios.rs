//! Converts the record of a scenario to its status in the read API.

use probity_api as wire;
use probity_core::gameday::launch;
use probity_core::{State, path_key};
use probity_proto::v1::*;

use crate::convert::{time, timestamp};
use crate::game_days;

pub(crate) fn status(state: &State, scenario: &Resource) -> wire::Scenario {
    let Some(record) = state.scenarios.get(&path_key([&scenario.namespace, &scenario.name])) else {
        return wire::Scenario::default();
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
