//! Computes burn rates and error budgets from the ledgers.
//!
//! Both depend on the error ratio of a time window, such as the last hour. This ratio is bad /
//! (planned - missed).
//!
//! Slots that are not reported yet count as good. If the window begins before the SLO was created,
//! that part counts as good too. Without this, a new SLO or slow reports would leave very few runs
//! to divide by. A few bad runs could then fire an alert (rule R10).
//!
//! For metrics, the ratio is that of all bad events to all events, and a window ends with the
//! newest data. A composite sums the burn rates and the spent budgets of its parts, each times its
//! weight.

use std::collections::BTreeSet;
use std::ops::Range;

use probity_proto::units::HOUR_US;
use probity_proto::v1::*;

use super::buckets::{self, scaled};
use super::open_events::OpenEvents;
use super::{budget, counts_runs, feed, find, late_counts, ledger, overlap, recency, unit};
use crate::checks::results;
use crate::checks::{self, assign, verdict};
use crate::state::State;
use crate::table::path_key;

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
    if !slo.parts.is_empty() {
        return of_composite(state, record, slo, width_us, window_us);
    }
    if let Some(feed) = &record.feed {
        return of_feed(state, record, feed, slo, window_us);
    }
    let Some(series) = buckets::with_width(record, width_us) else { return Burn::default() };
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
    if sum.bad > 0 {
        let awaited = burn.known().saturating_sub(stale_slots(state, record, slo, start as i64));
        burn.burn_milli = rate_milli(sum.bad, awaited.max(sum.bad + sum.good), slo);
    }
    burn
}

/// Counts the unreported slots since `from_us` of probers without a recent result. If they counted
/// as good, they would hide the bad runs of the other probers.
fn stale_slots(state: &State, record: &LedgerRecord, slo: &SloSpec, from_us: i64) -> u64 {
    let unreported = |a: &AssignmentRecord| {
        let first_n = assign::schedule(a).first_at_or_after(from_us).max(a.next_n);
        assign::end_n(a, state.now()).saturating_sub(first_n)
    };
    ledger::planning(state, &record.namespace, &slo.probe).filter(|a| a.stale).map(unreported).sum()
}

/// Returns the burn rate, in thousandths, if `bad` of `all` runs are bad.
fn rate_milli(bad: u64, all: u64, slo: &SloSpec) -> u64 {
    let allowed_ppm = u128::from(all) * u128::from(budget::allowed_ppm(slo.target_ppm).max(1));
    let rate = (u128::from(bad) * 1_000_000_000).checked_div(allowed_ppm).unwrap_or(0);
    u64::try_from(rate).unwrap_or(u64::MAX)
}

/// The newest window of a fed ledger. `None` if its data is old or only partly read, and so proves
/// nothing about the present.
fn fed_window(
    state: &State,
    record: &LedgerRecord,
    slo: &SloSpec,
    window_us: u64,
) -> Option<Range<i64>> {
    let end_us = recency::window_end_us(state, record, slo, window_us)?;
    let from_us = end_us - window_us as i64;
    let is_reading = from_us < record.feed.as_ref()?.read_from_us
        && feed::progress_ppm(state, record, slo) < 1_000_000;
    (!is_reading).then_some(from_us..end_us)
}

/// Whether a source lacks the data for a window of `rule`. [`over`] then counts nothing of it.
pub(crate) fn is_unknown(
    state: &State,
    record: &LedgerRecord,
    slo: &SloSpec,
    rule: &BurnRateRule,
) -> bool {
    let mut fed = counted(state, record, slo).filter(|(ledger, _)| ledger.feed.is_some());
    fed.any(|(ledger, spec)| {
        [rule.short_us, rule.long_us]
            .iter()
            .any(|us| fed_window(state, ledger, spec, *us).is_none())
    })
}

/// Whether all bad events of a window can be events that are still open.
pub(crate) fn may_be_open(
    state: &State,
    record: &LedgerRecord,
    slo: &SloSpec,
    width_us: u64,
    window_us: u64,
) -> bool {
    counted(state, record, slo).all(|(ledger, spec)| {
        let bad = over(state, ledger, spec, width_us, window_us).bad;
        bad == 0 || OpenEvents::of(ledger).is_some_and(|open| !open.has_failures(bad))
    })
}

/// Whether events that had seemed open have just turned out to be failures, and alone are over the
/// limit of the rule's `long` window. They have left its short window by then.
pub(crate) fn has_stuck_events(
    record: &LedgerRecord,
    slo: &SloSpec,
    rule: &BurnRateRule,
    long: &Burn,
) -> bool {
    let stuck = OpenEvents::of(record).map_or(0, |open| open.stuck(long.bad, rule.short_us));
    stuck > 0 && rate_milli(stuck, long.planned, slo) >= rule.burn_rate_milli
}

