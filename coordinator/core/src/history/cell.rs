//! Cells: the compact form of closed buckets. A cell has exact counts, and stores each duration as
//! a code on a logarithmic scale with steps of 3 to 6 %. A packed cell takes about 5 bytes.

use super::coding::{BitReader, BitWriter};

/// The phases that the history keeps. `first_byte` covers all the time that a run waits for its
/// target, including the phases `request` and `rtt`.
pub const PHASES: [&str; 5] = ["resolve", "connect", "tls", "first_byte", "transfer"];
/// The largest code of a duration, about 38 hours.
pub(super) const CODE_MAX: i64 = 16 * 37;

/// The number of slots in a bucket, by outcome. A bucket can be stored in several parts, which
/// readers add up. If a prober turns out to be sick, a later part has negative counts that cancel
/// the prober's outcomes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counts {
    /// Runs that met the expectations.
    pub good: i64,
    /// Runs that failed, without the excused ones.
    pub bad: i64,
    /// Slots that are neither good nor bad.
    pub missed: i64,
    /// Runs that failed during a maintenance that is excluded from budgets.
    pub excused: i64,
}

impl Counts {
    /// Adds `other`, multiplied by `times`.
    pub fn add(&mut self, other: Counts, times: i64) {
        for (sum, part) in self.fields().into_iter().zip({ other }.fields()) {
            *sum = sum.saturating_add(part.saturating_mul(times));
        }
    }

    pub(super) fn fields(&mut self) -> [&mut i64; 4] {
        [&mut self.good, &mut self.bad, &mut self.missed, &mut self.excused]
    }
}

/// A bucket of one check and zone, or a part of it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Cell {
    /// The start time of the bucket, divided by the width of a bucket.
    pub index: i64,
    /// The number of slots in the bucket, by outcome.
    pub counts: Counts,
    /// The 50th, 95th and 99th percentile of the good runs' durations. Each is a code that
    /// [`duration_us`] decodes.
    pub quantiles: [i64; 3],
    /// The mean duration of each of the [`PHASES`], encoded like the percentiles.
    pub phases: [i64; 5],
}

/// Converts a duration to its code, which is the duration's index in a `LatencySketch`. The code 0
/// means "no duration".
pub(super) fn code_of(us: i64) -> i64 {
    let Some(exponent) = us.checked_ilog2() else { return 0 };
    let fraction = ((i128::from(us) << 4) >> exponent) as i64 & 15;
    (16 * i64::from(exponent) + fraction).min(CODE_MAX)
}

/// Converts a code back to a duration. A code stands for a range of durations, and the result is
/// the middle of that range.
pub fn duration_us(code: i64) -> Option<u64> {
    (1..=CODE_MAX).contains(&code).then(|| ((33 + 2 * (code % 16) as u64) << (code / 16)) / 32)
}

impl Cell {
    /// Adds another part of the same bucket. The durations become a mean, weighted by good runs.
    pub(super) fn merge(&mut self, mut other: Cell) {
        let weight = |cell: &Cell| i128::from(cell.counts.good.max(1));
        let (own, others) = (weight(self), weight(&other));
        self.counts.add(other.counts, 1);
        for (a, b) in self.codes().zip(other.codes()) {
            let mean = (i128::from(*a) * own + i128::from(*b) * others) / (own + others);
            *a = if *a == 0 || *b == 0 { *a.max(b) } else { mean as i64 };
        }
    }

    fn codes(&mut self) -> impl Iterator<Item = &mut i64> {
        self.quantiles.iter_mut().chain(&mut self.phases)
    }

    /// All numbers of the cell, each paired with the `order` parameter of its Golomb code
    /// (`coding.rs`). Durations change more often than counts, so they get a higher `order`, which
    /// suits larger differences.
    fn numbers(&mut self) -> impl Iterator<Item = (&mut i64, u32)> {
        let steady = std::iter::once(&mut self.index).chain(self.counts.fields());
        let codes = self.quantiles.iter_mut().chain(&mut self.phases);
        steady.map(|number| (number, 0)).chain(codes.map(|code| (code, 2)))
    }
}

/// Packs cells as the differences between neighbours.
pub(super) fn pack(cells: &[Cell]) -> Vec<u8> {
    let (mut writer, mut expected) = (BitWriter::default(), Cell::default());
    for mut cell in cells.iter().copied() {
        for ((number, order), (before, _)) in cell.numbers().zip(expected.numbers()) {
            writer.put(number.wrapping_sub(*before), order);
        }
        expected = Cell { index: cell.index.wrapping_add(1), ..cell };
    }
    writer.bytes
}

pub(super) fn unpack(bytes: &[u8]) -> impl Iterator<Item = Cell> {
    let (mut reader, mut expected) = (BitReader::new(bytes), Cell::default());
    std::iter::from_fn(move || {
        for (number, order) in expected.numbers() {
            *number = number.wrapping_add(reader.take(order)?);
        }
        let cell = expected;
        expected.index = cell.index.wrapping_add(1);
        Some(cell)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn code_keeps_a_duration_within_4_percent() {
        for us in [40, 1_000, 1_024, 65_535, 5_000_000, 86_400_000_000] {
            let kept = duration_us(code_of(us)).expect("a duration") as i64;
            assert!((kept - us).abs() * 25 <= us, "{us} became {kept}");
        }
        assert_eq!(duration_us(code_of(0)), None);
    }
}
