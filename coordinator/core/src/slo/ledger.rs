//! Keeps a ledger for each SLO. A ledger counts slots in time buckets. It holds several lists of
//! buckets, called series. All buckets of a series have the same width.
//!
//! One series has hourly buckets and covers the SLO's whole period, such as 30 days. Each alert
//! rule needs a series too. A rule looks at a long and a short time window, such as 1 hour and 5
//! minutes. Its series covers the long window, with twelve buckets per short window.
//!
//! Ledgers hold only integers, so they are equal on all coordinators. Ratios are computed when a
//! ledger is read (rule R14).
//!
//! Maintenance can exclude outcomes from the error budget. An extra series counts these outcomes,
//! so that the budget can leave them out. Alert rules still count them, so an outage during
//! maintenance raises the burn rate.
//!
//! A ledger counts all checks of its probe, even the checks of removed targets. The probe's own
//! totals ([`crate::checks::account`]) include those checks too, so the two agree, except for
//! the missed runs of zones that do not count.

use std::ops::Range;

use probity_proto::reason::Class;
use probity_proto::slots::Schedule;
use probity_proto::units::HOUR_US;
use probity_proto::v1::*;

use super::buckets::{self};
pub(crate) use super::buckets::{sum, trim};
use super::retention::Retention;
use super::{bad_runs, counts_runs, fault_periods, of_probe, slices};
use crate::checks;
use crate::checks::assign::{self, SlotSpan};
use crate::state::State;
pub(crate) use crate::state::index::{NEVER, due_at};
use crate::table::{Key, path_key};
use crate::{maintenance, ranking};

/// The shortest time between two evaluations of an SLO. An evaluation reads all checks of the SLO,
/// which may be thousands.
const EVALUATION_PAUSE_US: i64 = 100_000;

/// Counts the outcomes in `span` for every SLO that measures the span's probe. Each SLO counts them
/// in its own ledger. Returns the open episodes of these SLOs, each with the class of the runs.
#[must_use]
pub(crate) fn on_slots(state: &mut State, span: &SlotSpan<'_>) -> Vec<(String, Class)> {
    let mut episodes = Vec::new();
    let count = |series: &mut BucketSeries, class, schedule, slots: Range<u64>| {
        spread(series, schedule, slots.start, slots.end, |bucket, slots| {
            *field(bucket, class) += slots
        });
    };
    each_sliced(state, span, u64::saturating_add);
    each_series(state, span, count, |state, key, class| {
        let Some(ledger) = state.ledgers.get_mut(key) else { return };
        bad_runs::count_in_list(&mut ledger.outages, span, class);
        // A ledger is restless while any of its alerts is active.
        if ledger.restless {
            let alerts = state.alerts.prefix(&format!("{key}/"));
            episodes.extend(alerts.map(|alert| (alert.episode.clone(), class)));
        }
    });
    episodes
}

/// Recounts slots as missed, because the outcome that was counted for them turned out to be
/// invalid.
pub(crate) fn recount_as_missed(state: &mut State, span: &SlotSpan<'_>) {
    let recount = |series: &mut BucketSeries, class, schedule, slots: Range<u64>| {
        let kept_from = series.buckets.first().map_or(u64::MAX, |b| b.index);
        spread(series, schedule, slots.start, slots.end, |bucket, slots| {
            // Older buckets are no longer kept, so there is nothing to move.
            if bucket.index >= kept_from {
                let counted = field(bucket, class);
                let moved = slots.min(*counted);
                *counted -= moved;
                bucket.missed += moved;
            }
        });
        series.buckets.retain(|b| b.index >= kept_from);
    };
    each_sliced(state, span, u64::saturating_sub);
    each_series(state, span, recount, |state, key, class| {
        if let Some(ledger) = state.ledgers.get_mut(key).filter(|_| class == Class::Bad) {
            bad_runs::take_back(&mut ledger.outages, span);
        }
    });
}

