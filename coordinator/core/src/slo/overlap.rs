//! Finds the time slices in which several objectives of a composite fail.
//!
//! Such a slice counts once, for the objective in which it costs the most. Old buckets are wider
//! than slices, so each objective keeps a list of its bad times.

use std::ops::Range;

use probity_proto::times::MINUTE_US;
use probity_proto::v1::*;

use super::buckets::{join_times, scaled};
use super::budget;
use crate::state::{State, slos};
use crate::table::path_key;

/// Limit for the bad times of one objective. Older ones count for each objective.
const TIMES_MAX: usize = 2_000;

/// The composite of a ledger's objective, if it counts a slice once.
pub(super) fn composite<'a>(state: &'a State, ledger: &LedgerRecord) -> Option<&'a SloSpec> {
    let (_, spec) = slos::find(state, &ledger.namespace, slos::slo_name(&ledger.slo))?;
    let has_slices = spec.parts.len() > 1 && spec.method() == BudgetingMethod::Timeslices;
    has_slices.then_some(spec)
}

/// Replaces the bad times within the steps of `points`, each of which comes with its start.
pub(super) fn remember(feed: &mut Feed, points: &[(i64, CountPoint)], step_us: i64) {
    let time = |from_us, length_us| TimeRange { from_us, until_us: from_us + length_us };
    let mut replaced: Vec<_> = points.iter().map(|(from_us, _)| time(*from_us, step_us)).collect();
    join_times(&mut replaced);
    let mut times = without(&feed.bad_times, &replaced);
    for (from_us, point) in points.iter().filter(|(_, point)| point.bad > 0) {
        if step_us <= MINUTE_US {
            times.push(time(*from_us, step_us));
            continue;
        }
        let bad = (0..step_us / MINUTE_US).filter(|minute| point.bad_minutes >> minute & 1 == 1);
        times.extend(bad.map(|minute| time(from_us + minute * MINUTE_US, MINUTE_US)));
    }
    join_times(&mut times);
    feed.bad_times = times.split_off(times.len().saturating_sub(TIMES_MAX));
}

/// The bad time of a ledger within `time` that counts for another objective of its composite.
/// `skipped` are sorted times to leave out.
pub(super) fn repeated_us(
    state: &State,
    ledger: &LedgerRecord,
    time: &Range<i64>,
    skipped: &[TimeRange],
) -> u64 {
    let Some((composite, feed)) = composite(state, ledger).zip(ledger.feed.as_ref()) else {
        return 0;
    };
    let mut parts: Vec<&CompositePart> = composite.parts.iter().collect();
    parts.sort_by_cached_key(|part| {
        let found = slos::find(state, &ledger.namespace, &part.slo);
        let allowed_ppm = budget::allowed_ppm(found.map_or(0, |(_, spec)| spec.target_ppm));
        std::cmp::Reverse(scaled(part.weight_milli, 1_000_000_000, allowed_ppm))
    });
    let length_us = |times: &[TimeRange]| -> u64 {
        let within = |t: &TimeRange| t.until_us.min(time.end) - t.from_us.max(time.start);
        times.iter().map(|t| within(t).max(0) as u64).sum()
    };
    let mut own = without(&feed.bad_times, skipped);
    let all_us = length_us(&own);
    for part in parts.iter().take_while(|part| part.slo != ledger.slo) {
        let other = state.ledgers.get(&path_key([&ledger.namespace, &part.slo]));
        if let Some(other) = other.and_then(|other| other.feed.as_ref()) {
            own = without(&own, &other.bad_times);
        }
    }
    all_us - length_us(&own)
}

/// Like `repeated_us`, without the times that are excluded from the budget.
pub(super) fn spent_twice_us(state: &State, ledger: &LedgerRecord, time: &Range<i64>) -> u64 {
    ledger.feed.as_ref().map_or(0, |feed| repeated_us(state, ledger, time, &feed.excluded))
}

/// The parts of `times` outside of `holes`. Both are sorted.
fn without(times: &[TimeRange], holes: &[TimeRange]) -> Vec<TimeRange> {
    let mut left = Vec::new();
    for &TimeRange { mut from_us, until_us } in times {
        let first = holes.partition_point(|hole| hole.until_us <= from_us);
        for hole in holes[first..].iter().take_while(|hole| hole.from_us < until_us) {
            left.push(TimeRange { from_us, until_us: hole.from_us });
            from_us = hole.until_us;
        }
        left.push(TimeRange { from_us, until_us });
    }
    left.retain(|time| time.from_us < time.until_us);
    left
}
