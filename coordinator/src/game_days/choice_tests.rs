//! Follows `random`, `oneOf`, `every` and the Services of peers from YAML to the plan.

use std::collections::BTreeSet;

use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use probity_proto::zone::ADDRESSES;
use probity_resources::{SourceFile, parse};
use probity_scenario::{FleetHost, Service, ServicePort, seed_of_turn};

const CUT: &str = "name: cut, fault: network.partition, target: t, for: 5s";

/// The hosts `a1` to `c2` are in the zones `a` to `c`. Each has a pod of `api` and one of `front`.
fn fleet() -> Vec<FleetHost> {
    let host = |(number, name): (u8, &str)| {
        let capability = |name: &str, detail: String| Capability {
            name: name.to_owned(),
            available: true,
            detail,
            duration_max_us: u64::MAX,
            ..Capability::default()
        };
        let pod = |app: &str, network: u8| Pod {
            namespace: "shop".to_owned(),
            name: format!("{app}-{number}"),
            labels: [("app".to_owned(), app.to_owned())].into(),
            addresses: format!("10.{network}.0.{number}"),
            ..Pod::default()
        };
        let prober = ProberRecord {
            name: name.to_owned(),
            alive: true,
            labels: [("zone".to_owned(), name[..1].to_owned())].into(),
            capabilities: vec![
                capability("fault/network.partition", String::new()),
                capability(ADDRESSES, format!("10.0.0.{number}")),
            ],
            ..ProberRecord::default()
        };
        FleetHost { prober, pods: [pod("api", 1), pod("front", 2)].into() }
    };
    (1..).zip(["a1", "a2", "b1", "b2", "c1", "c2"]).map(host).collect()
}

/// The scenario with these keys in its `spec`, or its first problem.
fn scenario(spec: &str) -> Result<Resource, String> {
    let text = format!(
        "{{apiVersion: probity/v1, kind: Scenario, metadata: {{name: a}}, spec: {{{spec}}}}}"
    );
    let parsed = parse(&[SourceFile { name: "a.yaml".to_owned(), text }], "default");
    if let Some(problem) = parsed.problems.first() {
        return Err(format!("{}: {}", problem.path, problem.message));
    }
    let scenario = parsed.resources[0].resource.clone();
    let Some(Spec::Scenario(spec)) = &scenario.spec else { panic!("{scenario:?}") };
    match probity_scenario::validate(spec).first() {
        Some(problem) => Err(format!("{}: {}", problem.path, problem.message)),
        None => Ok(scenario),
    }
}

fn plan_on(fleet: &[FleetHost], spec: &str, services: &[Service], seed: u64) -> Vec<PlannedStep> {
    let scenario = scenario(spec).expect("a valid scenario");
    let planned = probity_scenario::plan(&scenario, &Default::default(), fleet, services, seed);
    planned.expect("a plan").plan.steps
}

fn plan(spec: &str, seed: u64) -> Vec<PlannedStep> {
    plan_on(&fleet(), spec, &[], seed)
}

fn hosts(step: &PlannedStep) -> String {
    Vec::from_iter(step.faults.iter().map(|fault| &*fault.prober)).join(" ")
}

fn peers(step: &PlannedStep) -> &str {
    &step.faults[0].spec.as_ref().expect("a spec").params["to"]
}

#[test]
fn only_a_random_group_changes_between_repetitions() {
    for (group, varies) in [("{max: 1}", false), ("{max: 1, random: true}", true)] {
        let spec = format!("targets: {{t: {group}}}, steps: [{{{CUT}, repeat: 8}}]");

        let steps = plan(&spec, 7);

        assert_eq!(BTreeSet::from_iter(steps.iter().map(hosts)).len() > 1, varies, "{group}");
        assert_eq!(steps, plan(&spec, 7), "the seed repeats the choice");
    }
}

#[test]
fn equal_random_groups_differ_and_a_plain_one_beside_them_stays() {
    let spec = format!(
        "targets: {{t: {{max: 1, random: true}}, u: {{max: 1, random: true}}, v: {{max: 1}}}}, \
         steps: [{{{CUT}}}, {{{}}}, {{{}}}]",
        CUT.replace("target: t", "target: u"),
        CUT.replace("target: t", "target: v")
    );

    let plans = Vec::from_iter((0..40).map(|seed| plan(&spec, seed)));

    let choices = |step: usize| BTreeSet::from_iter(plans.iter().map(|p| hosts(&p[step]))).len();
    assert_eq!([choices(0), choices(2)], [6, 1]);
    assert!(plans.iter().any(|steps| hosts(&steps[0]) != hosts(&steps[1])));
}

#[test]
fn one_of_takes_all_hosts_with_one_value_among_those_that_allow_the_fault() {
    let spec = format!("targets: {{t: {{oneOf: zone}}}}, steps: [{{{CUT}}}]");
    let mut fleet = fleet();
    fleet[4..].iter_mut().for_each(|host| host.prober.capabilities.clear());

    let steps = (0..20).flat_map(|seed| plan_on(&fleet, &spec, &[], seed));

    let choices = BTreeSet::from_iter(steps.map(|s| format!("{}: {}", s.one_of, hosts(&s))));
    assert_eq!(Vec::from_iter(choices), ["zone=a: a1 a2", "zone=b: b1 b2"]);
}

