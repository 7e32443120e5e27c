//! Finds the probes and the SLOs that the plan of a game day refers to.

use std::collections::BTreeSet;

use probity_proto::ResourceKind;
use probity_proto::v1::expectation::Expect;
use probity_proto::v1::*;

use crate::slo;
use crate::state::{State, resource_key};

/// Returns the probes that a plan names, and the probes of the SLOs that it names.
pub(crate) fn probes(state: &State, plan: &GameDayPlan) -> BTreeSet<String> {
    let mut probes = BTreeSet::new();
    for condition in plan.steady_state.iter().chain(&plan.abort_if) {
        probes.insert(condition.probe.clone());
    }
    for expectation in &plan.expect {
        if let Some(Expect::Verdict(e)) = &expectation.expect {
            probes.insert(e.probe.clone());
        }
    }
    for name in slos(plan) {
        if let Some((_, spec)) = slo::find(state, &plan.namespace, &name) {
            probes.insert(spec.probe.clone());
        } else if state
            .resources
            .get(&resource_key(ResourceKind::Probe.name(), &plan.namespace, &name))
            .is_some()
        {
            // The plan names an alert of this probe.
            probes.insert(name);
        }
    }
    probes.remove("");
    probes
}

/// Whether a plan refers to `probe`, directly or through an SLO. The probe must be in the plan's
/// namespace.
pub(crate) fn concerns(state: &State, plan: &GameDayPlan, probe: &str) -> bool {
    probes(state, plan).contains(probe)
}

/// Returns the names of the SLOs that a plan refers to, directly or through an alert. If an alert
/// belongs to a probe instead of an SLO, the result contains the name of that probe.
pub(crate) fn slos(plan: &GameDayPlan) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    let of_alert = |alert: &str| alert.split('/').next().unwrap_or("").to_owned();
    for condition in plan.steady_state.iter().chain(&plan.abort_if) {
        names.insert(condition.slo.clone());
        names.insert(of_alert(&condition.alert));
    }
    for expectation in &plan.expect {
        match &expectation.expect {
            Some(Expect::Alert(e)) => names.insert(of_alert(&e.alert)),
            Some(Expect::Budget(e)) => names.insert(e.slo.clone()),
            Some(Expect::Verdict(_) | Expect::Move(_) | Expect::Ready(_) | Expect::Promql(_))
            | None => false,
        };
    }
    names.retain(|name| plan.alert_sources.iter().all(|source| source.name != *name));
    names.remove("");
    names
}
