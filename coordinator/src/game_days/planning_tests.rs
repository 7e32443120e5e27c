//! Follows the steps of a scenario from YAML to the plan.

use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use probity_resources::{SourceFile, parse};
use probity_scenario::FleetHost;

/// Returns the planned steps, or the first problem. `SLOW` stands for the keys of a fault.
fn plan(steps: &str, expect: &str) -> Result<Vec<PlannedStep>, String> {
    let steps = steps.replace("SLOW", "fault: proxy.latency, target: t, for: 6s");
    let text = format!(
        "apiVersion: probity/v1\nkind: Scenario\nmetadata: {{name: a}}\n\
         spec: {{targets: {{t: {{}}}}, steps: [{steps}], expect: [{expect}]}}"
    );
    let parsed = parse(&[SourceFile { name: "a.yaml".to_owned(), text }], "default");
    if let Some(problem) = parsed.problems.first() {
        return Err(format!("{}: {}", problem.path, problem.message));
    }
    let scenario = &parsed.resources[0].resource;
    let Some(Spec::Scenario(spec)) = &scenario.spec else { panic!("{scenario:?}") };
    if let Some(problem) = probity_scenario::validate(spec).first() {
        return Err(format!("{}: {}", problem.path, problem.message));
    }
    let name = "fault/proxy.latency".to_owned();
    let prober = ProberRecord {
        name: "p".to_owned(),
        alive: true,
        capabilities: vec![Capability { name, available: true, ..Capability::default() }],
        proxies: ["x", "y"].map(|n| ProxyInfo { name: n.into(), ..ProxyInfo::default() }).into(),
        ..ProberRecord::default()
    };
    let fleet = [FleetHost { prober, pods: Default::default() }];
    let planned = probity_scenario::plan(scenario, &Default::default(), &fleet, &[], 1);
    planned.map(|planned| planned.plan.steps).map_err(|problems| problems[0].to_string())
}

#[test]
fn levels_and_members_become_steps_with_ids_of_their_own() {
    let steps = "{name: both, after: 1s, parallel: [\
        {name: up, SLOW, with: {proxy: x}, ramp: {delay: [1s, 2s]}}, \
        {name: b, SLOW, with: {proxy: y, delay: 3s}, after: 2s}]}, \
        {name: b, SLOW, with: {proxy: y, delay: 4s}}";
    let describe = |step: &PlannedStep| {
        let PlannedFault { fault_id, spec, .. } = &step.faults[0];
        let delay = &spec.as_ref().expect("a spec").params["delay"];
        let [after, hold] = [step.after_us, step.hold_us].map(|us| us / 1_000_000);
        format!("{fault_id} {delay} after {after} for {hold} in {:?}", step.group)
    };
    assert_eq!(
        plan(steps, "").expect("a plan").iter().map(describe).collect::<Vec<_>>(),
        [
            "up/p 1s after 1 for 3 in \"both\"",
            "up/p/step-2 2s after 0 for 3 in \"both\"",
            "b/p 3s after 3 for 6 in \"both\"",
            "b/p/step-4 4s after 0 for 6 in \"\"",
        ]
    );
}

#[test]
fn mistakes_in_steps_are_named() {
    let a = "{name: a, SLOW, with: {proxy: x, delay: 1s}}";
    let ramp = |ramp| format!("{{name: a, SLOW, with: {{proxy: x}}, ramp: {{{ramp}}}}}");
    for (steps, expect, problem) in [
        (ramp("delay: [1s, soon]"), "", "spec.steps[0].ramp.delay: "),
        (ramp("delay: [1s], jitter: [1s, 2s]"), "", "spec.steps[0].ramp: has lists of different"),
        (ramp("proxy: [y]"), "", "spec.steps[0].ramp: proxy is also set"),
        ("{name: a, gate: Ready, for: 1s}".to_owned(), "", "spec.steps[0].gate: "),
        ("{name: a, gate: Ready}".to_owned(), "", "spec.steps: has only gates"),
        (format!("{{name: b, parallel: [{a}, {a}]}}"), "", "steps a and a both disturb"),
        ("{name: c, check: [x], target: t}".to_owned(), "", "spec.steps: has only gates and"),
        ("{name: c, check: [x], target: t, for: 1s}".to_owned(), "", "spec.steps[0].check: "),
        (format!("{a}, {{name: a, check: [x], target: t}}"), "", "spec.steps[1].name: another"),
        (a.to_owned(), "{probe: w, verdict: up, outageAtMost: 1s}", "spec.expect[0].outageAtMost"),
        (a.to_owned(), "{step: b, probe: w, verdict: up}", "spec.expect[0].step: no step \"b\""),
        (format!("{a}, {a}"), "{step: a, probe: w, verdict: up}", "spec.expect[0].step: 2 steps"),
    ] {
        let said = plan(&steps, expect).expect_err(&steps);
        assert!(said.starts_with(problem), "{steps}: {said}");
    }
}

#[test]
fn each_turn_of_a_step_has_its_own_name_and_id() {
    let steps =
        plan("{name: a, SLOW, with: {proxy: x, delay: 1s}, repeat: 2}", "").expect("a plan");
    let names = Vec::from_iter(steps.iter().map(|s| (&*s.name, &*s.faults[0].fault_id)));
    assert_eq!(names, [("a #1", "a/p"), ("a #2", "a/p/step-2")]);
}
