//! The last release's own rules for `verdict: up`.

use super::case::{Case, Line};
use super::steady::{counts, sample};
use crate::gameday::{down_time, step_runs};

/// Evaluates the runs of a step in which the verdict was never "down".
pub(super) fn by_runs(case: &Case<'_>, line: Line, errors_max_ppm: Option<u32>) -> Line {
    if let Some(doubt) = case.doubt() {
        return line.unknown(doubt);
    }
    let is_failing = if case.extra_runs().next().is_some() {
        case.extra_runs().any(|runs| runs.bad > runs.good)
            || errors_max_ppm.is_none() && had_outage(case)
    } else {
        case.runs().any(|runs| step_runs::is_short_outage(case.state, runs))
    };
    if is_failing {
        let note = format!("{}; too short for the verdict down", counts(case));
        return line.judged(false, "was failing", note);
    }
    line.judged(true, "up", sample(case))
}

fn had_outage(case: &Case<'_>) -> bool {
    down_time::of_step(case.state, case.day, case.subject, &case.clock)
        .is_none_or(|time| time.least_us > 0 && !time.lasting.is_empty())
}
