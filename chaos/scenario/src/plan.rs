//! Turns a scenario into the plan of a game day. It fills in the parameters, picks the probers that
//! get each fault, and checks every fault.
//!
//! The seed of the game day decides which probers are picked, so the same seed gives the same plan
//! for the same fleet.

use std::collections::BTreeMap;

use probity_proto::commands::{CHECK_KIND, LOAD_KIND};
use probity_proto::footprint::{turn_name, written_name};
use probity_proto::v1::expectation::Expect;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use probity_proto::{key, lower, units};

use crate::any_kind::AnyKind;
use crate::chance::{self, Seeds};
use crate::fault::undo_word;
use crate::parameters::{PlanProblem, fill_parameters, fill_targets};
use crate::peer_groups::PeerProblem;
use crate::services::Service;
use crate::targets::{self, Candidate, FleetHost, Need, check_parameters, choose_targets};
use crate::{peer_groups, shortfall, steps};

/// The plan of a game day, and its explanation.
#[derive(Debug, Clone, PartialEq)]
pub struct Planned {
    /// The plan that the coordinators carry out.
    pub plan: GameDayPlan,
    /// For each step, all hosts or pods that match its target group.
    pub candidates: Vec<Vec<Candidate>>,
}

/// All that the plan of a step depends on.
#[derive(Clone, Copy)]
struct Planner<'a> {
    spec: &'a ScenarioSpec,
    values: &'a BTreeMap<String, String>,
    fleet: &'a [FleetHost],
    services: &'a [Service],
    seeds: Seeds,
}

/// Plans a game day, or returns all problems. Fault ids are unique within the plan. When the plan
/// is applied, each id gets the name of the game day as a prefix.
pub fn plan(
    scenario: &Resource,
    parameters: &BTreeMap<String, String>,
    fleet: &[FleetHost],
    services: &[Service],
    seed: u64,
) -> Result<Planned, Vec<PlanProblem>> {
    let Some(Spec::Scenario(spec)) = &scenario.spec else {
        return Err(vec![PlanProblem(format!(
            "{} {:?} is not a Scenario",
            scenario.kind, scenario.name
        ))]);
    };
    let mut problems = Vec::new();
    let values = fill_parameters(spec, parameters, &mut problems);
    let spec = &fill_targets(spec, &values, &mut problems);
    let planner = Planner { spec, values: &values, fleet, services, seeds: Seeds::new(spec, seed) };
    let (mut steps, candidates): (Vec<_>, _) =
        spec.steps.iter().flat_map(|step| plan_turns(planner, step, &mut problems)).collect();
    make_ids_unique(&mut steps);
    let plan_load = |load| plan_step(planner, load, Some(LOAD_KIND), &mut problems);
    let load = spec.load.iter().filter_map(plan_load).map(|(planned, _)| planned).collect();
    if !problems.is_empty() {
        return Err(problems);
    }
    let plan = GameDayPlan {
        namespace: scenario.namespace.clone(),
        scenario: scenario.name.clone(),
        scenario_generation: scenario.generation,
        name: String::new(),
        parameters: values,
        seed,
        max_duration_us: spec.max_duration_us,
        exclude_budget: spec.exclude_budget,
        notifications: spec.notifications.clone(),
        alert_sources: spec.alert_sources.clone(),
        steady_state: spec.steady_state.clone(),
        steps,
        load,
        abort_if: spec.abort_if.clone(),
        expect: spec.expect.iter().map(|expected| with_pods(spec, expected)).collect(),
        is_random: chance::is_random(spec),
        unread_services: String::new(),
        unconfirmed_labels: String::new(),
        owner: String::new(),
    };
    Ok(Planned { plan, candidates })
}

/// Gives `readyWithin` the pods of its group, because a plan has no groups.
fn with_pods(spec: &ScenarioSpec, expectation: &Expectation) -> Expectation {
    let mut expectation = expectation.clone();
    if let Some(Expect::Ready(ready)) = &mut expectation.expect {
        let group = spec.targets.iter().find(|group| group.name == ready.target);
        ready.pods = group.and_then(|group| group.pods.clone());
    }
    expectation
}

/// The entries of the plan for one step of the scenario, each with its candidates.
type Round = Vec<(PlannedStep, Vec<Candidate>)>;

