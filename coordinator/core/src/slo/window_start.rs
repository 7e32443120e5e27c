//! Finds the most that an SLO can have spent of its budget.
//!
//! A rolling window begins within a bucket, whose failures may lie on either side of that time. The
//! usual sums prorate this bucket, or leave it out if the SLO counts runs. A gate must not pass on
//! such an estimate, so this module counts all failures of the bucket, and none of its good events.

use std::ops::Range;

use probity_proto::units::HOUR_US;
use probity_proto::v1::{CountUnit, LedgerRecord, SloSpec};

use super::buckets::{self, scaled};
use super::{budget, burn, counts_runs, impossible, overlap, unit};
use crate::state::{Rule, State};

/// The spent share of a budget, in parts per million.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Spent {
    /// The share, or its upper bound.
    pub ppm: u64,
    /// Whether `ppm` is the worst case of several.
    pub is_estimated: bool,
}

/// Like `budget_spent_ppm`, but with the worst case for the start of the window.
pub fn budget_spent_at_most(state: &State, namespace: &str, name: &str) -> Option<Spent> {
    let usual_ppm = burn::budget_spent_ppm(state, namespace, name)?;
    let (record, slo) = burn::with_ledger(state, namespace, name)?;
    let mut worst_ppm = if slo.parts.is_empty() { worst_share(state, record, slo, 0)? } else { 0 };
    for (part, spec, weight_milli) in burn::parts(state, record, slo) {
        let twice = overlap::spent_twice_us(state, part, &buckets::window(part, state.now())?);
        let share_ppm = worst_share(state, part, spec, twice)?;
        worst_ppm = worst_ppm.saturating_add(scaled(share_ppm, weight_milli, 1_000));
    }
    Some(Spent { ppm: worst_ppm.max(usual_ppm), is_estimated: worst_ppm > usual_ppm })
}

/// The spent budget by which a game day starts or aborts.
pub(crate) fn budget_spent_for_gate(state: &State, namespace: &str, name: &str) -> Option<Spent> {
    if state.follows(Rule::WorstBudget) {
        return budget_spent_at_most(state, namespace, name);
    }
    Some(Spent { ppm: burn::budget_spent_ppm(state, namespace, name)?, is_estimated: false })
}

/// Whether a gate must reject an objective, because its counts are missing, stale or impossible.
pub(crate) fn is_budget_unknown_for_gate(state: &State, namespace: &str, name: &str) -> bool {
    if !state.follows(Rule::WorstBudget) {
        return false;
    }
    let Some((record, slo)) = burn::with_ledger(state, namespace, name) else { return false };
    budget_spent_at_most(state, namespace, name).is_none()
        || burn::source_error(state, record, slo).is_some()
        || impossible::of(record).is_some()
        || burn::parts(state, record, slo).any(|(part, ..)| impossible::of(part).is_some())
}

/// The worst case of one objective, without the amount that its composite would count `twice`.
fn worst_share(state: &State, record: &LedgerRecord, slo: &SloSpec, twice: u64) -> Option<u64> {
    let (namespace, name) = (record.namespace.as_str(), record.slo.as_str());
    let share =
        |bad: u64| burn::share_of_budget_ppm(state, namespace, name, bad.saturating_sub(twice));
    let excluded = burn::excluded_counts(state, namespace, name)?.bad;
    let counted = burn::window_counts(state, namespace, name)?.bad.saturating_sub(excluded);
    if slo.calendar.is_some() {
        return share(counted);
    }
    let time = buckets::window(record, state.now())?;
    let end_us = buckets::end_us(record, state.now());
    let bad_in = |time: Range<i64>| {
        let bad = buckets::between(record, time.start, time.end, end_us).bad;
        bad.saturating_sub(buckets::excluded_between(record, &time, end_us).bad)
    };
    let first = first_bucket(record, time.start);
    if counts_runs(slo) {
        let left_out = first.start.max(0)..burn::rolling_hours(slo, state.now()).start;
        return share(counted.saturating_add(bad_in(left_out)));
    }
    let edge = buckets::between(record, first.start, first.end, end_us);
    // Good events that have left the window would enlarge a budget of events.
    let has_doubt = edge.bad > 0 || edge.good > 0 && unit(slo) != CountUnit::Time;
    if !has_doubt || first.start == time.start {
        return share(counted);
    }
    let bad = bad_in(first.start..time.end).max(bad_in(first.end..time.end));
    if unit(slo) == CountUnit::Time {
        return share(bad);
    }
    let later = buckets::between(record, first.end, time.end, end_us);
    let whole = later.good.saturating_add(later.bad).saturating_add(bad_in(first));
    Some(budget::share_ppm(bad, whole, slo.target_ppm))
}

/// The narrowest bucket around `start_us` whose counts are exact. Excluded failures have wider
/// buckets than the finest series, so an hour that has any is taken as a whole.
fn first_bucket(record: &LedgerRecord, start_us: i64) -> Range<i64> {
    let around = |width_us: u64| {
        let from_us = buckets::floor(start_us, width_us);
        from_us..from_us + width_us as i64
    };
    let hour = around(HOUR_US);
    if buckets::excluded_between(record, &hour, i64::MAX).bad > 0 {
        return hour;
    }
    buckets::finest_with_hour(record, start_us).map_or(hour, |series| around(series.width_us))
}
