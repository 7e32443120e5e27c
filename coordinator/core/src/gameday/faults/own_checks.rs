//! Finds the checks that watch the very host or pod that a fault hits. They fail as they must, so
//! `mayFail` makes their failures a part of the game day.
//!
//! A probe that the scenario names is never among them, because its own expectation rules it.

use std::collections::BTreeSet;

use probity_proto::v1::*;
use probity_proto::{key, zone};

use super::roles;
use crate::addresses::is_loopback;
use crate::alerting::conditions::watched;
use crate::alerting::forecast::unnotified::lacks_alerts;
use crate::checks;
use crate::checks::endpoint::{Endpoint, endpoint};
use crate::state::State;

/// Limits the size of a fault's record. Further checks page as usual.
const CHECKS_MAX: usize = 200;
/// A plan looks for the checks of this many hosts and pods.
const PREVIEWED_MAX: usize = 10;
/// The kinds of faults that take a server away.
const STOPPING: [&str; 4] = ["network.partition", "network.reject", "process.", "pod."];

/// The host of a check's target. On loopback, only the port tells two servers apart.
fn place_of(check: &CheckRecord) -> Option<String> {
    let Endpoint { host, port } = endpoint(check)?;
    if is_loopback(&host) {
        return Some(format!("{host}:{}", port.unwrap_or_default()));
    }
    Some(host.trim_matches(['[', ']']).to_owned())
}

pub(in crate::gameday) fn of_fault<'a>(
    state: &'a State,
    plan: &GameDayPlan,
    step: &PlannedStep,
    fault: &PlannedFault,
) -> Vec<&'a CheckRecord> {
    let is_pod = roles::pod_of(fault).is_some();
    let label = if is_pod { "pod" } else { "host" };
    let is_named = |check: &CheckRecord| {
        roles::names_of(check, label).iter().any(|name| name == roles::name_of(fault))
    };
    let mut places = BTreeSet::new();
    if !is_pod && let Some(prober) = state.probers.get(&fault.prober) {
        places.extend(zone::addresses_of(prober).map(str::to_owned));
    }
    if let Some(role) = &step.role {
        let all = checks::records_of_probe(state, &plan.namespace, &role.probe);
        places.extend(all.filter(|check| is_named(check)).filter_map(place_of));
    }
    let watched = watched::probes(state, plan);
    let all = state.checks.prefix(&key::prefix(&[&plan.namespace]));
    let others = all.filter(|check| !watched.contains(&check.probe));
    others
        .filter(|check| is_named(check) || place_of(check).is_some_and(|p| places.contains(&p)))
        .take(CHECKS_MAX)
        .collect()
}

/// Each host or pod that these steps would choose now, with its probes that have alerts.
fn previewed<'a>(
    state: &State,
    plan: &'a GameDayPlan,
    is_meant: fn(&PlannedStep) -> bool,
) -> Vec<(&'a str, String)> {
    let mut seen = BTreeSet::new();
    let mut found = Vec::new();
    for step in plan.steps.iter().filter(|step| is_meant(step)) {
        let chosen = roles::choose(state, plan, step).unwrap_or_default();
        for fault in chosen.iter().filter_map(|index| step.faults.get(*index)) {
            if seen.len() == PREVIEWED_MAX || !seen.insert(roles::name_of(fault)) {
                continue;
            }
            let mut probes =
                BTreeSet::from_iter(of_fault(state, plan, step, fault).iter().map(|c| &*c.probe));
            probes.retain(|probe| !lacks_alerts(state, &plan.namespace, probe));
            if !probes.is_empty() {
                found.push((roles::name_of(fault), roles::listed(probes.iter().copied())));
            }
        }
    }
    found
}

pub(in crate::gameday) fn warnings(state: &State, plan: &GameDayPlan) -> Vec<String> {
    let may_page = |step: &PlannedStep| {
        let mut specs = step.faults.iter().flat_map(|fault| &fault.spec);
        let stops = specs.any(|spec| STOPPING.iter().any(|kind| spec.kind.starts_with(kind)));
        !step.may_fail && (stops || step.role.is_some())
    };
    let warning = |(name, probes)| {
        format!(
            "the probes of {name} will page if they fail ({probes}): add mayFail: true to \
             its target"
        )
    };
    previewed(state, plan, may_page).into_iter().map(warning).collect()
}

pub(in crate::gameday) fn notes(state: &State, plan: &GameDayPlan) -> Vec<String> {
    let note = |(name, probes)| format!("may fail with {name}: {probes}");
    previewed(state, plan, |step| step.may_fail).into_iter().map(note).collect()
}
