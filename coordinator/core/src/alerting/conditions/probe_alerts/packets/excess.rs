//! Tells a loss or a jitter above its limit from chance, in the buckets of one zone.
//!
//! Each end of the window is tested, so a high loss fires early. An end proves the problem if its
//! sum lies three standard deviations above the limit. It must also exceed the limit without its
//! two worst buckets, because the packets of one burst are lost together.
//!
//! | For a limit of 2 % | 400 packets | 1,200 packets |
//! |---|---|---|
//! | lost packets that fire | 18 | 40 |
//! | lost packets that resolve | 4 | 12 |

use probity_proto::v1::*;

const MILLION: i128 = 1_000_000;
/// The number of buckets that a burst can touch.
const BURST_BUCKETS: usize = 2;
/// An alert needs this many buckets with packets.
const BUCKETS_MIN: usize = BURST_BUCKETS + 2;
/// The newest buckets, which show whether the problem goes on.
const NEWEST_BUCKETS: usize = 2;

/// The number and the packets of a bucket. Lists have the oldest first.
pub(super) type Bucket = (i64, PacketCounts);

/// A rule's limit, in the unit of [`Limit::read`].
#[derive(Debug, Clone, Copy)]
pub(super) struct Limit {
    measure: PacketMeasure,
    value: i128,
}

pub(super) fn sum<'a>(buckets: impl IntoIterator<Item = &'a Bucket>) -> PacketCounts {
    let mut all = PacketCounts::default();
    for (_, counts) in buckets {
        all.add(*counts, 1);
    }
    all
}

/// Each list of the newest buckets, the longest first.
fn ends(buckets: &[Bucket]) -> impl Iterator<Item = &[Bucket]> {
    (0..buckets.len()).map(move |first| &buckets[first..])
}

impl Limit {
    pub(super) fn of(rule: &PacketRule) -> Limit {
        Limit { measure: rule.measure(), value: rule.limit.into() }
    }

    /// The sum and the number of the samples. A lost packet is a sample of a million.
    fn read(self, counts: PacketCounts) -> (i128, i128) {
        match self.measure {
            PacketMeasure::Loss => (i128::from(counts.lost()) * MILLION, counts.sent.into()),
            PacketMeasure::Jitter => (counts.jitter_sum_us.into(), counts.jitter_pairs.into()),
        }
    }

    /// One lost packet, or one difference of the limit's size.
    fn step(self) -> i128 {
        match self.measure {
            PacketMeasure::Loss => MILLION,
            PacketMeasure::Jitter => self.value,
        }
    }

    /// The variance of one sample at the limit.
    fn variance(self) -> i128 {
        match self.measure {
            PacketMeasure::Loss => self.value.saturating_mul(MILLION - self.value),
            PacketMeasure::Jitter => self.value.saturating_mul(self.value),
        }
    }

    /// By how much the sum of the samples exceeds that at the limit.
    fn excess(self, counts: PacketCounts) -> i128 {
        let (total, samples) = self.read(counts);
        total - samples * self.value
    }

    pub(super) fn is_exceeded(self, counts: PacketCounts) -> bool {
        self.excess(counts) > 0
    }

    pub(super) fn has_samples(self, counts: PacketCounts) -> bool {
        self.read(counts).1 > 0
    }

    /// Whether the packets are within the lower limit, at which an alert resolves.
    pub(super) fn is_clear(self, counts: PacketCounts) -> bool {
        let (total, samples) = self.read(counts);
        let lower = match self.measure {
            PacketMeasure::Loss => self.value / 2,
            PacketMeasure::Jitter => self.value * 3 / 4,
        };
        total <= samples * lower
    }

    /// The squared excess for each sample. One step is subtracted, because a few lost packets are
    /// more likely than a normal distribution says.
    fn strength(self, counts: PacketCounts) -> i128 {
        let excess = (self.excess(counts) - self.step()).max(0);
        excess.saturating_mul(excess) / self.read(counts).1.max(1)
    }

    fn proves(self, end: &[Bucket]) -> bool {
        if end.len() < BUCKETS_MIN || self.strength(sum(end)) <= self.variance().saturating_mul(9) {
            return false;
        }
        let mut sorted = end.to_vec();
        sorted.sort_by_key(|(_, counts)| self.excess(*counts));
        let steady = sum(&sorted[..end.len() - BURST_BUCKETS]);
        self.is_exceeded(steady) && self.read(steady).0 >= 2 * self.step()
    }

    /// Whether the newest buckets show the problem.
    pub(super) fn goes_on(self, buckets: &[Bucket]) -> bool {
        !self.is_clear(sum(buckets.iter().rev().take(NEWEST_BUCKETS)))
    }

    /// Whether the problem has stopped. At 5 %, one bucket in 30 has hardly any loss by chance, and
    /// the newest one may just have begun. So this needs an additional bucket.
    pub(super) fn has_stopped(self, buckets: &[Bucket]) -> bool {
        !self.goes_on(buckets) && self.is_clear(sum(buckets.iter().rev().take(NEWEST_BUCKETS + 1)))
    }

    pub(super) fn fires(self, buckets: &[Bucket]) -> bool {
        self.goes_on(buckets) && ends(buckets).any(|end| self.proves(end))
    }

    /// Whether the problem is more likely than not. This holds well before [`Limit::fires`].
    pub(super) fn is_likely(self, buckets: &[Bucket]) -> bool {
        ends(buckets).map(sum).any(|all| !self.is_clear(all) && self.read(all).0 >= 4 * self.step())
    }

    /// The bucket in which the problem has most likely begun.
    pub(super) fn onset(self, buckets: &[Bucket]) -> Option<i64> {
        let strongest = ends(buckets).max_by_key(|end| (self.strength(sum(*end)), end.len()))?;
        strongest.first().map(|(index, _)| *index)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TWO_PERCENT: Limit = Limit { measure: PacketMeasure::Loss, value: 20_000 };

    /// Buckets of 100 packets.
    fn losing(lost: &[i64]) -> Vec<Bucket> {
        let counts = |lost: &i64| PacketCounts {
            sent: 100,
            received: 100 - lost,
            ..PacketCounts::default()
        };
        (0..).zip(lost.iter().map(counts)).collect()
    }

    #[test]
    fn loss_fires_only_if_it_is_proven_steady_and_going_on() {
        for (lost, fires) in [
            (&[5, 5, 4, 4][..], true),
            (&[5, 4, 4, 4], false),
            (&[3, 3, 3, 3, 3, 3, 3, 3, 3, 3, 3, 3], false),
            (&[4, 4, 4, 4, 3, 3, 3, 3, 3, 3, 3, 3], true),
            (&[0, 1, 0, 1, 60, 40], false),
            (&[30, 30, 30, 30, 0, 1], false),
        ] {
            assert_eq!(TWO_PERCENT.fires(&losing(lost)), fires, "{lost:?}");
        }
    }

    #[test]
    fn onset_leaves_out_the_clean_past() {
        assert_eq!(TWO_PERCENT.onset(&losing(&[0, 1, 0, 6, 4, 5, 5])), Some(3));
        assert_eq!(TWO_PERCENT.onset(&losing(&[0, 1, 0])), Some(0));
    }
}