#[test]
fn one_of_does_not_spare_a_zone_that_is_unavailable() {
    let scenario = scenario(&format!("targets: {{t: {{oneOf: zone}}}}, steps: [{{{CUT}}}]"));
    let scenario = scenario.expect("a valid scenario");
    let mut fleet = fleet();
    fleet[4..].iter_mut().for_each(|host| host.prober.alive = false);

    let plan = |seed| probity_scenario::plan(&scenario, &Default::default(), &fleet, &[], seed);

    assert!((0..20).any(|seed| plan(seed).is_err()));
}

#[test]
fn group_is_the_same_as_a_peer_and_when_its_repetition_is_planned_alone() {
    let spec = |repeat| {
        format!(
            "targets: {{t: {{oneOf: zone}}}}, \
             steps: [{{{CUT}, with: {{to: $(targets.t)}}, repeat: {repeat}}}]"
        )
    };

    for (turn, step) in (1..).zip(plan(&spec(6), 3)) {
        let alone = plan(&spec(1), seed_of_turn(3, turn));

        assert_eq!(step.one_of, alone[0].one_of, "turn {turn}");
        let neighbours = [("zone=a", "10.0.0.2"), ("zone=b", "10.0.0.4"), ("zone=c", "10.0.0.6")];
        assert!(neighbours.contains(&(&step.one_of, peers(&step))), "{step:?}");
    }
}

#[test]
fn paced_repetitions_last_half_of_their_time_and_pause_only_once() {
    let spec = "targets: {t: {}}, \
        steps: [{name: a, fault: network.partition, target: t, after: 3s, repeat: 2, every: 10s}]";

    let times = |s: PlannedStep| [s.after_us, s.hold_us, s.every_us].map(|us| us / 1_000_000);

    assert_eq!(Vec::from_iter(plan(spec, 1).into_iter().map(times)), [[3, 5, 0], [0, 5, 10]]);
}

#[test]
fn pods_as_peers_bring_the_services_that_lead_only_to_them() {
    let services = [Service {
        namespace: "shop".to_owned(),
        name: "api".to_owned(),
        addresses: vec!["10.96.0.9".to_owned()],
        ports: [ServicePort { own: 80, target: 8080 }].into(),
        endpoints: ["10.1.0.1".to_owned(), "10.1.0.2".to_owned()].into(),
    }];
    let (both, one) = ("hosts: [a1, a2]", "hosts: [a1]");
    for (hosts, to, expected, bypassing) in [
        (both, "", "10.1.0.1,10.1.0.2,10.96.0.9", ""),
        (both, ":8080", "10.1.0.1:8080,10.1.0.2:8080,10.96.0.9:80", ""),
        (both, ":9090", "10.1.0.1:9090,10.1.0.2:9090", ""),
        (one, "", "10.1.0.1", "shop/api"),
        (one, ":9090", "10.1.0.1:9090", ""),
        (one, ",api.shop.svc:80", "10.1.0.1,api.shop.svc:80", ""),
        (one, ",10.96.0.0/16", "10.1.0.1,10.96.0.0/16", ""),
        ("hosts: [b1]", "", "10.1.0.3", ""),
    ] {
        let spec = format!(
            "targets: {{t: {{pods: {{matchLabels: {{app: front}}}}}}, \
             api: {{pods: {{matchLabels: {{app: api}}}}, {hosts}}}}}, \
             steps: [{{{CUT}, with: {{to: '$(targets.api){to}'}}}}]"
        );

        let steps = plan_on(&fleet(), &spec, &services, 1);

        assert_eq!(peers(&steps[0]), expected);
        assert_eq!(steps[0].bypassing_services.join(" "), bypassing, "{hosts} {to}");
    }
}

#[test]
fn fields_that_would_have_no_meaning_are_rejected() {
    let pods = "{pods: {matchLabels: {app: api}}, oneOf: zone}";
    let delete = "name: a, fault: pod.delete, target: t, for: 1s, undo: permanent";
    for (group, step, more, expected) in [
        ("{random: true}", CUT, "", "spec.targets.t.random: has nothing to choose"),
        ("{whereUp: p, max: 1, oneOf: zone}", CUT, "", "spec.targets.t.whereUp: both oneOf"),
        (pods, delete, "", "spec.steps[0].target: pod.delete needs a group"),
        ("{}", &format!("{CUT}, every: 9s"), "", "spec.steps[0].every: every needs repeat"),
        ("{}", &format!("{CUT}, repeat: 2, every: 5s"), "", "spec.steps[0].every: a repetition"),
        ("{}", &format!("{CUT}, repeat: 20, every: 1m"), "", "spec.maxDuration: the steps take"),
        ("{}", CUT, "steadyState: [{probe: p, downFor: 5s}]", "spec.steadyState[0].downFor: "),
        ("{}", CUT, "abortIf: [{probe: p, verdict: down, downFor: 5s}]", "spec.abortIf[0].downFor"),
        (
            "{}",
            CUT,
            "expect: [{target: t, readyWithin: 1m}]",
            "spec.expect[0].target: \"t\" has no",
        ),
        ("{}", CUT, "expect: [{promql: up}]", "spec.expect[0]: expected exactly one limit"),
    ] {
        let spec = format!("targets: {{t: {group}}}, steps: [{{{step}}}], {more}");

        let problem = scenario(&spec).expect_err(&spec);

        assert!(problem.starts_with(expected), "{spec}: {problem}");
    }
}
