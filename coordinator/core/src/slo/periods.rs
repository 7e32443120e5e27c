//! The periods of a ledger: those of its calendar, or the months in UTC if its window is rolling.
//!
//! A period keeps the objective that held at its end. When no late run can arrive any more, its
//! totals are stored, and nothing changes them afterwards. The leader commits the edges of a
//! calendar, because time zone data differs between hosts.

use std::ops::Range;

use probity_proto::times::DAY_US;
use probity_proto::units::HOUR_US;
use probity_proto::v1::*;

use super::buckets::{self, scaled};
use super::{budget, burn, find, ledger, overlap, packing, unit};
use crate::checks::assign::SPOOL_AGE_US;
use crate::state::{State, log_gap, slos};
use crate::table::path_key;

/// How long a period stays open after its end.
pub(super) const SETTLE_US: i64 = SPOOL_AGE_US + HOUR_US as i64;
/// The length of the longest month.
pub(super) const MONTH_US: u64 = 31 * DAY_US as u64;
/// How many periods a ledger keeps: more than a year of days.
const KEPT: usize = 400;

/// The counts of one period.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Report {
    /// The start of the period.
    pub start_us: i64,
    /// The end of the period, which can lie in the future.
    pub end_us: i64,
    /// The objective at the end of the period.
    pub target_ppm: u32,
    /// Whether the totals can no longer change.
    pub is_final: bool,
    /// The counts. Until the period ends, the budget is that of the counts expected by then.
    pub totals: PeriodTotals,
}

/// An objective whose next periods the leader has to plan.
#[derive(Debug, Clone, Copy)]
pub struct Unplanned<'a> {
    /// The namespace of the SLO.
    pub namespace: &'a str,
    /// The name of the objective.
    pub name: &'a str,
    /// Its calendar.
    pub calendar: &'a Calendar,
}

/// Returns the objectives with a calendar that lack their next period.
pub fn unplanned(state: &State, now_us: i64) -> impl Iterator<Item = Unplanned<'_>> {
    slos::resolved(state).filter_map(move |(slo, spec)| {
        let (namespace, name, calendar) = (&slo.namespace, &slo.name, spec.calendar.as_ref()?);
        let ledger = state.ledgers.get(&path_key([namespace, name]))?;
        let is_planned = ledger.periods.last().is_some_and(|last| last.start_us > now_us);
        (!is_planned).then_some(Unplanned { namespace, name, calendar })
    })
}

/// Adds the planned periods that have not ended yet, and those that a ledger has lived through.
pub(crate) fn plan(state: &mut State, plans: &[PeriodPlan]) {
    let now = state.now();
    for plan in plans {
        let Some((_, spec)) = find(state, &plan.namespace, &plan.slo) else { continue };
        if spec.calendar.is_none() || spec.calendar != plan.calendar {
            continue;
        }
        let target_ppm = spec.target_ppm;
        let edges_us: Vec<i64> =
            plan.edges_us.iter().map(|at| at.saturating_add(state.calendar().ahead_us())).collect();
        ledger::update(state, &path_key([&plan.namespace, &plan.slo]), |ledger| {
            for (start_us, end_us) in edges_us.iter().zip(edges_us.iter().skip(1)) {
                let last_us = ledger.periods.last().map(|last| last.end_us);
                let is_new = *end_us > last_us.unwrap_or(0) && (0..*end_us).contains(start_us);
                if is_new && (*end_us > now || last_us == Some(*start_us)) {
                    let (start_us, end_us) = (*start_us, *end_us);
                    ledger.periods.push(Period { start_us, end_us, target_ppm, totals: None });
                }
            }
            ledger.periods.drain(..ledger.periods.len().saturating_sub(KEPT));
            ledger.judge_at_us = now;
        });
    }
}

/// Adapts the periods to a changed SLO. Only those that have not ended follow it.
pub(super) fn follow(ledger: &mut LedgerRecord, spec: &SloSpec, now: i64, ahead_us: i64) {
    if ledger.calendar != spec.calendar {
        ledger.periods.retain(|period| period.end_us <= now);
        ledger.calendar.clone_from(&spec.calendar);
    }
    let running = ledger.periods.iter_mut().filter(|period| period.end_us > now);
    running.for_each(|period| period.target_ppm = spec.target_ppm);
    add_months(ledger, spec, now, ahead_us);
}

