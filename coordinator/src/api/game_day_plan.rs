//! Converts a game day's plan to JSON for `gameday plan`.
//!
//! The plan lists the steps, with their durations and targets. A target is a host or a pod. Each
//! target shows how the fault would be injected, or why the fault is refused.

use std::collections::BTreeSet;

use probity_proto::v1::{GameDayPlan, PlannedStep};
use probity_scenario::{Candidate, undo_word};
use serde_json::{Value, json};

use super::json::seconds_u;

/// A game day's plan lists, for each step, all targets that get the fault. It also lists candidates
/// that were not chosen, up to this many.
const UNCHOSEN_MAX: usize = 100;
/// The parameters that name what a fault disturbs.
const OBJECTS: [&str; 6] = ["proxy", "to", "name", "process", "unit", "path"];

fn target(candidate: &Candidate) -> Value {
    json!({
        "name": candidate.name(),
        "chosen": candidate.is_chosen,
        "mechanism": candidate.mechanism.as_ref().ok(),
        "refusal": candidate.mechanism.as_ref().err(),
    })
}

fn step(step: &PlannedStep, candidates: &[Candidate]) -> Value {
    let mut spec = step.faults.first().and_then(|f| f.spec.clone()).unwrap_or_default();
    if candidates.iter().any(|candidate| candidate.pod.is_some()) {
        // Each fault of the step has a different pod.
        spec.params.remove("pod");
    }
    let mut listed: Vec<&Candidate> = candidates.iter().collect();
    listed.sort_by_key(|candidate| (!candidate.is_chosen, candidate.mechanism.is_ok()));
    listed.truncate(step.faults.len() + UNCHOSEN_MAX);
    json!({
        "name": step.name,
        "fault": spec.kind,
        "object": OBJECTS.iter().find_map(|name| spec.params.get(*name)),
        "params": spec.params,
        "undo": undo_word(spec.undo()),
        "afterSeconds": seconds_u(step.after_us),
        "holdSeconds": seconds_u(step.hold_us),
        "hosts": step.faults.iter().map(|f| &f.prober).collect::<BTreeSet<_>>(),
        "targetsOmitted": candidates.len() - listed.len(),
        "targets": listed.into_iter().map(target).collect::<Vec<_>>(),
    })
}

/// Converts a plan to JSON. `candidates` lists the possible targets of each step. For a stored
/// plan, `candidates` is empty.
pub(crate) fn plan(cluster: &str, plan: &GameDayPlan, candidates: &[Vec<Candidate>]) -> Value {
    let explain =
        |(number, planned)| step(planned, candidates.get(number).map_or(&[], Vec::as_slice));
    json!({
        "cluster": cluster,
        "namespace": plan.namespace,
        "scenario": plan.scenario,
        "parameters": plan.parameters,
        "seed": plan.seed,
        "maxDurationSeconds": seconds_u(plan.max_duration_us),
        "steps": plan.steps.iter().enumerate().map(explain).collect::<Vec<_>>(),
    })
}