/// Changes the counts of the objectives that divide the runs of the span's probe into time slices.
fn each_sliced(state: &mut State, span: &SlotSpan<'_>, change: fn(u64, u64) -> u64) {
    if state.objectives.is_empty() {
        return;
    }
    let Some((namespace, probe)) = checks::probe_of(state, &span.assignment.check) else { return };
    let sliced: Vec<(Key, Class)> = of_probe(state, namespace, probe)
        .filter(|(_, spec)| !counts_runs(spec))
        .map(|(r, spec)| (path_key([&r.namespace, &r.name]), class_for(span, spec.max_duration_us)))
        .collect();
    for (key, class) in sliced {
        slices::count(state, &key, span, class, change);
    }
}

fn field(bucket: &mut Bucket, class: Class) -> &mut u64 {
    match class {
        Class::Good => &mut bucket.good,
        Class::Bad => &mut bucket.bad,
        Class::Missed => &mut bucket.missed,
    }
}

/// Returns whether the slots in `span` count as good, bad or missed. A good run counts as bad if it
/// took longer than `max_duration_us`. The value 0 means no limit.
pub(crate) fn class_for(span: &SlotSpan<'_>, max_duration_us: u64) -> Class {
    // `slower_than` says how many of the assignment's limits the run exceeded. Find the position of
    // this SLO's limit among them.
    let limit = span.assignment.thresholds_us.iter().position(|t| *t == max_duration_us);
    let slow = limit.is_some_and(|i| span.slower_than as usize > i);
    match span.reason.class() {
        Class::Good if slow => Class::Bad,
        class => class,
    }
}

/// Updates the ledgers of all SLOs that measure one probe. `span` holds consecutive slots of that
/// probe, all with the same outcome.
///
/// Calls `change` on each series (list of time buckets) in these ledgers, and passes the outcome
/// and the slots. The outcome is passed as bad if the runs were too slow for the SLO. A ledger's
/// `excluded` series gets only the slots that a maintenance or a game day excludes. Then calls
/// `finish` with the ledger's key and the outcome.
fn each_series(
    state: &mut State,
    span: &SlotSpan<'_>,
    change: impl Fn(&mut BucketSeries, Class, Schedule, Range<u64>),
    mut finish: impl FnMut(&mut State, &str, Class),
) {
    let Some((namespace, probe)) = checks::probe_of(state, &span.assignment.check) else { return };
    let slos: Vec<(Key, u64, Vec<Range<u64>>)> = of_probe(state, namespace, probe)
        .filter(|(_, spec)| counts_runs(spec))
        .map(|(r, s)| {
            let mut excluded = maintenance::excluded_slots(state, r, span);
            excluded.extend(fault_periods::excluded_slots(state, namespace, probe, span));
            let excluded = maintenance::merged(excluded);
            (path_key([&r.namespace, &r.name]), s.max_duration_us, excluded)
        })
        .collect();
    let (schedule, all) =
        (assign::schedule(span.assignment), span.first_n..span.first_n + span.count);
    for (key, max_duration_us, excluded) in slos {
        let class = class_for(span, max_duration_us);
        // Only missed slots come in spans of any length.
        let retention = match state.ledgers.get(&key) {
            Some(ledger) if class == Class::Missed => {
                Some(Retention::of(state, ledger, state.now()))
            }
            Some(_) | None => None,
        };
        let change_kept = |series: &mut BucketSeries, slots: Range<u64>| match &retention {
            Some(retention) => {
                for kept in retention.slots(series, schedule, &slots) {
                    change(series, class, schedule, kept);
                }
            }
            None => change(series, class, schedule, slots),
        };
        let Some(ledger) = state.ledgers.get_mut(&key) else { continue };
        ledger.series.iter_mut().for_each(|series| change_kept(series, all.clone()));
        for slots in excluded {
            let keep = buckets::with_width(ledger, HOUR_US).map_or(0, |hourly| hourly.keep);
            let series = ledger.excluded.get_or_insert_with(|| BucketSeries {
                width_us: HOUR_US,
                keep,
                ..BucketSeries::default()
            });
            change_kept(series, slots);
        }
        finish(state, &key, class);
        schedule_evaluation(state, &key, class);
    }
}

