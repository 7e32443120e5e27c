//! Decides whether enough zones see the failures that burn a budget. If too few do, the alert is a
//! ticket, and pages when the failures widen.
//!
//! A long window nearly always holds a stray failure from some other zone. So a prober is a witness
//! only if it has about half as many failures as the worst one, or fails now.

use std::collections::BTreeSet;

use probity_proto::bugs::{self, Bug};
use probity_proto::v1::*;

use crate::checks::zones::evaluation::{Evaluation, Pattern};
use crate::checks::zones::record;
use crate::slo::{burn, policy};
use crate::state::State;
use crate::{checks, ranking};

/// Loss on a line rarely fails this many runs in a row.
const LASTING_RUNS: u32 = 4;
/// The default of a policy's `evidence.probers`. Any other number counts probers.
const USUAL_PROBERS: u32 = 2;

/// Where the failures of an SLO are seen.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Extent {
    /// The other zones have not run since, or the failing zone has an excuse.
    Unproved,
    Few,
    Enough,
}

/// Examines the long window of a rule.
pub(crate) fn extent(
    state: &State,
    namespace: &str,
    spec: &SloSpec,
    rule: &BurnRateRule,
) -> Extent {
    let since_us = state.now() - rule.long_us as i64;
    let evidence = policy::of(state, namespace, spec).and_then(|policy| policy.evidence);
    let probers = evidence.unwrap_or_default().probers;
    let found = burn::witnesses(state, namespace, spec, since_us);
    // If a failing target has fewer probers than the policy asks for, that number is enough.
    let wanted =
        (probers as usize).min(found.assigned.len()).min(found.fewest.unwrap_or(usize::MAX));
    let by_probers = if found.bad.len() >= wanted { Extent::Enough } else { Extent::Unproved };
    let mut zones = BTreeSet::new();
    let mut result = None;
    for check in checks::records_of_probe(state, namespace, &spec.probe) {
        let evaluation = Evaluation::of(state, &check.check);
        let witnesses = witnesses(&evaluation, spec, rule, since_us);
        if witnesses.is_empty() {
            continue;
        }
        if !evaluation.has_zones() || probers != USUAL_PROBERS {
            if by_probers == Extent::Enough {
                return Extent::Enough;
            }
        } else {
            zones.extend(witnesses.iter().map(|a| record::zone_of(state, &a.prober)));
            if is_wide(&evaluation, spec, &witnesses)
                || evaluation.counts_zones() && zones.len() > 1 && result.is_some()
            {
                return Extent::Enough;
            }
        }
        let is_few = result == Some(Extent::Few) || is_narrow(&evaluation, spec, &witnesses);
        result = Some(if is_few { Extent::Few } else { Extent::Unproved });
    }
    result.unwrap_or(by_probers)
}

fn witnesses<'a>(
    evaluation: &Evaluation<'a>,
    spec: &SloSpec,
    rule: &BurnRateRule,
    since_us: i64,
) -> Vec<&'a AssignmentRecord> {
    let failures = |a: &AssignmentRecord| {
        let mut left = rule.long_us.div_ceil(a.interval_us.max(1));
        let mut failed = 0;
        for (fails, count) in evaluation.results(a, spec.max_duration_us) {
            let within = left.min(count.into());
            left -= within;
            failed += if fails { within } else { 0 };
        }
        failed
    };
    let mut all = evaluation.voters.clone();
    all.retain(|a| {
        evaluation.voter(a).is_some_and(|voter| burn::has_failed(a, voter, spec, since_us))
    });
    let worst = all.iter().map(|a| failures(a)).max().unwrap_or(0);
    all.retain(|a| {
        2 * (failures(a) + 1) > worst || evaluation.newest_failures(a, spec.max_duration_us) > 2
    });
    all
}

fn is_wide(evaluation: &Evaluation<'_>, spec: &SloSpec, witnesses: &[&AssignmentRecord]) -> bool {
    evaluation.agrees(Pattern::Scattered, |a| witnesses.iter().any(|known| known.id == a.id))
        || evaluation.agrees(Pattern::Down, |a| {
            evaluation.newest_failures(a, spec.max_duration_us) >= LASTING_RUNS
        })
}

/// Whether the failures are more than the first runs of a wider outage.
fn is_narrow(evaluation: &Evaluation<'_>, spec: &SloSpec, witnesses: &[&AssignmentRecord]) -> bool {
    let is_plain = |a: &&AssignmentRecord| {
        witnesses.iter().any(|known| known.id == a.id)
            && !(1..LASTING_RUNS).contains(&evaluation.newest_failures(a, spec.max_duration_us))
    };
    evaluation.has_zones()
        && evaluation
            .counted_zones
            .iter()
            .any(|counted| counted.voters.iter().any(is_plain) && !evaluation.is_excused(counted))
        && !bugs::is_active(Bug::BurnNeedsTwoZones)
}

/// How many times a policy's `badRuns` are needed. With `placement.zones`, the number of probers
/// grows with the fleet, so each one that sees the failures must contribute as many.
pub(super) fn evidence_factor(
    state: &State,
    namespace: &str,
    spec: &SloSpec,
    rule: &BurnRateRule,
) -> u64 {
    let since_us = state.now() - rule.long_us as i64;
    let all = checks::records_of_probe(state, namespace, &spec.probe);
    let growing =
        all.take_while(|check| check.placement.as_ref().is_some_and(ranking::names_zones));
    let counts =
        growing.map(|c| witnesses(&Evaluation::of(state, &c.check), spec, rule, since_us).len());
    counts.fold(1, usize::max) as u64
}
