//! Tries a step again if a probe came back slowly, or failed only now and then. A real outage
//! during the fault looks the same, but does not return with the fault.

use probity_proto::footprint::explored;
use probity_proto::times::duration;
use probity_proto::v1::*;

/// A first try has given its name and its dependency to the second.
fn is_second(plan: &GameDayPlan, step: usize) -> bool {
    step > 0 && plan.steps[step - 1].dependency.is_empty()
}

/// What the first try has done to the probe of `impact`, if that is the result of a second try.
pub fn first_try<'a>(day: &'a GameDayRecord, impact: &Impact) -> Option<&'a Impact> {
    if !is_second(day.plan.as_ref()?, impact.step as usize) {
        return None;
    }
    let mut all = day.evidence.as_ref()?.impacts.iter();
    all.find(|first| first.step + 1 == impact.step && first.probe == impact.probe)
}

fn is_slow(plan: &GameDayPlan, impact: &Impact) -> bool {
    explored(&plan.expect).any(|e| e.probe == impact.probe && impact.back_us > Some(e.within_us))
}

/// Makes a copy of the finished `step` the next one, if its impacts need that.
pub(super) fn add_if_needed(day: &mut GameDayRecord, step: usize, found: &[Impact]) {
    let Some(plan) = &mut day.plan else { return };
    let is_partial = |impact: &Impact| impact.back_us.is_some() && impact.good > impact.bad;
    if is_second(plan, step) || !found.iter().any(|one| is_slow(plan, one) || is_partial(one)) {
        return;
    }
    let mut second = plan.steps[step].clone();
    second.faults.iter_mut().for_each(|fault| fault.fault_id.push_str("/again"));
    plan.steps[step].name.push_str(" (first try)");
    plan.steps[step].dependency.clear();
    plan.steps.insert(step + 1, second);
    day.step = step as u32 + 1;
    day.phase = GameDayPhase::Steps as i32;
    day.undone_at_us = 0;
}

/// Describes a long outage of the first try that the second has not brought back.
pub(super) fn real_outage(
    plan: &GameDayPlan,
    step: usize,
    earlier: &[Impact],
    found: &[Impact],
) -> Option<String> {
    let mut firsts =
        earlier.iter().filter(|i| is_second(plan, step) && i.step as usize == step - 1);
    let has_survived =
        |probe: &str| found.iter().any(|i| i.probe == probe && i.fate() == Fate::Survives);
    let real = firsts.find(|first| is_slow(plan, first) && has_survived(&first.probe))?;
    Some(format!(
        "{} failed until {} after step {}, but survived its second try: look for a real outage, \
         whose pages were held",
        real.probe,
        duration(real.back_us?),
        plan.steps[step].name
    ))
}
