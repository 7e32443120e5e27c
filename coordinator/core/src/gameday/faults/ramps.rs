//! Names the levels of a ramp by their values, for timelines and reports.

use probity_proto::v1::*;

/// Names an entry of the plan, such as `level 2 of slow (delay=200ms)`. `None` outside of a ramp.
pub(in crate::gameday) fn describe(plan: &GameDayPlan, step: &PlannedStep) -> Option<String> {
    fn spec(step: &PlannedStep) -> Option<&FaultSpec> {
        step.faults.first()?.spec.as_ref()
    }
    if step.level == 0 {
        return None;
    }
    let levels = || plan.steps.iter().filter(|other| other.name == step.name).filter_map(spec);
    let ramped = spec(step)?
        .params
        .iter()
        .filter(|(name, value)| levels().any(|other| other.params.get(*name) != Some(value)));
    let values: Vec<String> = ramped.map(|(name, value)| format!("{name}={value}")).collect();
    let level = format!("level {} of {}", step.level, step.name);
    Some(if values.is_empty() { level } else { format!("{level} ({})", values.join(", ")) })
}

/// Names the level to which a fault belongs.
pub fn of_fault(plan: &GameDayPlan, id: &str) -> Option<String> {
    let mut levels = plan.steps.iter().filter(|step| step.level > 0);
    describe(plan, levels.find(|step| step.faults.iter().any(|fault| fault.fault_id == id))?)
}
