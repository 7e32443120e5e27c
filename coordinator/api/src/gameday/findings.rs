//! Converts the outages, responses, checks and load of a game day to the objects of the read API.

use std::collections::BTreeMap;

use probity_api as wire;
use probity_core::{State, history};
use probity_proto::v1::*;

use crate::read::convert::{seconds, seconds_u, text};

pub(crate) fn outages(day: &GameDayRecord) -> Vec<wire::GameDayOutage> {
    let convert = |outage: &StepOutage| wire::GameDayOutage {
        probe: outage.probe.clone(),
        step: outage.step.clone(),
        down_seconds: seconds_u(outage.down_us),
        over: outage.is_over,
        least_seconds: outage.bounds.map(|bounds| seconds_u(bounds.least_us)),
        greatest_seconds: outage.bounds.map(|bounds| seconds_u(bounds.greatest_us)),
        error_percent: outage.partial_errors.as_ref().map(|errors| errors.percent),
        failing_seconds: outage.partial_errors.as_ref().map(|errors| seconds_u(errors.length_us)),
        delay: match outage.delay() {
            Delay::None => None,
            Delay::NoResponse => Some(wire::OutageDelay::NoResponse),
            Delay::Steady => Some(wire::OutageDelay::Steady),
        },
    };
    day.evidence.iter().flat_map(|evidence| &evidence.outages).map(convert).collect()
}

fn times(counts: &BTreeMap<u32, u64>) -> Option<wire::ResponseTimes> {
    let mut left = counts.values().copied().fold(0, u64::saturating_add).div_ceil(2);
    let (median, _) = counts.iter().find(|(_, count)| {
        left = left.saturating_sub(**count);
        left == 0
    })?;
    let time = |code: &u32| history::duration_us((*code).into()).map(seconds_u);
    Some(wire::ResponseTimes {
        median_seconds: time(median)?,
        slowest_seconds: time(counts.keys().next_back()?)?,
    })
}

pub(crate) fn responses(day: &GameDayRecord) -> Vec<wire::Responses> {
    let error = |error: &FirstError| wire::FirstError {
        offset_seconds: seconds(error.at_us - day.started_at_us),
        prober: error.prober.clone(),
        reason: error.reason().into(),
        message: error.message.clone(),
        body_excerpt: text(&error.body_excerpt),
    };
    let convert = |one: &ProbeResponses| wire::Responses {
        probe: one.probe.clone(),
        before: times(&one.before),
        during: times(&one.during),
        after: times(&one.after),
        errors: one.errors.iter().map(error).collect(),
    };
    day.evidence.iter().flat_map(|evidence| &evidence.responses).map(convert).collect()
}

/// The commands of these checks or loads that have started.
pub(crate) fn commands(
    state: &State,
    day: &GameDayRecord,
    steps: &[PlannedStep],
) -> Vec<wire::GameDayCommand> {
    let mut all = Vec::new();
    for step in steps {
        let ordered = step.helpers.iter().filter_map(|helper| state.faults.get(&helper.fault_id));
        for helper in ordered.filter(|helper| helper.active_at_us != 0) {
            let end = helper.helper_end.clone().unwrap_or_default();
            let ended_us = Some(helper.ended_at_us).filter(|at_us| *at_us != 0);
            all.push(wire::GameDayCommand {
                name: step.name.clone(),
                prober: helper.prober.clone(),
                ended_after_seconds: ended_us.map(|at_us| seconds(at_us - day.started_at_us)),
                ended_unasked: helper.ended_unasked,
                exit_code: end.exit_code,
                stop_code: Some(end.stop_code).filter(|code| *code != 0),
                last_lines: end.last_lines.lines().map(str::to_owned).collect(),
            });
        }
    }
    all
}

pub(crate) fn moves(day: &GameDayRecord) -> Vec<wire::RoleMove> {
    let convert = |one: &RoleMove| wire::RoleMove {
        step: one.step.clone(),
        role: one.role.clone(),
        from: one.from.clone(),
        to: text(&one.to),
        after_seconds: if one.to.is_empty() { None } else { Some(seconds_u(one.after_us)) },
        stayed: one.has_stayed,
    };
    day.evidence.iter().flat_map(|evidence| &evidence.moves).map(convert).collect()
}

pub(crate) fn unread_sources(day: &GameDayRecord) -> Vec<String> {
    let all = day.evidence.iter().flat_map(|evidence| &evidence.unread_sources);
    all.map(|(source, why)| format!("{source} ({why})")).collect()
}
