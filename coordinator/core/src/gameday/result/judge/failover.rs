//! Judges `outageAtMost`: an outage must be short, and must end while the fault is in force. An
//! outage that ends with the undo shows only that the undo works.

use std::collections::BTreeSet;
use std::ops::Range;

use probity_proto::times::{between, exact, measured};
use probity_proto::v1::*;

use super::case::{Case, Line};
use super::steady;
use crate::checks;
use crate::gameday::clocks;
use crate::gameday::measure::outage_bounds::DownTime;
use crate::gameday::measure::streaks::STREAKS_MAX;
use crate::gameday::measure::{down_time, tracks};
use crate::gameday::result::failure_words::NOT_BACK;
use crate::slo::fault_periods::rejoin_us;
use crate::state::Rule;

pub(super) fn outage(case: &Case<'_>, limit_us: u64) -> Line {
    let Case { state, day, clock, subject: probe, .. } = case;
    let mut line = case.line(MeasuredKind::Outage, "outage");
    line.measured.within_us = limit_us;
    let Some(time) = down_time::of_step(state, day, probe, clock) else {
        return line.unknown(too_restless(probe));
    };
    line.measured.measured_us = time.down_us as i64;
    line.measured.interval_us = case.step_us();
    let bounds =
        TimeBounds { least_us: time.least_us, greatest_us: time.greatest_us.max(case.step_us()) };
    let is_back = time.has_ceased_by(i64::MAX) && case.reading_at(clock.until_us) != Reading::Bad;
    let is_watched = case.is_reported(clock.undone.at_us + rejoin_us(limit_us) as i64);
    line.is_open = case.is_current() && !(is_back && is_watched);
    let seen_us = time.sparse_bounds().map_or(time.down_us, |bounds| bounds.least_us);
    let at_least = between(seen_us as f64 / 1e6, None);
    let text = if time.is_exact(case.step_us()) { "" } else { &at_least };
    let began_later = time.lasting.iter().any(|outage| outage.start >= clock.undone.at_us);
    let after_undo = if began_later { "; an outage began after the undo" } else { "" };
    let mut line = line.judged(bounds.least_us <= limit_us, text, steady::counts(case));
    if time.is_over() {
        line.measured.bounds = Some(bounds);
    }
    if !line.measured.ok {
        line.stands_alone = true;
        line.measured.note += after_undo;
    } else if let Some(doubt) = case.doubt() {
        return line.unknown(doubt);
    }
    // One bad run, long before the next, does not show that the outage lasted until the undo.
    let is_vague = state.follows(Rule::Reach)
        && time.sparse_bounds().is_some_and(|bounds| bounds.least_us < time.step_us)
        && bounds.greatest_us > limit_us;
    if !is_vague {
        line = unless_undone(case, line, &until_answers(&time));
    }
    if !line.measured.ok {
        return line;
    }
    let doubt = doubt_about_length(case, "outage", bounds, limit_us);
    if let Some(doubt) = doubt.or_else(|| doubt_about_failover(case, &time)) {
        return line.unknown(doubt);
    }
    // A prober inside the fault can fail for much longer than the outage.
    let paces = BTreeSet::from([case.step_us(), case.interval_us()]);
    let runs: u64 = paces.iter().map(|pace_us| time.down_us / pace_us.max(&1)).sum();
    let probers = checks::assign::of_probe(state, &case.plan.namespace, probe).count() as u64;
    let explained = (runs + 2 * time.outages.len() as u64) * probers;
    if clock.entries.clone().any(|entry| case.errors_in(entry).0 > explained) {
        steady::note_bad_runs(case, &mut line);
    }
    let at_most = measured(bounds.greatest_us as f64 / 1e6);
    line.measured.note = format!("at most {at_most}; {}{after_undo}", steady::sample(case));
    line
}

pub(super) fn too_restless(probe: &str) -> String {
    format!("the runs of {probe} changed more than {STREAKS_MAX} times")
}

