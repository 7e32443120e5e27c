//! Finds the reasons to skip a game day that was asked for some time ago.

use probity_proto::key;
use probity_proto::v1::*;

use super::records::{self, attempt};
use crate::alerting::alerts::regional;
use crate::alerting::conditions::watched;
use crate::alerting::{AlertSource, HasSource, incidents};
use crate::slo;
use crate::state::State;

/// The person who asked for a game day at `asked_at_us` has lost access since.
pub(super) fn revoked(state: &State, actor: &str, asked_at_us: i64) -> Option<LaunchAttempt> {
    let revocation = state.revocations.get(&format!("name/{actor}"))?;
    (revocation.at_us >= asked_at_us).then(|| attempt(LaunchOutcome::Revoked, actor))
}

/// The namespace has an open incident, or a low or unknown budget for a scheduled game day.
pub(super) fn bad_moment(state: &State, plan: &GameDayPlan) -> Option<LaunchAttempt> {
    open_incident(state, &plan.namespace).or_else(|| low_budget(state, plan))
}

fn open_incident(state: &State, namespace: &str) -> Option<LaunchAttempt> {
    let open = state.episodes.prefix(&key::prefix(&[namespace])).filter(|episode| {
        episode.resolved_at_us == 0
&& !regional::is_ticket(episode) && regional::notice_of(episode).is_none()
            // Only another game day can resolve the ticket about the last one.
 && !matches!(episode.source(), AlertSource::Scenario(_))
            && episode.source.as_ref().is_none_or(|source| source.origin() == Origin::Resource)
    });
    let number = open.map(incidents::current_number).min()?;
    Some(attempt(LaunchOutcome::IncidentOpen, &number.to_string()))
}

fn low_budget(state: &State, plan: &GameDayPlan) -> Option<LaunchAttempt> {
    let (_, spec) = records::scenario(state, &plan.namespace, &plan.scenario)?;
    let needed_ppm = spec.schedule.as_ref()?.budget_left_ppm;
    let probes = watched::probes(state, plan);
    let slos = probes.iter().flat_map(|probe| slo::of_probe(state, &plan.namespace, probe));
    let named = watched::slos(plan);
    let slos = slos.chain(named.iter().filter_map(|name| slo::find(state, &plan.namespace, name)));
    let names: Vec<&String> = slos.map(|(slo, _)| &slo.name).collect();
    let is_unknown = |name: &&String| slo::is_budget_unknown_for_gate(state, &plan.namespace, name);
    if needed_ppm > 0
        && let Some(name) = names.iter().copied().find(is_unknown)
    {
        let why = format!("the budget of SLO {name} was unknown");
        return Some(attempt(LaunchOutcome::Refused, &why));
    }
    let left = names.into_iter().filter_map(|name| {
        let spent_ppm = slo::budget_spent_for_gate(state, &plan.namespace, name)?.ppm;
        Some((1_000_000u64.saturating_sub(spent_ppm) as u32, name))
    });
    let (left_ppm, name) = left.min().filter(|(left_ppm, _)| *left_ppm < needed_ppm)?;
    Some(LaunchAttempt { left_ppm, needed_ppm, ..attempt(LaunchOutcome::BudgetLow, name) })
}
