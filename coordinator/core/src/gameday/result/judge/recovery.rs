//! Judges by its runs how soon a probe is back. A verdict turns up after two good runs, even while
//! each third request still fails.

use probity_proto::times::measured;
use probity_proto::v1::*;

use super::case::{Case, Line};
use super::{failover, stays_up};
use crate::checks;
use crate::gameday::measure::down_time;
use crate::gameday::measure::outage_bounds::DownTime;
use crate::state::Rule;
use crate::state::facts::Moment;

/// Whether the runs decide. The verdict does so while it is down, and for a push check.
pub(super) fn applies(case: &Case<'_>) -> bool {
    let check = checks::records_of_probe(case.state, &case.plan.namespace, case.subject).next();
    case.state.follows(Rule::Proof)
        && case.is_about_runs
        && check.is_some_and(|check| checks::push_spec(check).is_none())
        && case.reading_at(case.clock.until_us) != Reading::Bad
}

/// Whether the step had an outage. Its runs can show one that was too short for the verdict.
pub(super) fn had_outage(case: &Case<'_>) -> bool {
    case.was(Reading::Bad)
        || applies(case)
            && down_time::of_step(case.state, case.day, case.subject, &case.clock)
                .is_some_and(|time| !time.lasting.is_empty())
}

/// Judges `recoversWithin`.
pub(super) fn after_undo(case: &Case<'_>, line: Line, undone: Moment, within_us: u64) -> Line {
    match down_time::of_step(case.state, case.day, case.subject, &case.clock) {
        Some(time) => back(case, line, &time, undone, within_us),
        None => line.unknown(failover::too_restless(case.subject)),
    }
}

/// Judges `within` for the verdict "up", which must come without the help of the undo.
pub(super) fn after_injection(case: &Case<'_>, line: Line, within_us: u64) -> Line {
    let Some(time) = down_time::of_step(case.state, case.day, case.subject, &case.clock) else {
        return line.unknown(failover::too_restless(case.subject));
    };
    if time.unrest.is_empty() && time.greatest_us.max(case.step_us()) <= within_us {
        return stays_up::line(case, None);
    }
    let line = back(case, line, &time, case.clock.injected, within_us);
    let line = failover::unless_undone(case, line, &failover::until_answers(&time));
    match failover::doubt_about_failover(case, &time) {
        Some(doubt) if line.measured.ok => line.unknown(doubt),
        Some(_) | None => line,
    }
}

fn back(case: &Case<'_>, mut line: Line, time: &DownTime, from: Moment, within_us: u64) -> Line {
    let since =
        |at_us: i64| at_us.min(time.watched_until_us).saturating_sub(from.at_us).max(0) as u64;
    let back_us = time.lasting.iter().map(|outage| outage.end).max();
    let took_us = back_us.map_or(0, since);
    let latest_us = time.back_by_us(i64::MAX).map_or(0, since).max(case.step_us());
    let bounds = TimeBounds {
        least_us: took_us.saturating_sub(time.step_us + from.clock_error_us),
        greatest_us: latest_us + time.late_us + from.clock_error_us,
    };
    line.measured.within_us = within_us;
    line.measured.measured_us = took_us as i64;
    line.measured.error_us = from.clock_error_us;
    line.measured.interval_us = case.step_us();
    let unended = failover::doubt_about_end(case, time);
    line.is_open = case.is_current() && unended.is_some();
    if unended.is_none() {
        line.measured.bounds = Some(bounds);
    }
    if bounds.least_us > within_us {
        return match unended {
            Some(_) => line.judged(false, "never", "its failures have not ceased".to_owned()),
            None => line.judged(false, "", String::new()),
        };
    }
    let early_us = case.clock.undone.at_us - back_us.unwrap_or(case.clock.ordered_us);
    // The outage may have come back in runs that are missing.
    let missing = if early_us > 0 { case.doubt() } else { None };
    let unclear = failover::doubt_about_length(case, "recovery", bounds, within_us);
    match missing.or(unended).or(unclear) {
        Some(doubt) => line.unknown(doubt),
        None if early_us > 0 => {
            line.judged(true, "", format!("{} before the undo", measured(early_us as f64 / 1e6)))
        }
        None => line.judged(true, "", String::new()),
    }
}