/// Brings the ledgers' `planned` counts up to date. This affects every SLO that measures the
/// check's probe.
///
/// Call this before removing an assignment of `check`. Otherwise the newest slots of that
/// assignment are never counted as planned.
pub(crate) fn materialize_check(state: &mut State, check: &str) {
    let Some((namespace, probe)) = checks::probe_of(state, check) else { return };
    let (namespace, probe) = (namespace.to_owned(), probe.to_owned());
    let keys: Vec<Key> = of_probe(state, &namespace, &probe)
        .map(|(r, _)| path_key([&r.namespace, &r.name]))
        .collect();
    for key in keys {
        materialize(state, &key, &namespace, &probe);
    }
}

/// The assignments of a probe whose slots a ledger counts as planned.
pub(crate) fn planning<'a>(
    state: &'a State,
    namespace: &str,
    probe: &str,
) -> impl Iterator<Item = &'a AssignmentRecord> + use<'a> {
    assign::of_probe(state, namespace, probe).filter(|a| a.standing() != Standing::Excluded)
}

/// How often a probe runs on average. The rate is a number of slots (`slots_micro`) divided by a
/// duration (`time_us`).
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct AverageSchedule {
    /// The number of planned runs, multiplied by 1,000,000 to allow fractions. For example, if a
    /// probe runs every 60 s, an assignment that lasts 30 s counts as half a run and adds 500,000.
    pub(crate) slots_micro: u64,
    /// How long the probe had at least one assignment. Overlapping assignments count only once.
    pub(crate) time_us: u64,
}

/// Returns the average rate of planned runs for `probe`. The average covers the time since the
/// ledger was created, but older times weigh less. It leaves out the times in which probers are
/// absent: fewer runs would shrink the budget, and the share of a past outage would grow.
pub(crate) fn average_schedule(
    state: &State,
    ledger: &LedgerRecord,
    probe: &str,
) -> AverageSchedule {
    let (from, to) = (ledger.planned_through_us, state.now());
    let (mut slots_micro, mut first, mut last) = (ledger.scheduled_micro, to, from);
    let assigned = || {
        planning(state, &ledger.namespace, probe).filter_map(move |a| {
            let end = if a.until_us == 0 { to } else { a.until_us.min(to) };
            Some((a.from_us.max(from), end, a.interval_us)).filter(|(begin, ..)| *begin < end)
        })
    };
    let mut longest_us = 0;
    if from < to {
        for (begin, end, interval_us) in assigned() {
            let micro = (end - begin) as u128 * 1_000_000 / u128::from(interval_us.max(1));
            slots_micro = slots_micro.saturating_add(micro as u64);
            (first, last) = (first.min(begin), last.max(end));
            longest_us = longest_us.max(end - begin);
        }
    }
    let assigned_us = match longest_us < last - first {
        true => length_of_union_us(assigned().map(|(begin, end, _)| (begin, end)).collect()),
        false => (last - first).max(0),
    };
    let time_us = ledger.scheduled_us + assigned_us as u64;
    let known =
        AverageSchedule { slots_micro: ledger.scheduled_micro, time_us: ledger.scheduled_us };
    let is_lower = u128::from(slots_micro) * u128::from(known.time_us)
        < u128::from(known.slots_micro) * u128::from(time_us);
    if is_lower && lacks_probers(state, &ledger.namespace, probe) {
        return known;
    }
    AverageSchedule { slots_micro, time_us }
}

/// The time that lies in at least one of the ranges, each given as (begin, end).
fn length_of_union_us(mut times: Vec<(i64, i64)>) -> i64 {
    times.sort_unstable();
    let (mut length_us, mut done_us) = (0, i64::MIN);
    for (begin, end) in times {
        length_us += (end - begin.max(done_us)).max(0);
        done_us = done_us.max(end);
    }
    length_us
}