/// Adds the months up to `now`. The first one is that of the ledger's oldest counts.
fn add_months(ledger: &mut LedgerRecord, spec: &SloSpec, now: i64, ahead_us: i64) {
    if ledger.calendar.is_some() {
        return;
    }
    let window_start_us = now - ledger.window_us as i64;
    let oldest_us = match spec.probe.is_empty() {
        true => window_start_us,
        false => window_start_us.max(ledger.created_at_us),
    };
    let mut at_us = ledger.periods.last().map_or(oldest_us, |last| last.end_us.max(oldest_us));
    while at_us <= now {
        let month = month_of((at_us - ahead_us).max(0));
        let [start_us, end_us] = [month.start, month.end].map(|us| us.saturating_add(ahead_us));
        ledger.periods.push(Period { start_us, end_us, target_ppm: spec.target_ppm, totals: None });
        at_us = end_us;
    }
    ledger.periods.drain(..ledger.periods.len().saturating_sub(KEPT));
}

/// The month in UTC that contains a time.
fn month_of(at_us: i64) -> Range<i64> {
    let is_leap = |year: i64| year % 4 == 0 && (year % 100 != 0 || year % 400 == 0);
    let mut start_us = 0;
    for year in 1970.. {
        for days in [31, 28 + i64::from(is_leap(year)), 31, 30, 31, 30, 31, 31, 30, 31, 30, 31] {
            let end_us = i64::saturating_add(start_us, days * DAY_US);
            if at_us < end_us || end_us == i64::MAX {
                return start_us..end_us;
            }
            start_us = end_us;
        }
    }
    start_us..i64::MAX
}

/// Begins new months, and stores the totals of the periods that have settled.
pub(crate) fn advance(state: &mut State, key: &str) {
    let now = state.now();
    let ahead_us = state.calendar().ahead_us();
    if !log_gap::is_date_doubted(state) {
        close(state, key, log_gap::aged_until_us(state) - SETTLE_US);
    }
    let Some(ledger) = state.ledgers.get(key) else { return };
    if ledger.calendar.is_none() && ledger.periods.last().is_none_or(|last| last.end_us <= now) {
        let spec = find(state, &ledger.namespace, &ledger.slo).map(|(_, spec)| spec.clone());
        if let Some((ledger, spec)) = state.ledgers.get_mut(key).zip(spec) {
            add_months(ledger, &spec, now, ahead_us);
        }
    }
}

/// Stores the totals of the periods that have ended by `until_us`. A new ledger first gets the time
/// to read its past.
pub(super) fn close(state: &mut State, key: &str, until_us: i64) {
    let is_settled = |ledger: &LedgerRecord| ledger.created_at_us <= state.now() - SETTLE_US;
    if state.ledgers.get(key).is_some_and(is_settled) {
        store_totals(state, key, until_us);
    }
}

/// Stores the totals of all periods that have begun, and drops the others.
pub(super) fn freeze(state: &mut State, key: &str) {
    let now = state.now();
    ledger::update(state, key, |ledger| ledger.periods.retain(|period| period.start_us <= now));
    store_totals(state, key, i64::MAX);
}

/// Stores the counts so far, before an edit drops them or their period. The running period gets a
/// copy that ends now.
pub(super) fn cut(state: &mut State, key: &str) {
    let now = state.now();
    let Some(ledger) = state.ledgers.get(key) else { return };
    let mut periods = Vec::new();
    for period in &ledger.periods {
        let is_open = period.totals.is_none() && period.start_us < now;
        let counted = if is_open { of_buckets(state, ledger, period) } else { Default::default() };
        let whole = counted.good + counted.bad;
        if whole + counted.excluded_good + counted.excluded_bad == 0 {
            periods.push(*period);
        } else if period.end_us <= now {
            periods.push(Period { totals: Some(counted), ..*period });
        } else {
            let spent_ppm = budget::share_ppm(counted.bad, whole, period.target_ppm);
            let totals = Some(PeriodTotals { spent_ppm, ..counted });
            periods.extend([Period { end_us: now, totals, ..*period }, *period]);
        }
    }
    periods.drain(..periods.len().saturating_sub(KEPT));
    ledger::update(state, key, |ledger| ledger.periods.clone_from(&periods));
}

fn store_totals(state: &mut State, key: &str, until_us: i64) {
    let Some(ledger) = state.ledgers.get(key) else { return };
    let periods = ledger.periods.iter().enumerate();
    let due = periods.filter(|(_, period)| period.totals.is_none() && period.end_us <= until_us);
    let due: Vec<_> = due.map(|(i, period)| (i, totals(state, ledger, period))).collect();
    for (i, totals) in due {
        state.ledgers.get_mut(key).into_iter().for_each(|l| l.periods[i].totals = Some(totals));
    }
}

