//! Burn rates and error budgets, computed from the ledgers.
//!
//! The error ratio is bad / (planned - missed) over the whole window. Slots before the SLO existed
//! count as good, and so do slots that are still pending. Otherwise a few bad runs could page when
//! the SLO is new or reports are slow (rule R10).

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::reason::Class;
use probity_proto::v1::*;
use prost::Message;

use super::{budget, find, ledger};
use crate::state::State;
use crate::table::path_key;
use crate::{assign, checks};

/// Maximum number of votes that are searched for a traced run. A probe can have thousands of votes,
/// and possibly no traced run at all.
const TRACED_VOTERS_MAX: usize = 100;
const HOUR_US: u64 = 3_600 * 1_000_000;

/// The counts of a window and its burn rate.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Burn {
    /// All slots of the window, including those before the SLO existed.
    pub planned: u64,
    /// Slots with a bad run.
    pub bad: u64,
    /// Missed slots.
    pub missed: u64,
    /// Slots with a good run that was reported.
    pub good: u64,
    /// The burn rate in thousandths. At 1,000 the budget lasts exactly for the objective's window.
    pub burn_milli: u64,
}

impl Burn {
    /// The slots that were not missed: good, bad, or still pending.
    pub(crate) fn known(&self) -> u64 {
        self.planned.saturating_sub(self.missed).max(self.bad + self.good)
    }
}

/// Returns the number of slots in a window, in thousandths, based on the average slot rate so far.
///
/// The present rate would give wrong results. If one of two probers is lost, the window would seem
/// to have half the slots, so each earlier bad run would count double. Only a new SLO uses the
/// present rate, because it has no average yet.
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
    let budget_ppm = u128::from(budget::allowed_ppm(slo.target_ppm).max(1));
    if burn.known() > 0 {
        let rate = u128::from(sum.bad) * 1_000_000_000 / (u128::from(burn.known()) * budget_ppm);
        burn.burn_milli = u64::try_from(rate).unwrap_or(u64::MAX);
    }
    burn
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

/// Returns the spent share of the error budget in parts per million: bad runs / allowed bad runs.
/// The allowed number is for the objective's whole window, at the average slot rate. Runs that
/// maintenance excludes do not spend the budget.
pub fn budget_spent_ppm(state: &State, namespace: &str, name: &str) -> Option<u64> {
    let bad = window_counts(state, namespace, name)?.bad;
    let excluded = excluded_counts(state, namespace, name)?.bad;
    share_of_budget_ppm(state, namespace, name, bad.saturating_sub(excluded))
}

/// Returns the spent share of the error budget, counting even the bad runs that maintenance
/// excludes. Game days use this share because their limits protect users, and users notice failures
/// during maintenance too.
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

/// The probers of an SLO's probe, and what they saw.
#[derive(Debug, Default)]
pub(crate) struct Witnesses {
    /// The probers that run a check of the probe.
    pub(crate) assigned: BTreeSet<String>,
    /// The assigned probers that had a bad run.
    pub(crate) bad: BTreeSet<String>,
    /// How many times each reason occurs among the newest runs of the failing probers. The keys are
    /// the numbers of [`Reason`].
    pub(crate) reasons: BTreeMap<i32, u32>,
}

/// Returns the trace id of a bad run from a prober that has failed since the time `since`. Returns
/// an empty text if no such run was traced.
pub(crate) fn traced_bad_run(state: &State, namespace: &str, probe: &str, since: i64) -> String {
    let checks = checks::of_probe(state, namespace, probe);
    let voters = checks.iter().flat_map(|check| {
        let open = assign::of_check(state, check).filter(|a| a.until_us == 0);
        open.filter_map(|a| state.voters.get(&crate::pair_key(check, &a.prober)))
    });
    let failing = voters.filter(|v| v.last_bad_at_us >= since).take(TRACED_VOTERS_MAX);
    let mut runs = failing.flat_map(|voter| {
        voter.details.iter().rev().filter_map(|bytes| RunDetail::decode(&bytes[..]).ok())
    });
    let traced = runs.find(|run| run.reason().class() == Class::Bad && !run.trace_id.is_empty());
    traced.map(|run| run.trace_id).unwrap_or_default()
}

/// Returns the probers of a probe, and which of them had a bad run. Only runs that were due at or
/// after `since` count.
pub(crate) fn witnesses(state: &State, namespace: &str, probe: &str, since: i64) -> Witnesses {
    let mut found = Witnesses::default();
    for check in checks::of_probe(state, namespace, probe) {
        for a in assign::of_check(state, &check).filter(|a| a.until_us == 0) {
            found.assigned.insert(a.prober.clone());
            let voter = state.voters.get(&crate::pair_key(&check, &a.prober));
            if let Some(voter) = voter.filter(|v| v.last_bad_at_us >= since) {
                found.bad.insert(a.prober.clone());
                *found.reasons.entry(voter.last_reason).or_default() += 1;
            }
        }
    }
    found
}
