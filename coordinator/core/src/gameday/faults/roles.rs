//! Chooses the targets of a step with `whereUp`: the hosts or pods for which a probe is up.
//!
//! The plan lists each target that allows the step, and a choice only removes some of them. So it
//! can never go beyond the allow lists, or beyond what a second person has approved.
//!
//! A step waits for a clear choice, unless it is a member of a parallel step that begins after the
//! others.
//!
//! A choice is clear if each target has a verdict that its runs since the last undo confirm,
//! between one and `max` hosts match, and none of them would reject the fault.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use probity_proto::lower;
use probity_proto::v1::*;

use crate::addresses::host_and_port;
use crate::checks;
use crate::gameday::timeline::{Event, note};
use crate::gameday::{clocks, readings};
use crate::state::State;
use crate::state::facts::Moment;

/// How many targets a message names.
const NAMED_MAX: usize = 5;

/// Why a step has no targets now.
#[derive(Debug, thiserror::Error)]
#[error("whereUp: {probe} {problem}")]
pub struct NoChoice {
    probe: String,
    problem: Problem,
}

#[derive(Debug, thiserror::Error)]
enum Problem {
    #[error(
        "is up for no {0} of the group; a target names its {0} in its address, or in the label {0}"
    )]
    NoMatch(&'static str),
    #[error("is up for {0}, but max is {1}")]
    TooMany(String, u32),
    #[error("has no settled verdict for {0}")]
    Unsettled(String),
    #[error("is up for {0}, which would reject the fault: {1}")]
    Refusing(String, String),
    #[error("is up for {0}, whose prober was not live for the plan")]
    Absent(String),
    #[error("is up for {0}, which is not the name of a prober: give that target the label host")]
    Unnamed(String),
}

/// The choice that a step has yet to make.
pub(in crate::gameday) fn open_choice(step: &PlannedStep) -> Option<&RoleChoice> {
    step.role.as_ref().filter(|role| !role.is_made)
}

/// The name of the pod, if a fault has one, as in `shop/db-1,app=db`.
pub(in crate::gameday) fn pod_of(fault: &PlannedFault) -> Option<&str> {
    fault.spec.as_ref()?.params.get("pod")?.split(',').next()?.rsplit('/').next()
}

/// The name of the host or the pod that gets a fault.
pub(in crate::gameday) fn name_of(fault: &PlannedFault) -> &str {
    pod_of(fault).unwrap_or(&fault.prober)
}

/// The names by which a target can mean a host or a pod, the most exact first.
pub(in crate::gameday) fn names_of(check: &CheckRecord, label: &str) -> Vec<String> {
    if let Some(name) = check.labels.get(label) {
        return vec![name.clone()];
    }
    let kind = check.spec.as_ref().and_then(|spec| spec.kind.as_ref());
    let address = kind.map(|kind| lower::describe(kind).1).unwrap_or_default();
    let mut found = Vec::new();
    for address in [&check.target_key, &address].into_iter().filter(|text| !text.is_empty()) {
        let (host, _) = host_and_port(address);
        found.push(host.to_owned());
        if host.parse::<IpAddr>().is_err() {
            found.extend(host.split_once('.').map(|(first, _)| first.to_owned()));
        }
    }
    found
}

/// The names of the hosts for which a probe has a target.
pub fn hosts_of(state: &State, namespace: &str, probe: &str) -> BTreeSet<String> {
    checks::records_of_probe(state, namespace, probe).flat_map(|c| names_of(c, "host")).collect()
}

pub(in crate::gameday) fn listed<'a>(names: impl Iterator<Item = &'a str> + Clone) -> String {
    let first = Vec::from_iter(names.clone().take(NAMED_MAX)).join(", ");
    match names.count().saturating_sub(NAMED_MAX) {
        0 => first,
        more => format!("{first} and {more} more"),
    }
}

