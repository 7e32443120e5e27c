//! Arithmetic on series of time buckets, and on the series of one ledger together.

use std::ops::Range;

use probity_proto::units::HOUR_US;
use probity_proto::v1::*;

use super::packing;

/// All time zones are a multiple of this away from UTC, so each calendar period begins at the start
/// of such a bucket.
pub(crate) const QUARTER_US: u64 = HOUR_US / 4;
/// A series grows by this many buckets at once. Doubling would waste a third of a ledger's memory.
const GROWTH: usize = 16;

/// Rounds a time down to a multiple of `width_us`.
pub(crate) fn floor(at_us: i64, width_us: u64) -> i64 {
    at_us - at_us.rem_euclid(width_us.max(1) as i64)
}

/// Rounds a time up to a multiple of `width_us`.
pub(crate) fn ceil(at_us: i64, width_us: u64) -> i64 {
    floor(at_us.saturating_add(width_us as i64 - 1), width_us)
}

pub(crate) fn index_of(at_us: i64, width_us: u64) -> u64 {
    at_us.max(0) as u64 / width_us.max(1)
}

/// `value * part / whole`, without an overflow. 0 if `whole` is 0.
pub(crate) fn scaled(value: u64, part: u64, whole: u64) -> u64 {
    let exact = (u128::from(value) * u128::from(part)).checked_div(whole.into()).unwrap_or(0);
    u64::try_from(exact).unwrap_or(u64::MAX)
}

/// Combines the counts of two buckets, field by field.
pub(crate) fn zip(a: Bucket, b: Bucket, combine: impl Fn(u64, u64) -> u64) -> Bucket {
    Bucket {
        index: a.index,
        planned: combine(a.planned, b.planned),
        good: combine(a.good, b.good),
        bad: combine(a.bad, b.bad),
        missed: combine(a.missed, b.missed),
    }
}

/// Offsets the surplus of fed counts against their part that is the rest of the total. What remains
/// of the surplus stays in `missed`.
pub fn offset_surplus(mut counts: Bucket, counting: Counting) -> Bucket {
    let rest = match counting {
        Counting::Bad => &mut counts.good,
        Counting::GoodWithTotal | Counting::GoodApart => &mut counts.bad,
    };
    let offset = counts.missed.min(*rest);
    *rest -= offset;
    counts.missed -= offset;
    counts
}

/// The counts of a sum of buckets. In a fed ledger, they are without the surplus.
fn net(ledger: &LedgerRecord, sum: Bucket) -> Bucket {
    match &ledger.feed {
        Some(feed) => Bucket { missed: 0, ..offset_surplus(sum, feed.counting()) },
        None => sum,
    }
}

/// Sorts times, and joins those that touch.
pub(super) fn join_times(times: &mut Vec<TimeRange>) {
    times.sort_unstable_by_key(|time| (time.from_us, time.until_us));
    times.dedup_by(|later, earlier| {
        let overlaps = later.from_us <= earlier.until_us;
        if overlaps {
            earlier.until_us = earlier.until_us.max(later.until_us);
        }
        overlaps
    });
}

/// The counts of a series in buckets of another width. The sums stay the same.
pub(super) fn resampled(series: &BucketSeries, width_us: u64) -> Vec<Bucket> {
    let Some((first, last)) = series.buckets.first().zip(series.buckets.last()) else {
        return Vec::new();
    };
    let end = ((last.index + 1) * series.width_us).div_ceil(width_us);
    let bucket = |index: u64| {
        let from_us = (index * width_us) as i64;
        Bucket { index, ..sum_times(series, from_us, from_us + width_us as i64, i64::MAX) }
    };
    (first.index * series.width_us / width_us..end).map(bucket).filter(|b| b.planned > 0).collect()
}

pub(crate) fn with_width(ledger: &LedgerRecord, width_us: u64) -> Option<&BucketSeries> {
    ledger.series.iter().find(|series| series.width_us == width_us)
}

/// The length of a point in a fed ledger.
pub(crate) fn step_us(ledger: &LedgerRecord) -> u64 {
    ledger.series.first().map_or(HOUR_US, |series| series.width_us)
}

/// The time that the budget covers at `now`. `None` until the periods of a calendar are planned.
pub(crate) fn window(ledger: &LedgerRecord, now: i64) -> Option<Range<i64>> {
    if ledger.calendar.is_none() {
        return Some(now - ledger.window_us as i64..now);
    }
    let mut times = ledger.periods.iter().rev().map(|period| period.start_us..period.end_us);
    times.find(|time| time.contains(&now))
}

/// The time up to which a ledger has counts.
pub(crate) fn end_us(ledger: &LedgerRecord, now: i64) -> i64 {
    ledger.feed.as_ref().map_or(now, |feed| feed.read_until_us)
}

/// The length of `time` from the first data of a fed ledger until `end_us`. It includes the gaps in
/// the data, because a counter reports the events of a gap after it.
pub(crate) fn observed_us(ledger: &LedgerRecord, time: &Range<i64>, end_us: i64) -> u64 {
    let hourly = with_width(ledger, HOUR_US).and_then(|series| packing::all(series).next());
    let Some(hour) = hourly else { return 0 };
    let start_us = (hour.index * HOUR_US) as i64;
    let has_hour = |series: &&BucketSeries| {
        sum_times(series, start_us, start_us + HOUR_US as i64, i64::MAX).planned == hour.planned
    };
    let finest = ledger.series.iter().find(has_hour);
    let first_us = finest.and_then(|s| Some((packing::all(s).next()?.index * s.width_us) as i64));
    (time.end.min(end_us) - time.start.max(first_us.unwrap_or(start_us))).max(0) as u64
}