/// The ledgers that have the counts of an objective: its own, or those of its parts.
pub(crate) fn counted<'a>(
    state: &'a State,
    record: &'a LedgerRecord,
    slo: &'a SloSpec,
) -> impl Iterator<Item = (&'a LedgerRecord, &'a SloSpec)> {
    let own = slo.parts.is_empty().then_some((record, slo));
    parts(state, record, slo).map(|(ledger, spec, _)| (ledger, spec)).chain(own)
}

/// The burn rate of a fed ledger. It is empty if it is not known.
fn of_feed(
    state: &State,
    record: &LedgerRecord,
    feed: &Feed,
    slo: &SloSpec,
    window_us: u64,
) -> Burn {
    let Some(time) = fed_window(state, record, slo, window_us) else { return Burn::default() };
    let unread_us = (feed.read_from_us - time.start).max(0) as u64;
    let own = buckets::between(record, time.start, time.end, time.end);
    let Bucket { good, bad, .. } = late_counts::add(feed, &time, own);
    // The time before the first slice of a probe counts as good, as it does for its runs.
    let before = if slo.probe.is_empty() { 0 } else { unread_us };
    let planned = good.saturating_add(bad).saturating_add(before);
    Burn { planned, good, bad, missed: 0, burn_milli: rate_milli(bad, planned, slo) }
}

/// The ledgers of a composite's parts, each with its objective and its weight in thousandths.
pub(crate) fn parts<'a>(
    state: &'a State,
    record: &'a LedgerRecord,
    slo: &'a SloSpec,
) -> impl Iterator<Item = (&'a LedgerRecord, &'a SloSpec, u64)> {
    slo.parts.iter().filter_map(move |part| {
        let (ledger, spec) = with_ledger(state, &record.namespace, &part.slo)?;
        Some((ledger, spec, part.weight_milli))
    })
}

/// A composite has no counts: `good` and `bad` are the numbers of parts that have such counts.
fn of_composite(
    state: &State,
    record: &LedgerRecord,
    slo: &SloSpec,
    width_us: u64,
    window_us: u64,
) -> Burn {
    let mut sum = Burn::default();
    for (ledger, spec, weight_milli) in parts(state, record, slo) {
        let mut own = over(state, ledger, spec, width_us, window_us);
        if let Some(time) = fed_window(state, ledger, spec, window_us) {
            let repeated_us = overlap::repeated_us(state, ledger, &time, &[]);
            own.burn_milli = rate_milli(own.bad.saturating_sub(repeated_us), own.planned, spec);
        }
        sum.burn_milli = sum.burn_milli.saturating_add(scaled(own.burn_milli, weight_milli, 1_000));
        sum.good += u64::from(own.good > 0);
        sum.bad += u64::from(own.bad > 0);
    }
    sum
}

pub(super) fn with_ledger<'a>(
    state: &'a State,
    namespace: &str,
    name: &str,
) -> Option<(&'a LedgerRecord, &'a SloSpec)> {
    Some((state.ledgers.get(&path_key([namespace, name]))?, find(state, namespace, name)?.1))
}

/// Whether the budget of an objective is that of the last hourly buckets of its runs.
fn is_rolling_runs(slo: &SloSpec) -> bool {
    counts_runs(slo) && slo.calendar.is_none()
}

/// The time of those buckets. The last one is the present hour.
pub(super) fn rolling_hours(slo: &SloSpec, now: i64) -> Range<i64> {
    let hours_us = slo.window_us.div_ceil(HOUR_US) * HOUR_US;
    let end_us = buckets::floor(now, HOUR_US) + HOUR_US as i64;
    (end_us - hours_us as i64).max(0)..end_us
}

/// Returns the counts from `from_us` until before `until_us`, from the finest buckets that are
/// still kept. A bucket at an edge counts in proportion.
pub fn counts_between(
    state: &State,
    namespace: &str,
    name: &str,
    from_us: i64,
    until_us: i64,
) -> Option<Bucket> {
    let (record, _) = with_ledger(state, namespace, name)?;
    Some(buckets::between(record, from_us, until_us, buckets::end_us(record, state.now())))
}

