//! Evaluates `warningFor`: a Nagios plugin or a domain probe has warned for some time.
//!
//! Such a run is good, so the votes do not show it. Each prober has a period of warnings instead,
//! which only an OK ends: a disk that goes from WARNING to CRITICAL has not recovered. This file
//! changes no state.

use std::collections::BTreeMap;

use probity_proto::v1::probe_alert::Condition;
use probity_proto::v1::*;

use super::evidence::Evidence;
use crate::alerting::alerts::definitions::rules_of;
use crate::checks::assign;
use crate::checks::zones::evaluation::Evaluation;
use crate::slo::ledger::NEVER;
use crate::state::State;

pub(crate) fn are_watched(rules: &[ProbeAlert]) -> bool {
    rules.iter().any(|rule| matches!(rule.condition, Some(Condition::WarningForUs(_))))
}

/// The periods of all probers of a check after `row`. `None` if no evaluation is needed.
pub(super) fn after_row(
    state: &State,
    a: &AssignmentRecord,
    row: &ReportRow,
) -> Option<BTreeMap<String, WarningRuns>> {
    let known = &state.check_alerts.get(&a.check)?.warnings;
    if !are_watched(rules_of(state, &a.check)) {
        return None;
    }
    let mut all = known.clone();
    for run in row.details.iter().filter(|run| run.is_warning || run.reason() == Reason::Good) {
        let period = all.entry(a.prober.clone()).or_default();
        if !run.is_warning {
            *period = WarningRuns::default();
            continue;
        }
        period.last_us = assign::schedule(a).time_of(run.n);
        if period.first_us == 0 {
            period.first_us = period.last_us;
        }
        period.message.clone_from(&run.message);
        period.output.clone_from(&run.output);
    }
    let open = || assign::of_check(state, &a.check).filter(|a| a.until_us == 0);
    all.retain(|prober, _| open().any(|a| a.prober == *prober));
    // A prober that warns can lose its vote, so each row counts while any prober warns.
    (all != *known || all.values().any(|period| period.first_us != 0)).then_some(all)
}

/// Holds if the warnings of a quorum of probers each span `for_us`. Any span keeps an alert firing.
pub(super) fn evaluate(state: &State, check: &str, for_us: u64, was: AlertState) -> Evidence {
    let for_us = if was == AlertState::Firing { 0 } else { for_us };
    let Some(record) = state.check_alerts.get(check) else { return Evidence::Unknown };
    let vote = |a: &AssignmentRecord| match record.warnings.get(&a.prober) {
        Some(p) if p.first_us != 0 && p.last_us.abs_diff(p.first_us) >= for_us => Verdict::Down,
        Some(_) => Verdict::Up,
        None => Verdict::Unknown,
    };
    match Evaluation::of(state, check).tally(vote) {
        Verdict::Down => Evidence::Holds { since_us: state.now(), fires_at_us: state.now() },
        Verdict::Up => Evidence::Absent { until_us: NEVER },
        Verdict::Unknown => Evidence::Unknown,
    }
}

/// The period with the newest warning.
pub(crate) fn newest<'a>(state: &'a State, check: &str) -> Option<&'a WarningRuns> {
    let periods = state.check_alerts.get(check)?.warnings.values();
    periods.filter(|period| period.first_us != 0).max_by_key(|period| period.last_us)
}