/// The outages up to their last answer, which can have come after the undo.
pub(super) fn until_answers(time: &DownTime) -> Vec<Range<i64>> {
    time.lasting
        .iter()
        .map(|one| one.start..one.end.saturating_add_unsigned(time.late_us))
        .collect()
}

/// Says that a time may have exceeded its limit, or returns `None`.
pub(super) fn doubt_about_length(
    case: &Case<'_>,
    what: &str,
    bounds: TimeBounds,
    limit_us: u64,
) -> Option<String> {
    if bounds.greatest_us <= limit_us {
        return None;
    }
    let [least, greatest] = [bounds.least_us, bounds.greatest_us.next_multiple_of(100_000)]
        .map(|us| exact(us / 100_000 * 100_000));
    let why = if bounds.greatest_us.saturating_sub(bounds.least_us) <= 3 * case.step_us() {
        format!("it ran every {}", exact(case.step_us()))
    } else {
        let time = down_time::of_step(case.state, case.day, case.subject, &case.clock);
        let all = time.iter().flat_map(|time| &time.interruptions);
        match all.min_by_key(|one| (one.time.start - one.time.end, one.kind)) {
            Some(longest) => longest.describe(case.subject),
            None if time.iter().any(|time| time.delay != Delay::None) => {
                "its responses were slow".to_owned()
            }
            None => "single runs failed or were missed".to_owned(),
        }
    };
    let limit = exact(limit_us);
    Some(format!(
        "the {what} of {} took between {least} and {greatest} (limit {limit}): {why}",
        case.subject
    ))
}

/// Says that the failures may not have ceased, or returns `None`.
pub(super) fn doubt_about_end(case: &Case<'_>, time: &DownTime) -> Option<String> {
    if time.has_ceased_by(i64::MAX) {
        return None;
    }
    Some(format!("the end of the outage of {} was not seen", case.subject))
}

/// Like [`doubt_about_end`], for failures that must also cease before the undo.
pub(super) fn doubt_about_failover(case: &Case<'_>, time: &DownTime) -> Option<String> {
    let undo_us = clocks::relief_us(case.state, &case.plan.steps[case.clock.entries.clone()]);
    if undo_us.is_none_or(|at_us| time.has_ceased_by(at_us)) {
        return doubt_about_end(case, time);
    }
    let (probe, recovery) = (case.subject, exact(tracks::recovery_us(time.step_us)));
    Some(format!(
        "{probe} was not good for {recovery} before the undo, so it may not have been back"
    ))
}

/// Changes a line if a fault of its step was undone during one of these outages.
pub(super) fn unless_undone(case: &Case<'_>, mut line: Line, outages: &[Range<i64>]) -> Line {
    let is_relief = |fault: &FaultRecord| {
        fault.spec.iter().all(|spec| spec.undo() != UndoClass::Permanent)
            && outages.iter().any(|outage| outage.contains(&fault.ended_at_us))
    };
    let steps = &case.plan.steps;
    // The next level of a ramp replaces the one that ends.
    let ends = case.clock.entries.clone().filter(|i| steps.get(i + 1).is_none_or(|s| s.level <= 1));
    let faults_of = |index: usize| clocks::faults_of(case.state, &steps[index..=index]);
    let relieving = Vec::from_iter(ends.filter(|index| faults_of(*index).any(is_relief)));
    let Some(first) = relieving.first().filter(|_| !line.measured.unknown) else { return line };
    if relieving
        .iter()
        .flat_map(|i| faults_of(*i))
        .any(|f| f.ended_at_us == case.clock.undone.at_us)
    {
        line.measured.ok = false;
        line.measured.note = NOT_BACK.to_owned();
        line.measured.set_miss(Miss::NotBack);
    } else if line.measured.ok {
        let step = &steps[*first].name;
        return line
            .unknown(format!("the undo of step {step} may have brought {} back", case.subject));
    }
    line
}
