//! Keeps the record of a scenario in step with its resource, and notes what became of each attempt
//! to start a game day.

use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use probity_proto::{ResourceKind, percent};

use super::skip_ticket;
use crate::alerting::built_in::{self, BuiltInAlert};
use crate::state::{State, events, resource_key};
use crate::table::path_key;

/// How many attempts a scenario keeps. Older ones remain as events.
const ATTEMPTS_KEPT: usize = 10;

/// Returns the generation and the specification of a scenario.
pub(super) fn scenario<'a>(
    state: &'a State,
    namespace: &str,
    name: &str,
) -> Option<(u64, &'a ScenarioSpec)> {
    let found =
        state.resources.get(&resource_key(ResourceKind::Scenario.name(), namespace, name))?;
    let Some(Spec::Scenario(spec)) = &found.spec else { return None };
    Some((found.generation, spec))
}

/// Returns a copy of a scenario's record, or a new record.
pub(super) fn get_or_new(state: &State, namespace: &str, name: &str) -> ScenarioRecord {
    state.scenarios.get(&path_key([namespace, name])).cloned().unwrap_or_else(|| ScenarioRecord {
        namespace: namespace.to_owned(),
        scenario: name.to_owned(),
        ..ScenarioRecord::default()
    })
}

/// Starts the schedule of each changed scenario anew in the name of `actor`, and ends its request.
pub(crate) fn on_resources_changed(state: &mut State, changed: &[&ResourceKey], actor: &str) {
    for changed in changed.iter().filter(|key| key.kind == ResourceKind::Scenario) {
        let key = path_key([&changed.namespace, &changed.name]);
        let ResourceKey { namespace, name, .. } = changed;
        if scenario(state, namespace, name).is_none_or(|(_, spec)| spec.schedule.is_none()) {
            built_in::resolve(state, BuiltInAlert::GameDayFailed { namespace, scenario: name });
            built_in::resolve(state, BuiltInAlert::GameDaySkipped { namespace, scenario: name });
        }
        let Some((generation, spec)) = scenario(state, &changed.namespace, &changed.name) else {
            state.scenarios.remove(&key);
            continue;
        };
        let known = state.scenarios.get(&key);
        if known.map_or(spec.schedule.is_none(), |known| known.generation == generation) {
            continue;
        }
        let schedule = spec.schedule.as_ref().map(|_| ScheduleProgress {
            owner: actor.to_owned(),
            applied_at_us: state.now(),
            next_at_us: 0,
            skips: 0,
        });
        let old = get_or_new(state, &changed.namespace, &changed.name);
        state.scenarios.put(ScenarioRecord { generation, schedule, ..old });
        end_request(state, &key, attempt(LaunchOutcome::ScenarioChanged, ""));
    }
}

pub(super) fn attempt(outcome: LaunchOutcome, subject: &str) -> LaunchAttempt {
    LaunchAttempt { outcome: outcome.into(), subject: subject.to_owned(), ..Default::default() }
}

/// Ends the request of a scenario, if it has one.
pub(super) fn end_request(state: &mut State, key: &str, attempt: LaunchAttempt) {
    if let Some(request) = state.scenarios.get_mut(key).and_then(|record| record.request.take()) {
        let attempt = LaunchAttempt { request: request.number, ..attempt };
        if request.scheduled {
            skip_ticket::update(state, key, attempt.outcome(), &describe(&attempt));
        }
        note(state, key, attempt);
    }
}

/// Adds an attempt to the record of its scenario, and to the events.
pub(super) fn note(state: &mut State, key: &str, attempt: LaunchAttempt) {
    let (message, at_us) = (describe(&attempt), state.now());
    let Some(record) = state.scenarios.get_mut(key) else { return };
    record.attempts.push(LaunchAttempt { at_us, ..attempt });
    record.attempts.drain(..record.attempts.len().saturating_sub(ATTEMPTS_KEPT));
    let (namespace, subject) = (record.namespace.clone(), format!("Scenario/{}", record.scenario));
    events::record(state, "gameday", &namespace, &subject, message);
}

/// Says what became of an attempt.
pub fn describe(attempt: &LaunchAttempt) -> String {
    let LaunchAttempt { subject, request, .. } = attempt;
    let percent = |ppm: u32| percent::exact(u64::from(ppm / 1_000 * 1_000));
    match attempt.outcome() {
        LaunchOutcome::Started => format!("started {subject}"),
        LaunchOutcome::IncidentOpen => format!("skipped: incident {subject} was open"),
        // The gate has stored the worse bound of the budget.
        LaunchOutcome::BudgetLow => format!(
            "skipped: SLO {subject} had at least {} of its budget left, but the schedule needs {}",
            percent(attempt.left_ppm),
            percent(attempt.needed_ppm)
        ),
        LaunchOutcome::Late => "skipped: no leader could start it within startWithin".to_owned(),
        LaunchOutcome::Revoked => format!("skipped: {subject} asked for it, and was revoked since"),
        LaunchOutcome::Refused => format!("skipped: {subject}"),
        LaunchOutcome::Expired => format!("request {request} expired without an approval"),
        LaunchOutcome::Rejected => format!("request {request} was rejected by {subject}"),
        LaunchOutcome::ScenarioChanged => {
            format!("request {request} ended, because the scenario was changed")
        }
    }
}