/// Returns the periods of an objective that have begun, oldest first.
pub fn report(state: &State, namespace: &str, name: &str) -> Vec<Report> {
    let Some(ledger) = state.ledgers.get(&path_key([namespace, name])) else { return Vec::new() };
    let report = |period: &Period| Report {
        start_us: period.start_us,
        end_us: period.end_us,
        target_ppm: period.target_ppm,
        is_final: period.totals.is_some(),
        totals: totals(state, ledger, period),
    };
    ledger.periods.iter().filter(|period| period.start_us <= state.now()).map(report).collect()
}

fn totals(state: &State, ledger: &LedgerRecord, period: &Period) -> PeriodTotals {
    if let Some(totals) = period.totals {
        return totals;
    }
    let spec = find(state, &ledger.namespace, &ledger.slo).map(|(_, spec)| spec);
    if let Some(spec) = spec.filter(|spec| !spec.parts.is_empty()) {
        return of_composite(state, ledger, spec, period);
    }
    of_buckets(state, ledger, period)
}

fn of_buckets(state: &State, ledger: &LedgerRecord, period: &Period) -> PeriodTotals {
    let (time, end_us) = (period.start_us..period.end_us, buckets::end_us(ledger, state.now()));
    let all = buckets::between(ledger, time.start, time.end, end_us);
    let excluded = buckets::excluded_between(ledger, &time, end_us);
    let counted = buckets::zip(all, excluded, u64::saturating_sub);
    let hourly =
        buckets::with_width(ledger, HOUR_US).and_then(|series| packing::all(series).next());
    let first_us = hourly.map_or(end_us, |first| (first.index * HOUR_US) as i64);
    let covered_us = match ledger.feed {
        Some(_) => all.planned,
        None => {
            let from_us = time.start.max(first_us).max(ledger.created_at_us);
            let until_us = time.end.min(end_us);
            let overlap_us =
                |(start, end): (&i64, &i64)| (until_us.min(*end) - from_us.max(*start)).max(0);
            let absent_us: i64 = ledger.absences_us.iter().map(overlap_us).sum();
            let runs = all.good + all.bad;
            scaled((until_us - from_us - absent_us).max(0) as u64, runs, runs + all.missed)
        }
    };
    let unit = ledger.feed.as_ref().map_or(CountUnit::Runs, Feed::unit);
    let took_us = match ledger.feed {
        Some(_) => buckets::observed_us(ledger, &time, end_us),
        None => covered_us,
    };
    let whole = budget::expected(unit, &all, took_us, &time, end_us);
    let is_current = ledger.calendar.is_some() && time.contains(&state.now());
    let present = burn::budget_spent_ppm(state, &ledger.namespace, &ledger.slo);
    PeriodTotals {
        unit: unit as i32,
        good: counted.good,
        bad: counted.bad,
        missed: counted.missed,
        excluded_good: excluded.good,
        excluded_bad: excluded.bad,
        covered_us,
        spent_ppm: present.filter(|_| is_current).unwrap_or(budget::share_ppm(
            counted.bad,
            whole,
            period.target_ppm,
        )),
    }
}

fn of_composite(
    state: &State,
    ledger: &LedgerRecord,
    spec: &SloSpec,
    period: &Period,
) -> PeriodTotals {
    let covered_us = period.end_us.abs_diff(period.start_us);
    let mut sum = PeriodTotals { unit: unit(spec) as i32, covered_us, ..PeriodTotals::default() };
    for part in &spec.parts {
        let own = state.ledgers.get(&path_key([&ledger.namespace, &part.slo])).and_then(|own| {
            let same = own.periods.iter().rfind(|same| same.start_us == period.start_us)?;
            let totals = totals(state, own, same);
            let twice_us = overlap::spent_twice_us(state, own, &(same.start_us..same.end_us));
            let twice_ppm = scaled(totals.spent_ppm, twice_us.min(totals.bad), totals.bad);
            Some(PeriodTotals { spent_ppm: totals.spent_ppm - twice_ppm, ..totals })
        });
        let own = own.unwrap_or_default();
        sum.covered_us = sum.covered_us.min(own.covered_us);
        let spent_ppm = scaled(own.spent_ppm, part.weight_milli, 1_000);
        sum.spent_ppm = sum.spent_ppm.saturating_add(spent_ppm);
    }
    sum
}