/// The positions of the faults or helpers that the step would choose now.
fn find(
    state: &State,
    plan: &GameDayPlan,
    step: &PlannedStep,
    role: &RoleChoice,
) -> Result<BTreeSet<usize>, Problem> {
    let able = Vec::from_iter(step.faults.iter().chain(&step.helpers));
    let has_pods = able.iter().any(|fault| pod_of(fault).is_some());
    let label = if has_pods { "pod" } else { "host" };
    let is_member =
        |name: &String| role.refusals.contains_key(name) || able.iter().any(|f| name_of(f) == name);
    // A role can change with each undo, so older runs say nothing.
    let since_us = clocks::faults_of(state, &plan.steps).map(|f| f.ended_at_us).max().unwrap_or(0);
    let mut chosen = BTreeSet::new();
    for check in checks::records_of_probe(state, &plan.namespace, &role.probe) {
        let names = names_of(check, label);
        let member = names.iter().find(|name| is_member(name));
        let prober = names.iter().find_map(|name| state.probers.get(name));
        let lacks_label = |p: &ProberRecord| {
            role.match_labels.iter().any(|(key, value)| p.labels.get(key) != Some(value))
        };
        if member.is_none() && (has_pods || prober.is_some_and(lacks_label)) {
            continue;
        }
        let name = member.or(names.first()).cloned().unwrap_or_default();
        match (readings::settled(state, check, since_us), role.refusals.get(&name)) {
            (Reading::Bad, _) => {}
            (Reading::Unknown, _) => return Err(Problem::Unsettled(name)),
            (Reading::Good, Some(why)) => return Err(Problem::Refusing(name, why.clone())),
            (Reading::Good, None) if member.is_some() => {
                chosen.extend((0..able.len()).filter(|i| name_of(able[*i]) == name))
            }
            (Reading::Good, None) if prober.is_some() => return Err(Problem::Absent(name)),
            (Reading::Good, None) => return Err(Problem::Unnamed(name)),
        }
    }
    if chosen.is_empty() {
        return Err(Problem::NoMatch(label));
    }
    if chosen.len() > role.max as usize {
        return Err(Problem::TooMany(listed(chosen.iter().map(|i| name_of(able[*i]))), role.max));
    }
    Ok(chosen)
}

/// The positions of the faults or helpers that a step would use now. Without an open choice, these
/// are all.
pub fn choose(
    state: &State,
    plan: &GameDayPlan,
    step: &PlannedStep,
) -> Result<BTreeSet<usize>, NoChoice> {
    let Some(role) = open_choice(step) else {
        return Ok((0..step.faults.len() + step.helpers.len()).collect());
    };
    find(state, plan, step, role).map_err(|problem| NoChoice { probe: role.probe.clone(), problem })
}

/// Keeps only the chosen targets of a step.
pub fn narrow(step: &mut PlannedStep, chosen: &BTreeSet<usize>) {
    for list in [&mut step.faults, &mut step.helpers] {
        *list = chosen.iter().filter_map(|i| list.get(*i).cloned()).collect();
    }
    if let Some(role) = &mut step.role {
        role.is_made = true;
        role.refusals.clear();
    }
}

/// Makes the choice of a step or a load that begins now, and stores it in the plan of the game day.
/// Returns the step with its final targets.
pub(in crate::gameday) fn settle(
    state: &State,
    day: &mut GameDayRecord,
    step: &PlannedStep,
) -> Result<PlannedStep, NoChoice> {
    let mut settled = step.clone();
    let (Some(role), Some(plan)) = (open_choice(step), &mut day.plan) else { return Ok(settled) };
    let chosen = choose(state, plan, step)?;
    narrow(&mut settled, &chosen);
    if let Some(load) = plan.load.iter_mut().find(|load| *load == step) {
        narrow(load, &chosen);
    } else if let Some(first) = plan.steps.iter().position(|known| known == step) {
        let more_levels = plan.steps[first + 1..].iter().take_while(|next| next.level > 1).count();
        if let Some(stored) = &mut plan.steps[first].role {
            stored.standbys = standbys(state, &plan.namespace, &role.probe, step);
        }
        for index in first..=first + more_levels {
            narrow(&mut plan.steps[index], &chosen);
            plan.abort_if.iter_mut().for_each(|guard| narrow_guard(guard, index, &chosen));
        }
    }
    let names = listed(settled.faults.iter().chain(&settled.helpers).map(name_of));
    let detail = format!("{}: {} is up for {names}", step.name, role.probe);
    note(day, state.now(), Event::Chosen, Moment::exact(state.now()), detail);
    Ok(settled)
}

/// The checks of a probe that are down, each with the name of its host or pod.
fn standbys(
    state: &State,
    namespace: &str,
    probe: &str,
    step: &PlannedStep,
) -> BTreeMap<String, String> {
    let label =
        if step.faults.iter().any(|fault| pod_of(fault).is_some()) { "pod" } else { "host" };
    let named = |check: &CheckRecord| {
        let names = names_of(check, label);
        let member = names.iter().find(|name| step.faults.iter().any(|f| name_of(f) == *name));
        (check.check.clone(), member.or(names.first()).cloned().unwrap_or_default())
    };
    let all = checks::records_of_probe(state, namespace, probe);
    all.filter(|check| check.verdict() == Verdict::Down).map(named).collect()
}

/// The guard on the labels of pods refers to faults by their positions.
fn narrow_guard(guard: &mut Condition, step: usize, chosen: &BTreeSet<usize>) {
    guard
        .chosen_pods
        .retain(|pod| pod.step as usize != step || chosen.contains(&(pod.fault as usize)));
    for pod in guard.chosen_pods.iter_mut().filter(|pod| pod.step as usize == step) {
        pod.fault = chosen.range(..pod.fault as usize).count() as u32;
    }
}
