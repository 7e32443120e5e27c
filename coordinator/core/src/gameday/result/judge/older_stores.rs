//! How 0.4.0 judges `outageAtMost`: by the likely length of an outage (`Rule::Proof`). And how
//! releases up to 0.5.0 judge `verdict: up` (`Rule::OneMeasurement`).

use std::ops::Range;

use probity_proto::times::{exact, measured};
use probity_proto::v1::*;

use super::case::{Case, Line};
use super::failover::unless_undone;
use super::steady;
use crate::checks;
use crate::gameday::measure::streaks::STREAKS_MAX;
use crate::gameday::measure::{down_time, step_runs};
use crate::slo::fault_periods::rejoin_us;

pub(super) fn outage(case: &Case<'_>, limit_us: u64) -> Line {
    let Case { state, day, clock, subject: probe, .. } = case;
    let mut line = case.line(MeasuredKind::Outage, "outage");
    line.measured.within_us = limit_us;
    let Some(time) = down_time::of_step(state, day, probe, clock) else {
        return line.unknown(format!("the runs of {probe} changed more than {STREAKS_MAX} times"));
    };
    line.measured.measured_us = time.down_us as i64;
    let after_undo_us = clock.undone.at_us + rejoin_us(limit_us) as i64;
    let is_back = time.is_over() && case.reading_at(clock.until_us) != Reading::Bad;
    line.is_open = case.is_current() && !(is_back && case.is_reported(after_undo_us));
    let at_least = format!("at least {}", measured(time.down_us as f64 / 1e6));
    let text = if time.is_over() { "" } else { &at_least };
    let is_short = time.down_us <= limit_us;
    let mut line = line.judged(is_short, text, steady::counts(case));
    // A run that began before the undo can have succeeded after it.
    let check = checks::records_of_probe(state, &case.plan.namespace, probe).next();
    let run_us = check.and_then(|check| check.spec.as_ref()).map_or(0, CheckSpec::longest_us);
    let until_answer = |one: &Range<i64>| one.start..one.end.saturating_add_unsigned(run_us);
    let outages = Vec::from_iter(time.outages.iter().map(until_answer));
    if !is_short {
        line.stands_alone = true;
        return unless_undone(case, line, &outages);
    }
    if let Some(doubt) = case.doubt() {
        return line.unknown(doubt);
    }
    line = unless_undone(case, line, &outages);
    if !line.measured.ok {
        line
    } else if !time.is_over() {
        line.unknown(format!("the end of the outage of {probe} was not seen"))
    } else if time.at_worst_us > limit_us {
        line.unknown(format!("{probe} missed too many runs in step {}", clock.name))
    } else if case.interval_us() > limit_us {
        let interval = exact(case.interval_us());
        line.unknown(format!("{probe} runs every {interval}, so it can miss a longer outage"))
    } else {
        // A minority of the probers can fail for much longer than the outage.
        let runs = time.down_us / case.interval_us().max(1) + 2 * time.outages.len() as u64;
        let probers = checks::assign::of_probe(state, &case.plan.namespace, probe).count() as u64;
        if clock.entries.clone().any(|entry| case.errors_in(entry).0 > runs * probers) {
            steady::note_bad_runs(case, &mut line);
        }
        line
    }
}

/// Evaluates the runs of a step in which the verdict was never "down".
pub(super) fn stays_up(case: &Case<'_>, line: Line, errors_max_ppm: Option<u32>) -> Line {
    if let Some(doubt) = case.doubt() {
        return line.unknown(doubt);
    }
    let is_failing = if case.extra_runs().next().is_some() {
        case.extra_runs().any(|runs| runs.bad > runs.good)
            || errors_max_ppm.is_none() && had_outage(case)
    } else {
        case.runs().any(|runs| step_runs::is_short_outage(case.state, &runs))
    };
    if is_failing {
        let note = format!("{}; too short for the verdict down", steady::counts(case));
        return line.judged(false, "was failing", note);
    }
    line.judged(true, "up", steady::sample(case))
}

fn had_outage(case: &Case<'_>) -> bool {
    down_time::of_step(case.state, case.day, case.subject, &case.clock)
        .is_none_or(|time| time.least_us > 0 && !time.lasting.is_empty())
}
