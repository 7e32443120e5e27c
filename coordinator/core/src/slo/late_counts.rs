//! Lets events that arrive late count in a burn rate by the time of their arrival.
//!
//! A window ends with the newest data. If one target is later than the others by more than a rule's
//! short window, its errors land before that window, and the rule would never fire.

use std::ops::Range;

use probity_proto::times::MINUTE_US;
use probity_proto::v1::*;

use super::buckets::{self, index_of, step_us};

/// Counts are late from this many steps on, which is at most half of the shortest window.
const LATE_STEPS: i64 = 5;
/// Smaller changes come from rounding. This is one event.
const CHANGE_MIN: u64 = 1_000;
/// Limits for the reads that a ledger remembers.
const KEPT_US: i64 = 10 * MINUTE_US;
const KEPT_MAX: usize = 32;
/// A target is taken to be late for this long after its last late counts.
const STAYS_LATE_US: i64 = 3 * MINUTE_US;

/// The good and the bad amount of a step, of which one can be negative.
fn signed(step: Bucket, counting: Counting) -> [i64; 2] {
    let [good, bad, surplus] =
        [step.good, step.bad, step.missed].map(|n| i64::try_from(n).unwrap_or(i64::MAX));
    match counting {
        Counting::Bad => [good - surplus, bad],
        Counting::GoodWithTotal | Counting::GoodApart => [good, bad - surplus],
    }
}

/// Notes how the `points` of a read of the present change old steps. Call it before storing them.
pub(super) fn note(ledger: &mut LedgerRecord, counts: &ObjectiveCounts, points: &[CountPoint]) {
    let step_us = step_us(ledger) as i64;
    let Some((feed, steps)) = ledger.feed.as_mut().zip(ledger.series.first()) else { return };
    let read_until_us = counts.from_us + points.len() as i64 * step_us;
    if counts.step_us != steps.width_us || read_until_us < feed.read_until_us {
        return;
    }
    let old = feed.read_from_us..feed.data_until_us - LATE_STEPS * step_us;
    let mut late = LateCounts { read_until_us, from_us: i64::MAX, ..LateCounts::default() };
    for (start_us, point) in (counts.from_us..).step_by(step_us as usize).zip(points) {
        if point.covered_us == 0 || !old.contains(&start_us) {
            continue;
        }
        let index = index_of(start_us, steps.width_us);
        let known = buckets::sum(steps, index, index);
        let new = Bucket { good: point.good, bad: point.bad, missed: point.surplus, ..known };
        if new == known {
            continue;
        }
        let [good_before, bad_before] = signed(known, counts.counting());
        let [good, bad] = signed(new, counts.counting());
        late.good = late.good.saturating_add(good.saturating_sub(good_before));
        late.bad = late.bad.saturating_add(bad.saturating_sub(bad_before));
        late.from_us = late.from_us.min(start_us);
        late.until_us = start_us + step_us;
    }
    let kept = &mut feed.late_counts;
    if late.good.unsigned_abs().max(late.bad.unsigned_abs()) >= CHANGE_MIN {
        kept.push(late);
    }
    kept.retain(|late| read_until_us - late.read_until_us < KEPT_US);
    kept.drain(..kept.len().saturating_sub(KEPT_MAX));
}

fn arrived_within(feed: &Feed, length_us: i64) -> impl Iterator<Item = &LateCounts> {
    feed.late_counts.iter().filter(move |late| feed.read_until_us - late.read_until_us < length_us)
}

/// Adds to the `counts` of the newest window what has arrived during it for earlier steps.
pub(super) fn add(feed: &Feed, window: &Range<i64>, mut counts: Bucket) -> Bucket {
    let earlier = || {
        arrived_within(feed, window.end - window.start).filter(|late| late.until_us <= window.start)
    };
    let growth = |part: fn(&LateCounts) -> i64| {
        earlier().map(part).fold(0, i64::saturating_add).max(0) as u64
    };
    let good = counts.good.saturating_add(growth(|late| late.good));
    let bad = counts.bad.saturating_add(growth(|late| late.bad));
    // A backlog of good events must not dilute an outage.
    if buckets::scaled(counts.bad, good, counts.good.max(1)) < bad {
        counts.good = good;
        counts.bad = bad;
    }
    counts
}

/// Errors keep arriving for the time after this, so its good steps do not show a recovery.
pub(super) fn complete_until_us(feed: &Feed) -> i64 {
    let failing = arrived_within(feed, STAYS_LATE_US).filter(|late| late.bad > 0);
    failing.map(|late| late.until_us).max().unwrap_or(i64::MAX)
}

/// From when on the next read must repeat the steps, so that it finds the next late counts.
pub fn awaited_from_us(feed: &Feed) -> Option<i64> {
    arrived_within(feed, STAYS_LATE_US).last().map(|late| late.from_us)
}