/// Plans a round for each turn of a step.
fn plan_turns(planner: Planner<'_>, step: &ScenarioStep, problems: &mut Vec<PlanProblem>) -> Round {
    if let Some(why) = steps::overrun(step, planner.values) {
        problems.push(PlanProblem(format!("step {}: {why}", step.name)));
    }
    if step.repeat <= 1 {
        return plan_round(planner, step, problems);
    }
    let (mut all, mut step, earlier_problems) = (Vec::new(), step.clone(), problems.len());
    for turn in 1..=step.repeat {
        let seeds = planner.seeds.in_turn(turn);
        for (mut planned, candidates) in plan_round(Planner { seeds, ..planner }, &step, problems) {
            planned.name = turn_name(&planned.name, turn);
            if !planned.group.is_empty() {
                planned.group = turn_name(&planned.group, turn);
            }
            if turn > 1 {
                planned.every_us = step.every_us;
                planned.awaits_pods =
                    planned.role.is_none() && candidates.iter().any(|c| c.pod.is_some());
            }
            all.push((planned, candidates));
        }
        if problems.len() > earlier_problems {
            break;
        }
        if step.every_us > 0 {
            "0s".clone_into(&mut step.after);
        }
    }
    all
}

/// Plans one step of the scenario. Each member of a parallel step, and each level of a ramp,
/// becomes a step of the plan.
fn plan_round(planner: Planner<'_>, step: &ScenarioStep, problems: &mut Vec<PlanProblem>) -> Round {
    let pause =
        lower::with_parameters(&step.after, planner.values).and_then(|t| units::parse_duration(&t));
    let after_us = match pause {
        Ok(after_us) => after_us,
        Err(message) => {
            problems.push(PlanProblem(format!("step {}: {message}", step.name)));
            return Vec::new();
        }
    };
    if !step.gate.is_empty() {
        let (name, gate) = (step.name.clone(), step.gate.clone());
        return vec![(PlannedStep { name, gate, after_us, ..PlannedStep::default() }, Vec::new())];
    }
    if step.check_timeout_us > 0 {
        return Vec::from_iter(plan_step(planner, step, Some(CHECK_KIND), problems));
    }
    let (mut round, mut whole) = (Vec::new(), Vec::new());
    for member in steps::members(step) {
        let levels = steps::levels(member);
        for (number, level) in (1..).zip(&levels) {
            let planned = plan_step(planner, level, None, problems);
            let Some((mut planned, candidates)) = planned else { break };
            if !step.parallel.is_empty() {
                planned.group.clone_from(&step.name);
                planned.after_us += after_us;
            }
            if number == 1 {
                problems.extend(whole.iter().find_map(|other| shared_proxy(other, &planned)));
                whole.push(planned.clone());
            } else {
                planned.after_us = 0;
            }
            planned.level = if member.ramp.is_empty() { 0 } else { number };
            planned.hold_us /= levels.len() as u64;
            round.push((planned, candidates));
        }
    }
    round
}

/// A fault proxy takes one fault at a time, so two members of a parallel step cannot share it.
fn shared_proxy(a: &PlannedStep, b: &PlannedStep) -> Option<PlanProblem> {
    let proxy = |s: &PlannedStep| s.faults.first()?.spec.as_ref()?.params.get("proxy").cloned();
    let overlaps = a.after_us <= b.after_us + b.hold_us && b.after_us <= a.after_us + a.hold_us;
    let name = proxy(a).filter(|_| overlaps && proxy(a) == proxy(b))?;
    // Two roles can be on different hosts by then.
    if a.role != b.role {
        return None;
    }
    let shared = a.faults.iter().find(|f| b.faults.iter().any(|other| other.prober == f.prober))?;
    Some(PlanProblem(format!(
        "steps {} and {} both disturb fault proxy {name:?} on {}, which takes one fault at a time",
        a.name, b.name, shared.prober
    )))
}

/// A prober never starts an id twice, but the levels of a ramp have one name, and so can two steps.
fn make_ids_unique(steps: &mut [PlannedStep]) {
    let mut names = std::collections::BTreeSet::new();
    for (index, step) in steps.iter_mut().enumerate() {
        if !names.insert(written_name(&step.name).to_owned()) {
            for fault in &mut step.faults {
                fault.fault_id.push_str(&format!("/step-{}", index + 1));
            }
        }
    }
}

