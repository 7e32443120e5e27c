//! Finds the zones in which the problem of an alert is seen, and those in which the target works.
//! An alert names them only if there are both.

use std::collections::BTreeSet;

use probity_proto::v1::alert_evidence::{Problem, Slow};
use probity_proto::v1::*;

use super::probe_alerts::slow_zones::SlowZones;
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
        // Among scattered failures, the newest run of a zone can be good by chance.
        let is_scattered =
            bad_runs::is_partial(outage) || matches!(evidence.problem, Some(Problem::Burn(_)));
        for check in checks {
            let evaluation = Evaluation::of(state, &check.check);
            let seeing = evaluation.counted_zones.iter().filter(|counted| {
                counted.fails() || is_scattered && observed.zones.contains(&counted.zone.name)
            });
            failing.extend(seeing.map(|counted| counted.zone.name.clone()));
            working.extend(
                evaluation.working_after(outage.first_us).map(|counted| counted.zone.name.clone()),
            );
        }
    }
    working.retain(|zone| !failing.contains(zone));
    if !failing.is_empty() && !working.is_empty() {
        observed.failing_zones = failing.into_iter().collect();
        observed.working_zones = working.into_iter().collect();
    }
}
