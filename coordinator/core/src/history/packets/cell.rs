//! The compact form of a closed bucket of packets, and the sums of such buckets. The counts are
//! exact. The round trips are three percentiles, rounded like the durations of runs.

use probity_proto::v1::{PacketCounts, PacketTally};

use crate::history::coding::{BitReader, BitWriter};
use crate::history::tally::percentile;
use crate::state::durations::{code_of, duration_us};

/// The packets of one time bucket, for one check and one zone. A bucket can have several cells,
/// which readers add up.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct PacketCell {
    /// The number of the time bucket.
    pub index: i64,
    /// Negative if the cell cancels the packets of a sick prober.
    pub counts: PacketCounts,
    /// The 5th, 50th and 95th percentile of the round trips, as codes for `duration_us`.
    pub quantiles: [i64; 3],
}

impl PacketCell {
    pub(super) fn of(tally: &PacketTally) -> PacketCell {
        let bins =
            tally.round_trips.iter().flat_map(|sketch| sketch.index.iter().zip(&sketch.count));
        let histogram = Vec::from_iter(bins.map(|(code, count)| (i64::from(*code), *count as i64)));
        PacketCell {
            index: tally.index,
            counts: tally.counts.unwrap_or_default(),
            quantiles: [5, 50, 95].map(|percent| percentile(&histogram, percent)),
        }
    }

    /// Merges a cell of the same bucket into this one.
    pub(super) fn merge(&mut self, other: &PacketCell) {
        let mut sums = PacketSums::default();
        sums.add(self);
        sums.add(other);
        self.counts = sums.counts;
        self.quantiles = sums.round_trips_us().unwrap_or_default().map(|us| code_of(us as i64));
    }

    /// Each number, with the order of its Golomb code.
    fn numbers(&mut self) -> impl Iterator<Item = (&mut i64, u32)> {
        let counts = self.counts.fields().into_iter().zip([0, 0, 4, 0]);
        let codes = self.quantiles.iter_mut().map(|code| (code, 1));
        std::iter::once((&mut self.index, 0)).chain(counts).chain(codes)
    }
}

/// Packs cells as the differences between neighbours.
pub(super) fn pack(cells: &[PacketCell]) -> Vec<u8> {
    let mut writer = BitWriter::default();
    let mut expected = PacketCell::default();
    for mut cell in cells.iter().copied() {
        for ((number, order), (before, _)) in cell.numbers().zip(expected.numbers()) {
            writer.put(number.wrapping_sub(*before), order);
        }
        expected = PacketCell { index: cell.index.wrapping_add(1), ..cell };
    }
    writer.bytes
}

pub(super) fn unpack(bytes: &[u8]) -> Vec<PacketCell> {
    let mut reader = BitReader::new(bytes);
    let mut expected = PacketCell::default();
    let next = || {
        for (number, order) in expected.numbers() {
            *number = number.wrapping_add(reader.take(order)?);
        }
        let cell = expected;
        expected.index = cell.index.wrapping_add(1);
        Some(cell)
    };
    std::iter::from_fn(next).collect()
}

/// The packets of several cells. Their percentiles are averaged, weighted by their replies.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct PacketSums {
    /// The exact sums.
    pub counts: PacketCounts,
    weight: u64,
    weighted_us: [u64; 3],
}

impl PacketSums {
    /// Adds a cell.
    pub fn add(&mut self, cell: &PacketCell) {
        self.counts.add(cell.counts, 1);
        if cell.counts.received <= 0 || cell.quantiles[0] == 0 {
            return;
        }
        let weight = cell.counts.received.cast_unsigned();
        self.weight = self.weight.saturating_add(weight);
        for (sum, code) in self.weighted_us.iter_mut().zip(cell.quantiles) {
            *sum = sum.saturating_add(weight.saturating_mul(duration_us(code).unwrap_or(0)));
        }
    }

    /// Adds other sums, such as those of the opposite direction of a link.
    pub fn add_all(&mut self, other: &PacketSums) {
        self.counts.add(other.counts, 1);
        self.weight = self.weight.saturating_add(other.weight);
        for (sum, part) in self.weighted_us.iter_mut().zip(other.weighted_us) {
            *sum = sum.saturating_add(part);
        }
    }

    /// The 5th, 50th and 95th percentile of the round trips. `None` without a reply.
    pub fn round_trips_us(&self) -> Option<[u64; 3]> {
        (self.weight > 0 && self.counts.received > 0)
            .then(|| self.weighted_us.map(|sum| sum / self.weight))
    }
}
