//! The shapes of a scenario's steps: parallel members, the levels of a ramp, and gates. Validation
//! and planning both reduce them to plain faults here.

use std::collections::BTreeMap;

use probity_proto::v1::*;
use probity_proto::{lower, units};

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

/// How long one repetition of a step takes without its pause. `time` reads a duration.
fn turn_us(step: &ScenarioStep, time: &impl Fn(&str) -> Option<u64>) -> Option<u64> {
    if step.gate.is_empty() && step.parallel.is_empty() {
        return time(&step.r#for);
    }
    Some(step.parallel.iter().filter_map(|member| duration_us(member, time)).max().unwrap_or(0))
}

/// How long a step takes with its pauses and repetitions.
pub(crate) fn duration_us(step: &ScenarioStep, time: &impl Fn(&str) -> Option<u64>) -> Option<u64> {
    let first_us = time(&step.after)?.saturating_add(turn_us(step, time)?);
    let later_us = if step.every_us > 0 { step.every_us } else { first_us };
    Some(first_us.saturating_add(later_us.saturating_mul(step.repeat.saturating_sub(1).into())))
}

/// Says why a step cannot keep the pace of its `every`, with these values of its parameters.
pub(crate) fn overrun(step: &ScenarioStep, values: &BTreeMap<String, String>) -> Option<String> {
    let time = |text: &str| units::parse_duration(&lower::with_parameters(text, values).ok()?).ok();
    let turn_us = turn_us(step, &time)?;
    if !(1..=turn_us).contains(&step.every_us) {
        return None;
    }
    let [turn, every] = [turn_us, step.every_us].map(units::format_duration);
    Some(format!("a repetition lasts {turn}, so it cannot begin every {every}"))
}
