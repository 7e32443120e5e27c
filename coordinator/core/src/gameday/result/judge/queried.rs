//! Evaluates `readyWithin`, and `promql` in `expect`. A line is met only by a result that the
//! leader has read after the undo (rule R15).

use probity_proto::v1::*;

use super::case::{Case, Line, MARGIN_US};
use crate::gameday::clocks;
use crate::gameday::measure::queries;

/// What the leader has read in this step.
fn results(case: &Case<'_>, expectation: &Expectation) -> QueryResults {
    let found = queries::of_step(case.day, case.plan, expectation, case.clock.entries.start);
    found.cloned().unwrap_or_default()
}

fn is_read_after_undo(case: &Case<'_>, found: &QueryResults) -> bool {
    found.read_at_us > case.clock.undone.at_us + MARGIN_US
}

fn no_data(expectation: &Expectation, found: &QueryResults) -> String {
    let why = if found.gap_at_us == 0 { "not read after the undo" } else { &found.gap_reason };
    queries::no_data(expectation, why)
}

/// A repetition that another one follows with `every` has no line.
pub(super) fn ready(case: &Case<'_>, expectation: &Expectation, within_us: u64) -> Option<Line> {
    let Case { state, plan, clock, .. } = case;
    let round = clocks::rounds(plan).find(|round| round.contains(&clock.entries.start))?;
    if plan.steps.get(round.end).is_some_and(|next| next.every_us > 0) {
        return None;
    }
    let (from_us, what) = match clocks::relief_us(state, &plan.steps[clock.entries.clone()]) {
        Some(at_us) => (at_us, "ready after undo"),
        None => (clock.injected.at_us, "ready after injection"),
    };
    let found = results(case, expectation);
    let mut line = case.line(MeasuredKind::Ready, what);
    line.measured.subject = queries::subject(expectation);
    line.measured.within_us = within_us;
    line.measured.measured_us = (found.met_since_us - from_us).max(0);
    let deadline_us = from_us.saturating_add_unsigned(within_us);
    let before = format!("{} ready before the step", found.ready_before);
    Some(match found.met_since_us {
        0 if found.missed_at_us > deadline_us => line.judged(false, &found.missed_value, before),
        _ if found.missed_at_us > deadline_us => line.judged(false, "", before),
        1.. if found.met_since_us > deadline_us => {
            let why = "they were not read at the limit";
            line.unknown(queries::no_data(expectation, why))
        }
        1.. if found.ready_before > 0 && is_read_after_undo(case, &found) => {
            line.judged(true, "", before)
        }
        _ => line.unknown(no_data(expectation, &found)).open_if(case.is_current()),
    })
}

pub(super) fn promql(case: &Case<'_>, expectation: &Expectation, query: &PromqlCondition) -> Line {
    let limit = match query.above.as_str() {
        "" => format!("below {}", query.below),
        above => format!("above {above}"),
    };
    let mut line = case.line(MeasuredKind::Promql, format!("stays {limit}"));
    line.measured.subject = queries::subject(expectation);
    line.measured.limit = limit;
    let found = results(case, expectation);
    if found.missed_at_us != 0 {
        return line.judged(false, &found.missed_value, String::new());
    }
    if (1..=case.clock.undone.at_us).contains(&found.gap_at_us) {
        return line.unknown(no_data(expectation, &found));
    }
    // With `every`, the next repetition can begin immediately, and has the later results.
    if is_read_after_undo(case, &found) || !case.is_current() && found.read_at_us != 0 {
        return line.judged(true, "yes", String::new());
    }
    line.unknown(no_data(expectation, &found)).open_if(case.is_current())
}
