//! Cells: the compact form of closed time buckets. A cell holds exact outcome counts, three latency
//! percentiles, and the mean duration of each phase of a run. The percentiles and means are rounded
//! to a logarithmic scale with steps of 3 to 6 %. A packed cell takes about 5 bytes.

pub use probity_proto::run_steps::PHASES;

use super::coding::{BitReader, BitWriter};

/// The number of slots in a bucket, by outcome. A bucket can be stored in several parts, which
/// readers add up. If a prober turns out to be sick, a later part has negative counts that cancel
/// the prober's outcomes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counts {
    /// Runs that met the expectations.
    pub good: i64,
    /// Runs that failed. If a maintenance excludes a failed run from error budgets, the run counts
    /// in `excused` instead.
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

/// The outcome counts and latencies of one time bucket, for one check and one zone of probers. A
/// bucket can have several cells, for example after a late report. Readers add these cells up.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Cell {
    /// The number of the time bucket. With 5-minute buckets, bucket 0 starts at the Unix epoch, and
    /// bucket 1 starts 5 minutes later.
    pub index: i64,
    /// How many slots this cell counts for each kind of outcome.
    pub counts: Counts,
    /// The 50th, 95th and 99th percentile of the good runs' durations. Each is a code that
    /// `duration_us` decodes.
    pub quantiles: [i64; 3],
    /// The mean duration of each of the [`PHASES`] of a run. Each value is a compact code, which
    /// `duration_us` converts to microseconds.
    pub phases: [i64; 5],
}

impl Cell {
    /// Merges `other` into this cell. Both must describe the same time bucket. The counts are
    /// added. The percentiles and phase durations are averaged, weighted by each cell's number of
    /// good runs.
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

    /// Returns each number of the cell, together with the `order` parameter for its Golomb code
    /// (`coding.rs`).
    ///
    /// A number is stored as its difference from the previous cell. Counts rarely differ, so they
    /// get a low `order`. Durations vary more, so they get a higher `order`, which stores large
    /// differences in fewer bits.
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
