//! Computes burn rates and error budgets from the ledgers.
//!
//! Both depend on the error ratio of a time window, such as the last hour. This ratio is bad /
//! (planned - missed).
//!
//! Slots that are not reported yet count as good. If the window begins before the SLO was created,
//! that part counts as good too. Without this, a new SLO or slow reports would leave very few runs
//! to divide by. A few bad runs could then fire an alert (rule R10).

use std::collections::BTreeSet;

use probity_proto::v1::*;

use super::{budget, find, ledger};
use crate::checks::{self, assign};
use crate::state::State;
use crate::table::path_key;

const HOUR_US: u64 = 3_600 * 1_000_000;

/// An SLO's slot counts and burn rate over a period, such as the last hour.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Burn {
    /// The number of planned slots in the measured period.
    ///
    /// If the SLO is younger than the period, this includes estimated slots for the time before the
    /// SLO existed. Without this estimate, a new SLO would divide its bad runs by very few slots,
    /// and get a huge burn rate.
    pub planned: u64,
    /// Slots with a bad run.
    pub bad: u64,
    /// Missed slots.
    pub missed: u64,
    /// The number of good runs that probers have reported so far.
    pub good: u64,
    /// How fast the error budget is being spent, in thousandths. For a 30-day SLO, a value of 1,000
    /// spends the budget in exactly 30 days, and 2,000 spends it in 15 days.
    pub burn_milli: u64,
}

impl Burn {
    /// Returns the number of planned slots that are not known to be missed. So a slot counts even
    /// if its outcome has not arrived yet. This number is the denominator of the error ratio.
    pub(crate) fn known(&self) -> u64 {
        self.planned.saturating_sub(self.missed).max(self.bad + self.good)
    }

    /// Returns the burn rate of the reported runs alone, in thousandths. It is higher than
    /// `burn_milli` while reports are outstanding.
    pub(crate) fn reported_milli(&self, slo: &SloSpec) -> u64 {
        rate_milli(self.bad, self.bad + self.good, slo)
    }
}

/// Estimates how many slots the SLO's probe has in a period of length `window_us`. The result is
/// multiplied by 1,000 for precision.
///
/// The error budget is a share of these slots, so the estimate must be stable. It therefore uses
/// the probe's average rate of slots. With the current rate, losing one of two probers would halve
/// the budget. Only a new SLO uses the current rate, because it has no average yet.
fn slots_milli(state: &State, record: &LedgerRecord, slo: &SloSpec, window_us: u64) -> u64 {
    let average = ledger::average_schedule(state, record, &slo.probe);
    if average.time_us > 0 {
        let slots_micro = u128::from(window_us) * u128::from(average.slots_micro);
        return (slots_micro / u128::from(average.time_us) / 1_000) as u64;
    }
    checks::of_probe(state, &record.namespace, &slo.probe)
        .iter()
        .flat_map(|check| assign::of_check(state, check))
        .filter(|a| a.until_us == 0)
        .map(|a| (u128::from(window_us) * 1_000 / u128::from(a.interval_us.max(1))) as u64)
        .sum()
}

/// Computes the burn rate over the last `window_us`, using the series whose buckets are `width_us`
/// wide. The caller has to call [`ledger::materialize`] first.
pub(crate) fn over(
    state: &State,
    record: &LedgerRecord,
    slo: &SloSpec,
    width_us: u64,
    window_us: u64,
) -> Burn {
    let Some(series) = record.series.iter().find(|s| s.width_us == width_us) else {
        return Burn::default();
    };
    let now = state.now().max(0) as u64;
    let newest = now / width_us;
    let oldest = (newest + 1).saturating_sub(window_us.div_ceil(width_us));
    let sum = ledger::sum(series, oldest, newest);
    let start = oldest * width_us;
    let created = record.created_at_us.max(0) as u64;
    let before = created.min(now).saturating_sub(start);
    let planned = sum.planned + slots_milli(state, record, slo, before) / 1_000;
    let mut burn =
        Burn { planned, bad: sum.bad, missed: sum.missed, good: sum.good, burn_milli: 0 };
    burn.burn_milli = rate_milli(sum.bad, burn.known(), slo);
    burn
}

/// Returns the burn rate, in thousandths, if `bad` of `all` runs are bad.
fn rate_milli(bad: u64, all: u64, slo: &SloSpec) -> u64 {
    let allowed_ppm = u128::from(all) * u128::from(budget::allowed_ppm(slo.target_ppm).max(1));
    let rate = (u128::from(bad) * 1_000_000_000).checked_div(allowed_ppm).unwrap_or(0);
    u64::try_from(rate).unwrap_or(u64::MAX)
}

