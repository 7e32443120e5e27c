//! Predicts when an error budget is used up. Alerts, pages and the API all show this one time.

use probity_proto::bugs::{self, Bug};

use super::{bad_runs, budget, burn, find};
use crate::checks;
use crate::state::State;
use crate::table::path_key;

/// The share of bad runs is measured over this many of the ledger's narrowest buckets, which is the
/// shortest window of the SLO's rules.
const RECENT_BUCKETS: u64 = 12;

/// Returns when an SLO's budget is used up if its runs go on failing as they do now.
///
/// Returns `None` if the budget is spent already, if the runs are good again or missing, or if they
/// fail no more often than the objective allows.
pub fn budget_gone_at_us(state: &State, namespace: &str, name: &str) -> Option<i64> {
    let (_, slo) = find(state, namespace, name)?;
    let ledger = state.ledgers.get(&path_key([namespace, name]))?;
    let newest = ledger.outages.last()?;
    let width_us = ledger.series.first()?.width_us;
    let window_us = width_us * RECENT_BUCKETS;
    let recent = burn::over(state, ledger, slo, width_us, window_us);
    let outage = match bad_runs::is_sustained(newest) {
        true => *newest,
        false => bad_runs::explaining(&ledger.outages, recent.bad)?,
    };
    let check = checks::records_of_probe(state, namespace, &slo.probe).next()?;
    let timeout_us = check.spec.as_ref()?.timeout_us;
    if bad_runs::is_over(&outage) || bad_runs::is_stale(&outage, timeout_us, state.now()) {
        return None;
    }
    // A window that begins before the outage would understate its rate.
    let is_young = state.now() - outage.first_us < window_us as i64;
    let (bad, good) = match is_young && !bugs::is_active(Bug::ForecastFromWindow) {
        true => (outage.bad, outage.good_between),
        false => (recent.bad, recent.good),
    };
    let spent_ppm = burn::budget_spent_ppm(state, namespace, name)?;
    let left_ppm = 1_000_000u64.checked_sub(spent_ppm).filter(|left| *left > 0)?;
    if bad <= budget::allowed_of(bad + good, slo.target_ppm) {
        return None;
    }
    let left_us = u128::from(budget::full_outage_us(slo)) * u128::from(left_ppm) / 1_000_000;
    let lasts_us = left_us * u128::from(bad + good) / u128::from(bad);
    Some(outage.last_us.saturating_add(i64::try_from(lasts_us).ok()?))
}