/// Whether a check of a probe has fewer probers than it should have, while a prober is absent.
fn lacks_probers(state: &State, namespace: &str, probe: &str) -> bool {
    let is_short = |check: &CheckRecord| {
        let open = assign::of_check(state, &check.check).filter(|a| a.until_us == 0).count();
        check.placement.as_ref().is_some_and(|placement| open < ranking::prober_count(placement))
            || open < checks::usual_probers(state, check)
    };
    state.probers.iter().any(|prober| !prober.alive)
        && checks::records_of_probe(state, namespace, probe).any(is_short)
}

/// Brings a ledger's `planned` counts up to date. Adds the slots that have become due since the
/// last call.
pub(crate) fn materialize(state: &mut State, key: &str, namespace: &str, probe: &str) {
    let now = state.now();
    let Some(ledger) = state.ledgers.get(key).filter(|l| l.feed.is_none()) else { return };
    let from = ledger.planned_through_us;
    if from >= now {
        return;
    }
    let ranges: Vec<(Schedule, u64, u64)> = planning(state, namespace, probe)
        .filter_map(|a| {
            let schedule = assign::schedule(a);
            let first = schedule.first_at_or_after(from).max(a.first_n);
            let end = assign::end_n(a, now);
            (end > first).then_some((schedule, first, end))
        })
        .collect();
    let average = average_schedule(state, ledger, probe);
    let retention = Retention::of(state, ledger, now);
    let Some(ledger) = state.ledgers.get_mut(key) else { return };
    ledger.planned_through_us = now;
    let halvings = u32::from(average.time_us > ledger.window_us);
    ledger.scheduled_micro = average.slots_micro >> halvings;
    ledger.scheduled_us = average.time_us >> halvings;
    for series in &mut ledger.series {
        for (schedule, first, end) in &ranges {
            for Range { start, end } in retention.slots(series, *schedule, &(*first..*end)) {
                spread(series, *schedule, start, end, |bucket, slots| bucket.planned += slots);
            }
        }
    }
    retention.trim(ledger);
}

/// Distributes the slots `first..end` over the buckets of `series`, by their planned times. Calls
/// `add` once for each bucket that gets slots, and passes the number of slots in that bucket.
pub(crate) fn spread(
    series: &mut BucketSeries,
    schedule: Schedule,
    first: u64,
    end: u64,
    mut add: impl FnMut(&mut Bucket, u64),
) {
    let width = series.width_us.max(1);
    let mut n = first;
    while n < end {
        let index = schedule.due(n).max(0) as u64 / width;
        let bucket_end = i64::try_from((index + 1) * width).unwrap_or(i64::MAX);
        let next = schedule.first_at_or_after(bucket_end).clamp(n + 1, end);
        add(buckets::at(series, index), next - n);
        n = next;
    }
}

/// Applies `change` to a ledger. The change may reschedule the next evaluation of the SLO's alert
/// rules, so this also updates the index `evaluations_due`.
pub(crate) fn update(state: &mut State, key: &str, change: impl FnOnce(&mut LedgerRecord)) {
    let Some(ledger) = state.ledgers.get_mut(key) else { return };
    let before = due_at(ledger);
    change(ledger);
    let after = due_at(ledger);
    if before != after {
        state.index.evaluations_due.remove(&(before, key.into()));
        state.index.evaluations_due.insert((after, key.into()));
    }
}

/// Removes a ledger.
pub(crate) fn forget(state: &mut State, key: &str) {
    match state.ledgers.remove(key) {
        Some(ledger) => state.index.remove_ledger(&ledger),
        None => state.index.evaluations_due.retain(|(_, k)| k != key),
    }
}

/// Schedules an evaluation of an SLO's alert rules after a new outcome. A bad or missed outcome
/// always causes an evaluation soon.
///
/// A good outcome matters only if it might end an alert. So it causes an evaluation only while the
/// SLO has an alert, recent bad runs or missing data. The ledger's flag `restless` marks this
/// state.
fn schedule_evaluation(state: &mut State, key: &str, class: Class) {
    let now = state.now();
    update(state, key, |ledger| {
        if class != Class::Good || ledger.restless {
            ledger.judge_at_us =
                ledger.judge_at_us.min(now.max(ledger.judged_at_us + EVALUATION_PAUSE_US));
        }
    });
}
