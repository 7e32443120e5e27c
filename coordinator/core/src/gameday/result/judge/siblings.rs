//! Keeps a member of a parallel step from getting the credit for the outage of another member.
//! Only the times can tell them apart, so members that begin and end together share the credit.

use probity_proto::v1::*;

use super::case::Case;
use crate::gameday::clocks::{self, Clock};
use crate::gameday::measure::step_runs;

/// Says why the outage of a member may be that of another member, or returns `None`.
pub(super) fn doubt(case: &Case<'_>) -> Option<String> {
    let own = &case.plan.steps[case.clock.entries.start];
    if own.group.is_empty() || own.group == case.clock.name {
        return None;
    }
    let others = case.plan.steps.iter().filter(|s| s.group == own.group && s.name != own.name);
    let mut others = others.flat_map(|step| clocks::of_step(case.state, case.plan, &step.name));
    others.find_map(|other| {
        let (verb, probe) = (coincidence(case, &other)?, case.probe?);
        Some(format!(
            "the failures of {probe} {verb} with step {}, not with {}",
            other.name, own.name
        ))
    })
}

/// When the first and the last bad run of a member were due.
fn failures(case: &Case<'_>, clock: &Clock<'_>) -> Option<(i64, i64)> {
    let all = step_runs::of_probe(case.day, case.probe?, clock.entries.clone());
    let bad = all.filter(|runs: &&StepRuns| runs.first_bad_us != 0);
    Some((
        bad.clone().map(|runs| runs.first_bad_us).min()?,
        bad.map(|runs| runs.last_bad_us).max()?,
    ))
}

/// Says whether the failures "began" or "ended" with the other member.
fn coincidence(case: &Case<'_>, other: &Clock<'_>) -> Option<&'static str> {
    let (first_us, last_us) = failures(case, &case.clock)?;
    let (its_first_us, its_last_us) = failures(case, other)?;
    let own = &case.clock;
    let interval_us = case.interval_us() as i64;
    // A run that is under way at an injection can fail, so times are exact to one interval.
    let was_failing = its_first_us + interval_us < own.ordered_us && its_last_us >= own.ordered_us;
    let waited_for_it = own.injected.at_us + 2 * interval_us < other.ordered_us
        && first_us + interval_us >= other.ordered_us;
    if was_failing || waited_for_it {
        return Some("began");
    }
    let ended_with_it = last_us.abs_diff(other.undone.at_us) <= case.interval_us()
        && last_us + 2 * interval_us < own.undone.at_us
        && first_us + interval_us >= other.ordered_us;
    if ended_with_it { Some("ended") } else { None }
}