/// `helper` is the kind of the command, if that is a check or a load.
fn plan_step(
    planner: Planner<'_>,
    step: &ScenarioStep,
    helper: Option<&str>,
    problems: &mut Vec<PlanProblem>,
) -> Option<(PlannedStep, Vec<Candidate>)> {
    let Planner { spec, values, fleet, seeds, .. } = planner;
    let noun = if helper == Some(LOAD_KIND) { "load" } else { "step" };
    let mut report =
        |message: String| problems.push(PlanProblem(format!("{noun} {}: {message}", step.name)));
    let example = peer_groups::with_examples(spec, step).map_err(|e| report(e.to_string())).ok()?;
    let params = fill_values(&example.with, values, &mut report);
    let mut time = |text: &str| {
        lower::with_parameters(text, values)
            .and_then(|t| units::parse_duration(&t))
            .map_err(&mut report)
            .ok()
    };
    let (after_us, hold_us) = (time(&step.after)?, time(&step.r#for)?);
    let kind = AnyKind::find(&step.fault)?;
    let group = spec.targets.iter().find(|t| t.name == step.target)?;
    for (field, message) in check_parameters(kind, Some(group), &params) {
        report(format!("{field}: {message}"));
    }
    if (kind.undo() as i32) < step.undo {
        report(format!("the undo class of {} is only {}", kind.name(), undo_word(kind.undo())));
    }
    let need = Need { kind, params: &params, hold_us, is_helper: helper.is_some() };
    let group =
        &chance::narrow(spec, group, fleet, seeds).map_err(|e| report(e.to_string())).ok()?;
    let candidates =
        choose_targets(group, &need, fleet, seeds.of(group)).map_err(&mut report).ok()?;
    let mut planned = PlannedStep { after_us, ..without_faults(planner, step, group, &candidates) };
    let mut faults = Vec::new();
    for (number, target) in candidates.iter().filter(|c| c.is_chosen).enumerate() {
        let mut params = params.clone();
        if let Some(to) = step.with.get("to")
            && example.with != step.with
        {
            let to = resolve_peers(planner, to, target, &mut planned);
            params.insert("to".to_owned(), to.map_err(|e| report(format!("with.to: {e}"))).ok()?);
            if let Some((field, message)) = check_parameters(kind, Some(group), &params).pop() {
                report(format!("{field}: {message}"));
                return None;
            }
        }
        let name = helper.unwrap_or(&step.fault).to_owned();
        let fault = FaultSpec { kind: name, params, undo: kind.undo() as i32 };
        faults.push(plan_fault(&step.name, number, target, fault));
    }
    let planned = match helper {
        Some(_) => PlannedStep { helpers: faults, hold_us: step.check_timeout_us, ..planned },
        None => PlannedStep { faults, hold_us, may_fail: group.may_fail, ..planned },
    };
    Some((planned, candidates))
}

fn without_faults(
    planner: Planner<'_>,
    step: &ScenarioStep,
    group: &TargetGroup,
    candidates: &[Candidate],
) -> PlannedStep {
    let Planner { spec, fleet, seeds, .. } = planner;
    let mut shortfalls = Vec::from_iter(shortfall::find(group, candidates));
    if let Some((to, first)) = step.with.get("to").zip(candidates.iter().find(|c| c.is_chosen)) {
        shortfalls.extend(peer_groups::shortfalls(spec, to, first, fleet, seeds));
    }
    PlannedStep {
        name: step.name.clone(),
        dependency: step.dependency.clone(),
        role: targets::role_choice(group, candidates),
        one_of: chance::chosen_label(group).unwrap_or_default(),
        shortfalls,
        ..PlannedStep::default()
    }
}

/// The parameters of a fault, with the values of the scenario's parameters.
fn fill_values(
    with: &BTreeMap<String, String>,
    values: &BTreeMap<String, String>,
    mut report: impl FnMut(String),
) -> BTreeMap<String, String> {
    let fill = |(key, text): (&String, &String)| {
        Some((key.clone(), lower::with_parameters(text, values).map_err(&mut report).ok()?))
    };
    with.iter().filter_map(fill).collect()
}

/// The value of `to` for the fault on `target`. Notes in `step` the Services that bypass it.
fn resolve_peers(
    planner: Planner<'_>,
    to: &str,
    target: &Candidate,
    step: &mut PlannedStep,
) -> Result<String, PeerProblem> {
    let Planner { spec, values, fleet, services, seeds } = planner;
    let peers = peer_groups::resolve(spec, to, values, target, fleet, services, seeds)?;
    step.bypassing_services.extend(peers.bypassing);
    step.bypassing_services.sort();
    step.bypassing_services.dedup();
    Ok(peers.to)
}

fn plan_fault(step: &str, number: usize, target: &Candidate, mut spec: FaultSpec) -> PlannedFault {
    let mut fault_id = key::joined(&[step, &target.prober]);
    if let Some(pod) = &target.pod {
        spec.params.insert("pod".to_owned(), pod.to_string());
        fault_id = key::joined(&[step, &target.prober, &number.to_string()]);
    }
    PlannedFault { fault_id, prober: target.prober.clone(), spec: Some(spec) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn prober(name: &str) -> FleetHost {
        let prober = ProberRecord {
            name: name.to_owned(),
            alive: true,
            capabilities: vec![Capability {
                name: "fault/proxy.latency".to_owned(),
                available: true,
                ..Capability::default()
            }],
            proxies: vec![ProxyInfo { name: "db".to_owned(), ..ProxyInfo::default() }],
            ..ProberRecord::default()
        };
        FleetHost { prober, pods: Default::default() }
    }

    fn scenario() -> Resource {
        let spec = ScenarioSpec {
            parameters: vec![ScenarioParameter {
                name: "delay".to_owned(),
                r#type: "duration".to_owned(),
                default: "300ms".to_owned(),
                max: "2s".to_owned(),
            }],
            max_duration_us: 600_000_000,
            targets: vec![TargetGroup {
                name: "app".to_owned(),
                percent: 50,
                max: 2,
                ..TargetGroup::default()
            }],
            steps: vec![ScenarioStep {
                name: "slow".to_owned(),
                fault: "proxy.latency".to_owned(),
                target: "app".to_owned(),
                with: [
                    ("proxy".to_owned(), "db".to_owned()),
                    ("delay".to_owned(), "$(params.delay)".to_owned()),
                ]
                .into(),
                after: "0s".to_owned(),
                r#for: "5m".to_owned(),
                undo: UndoClass::Automatic as i32,
                ..ScenarioStep::default()
            }],
            ..ScenarioSpec::default()
        };
        Resource {
            kind: "Scenario".to_owned(),
            name: "slow".to_owned(),
            spec: Some(Spec::Scenario(spec)),
            ..Resource::default()
        }
    }

    #[test]
    fn same_seed_picks_the_same_probers() {
        let fleet: Vec<FleetHost> = (0..6).map(|i| prober(&format!("p{i}"))).collect();

        let one = plan(&scenario(), &BTreeMap::new(), &fleet, &[], 7).expect("plans");
        let same = plan(&scenario(), &BTreeMap::new(), &fleet, &[], 7).expect("plans");
        assert_eq!(one, same);
        let one = one.plan;
        assert_eq!(one.steps[0].faults.len(), 2, "50 % of 6 probers, limited to 2");
        assert_eq!(
            one.steps[0].faults[0].spec.as_ref().map(|s| s.params["delay"].as_str()),
            Some("300ms")
        );
        let picks: std::collections::BTreeSet<_> = (0..20)
            .filter_map(|seed| plan(&scenario(), &BTreeMap::new(), &fleet, &[], seed).ok())
            .map(|p| p.plan.steps[0].faults[0].prober.clone())
            .collect();
        assert!(picks.len() > 1, "20 seeds all picked the same prober");
    }

    #[test]
    fn selector_takes_the_value_of_a_parameter() {
        let mut scenario = scenario();
        let Some(Spec::Scenario(spec)) = &mut scenario.spec else { unreachable!() };
        let labels = |value: &str| BTreeMap::from([("delay".to_owned(), value.to_owned())]);
        spec.targets[0].selector = Some(Selector { match_labels: labels("$(params.delay)") });
        let mut fleet = [prober("a"), prober("b")];
        fleet[1].prober.labels = labels("1s");

        let planned = plan(&scenario, &labels("1s"), &fleet, &[], 1).expect("plans");

        assert_eq!(planned.plan.steps[0].faults[0].prober, "b");
    }

    #[test]
    fn parameter_above_its_maximum_is_rejected() {
        let fleet = [prober("p")];

        let given = [("delay".to_owned(), "3s".to_owned())].into();
        let problems =
            plan(&scenario(), &given, &fleet, &[], 1).expect_err("the delay is above its maximum");
        assert_eq!(problems[0].to_string(), "parameter delay: 3s is above its maximum of 2s");
    }

    #[test]
    fn prober_without_the_proxy_is_not_picked() {
        let mut other = prober("p");
        other.prober.proxies.clear();
        let problems = plan(&scenario(), &BTreeMap::new(), &[other], &[], 1).expect_err("no proxy");
        assert_eq!(
            problems[0].to_string(),
            "step slow: none of 1 probers in target group \"app\" can inject proxy.latency: p: \
             it has no fault proxy \"db\""
        );
    }
}
