//! The shapes of a scenario's steps: parallel members, the levels of a ramp, and gates. Validation
//! and planning both reduce them to plain faults here.

use probity_proto::v1::*;

/// The steps with a fault that `step` stands for: its members, itself, or none for a gate.
pub(crate) fn members(step: &ScenarioStep) -> &[ScenarioStep] {
    if step.gate.is_empty() && step.parallel.is_empty() {
        return std::slice::from_ref(step);
    }
    &step.parallel
}

/// One step for each level of a ramp, with the level's values in `with`. A step without a ramp has
/// one level.
pub(crate) fn levels(step: &ScenarioStep) -> Vec<ScenarioStep> {
    let count = step.ramp.iter().map(|parameter| parameter.values.len()).min().unwrap_or(1);
    let level = |index: usize| {
        let mut level = step.clone();
        level.with.extend(step.ramp.iter().map(|p| (p.name.clone(), p.values[index].clone())));
        level
    };
    (0..count).map(level).collect()
}

/// How long a step takes with its pause. `time` reads a duration.
pub(crate) fn duration_us(step: &ScenarioStep, time: &impl Fn(&str) -> Option<u64>) -> Option<u64> {
    let own_us = if step.gate.is_empty() && step.parallel.is_empty() {
        time(&step.r#for)?
    } else {
        step.parallel.iter().filter_map(|member| duration_us(member, time)).max().unwrap_or(0)
    };
    Some(time(&step.after)?.saturating_add(own_us).saturating_mul(step.repeat.max(1).into()))
}
