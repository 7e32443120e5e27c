//! Checks a scenario with `verdict: any`. Its faults end as soon as their answers are known, so it
//! can have only what such a short fault can prove.

use probity_proto::footprint;
use probity_proto::v1::expectation::Expect;
use probity_proto::v1::*;

/// The faults that cut or slow a dependency.
const KINDS: [&str; 7] = [
    "network.reject",
    "network.partition",
    "network.latency",
    "proxy.reset",
    "proxy.cut",
    "proxy.blackhole",
    "proxy.latency",
];

/// A message and a hint.
type Flaw = (String, String);

fn flaw(message: &str, hint: &str) -> Option<Flaw> {
    Some((message.to_owned(), hint.to_owned()))
}

/// The flaws, each with its path.
pub(crate) fn flaws(spec: &ScenarioSpec) -> Vec<(String, Flaw)> {
    let explores = footprint::explored(&spec.expect).next().is_some();
    let steps = spec.steps.iter().enumerate();
    let steps = steps.map(|(i, step)| (format!("spec.steps[{i}]"), of_step(spec, step, explores)));
    let expected = spec.expect.iter().enumerate();
    let expected =
        expected.map(|(i, e)| (format!("spec.expect[{i}]"), of_expectation(spec, e, explores)));
    steps.chain(expected).filter_map(|(path, flaw)| Some((path, flaw?))).collect()
}

fn of_step(spec: &ScenarioSpec, step: &ScenarioStep, explores: bool) -> Option<Flaw> {
    if !explores {
        std::iter::once(step).chain(&step.parallel).find(|step| !step.dependency.is_empty())?;
        flaw("dependency needs an expectation with verdict: any", "remove it")
    } else if !KINDS.contains(&step.fault.as_str()) || !step.ramp.is_empty() {
        flaw("with verdict: any, a step is one fault without a ramp", &KINDS.join(", "))
    } else if step.repeat > 1 {
        flaw("with verdict: any, a step does not repeat", "remove repeat")
    } else if step.dependency.is_empty() {
        flaw("with verdict: any, a step names its dependency", "dependency: redis.shop:6379")
    } else {
        spec.steps.iter().filter(|other| other.name == step.name).nth(1)?;
        flaw("another step has this name", "give each its own name")
    }
}

fn of_expectation(spec: &ScenarioSpec, expected: &Expectation, explores: bool) -> Option<Flaw> {
    match expected.expect.as_ref()? {
        Expect::Verdict(e) if e.explores => {
            let same = footprint::explored(&spec.expect).filter(|other| other.probe == e.probe);
            if e.within_us == 0 || e.recovers_within_us == 0 {
                return flaw("verdict: any needs two times", "within: 10s, recoversWithin: 2m");
            }
            if !expected.step.is_empty() || same.count() > 1 {
                return flaw("verdict: any stands once for all steps", "name steps in survives");
            }
            let is_unknown = |name: &&String| spec.steps.iter().all(|step| step.name != **name);
            let unknown = e.survives.iter().find(is_unknown)?;
            flaw(&format!("survives names {unknown:?}, which is not a step"), "see spec.steps")
        }
        Expect::Verdict(e) if !e.survives.is_empty() => {
            flaw("survives needs verdict: any", "or write {step: NAME, verdict: up}")
        }
        Expect::Verdict(_)
        | Expect::Alert(_)
        | Expect::Move(_)
        | Expect::Ready(_)
        | Expect::Promql(_)
            if explores =>
        {
            flaw(
                "cannot be evaluated together with verdict: any, which ends faults early",
                "use survives, abortIf, or another scenario",
            )
        }
        Expect::Verdict(_)
        | Expect::Alert(_)
        | Expect::Budget(_)
        | Expect::Move(_)
        | Expect::Ready(_)
        | Expect::Promql(_) => None,
    }
}
