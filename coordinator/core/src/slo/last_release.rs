//! Under command version 3, this follows the present failure of each target of a probe, which the
//! sums of a ledger do not tell apart.
//! Its start decides whether a page or an acknowledgement was about it.
//!
//! Scattered bad runs are one failure until they stop. If their share rises steeply, a new failure
//! begins, so the usual errors of a target do not hide its outage.

use std::cmp::Reverse;

use probity_proto::reason::Class;
use probity_proto::v1::{BadRuns, CheckRecord, SloSpec, Verdict};

use super::bad_runs;
use super::buckets::scaled;
use crate::checks::{self, assign::SlotSpan};
use crate::state::State;

/// Few bad runs say little about their distance. So each failure is taken to have this many more
/// good runs in it, and a single bad run is remembered for 150 runs.
const ASSUMED_GOOD_RUNS: u64 = 10;
/// A new failure has this many times the share of bad runs that the one before it had.
const RISE: u64 = 5;
/// Chance puts this many bad runs so close together about once in 100,000.
const RISE_RUNS: u64 = 12;

fn all_runs(period: &BadRuns) -> u64 {
    period.bad + period.good_between + period.good_after
}

fn is_over(failure: &BadRuns) -> bool {
    let good_between = failure.good_between + ASSUMED_GOOD_RUNS;
    bad_runs::is_past(&BadRuns { good_between, ..*failure })
}

/// Whether `newest`, which is a part of `failure`, has far more bad runs than the rest.
fn has_risen(newest: &BadRuns, failure: &BadRuns) -> bool {
    let bad_before = failure.bad.saturating_sub(newest.bad);
    let all_before = all_runs(failure).saturating_sub(all_runs(newest));
    bad_before > 0 && scaled(newest.bad, all_before, all_runs(newest).max(1)) >= RISE * bad_before
}

/// Counts the runs of `span` in the present failure of their check, and forgets it when it is over.
pub(super) fn count(check: &mut CheckRecord, limit_us: u64, span: &SlotSpan<'_>, class: Class) {
    let mut failure = check.failures.remove(&limit_us);
    let mut rise = check.rises.remove(&limit_us);
    bad_runs::count_in_period(&mut failure, span, class);
    bad_runs::count_in_period(&mut rise, span, class);
    let Some(mut failure) = failure.filter(|failure| !is_over(failure)) else { return };
    if let Some(rise) = rise.filter(|rise| has_risen(rise, &failure) && !is_over(rise)) {
        if rise.bad >= RISE_RUNS {
            failure = rise;
        } else {
            check.rises.insert(limit_us, rise);
        }
    }
    // The target may have failed before its runs were followed.
    if check.verdict() == Verdict::Down && check.failing_since_us != 0 {
        failure.first_us = failure.first_us.min(check.failing_since_us);
    }
    check.failures.insert(limit_us, failure);
}

/// The latest time since which targets have begun to fail that have `bad` bad runs together within
/// the last `window_us`.
pub(crate) fn onset_us(
    state: &State,
    namespace: &str,
    slo: &SloSpec,
    window_us: u64,
    bad: u64,
) -> Option<i64> {
    let checks = checks::records_of_probe(state, namespace, &slo.probe);
    let mut failures: Vec<_> =
        checks.filter_map(|check| check.failures.get(&slo.max_duration_us)).collect();
    failures.sort_by_key(|runs| Reverse(runs.first_us));
    let mut sum = 0;
    for runs in failures {
        sum += scaled(runs.bad, window_us, state.now().abs_diff(runs.first_us).max(window_us));
        if sum >= bad {
            return Some(runs.first_us);
        }
    }
    None
}

/// Removes what this module has stored.
pub(crate) fn forget(state: &mut State) {
    let failing = state.checks.iter().filter(|c| !c.failures.is_empty() || !c.rises.is_empty());
    for name in failing.map(|check| check.check.clone()).collect::<Vec<_>>() {
        if let Some(check) = state.checks.get_mut(&name) {
            check.failures.clear();
            check.rises.clear();
        }
    }
}
