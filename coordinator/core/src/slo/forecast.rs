//! Predicts when an error budget is used up. Alerts, pages and the API all show this one time.
//!
//! The prediction starts from the worse bound of an estimated budget, as each shown figure does.

use probity_proto::bugs::{self, Bug};
use probity_proto::v1::*;

use super::buckets::{self, scaled};
use super::{bad_runs, budget, burn, counts_runs, find, recency, window_start};
use crate::checks;
use crate::state::State;
use crate::table::path_key;

/// The share of bad runs is measured over this many of the ledger's narrowest buckets, which is the
/// shortest window of the SLO's rules.
const RECENT_BUCKETS: u64 = 12;

/// Fewer bad runs than this show no rate.
const BAD_RUNS_MIN: u64 = 3;

/// Returns when an SLO's budget is used up if its runs go on failing as they do now.
///
/// Returns `None` if the budget is spent already, if the runs are good again or missing, or if they
/// fail no more often than the objective allows.
pub fn budget_gone_at_us(state: &State, namespace: &str, name: &str) -> Option<i64> {
    let (_, slo) = find(state, namespace, name)?;
    let ledger = state.ledgers.get(&path_key([namespace, name]))?;
    let gone_us = match counts_runs(slo) {
        true => of_runs(state, ledger, slo)?,
        false => of_points(state, ledger, slo)?,
    };
    // A calendar period brings a new budget.
    let is_renewed = slo.calendar.is_some() && buckets::window(ledger, state.now())?.end <= gone_us;
    (!is_renewed).then_some(gone_us)
}

/// The share of the budget that is certainly left. `None` if the budget may be spent.
fn least_left_ppm(state: &State, ledger: &LedgerRecord) -> Option<u64> {
    let spent = window_start::budget_spent_at_most(state, &ledger.namespace, &ledger.slo)?;
    1_000_000u64.checked_sub(spent.ppm).filter(|left| *left > 0)
}

/// Measures the rate over the newest points that spend more than their share of the budget.
fn of_points(state: &State, ledger: &LedgerRecord, slo: &SloSpec) -> Option<i64> {
    let end_us = ledger.feed.as_ref()?.data_until_us;
    let spends = |b: &&Bucket| b.bad > budget::allowed_of(b.good + b.bad, slo.target_ppm);
    let newest = ledger.series.first()?.buckets.iter().rev().take(RECENT_BUCKETS as usize);
    let mut failing: Vec<&Bucket> = newest.take_while(spends).collect();
    // The outage began somewhere within its first point.
    failing.truncate(failing.len().saturating_sub(1).max(1));
    let (bad, for_us) = failing.iter().fold((0, 0), |sum, b| (sum.0 + b.bad, sum.1 + b.planned));
    if bad == 0 || recency::is_missing(state, ledger, slo) {
        return None;
    }
    let left_ppm = least_left_ppm(state, ledger)?;
    let allowed = budget::allowed_of(burn::whole(state, ledger, slo)?, slo.target_ppm);
    let lasts_us = scaled(for_us, scaled(allowed, left_ppm, 1_000_000), bad);
    Some(end_us.saturating_add_unsigned(lasts_us))
}

fn of_runs(state: &State, ledger: &LedgerRecord, slo: &SloSpec) -> Option<i64> {
    let newest = ledger.outages.last()?;
    let width_us = ledger.series.first()?.width_us;
    let window_us = width_us * RECENT_BUCKETS;
    let recent = burn::over(state, ledger, slo, width_us, window_us);
    let outage = match bad_runs::is_sustained(newest) {
        true => *newest,
        false => bad_runs::explaining(&ledger.outages, recent.bad)?,
    };
    let check = checks::records_of_probe(state, &ledger.namespace, &slo.probe).next()?;
    let timeout_us = check.spec.as_ref()?.longest_us();
    if bad_runs::is_over(&outage) || bad_runs::is_stale(&outage, timeout_us, state.now()) {
        return None;
    }
    // A window that begins before the outage would understate its rate.
    let is_young = state.now() - outage.first_us < window_us as i64;
    let (bad, good) = match is_young && !bugs::is_active(Bug::ForecastFromWindow) {
        true => (outage.bad, outage.good_between),
        false => (recent.bad, recent.good),
    };
    let left_ppm = least_left_ppm(state, ledger)?;
    if bad < BAD_RUNS_MIN || bad <= budget::allowed_of(bad + good, slo.target_ppm) {
        return None;
    }
    let time = buckets::window(ledger, state.now())?;
    let whole_us = budget::allowed_of(time.end.abs_diff(time.start), slo.target_ppm);
    let left_us = u128::from(whole_us) * u128::from(left_ppm) / 1_000_000;
    let lasts_us = left_us * u128::from(bad + good) / u128::from(bad);
    Some(outage.last_us.saturating_add(i64::try_from(lasts_us).ok()?))
}