/// Returns the counts over the objective's whole window, as of the last `ledger::materialize`. They
/// include the runs that maintenance excludes from the budget.
pub fn window_counts(state: &State, namespace: &str, name: &str) -> Option<Burn> {
    let (_, slo) = find(state, namespace, name)?;
    let record = state.ledgers.get(&path_key([namespace, name]))?;
    Some(over(state, record, slo, HOUR_US, slo.window_us))
}

/// Returns the outcomes that maintenance excludes from the budget, over the objective's window.
pub fn excluded_counts(state: &State, namespace: &str, name: &str) -> Option<Bucket> {
    let (_, slo) = find(state, namespace, name)?;
    let record = state.ledgers.get(&path_key([namespace, name]))?;
    let newest = state.now().max(0) as u64 / HOUR_US;
    let oldest = (newest + 1).saturating_sub(slo.window_us.div_ceil(HOUR_US));
    Some(record.excluded.as_ref().map_or_else(Bucket::default, |e| ledger::sum(e, oldest, newest)))
}

/// Returns how much of the error budget is spent, in parts per million. Returns `None` if the SLO
/// does not exist.
///
/// The budget is the number of bad runs that the SLO allows in its whole period, such as 30 days.
/// It is estimated from how often the probe has run on average. Maintenance can exclude bad runs,
/// which then spend no budget.
pub fn budget_spent_ppm(state: &State, namespace: &str, name: &str) -> Option<u64> {
    let bad = window_counts(state, namespace, name)?.bad;
    let excluded = excluded_counts(state, namespace, name)?.bad;
    share_of_budget_ppm(state, namespace, name, bad.saturating_sub(excluded))
}

/// Returns how much of the error budget is spent, in parts per million. Bad runs during maintenance
/// always count here.
///
/// A game day can limit how much budget it spends. That limit uses this number, because users
/// notice failures during maintenance too.
pub(crate) fn budget_burnt_ppm(state: &State, namespace: &str, name: &str) -> Option<u64> {
    let bad = window_counts(state, namespace, name)?.bad;
    share_of_budget_ppm(state, namespace, name, bad)
}

/// Returns the share of the SLO's error budget that `bad` runs spend, in parts per million.
pub fn share_of_budget_ppm(state: &State, namespace: &str, name: &str, bad: u64) -> Option<u64> {
    let (_, slo) = find(state, namespace, name)?;
    let record = state.ledgers.get(&path_key([namespace, name]))?;
    let planned_milli = slots_milli(state, record, slo, slo.window_us);
    let allowed_milli = budget::allowed_of(planned_milli, slo.target_ppm).max(1);
    Some((u128::from(bad) * 1_000 * 1_000_000 / u128::from(allowed_milli)) as u64)
}

/// Which probers run a probe, and which of them recently had a bad run. A burn rate alert fires
/// only if enough probers have seen a bad run.
#[derive(Debug, Default)]
pub(crate) struct Witnesses {
    /// The probers that run a check of the probe.
    pub(crate) assigned: BTreeSet<String>,
    /// The probers in `assigned` that had a bad run recently. The caller of `witnesses` chooses how
    /// far to look back.
    pub(crate) bad: BTreeSet<String>,
}

/// Returns the probers of a probe, and which of them had a bad run. Only runs that were due at or
/// after `since` count. A run that is too slow for the SLO is bad.
pub(crate) fn witnesses(state: &State, namespace: &str, slo: &SloSpec, since: i64) -> Witnesses {
    let mut found = Witnesses::default();
    for check in checks::of_probe(state, namespace, &slo.probe) {
        for a in assign::of_check(state, &check).filter(|a| a.until_us == 0) {
            found.assigned.insert(a.prober.clone());
            let voter = state.voters.get(&crate::pair_key(&check, &a.prober));
            let was_slow = |v| state.has_version_2() && last_slow_us(a, v, slo) >= Some(since);
            if voter.is_some_and(|v| v.last_bad_at_us >= since || was_slow(v)) {
                found.bad.insert(a.prober.clone());
            }
        }
    }
    found
}

/// When the newest of a prober's kept runs was due that was too slow for the SLO.
fn last_slow_us(a: &AssignmentRecord, voter: &VoterRecord, slo: &SloSpec) -> Option<i64> {
    let limit = a.thresholds_us.iter().position(|limit| *limit == slo.max_duration_us)?;
    let slow = voter.recent.iter().rposition(|run| run.slower_than as usize > limit)?;
    let later: u64 = voter.recent[slow + 1..].iter().map(|run| u64::from(run.count)).sum();
    Some(voter.last_at_us - (later * a.interval_us) as i64)
}
