//! Finds the zones in which the problem of an alert is seen, and those in which the target works.
//! An alert names them only if there are both. A zone whose errors have stopped is in neither
//! list, because good runs among scattered errors prove little.

use std::collections::BTreeSet;

use probity_proto::v1::alert_evidence::{Problem, Slow};
use probity_proto::v1::*;

use super::probe_alerts::slow_zones::SlowZones;
use crate::checks::verdict::{self, RECENT_INTERVALS};
use crate::checks::zones::evaluation::Evaluation;
use crate::slo::bad_runs;
use crate::state::State;

/// Adds both lists to what the probers of `checks` have observed.
pub(super) fn add(
    state: &State,
    checks: &[&CheckRecord],
    outage: Option<&BadRuns>,
    evidence: &mut AlertEvidence,
) {
    let Some((observed, first)) = evidence.observed.as_mut().zip(checks.first()) else { return };
    let mut failing = BTreeSet::new();
    let mut working = BTreeSet::new();
    if let Some(Problem::Slow(Slow { rule: Some(rule), runs, slow })) = &mut evidence.problem {
        let Some(zones) = SlowZones::of(state, &first.check, rule) else { return };
        let counts = zones.slow(AlertState::Firing);
        if !counts.is_empty() {
            *runs = counts.iter().map(|(_, counted)| counted.all).sum();
            *slow = counts.iter().map(|(_, counted)| counted.slow).sum();
        }
        failing.extend(counts.iter().map(|(zone, _)| (*zone).to_owned()));
        working.extend(zones.fast().into_iter().map(str::to_owned));
    } else if let Some(outage) = outage {
        let limit_us = match &evidence.problem {
            Some(Problem::Burn(burn)) => Some(burn.max_duration_us),
            Some(_) | None => None,
        };
        // Among scattered failures, the newest run of a zone can be good by chance.
        let is_scattered = bad_runs::is_partial(outage) || limit_us.is_some();
        let had_errors = |zone: &String| is_scattered && observed.zones.contains(zone);
        for check in checks {
            let evaluation = Evaluation::of(state, &check.check);
            let goes_on = |a: &&AssignmentRecord| {
                evaluation.voter(a).is_some_and(|v| verdict::has_failed_recently(state, check, v))
                    || limit_us.is_some_and(|limit_us| was_slow_recently(&evaluation, a, limit_us))
            };
            let seeing = evaluation.counted_zones.iter().filter(|counted| {
                let is_recent = counted.voters.iter().any(goes_on);
                counted.fails() || had_errors(&counted.zone.name) && is_recent
            });
            failing.extend(seeing.map(|counted| counted.zone.name.clone()));
            let good = evaluation.working_after(outage.first_us).map(|counted| &counted.zone.name);
            working.extend(good.filter(|zone| !had_errors(zone)).cloned());
        }
    }
    working.retain(|zone| !failing.contains(zone));
    if !failing.is_empty() && !working.is_empty() {
        observed.failing_zones = failing.into_iter().collect();
        observed.working_zones = working.into_iter().collect();
    }
}

/// A vote has no time of its last slow run, so this counts the runs since then.
fn was_slow_recently(evaluation: &Evaluation<'_>, a: &AssignmentRecord, limit_us: u64) -> bool {
    let fast = evaluation.results(a, limit_us).take_while(|(fails, _)| !fails);
    limit_us != 0 && fast.map(|(_, count)| u64::from(count)).sum::<u64>() < RECENT_INTERVALS
}