/// The counts in `time` that maintenance and game days exclude from the budget.
pub(crate) fn excluded_between(ledger: &LedgerRecord, time: &Range<i64>, end_us: i64) -> Bucket {
    let sum = |series| sum_times(series, time.start, time.end, end_us);
    ledger.excluded.as_ref().map(sum).unwrap_or_default()
}

/// Returns a bucket, which is added if it is missing.
pub(crate) fn at(series: &mut BucketSeries, index: u64) -> &mut Bucket {
    let buckets = &mut series.buckets;
    let position = buckets.binary_search_by_key(&index, |b| b.index).unwrap_or_else(|position| {
        if buckets.len() == buckets.capacity() {
            buckets.reserve_exact(GROWTH.max(buckets.len() / GROWTH));
        }
        buckets.insert(position, Bucket { index, ..Bucket::default() });
        position
    });
    &mut buckets[position]
}

/// Sums the buckets with an index in [from, to].
pub(crate) fn sum(series: &BucketSeries, from: u64, to: u64) -> Bucket {
    let add = |total, bucket| zip(total, bucket, u64::saturating_add);
    let packed = match packing::summary(series).filter(|summary| from <= summary.index) {
        None => Bucket::default(),
        Some(summary) if to < summary.index => {
            packing::since(series, from).take_while(|b| b.index <= to).fold(Bucket::default(), add)
        }
        Some(summary) => {
            let before = packing::all(series).take_while(|b| b.index < from);
            before.fold(Bucket { index: 0, ..summary }, |rest, b| zip(rest, b, u64::saturating_sub))
        }
    };
    let start = series.buckets.partition_point(|b| b.index < from);
    series.buckets[start..].iter().copied().take_while(|b| b.index <= to).fold(packed, add)
}

/// Sums a series from `from_us` until before `until_us`. A bucket at an edge counts in proportion.
/// The series has no counts after `end_us`.
pub(crate) fn sum_times(series: &BucketSeries, from_us: i64, until_us: i64, end_us: i64) -> Bucket {
    let (width_us, until_us) = (series.width_us, until_us.min(end_us));
    if from_us >= until_us {
        return Bucket::default();
    }
    let before = |at_us: i64| {
        let (start_us, index) = (floor(at_us, width_us), index_of(at_us, width_us));
        if at_us == start_us {
            return Bucket::default();
        }
        let length_us = width_us.min(end_us.abs_diff(start_us));
        let bucket = sum(series, index, index);
        zip(bucket, bucket, |count, _| scaled(count, at_us.abs_diff(start_us), length_us))
    };
    let (first, last) = (index_of(from_us, width_us), index_of(until_us, width_us));
    let whole = if last > first { sum(series, first, last - 1) } else { Bucket::default() };
    zip(zip(whole, before(until_us), u64::saturating_add), before(from_us), u64::saturating_sub)
}

/// The finest series that still has all counts of the hour around `at_us`.
pub(super) fn finest_with_hour(ledger: &LedgerRecord, at_us: i64) -> Option<&BucketSeries> {
    let (hour, start_us) = (index_of(at_us, HOUR_US), floor(at_us, HOUR_US));
    let all = sum(with_width(ledger, HOUR_US)?, hour, hour);
    ledger.series.iter().find(|series| {
        let own = net(ledger, sum_times(series, start_us, start_us + HOUR_US as i64, i64::MAX));
        HOUR_US.is_multiple_of(series.width_us) && (own.good, own.bad) == (all.good, all.bad)
    })
}

/// Sums a ledger from `from_us` until before `until_us`. The hours at both edges are taken from the
/// finest series that still has all of them. The ledger has no counts after `end_us`.
pub(crate) fn between(ledger: &LedgerRecord, from_us: i64, until_us: i64, end_us: i64) -> Bucket {
    let Some(hourly) = with_width(ledger, HOUR_US) else { return Bucket::default() };
    let part_of_hour = |from_us: i64, until_us: i64| {
        if from_us >= until_us {
            return Bucket::default();
        }
        sum_times(finest_with_hour(ledger, from_us).unwrap_or(hourly), from_us, until_us, end_us)
    };
    let until_us = until_us.min(end_us);
    let first_us = ceil(from_us, HOUR_US).min(until_us);
    let last_us = floor(until_us, HOUR_US).max(first_us);
    let edges = [part_of_hour(from_us, first_us), part_of_hour(last_us, until_us)];
    let hours = sum_times(hourly, first_us, last_us, i64::MAX);
    net(ledger, edges.into_iter().fold(hours, |total, edge| zip(total, edge, u64::saturating_add)))
}

/// Removes the buckets that a series no longer keeps.
pub(crate) fn trim(series: &mut BucketSeries, now: i64) {
    let oldest = index_of(now, series.width_us).saturating_sub(u64::from(series.keep));
    let surplus = series.buckets.partition_point(|b| b.index < oldest);
    series.buckets.drain(..surplus);
}
