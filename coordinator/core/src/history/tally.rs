//! Tallies: open buckets, to which runs are still added. A tally keeps a histogram of all its
//! durations. So the percentiles of an hour are computed from that hour's runs, not by averaging
//! other percentiles.

use probity_proto::v1::{LatencySketch, RunDetail};

use super::cell::{Cell, Counts};
use super::coding::{put_number, take_number};
use crate::state::durations::{CODE_MAX, code_of};

/// Limit for each value that one report adds to a sum, so that the sums cannot overflow.
const ADDED_MAX: u64 = u32::MAX as u64;

#[derive(Debug, Default)]
pub(super) struct Tally {
    pub(super) index: i64,
    pub(super) counts: Counts,
    /// The number of runs whose phase durations were added to `phase_sums_us`.
    sampled: i64,
    phase_sums_us: [i64; 5],
    /// The latency histogram, as pairs of bin number and run count, sorted by bin number. `code_of`
    /// gives the bin number of a duration.
    histogram: Vec<(i64, i64)>,
}

impl Tally {
    pub(super) fn new(index: i64) -> Tally {
        Tally { index, ..Tally::default() }
    }

    /// Adds the durations of a row's good runs, and the phase durations of one sample run.
    pub(super) fn add_durations(&mut self, sketch: &LatencySketch, sample: &RunDetail) {
        for (code, runs) in sketch.index.iter().zip(&sketch.count).take(CODE_MAX as usize) {
            let (code, runs) = (i64::from(*code).min(CODE_MAX), (*runs).min(ADDED_MAX) as i64);
            match self.histogram.binary_search_by_key(&code, |(code, _)| *code) {
                Ok(place) => self.histogram[place].1 = self.histogram[place].1.saturating_add(runs),
                Err(place) => self.histogram.insert(place, (code, runs)),
            }
        }
        self.sampled += 1;
        for phase in &sample.phases {
            let sum = &mut self.phase_sums_us[match phase.name.as_str() {
                "resolve" => 0,
                "connect" => 1,
                "tls" | "starttls" => 2,
                "transfer" => 4,
                _ => 3,
            }];
            *sum = sum.saturating_add(phase.duration_us.min(ADDED_MAX) as i64);
        }
    }

    pub(super) fn to_cell(&self) -> Cell {
        Cell {
            index: self.index,
            counts: self.counts,
            quantiles: [50, 95, 99].map(|percent| percentile(&self.histogram, percent)),
            phases: self.phase_sums_us.map(|sum| code_of(sum / self.sampled.max(1))),
        }
    }

    fn numbers(&mut self) -> impl Iterator<Item = &mut i64> {
        let first = [&mut self.index, &mut self.sampled].into_iter();
        first.chain(self.counts.fields()).chain(&mut self.phase_sums_us)
    }

    pub(super) fn write(mut self, out: &mut Vec<u8>) {
        self.numbers().for_each(|number| put_number(out, *number));
        put_number(out, self.histogram.len() as i64);
        let mut before = 0;
        for (code, runs) in self.histogram {
            put_number(out, code.wrapping_sub(before));
            put_number(out, runs);
            before = code;
        }
    }

    pub(super) fn read(bytes: &mut &[u8]) -> Option<Tally> {
        if bytes.is_empty() {
            return None;
        }
        let mut tally = Tally::default();
        for number in tally.numbers() {
            *number = take_number(bytes)?;
        }
        let length = take_number(bytes)?.clamp(0, CODE_MAX + 1);
        tally.histogram.reserve(length as usize + 4);
        let mut code = 0i64;
        for _ in 0..length {
            code = code.wrapping_add(take_number(bytes)?);
            tally.histogram.push((code, take_number(bytes)?));
        }
        Some(tally)
    }
}

/// The code of a percentile in sorted pairs of code and count, or 0 if there are none.
pub(super) fn percentile(histogram: &[(i64, i64)], percent: i128) -> i64 {
    let all: i128 = histogram.iter().map(|(_, count)| i128::from(*count)).sum();
    let mut below = 0;
    for (code, count) in histogram {
        below += i128::from(*count);
        if below * 100 >= all * percent {
            return *code;
        }
    }
    0
}
