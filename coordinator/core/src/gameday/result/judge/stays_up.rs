//! Evaluates `verdict: up` with the measurement of `outageAtMost`: no zone may see more than
//! isolated failures.
//!
//! `maxErrors` replaces that limit for the errors that it counts. It permits neither hanging
//! requests nor an outage that begins after the undo. Errors that outlast the fault count too.
//! If they are within the limit, but go on when the game day stops waiting, the line is unknown.
//!
//! Repeated errors in a zone are two consecutive bad runs, three that are close together, or at
//! least four that make up 2 % of its runs.

use std::collections::BTreeSet;

use probity_proto::v1::*;
use probity_proto::verdict_line::VerdictLine;

use super::case::{Case, Line};
use super::steady::{self, counts};
use super::{failover, older_stores};
use crate::gameday::measure::interruptions::{Interruption, Kind};
use crate::gameday::measure::{down_time, step_runs};
use crate::state::Rule;

/// An undo can cause an outage of its own, so the runs of this time after it are awaited.
const AFTERMATH_US: i64 = 3_000_000;

pub(super) fn line(case: &Case<'_>, errors_max_ppm: Option<u32>) -> Line {
    let mut line = case.verdict_line(VerdictLine::Stays(Verdict::Up));
    line.measured.limit.extend(errors_max_ppm.map(|ppm| steady::errors_text(ppm.into())));
    if case.was(Reading::Bad) {
        return line.judged(false, "was down", counts(case));
    }
    let evaluate =
        if case.state.follows(Rule::OneMeasurement) { by_runs } else { older_stores::stays_up };
    let mut line = evaluate(case, line, errors_max_ppm);
    if !line.measured.ok {
        return line;
    }
    if let Some(max_ppm) = errors_max_ppm {
        return limit_lasting_errors(case, steady::limit_errors(case, line, max_ppm), max_ppm);
    }
    steady::note_bad_runs(case, &mut line);
    line
}

/// Otherwise a long outage would pass if it began in the last seconds of the fault.
fn limit_lasting_errors(case: &Case<'_>, line: Line, max_ppm: u32) -> Line {
    if !line.measured.ok || !case.state.follows(Rule::OneMeasurement) {
        return line;
    }
    let Some(time) = down_time::of_step(case.state, case.day, case.subject, &case.clock) else {
        return line;
    };
    if time.lasting_errors_ppm > max_ppm.into() {
        let rate = steady::errors_text(time.lasting_errors_ppm.next_multiple_of(100));
        let note = format!("{}; the errors continued after the fault", counts(case));
        return line.judged(false, &rate, note).with_miss(Miss::ErrorRate);
    }
    match time.ongoing_errors() {
        Some(errors) if case.is_current() => {
            line.unknown(format!("{}, and did not recover", errors.describe(case.subject)))
        }
        Some(_) | None => line,
    }
}

fn by_runs(case: &Case<'_>, mut line: Line, errors_max_ppm: Option<u32>) -> Line {
    let Case { state, day, clock, subject: probe, .. } = case;
    let Some(time) = down_time::of_step(state, day, probe, clock) else {
        return line.unknown(failover::too_restless(probe));
    };
    let counts_errors = errors_max_ppm.is_some() && case.runs().any(|runs| runs.bad > 0);
    let is_allowed = |one: &&Interruption| match one.kind {
        Kind::Errors | Kind::OneProber => counts_errors && one.time.start < clock.undone.at_us,
        Kind::Sparse => errors_max_ppm.is_some() || !state.follows(Rule::Reach),
        Kind::NoRuns => one.time.start >= clock.undone.at_us,
        Kind::Hang | Kind::Pause => false,
    };
    let found = time.interruptions.iter().filter(|one| !is_allowed(one));
    let worst = found.clone().min_by_key(|one| (one.kind, one.time.start - one.time.end));
    if let Some(failure) = worst.filter(|one| one.is_failure()) {
        let note = format!("{}; {}", counts(case), failure.describe(probe));
        let zones = found.filter(|one| one.is_failure() && !one.place.is_empty());
        line.measured.failing_zones.extend(BTreeSet::from_iter(zones.map(|one| one.place.clone())));
        return line.judged(false, "was failing", note);
    }
    if let Some(doubt) = worst.filter(|one| one.kind == Kind::Pause) {
        return line.unknown(doubt.describe(probe));
    }
    if let Some(doubt) = case.doubt() {
        return line.unknown(doubt);
    }
    if lacks_good_runs(case) {
        let note = format!("{}; too short for the verdict down", counts(case));
        return line.judged(false, "was failing", note);
    }
    if let Some(doubt) = worst {
        // The next run can be bad too.
        let may_fail = doubt.kind == Kind::Sparse && doubt.time.end >= time.watched_until_us;
        return line.unknown(doubt.describe(probe)).open_if(case.is_current() && may_fail);
    }
    let is_watched = time.is_over()
        && time.ongoing_errors().is_none()
        && case.is_reported(clock.undone.at_us + AFTERMATH_US);
    line.judged(true, "up", steady::sample(case)).open_if(case.is_current() && !is_watched)
}

/// Whether a fault had too few good runs to call its bad ones isolated.
fn lacks_good_runs(case: &Case<'_>) -> bool {
    if case.extra_runs().next().is_some() {
        return case.extra_runs().any(|runs| runs.bad > runs.good);
    }
    case.runs().any(|runs| step_runs::is_short_outage(case.state, &runs))
}