/// Returns the counts over the objective's whole window, as of the last `ledger::materialize`. They
/// include the runs that maintenance excludes from the budget.
pub fn window_counts(state: &State, namespace: &str, name: &str) -> Option<Burn> {
    let (record, slo) = with_ledger(state, namespace, name)?;
    if is_rolling_runs(slo) {
        return Some(over(state, record, slo, HOUR_US, slo.window_us));
    }
    let time = buckets::window(record, state.now())?;
    let Bucket { planned, good, bad, missed, .. } =
        counts_between(state, namespace, name, time.start, time.end)?;
    let all = good.saturating_add(bad);
    let planned = if counts_runs(slo) { planned.max(all + missed) } else { all };
    Some(Burn { planned, good, bad, missed, burn_milli: rate_milli(bad, all, slo) })
}

/// Returns the outcomes that maintenance excludes from the budget, over the objective's window.
pub fn excluded_counts(state: &State, namespace: &str, name: &str) -> Option<Bucket> {
    let (record, slo) = with_ledger(state, namespace, name)?;
    if is_rolling_runs(slo) {
        let time = rolling_hours(slo, state.now());
        return Some(buckets::excluded_between(record, &time, time.end));
    }
    let time = buckets::window(record, state.now())?;
    Some(buckets::excluded_between(record, &time, buckets::end_us(record, state.now())))
}

/// Returns how much of the error budget is spent, in parts per million. Returns `None` if the SLO
/// does not exist, or if its source has not told enough yet.
///
/// The budget is the number of bad runs that the SLO allows in its whole period, such as 30 days.
/// It is estimated from how often the probe has run on average. Maintenance can exclude bad runs,
/// which then spend no budget.
pub fn budget_spent_ppm(state: &State, namespace: &str, name: &str) -> Option<u64> {
    let twice = |part: &LedgerRecord| {
        Some(overlap::spent_twice_us(state, part, &buckets::window(part, state.now())?))
    };
    weighted(state, namespace, name, twice, |name| {
        let bad = window_counts(state, namespace, name)?.bad;
        Some(bad.saturating_sub(excluded_counts(state, namespace, name)?.bad))
    })
}

/// Returns how much of the error budget is spent, in parts per million. Bad runs during maintenance
/// always count here.
///
/// A game day can limit how much budget it spends. That limit uses this number, because users
/// notice failures during maintenance too.
pub(crate) fn budget_burnt_ppm(state: &State, namespace: &str, name: &str) -> Option<u64> {
    let twice = |part: &LedgerRecord| {
        Some(overlap::repeated_us(state, part, &buckets::window(part, state.now())?, &[]))
    };
    weighted(state, namespace, name, twice, |name| Some(window_counts(state, namespace, name)?.bad))
}

/// The share of a budget that was spent from `from_us` until before `until_us`, excluded or not.
pub(crate) fn burnt_between_ppm(
    state: &State,
    namespace: &str,
    name: &str,
    (from_us, until_us): (i64, i64),
) -> Option<u64> {
    let twice =
        |part: &LedgerRecord| Some(overlap::repeated_us(state, part, &(from_us..until_us), &[]));
    weighted(state, namespace, name, twice, |name| {
        Some(counts_between(state, namespace, name, from_us, until_us)?.bad)
    })
}

/// Returns the share of an objective's budget that `bad` spends. For a composite, returns the
/// weighted sum over its parts, each without the amount that would count `twice`.
fn weighted(
    state: &State,
    namespace: &str,
    name: &str,
    twice: impl Fn(&LedgerRecord) -> Option<u64>,
    bad: impl Fn(&str) -> Option<u64>,
) -> Option<u64> {
    let (_, slo) = find(state, namespace, name)?;
    if slo.parts.is_empty() {
        return share_of_budget_ppm(state, namespace, name, bad(name)?);
    }
    slo.parts.iter().try_fold(0u64, |sum, part| {
        let (ledger, _) = with_ledger(state, namespace, &part.slo)?;
        let once = bad(&part.slo)?.saturating_sub(twice(ledger)?);
        let share = share_of_budget_ppm(state, namespace, &part.slo, once)?;
        Some(sum.saturating_add(scaled(share, part.weight_milli, 1_000)))
    })
}

/// Returns the share of the SLO's error budget that `bad` spends, in parts per million. `bad` has
/// the unit of the ledger.
pub fn share_of_budget_ppm(state: &State, namespace: &str, name: &str, bad: u64) -> Option<u64> {
    let (record, slo) = with_ledger(state, namespace, name)?;
    if !counts_runs(slo) {
        return Some(budget::share_ppm(bad, whole(state, record, slo)?, slo.target_ppm));
    }
    let time = buckets::window(record, state.now())?;
    let planned_milli = slots_milli(state, record, slo, time.end.abs_diff(time.start));
    let allowed_milli = budget::allowed_of(planned_milli, slo.target_ppm).max(1);
    Some((u128::from(bad) * 1_000 * 1_000_000 / u128::from(allowed_milli)) as u64)
}

