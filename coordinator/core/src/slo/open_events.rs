//! Tells failed events from open ones, where bad events are the total less a separate counter.
//!
//! A job that has started and not yet succeeded looks bad. So does a request that one target has
//! reported before the other. The running sum of bad events then rises and falls again, whereas
//! real failures stay. Its highest such peak in the last two hours shows how many can be open.
//! Bad events are failures if they exceed twice that peak, or twice the events that have turned out
//! good after as long a wait.

use probity_proto::units::MINUTE_US;
use probity_proto::v1::*;

/// Events that have looked bad for this long are failures, unless such events have turned out good.
const WAIT_US: u64 = 2 * MINUTE_US;
/// The same for a few events, which can overlap by chance. It is within the usual short window.
const LONG_WAIT_US: u64 = 4 * MINUTE_US;
/// The same for events that usually take minutes, or that hide among several open ones.
const STUCK_US: u64 = 15 * MINUTE_US;
/// The peaks tell nothing until this many steps had good events.
const STEPS_MIN: usize = 20;
/// So many thousandths of an event can be open, even if none ever was.
const OPEN_MILLI_MIN: i128 = 2_000;

/// The running sum of a ledger's bad events.
pub(crate) struct OpenEvents<'a> {
    steps: &'a BucketSeries,
    /// The sum before each step, and after the last one.
    sums: Vec<i128>,
    /// For each sum that is old enough, its lowest value within the wait.
    lasting: Vec<i128>,
    /// How many events can be open at once.
    open_max: i128,
}

impl<'a> OpenEvents<'a> {
    /// `None` if each bad event of the ledger is a failure.
    pub(crate) fn of(ledger: &'a LedgerRecord) -> Option<OpenEvents<'a>> {
        let feed = ledger.feed.as_ref().filter(|feed| feed.counting() == Counting::GoodApart)?;
        let steps = ledger.series.first()?;
        let mut sums = vec![0];
        for step in &steps.buckets {
            sums.push(sums[sums.len() - 1] + i128::from(step.bad) - i128::from(step.missed));
        }
        let lasting = lowest_within(&sums, WAIT_US, steps.width_us);
        let is_known = feed.unit() == CountUnit::MilliEvents
            && steps.buckets.iter().filter(|step| step.good > 0).count() >= STEPS_MIN;
        let open_max = if is_known { OPEN_MILLI_MIN + 2 * peak(&sums) } else { i128::MAX };
        Some(OpenEvents { steps, open_max, sums, lasting })
    }

    /// Whether open events cannot explain the `bad` events of a window that ends now.
    pub(crate) fn has_failures(&self, bad: u64) -> bool {
        let newest = self.sums.last().copied().unwrap_or(0);
        // A longer window can begin when fewer events were open than in all known steps.
        let bad = i128::from(bad).min(newest);
        let have_stayed = |lasting: &[i128], margin: i128| {
            let young = newest - lasting.last().unwrap_or(&0);
            bad - young > 2 * peak(lasting) + margin
        };
        bad > self.open_max
            || have_stayed(&self.lasting, (2 * peak(&self.sums)).min(OPEN_MILLI_MIN))
            || have_stayed(&lowest_within(&self.sums, LONG_WAIT_US, self.steps.width_us), 0)
    }

    /// How many of the `bad` events of a window that ends now have been open for longer than any
    /// good one was. 0 unless some have reached that age within the last `recent_us`.
    pub(super) fn stuck(&self, bad: u64, recent_us: u64) -> u64 {
        let floors = lowest_within(&self.sums, STUCK_US, self.steps.width_us);
        let recent = floors.len().saturating_sub((recent_us / self.steps.width_us) as usize + 1);
        let Some((newest, floor)) = self.sums.last().zip(floors.last()) else { return 0 };
        if !floors.is_sorted() || floors[recent] == *floor {
            return 0;
        }
        u64::try_from(i128::from(bad).min(*newest) - (newest - floor)).unwrap_or(0)
    }

    /// The bad events of a bucket, without those that have turned out good or still can.
    pub(super) fn failed(&self, bucket: &Bucket, width_us: u64) -> u64 {
        if width_us != self.steps.width_us || i128::from(bucket.bad) > self.open_max {
            return bucket.bad;
        }
        let place = self.steps.buckets.partition_point(|step| step.index < bucket.index);
        let stayed = self.lasting.get(place + 1).map_or(0, |after| after - self.sums[place]);
        u64::try_from(stayed).unwrap_or(0)
    }
}

/// For each sum that is old enough, its lowest value within `wait_us`.
fn lowest_within(sums: &[i128], wait_us: u64, step_us: u64) -> Vec<i128> {
    let waits = sums.windows((wait_us / step_us) as usize + 1);
    waits.filter_map(|sums| sums.iter().min().copied()).collect()
}

/// The largest amount by which the sums have risen and then fallen again.
fn peak(sums: &[i128]) -> i128 {
    let above_lowest = |lowest: &mut i128, sum: &i128| {
        *lowest = (*lowest).min(*sum);
        Some(sum - *lowest)
    };
    let rises: Vec<i128> = sums.iter().scan(i128::MAX, above_lowest).collect();
    let falls = sums.iter().rev().scan(i128::MAX, above_lowest);
    falls.zip(rises.into_iter().rev()).map(|(fall, rise)| fall.min(rise)).max().unwrap_or(0)
}