/// The counts of which the budget of a fed ledger is a share. `None` until the window is read, and
/// if the source has no data for it.
pub(super) fn whole(state: &State, record: &LedgerRecord, slo: &SloSpec) -> Option<u64> {
    let (time, end_us) =
        (buckets::window(record, state.now())?, record.feed.as_ref()?.read_until_us);
    let counts = buckets::between(record, time.start, time.end, end_us);
    let has_data = counts.planned > 0 || !recency::is_missing(state, record, slo);
    let is_known = has_data && feed::progress_ppm(state, record, slo) == 1_000_000;
    // A rolling window expects no further events.
    let known_us = if slo.calendar.is_some() { end_us } else { time.end };
    let took_us = buckets::observed_us(record, &time, end_us);
    let whole = budget::expected(unit(slo), &counts, took_us, &time, known_us);
    (is_known || !slo.probe.is_empty()).then_some(whole)
}

/// How long a full outage takes to use up a budget, with even traffic. The budget of a rolling
/// window on events is a share of those so far, so it is shorter while the source is young.
pub(crate) fn budget_us(state: &State, namespace: &str, name: &str) -> Option<u64> {
    let (record, slo) = with_ledger(state, namespace, name)?;
    let time = buckets::window(record, state.now());
    let is_so_far = slo.calendar.is_none() && unit(slo) == CountUnit::MilliEvents;
    let observed_us =
        |time: &Range<i64>| is_so_far.then(|| buckets::observed_us(record, time, time.end));
    let length_us = match &time {
        Some(time) => {
            observed_us(time).filter(|us| *us > 0).unwrap_or(time.end.abs_diff(time.start))
        }
        None => slo.window_us,
    };
    Some(budget::allowed_of(length_us, slo.target_ppm))
}

/// Why an objective on metrics, or a part of a composite, has no data now.
pub(crate) fn source_error(state: &State, record: &LedgerRecord, slo: &SloSpec) -> Option<String> {
    let of_part = |(ledger, spec, _)| source_error(state, ledger, spec);
    if !slo.parts.is_empty() {
        return parts(state, record, slo).find_map(of_part);
    }
    let feed = record.feed.as_ref().filter(|_| slo.probe.is_empty())?;
    recency::is_missing(state, record, slo).then(|| match (&*feed.error, feed.read_until_us) {
        ("", 0) => "its source has not been read yet".to_owned(),
        ("", _) => "the latest data of its source is too old".to_owned(),
        (error, _) => error.to_owned(),
    })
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
    /// The lowest number of probers that a failing target has.
    pub(crate) fewest: Option<usize>,
}

/// Returns the probers of a probe, and which of them had a bad run. Only runs that were due at or
/// after `since` count. A run that is too slow for the SLO is bad.
pub(crate) fn witnesses(state: &State, namespace: &str, slo: &SloSpec, since: i64) -> Witnesses {
    let mut found = Witnesses::default();
    for check in checks::of_probe(state, namespace, &slo.probe) {
        let mut fails = false;
        for a in verdict::deciding(state, &check) {
            found.assigned.insert(a.prober.clone());
            let voter = state.voters.get(&crate::pair_key(&check, &a.prober));
            if voter.is_some_and(|voter| has_failed(a, voter, slo, since)) {
                found.bad.insert(a.prober.clone());
                fails = true;
            }
        }
        if fails {
            let probers = verdict::deciding(state, &check).count();
            found.fewest = Some(found.fewest.map_or(probers, |fewest| fewest.min(probers)));
        }
    }
    found
}

/// When the newest of a prober's kept runs was due that was too slow for the SLO.
fn last_slow_us(a: &AssignmentRecord, voter: &VoterRecord, slo: &SloSpec) -> Option<i64> {
    let limit = a.thresholds_us.iter().position(|limit| *limit == slo.max_duration_us)?;
    let slow = voter.recent.iter().rposition(|run| run.slower_than as usize > limit)?;
    let later: u64 = voter.recent[slow + 1..].iter().map(|run| u64::from(run.count)).sum();
    Some(results::planned_at_us(voter) - (later * a.interval_us) as i64)
}

/// Whether a prober has had a run since `since_us` that is bad for the SLO.
pub(crate) fn has_failed(
    a: &AssignmentRecord,
    voter: &VoterRecord,
    slo: &SloSpec,
    since_us: i64,
) -> bool {
    voter.last_bad_at_us >= since_us || last_slow_us(a, voter, slo) >= Some(since_us)
}
