//! Fills a `LatencySketch`, a log-linear histogram with 16 buckets per power of two.

use crate::v1::LatencySketch;

impl LatencySketch {
    /// Adds one duration.
    pub fn add_duration(&mut self, us: u64) {
        let us = us.max(1);
        let exponent = us.ilog2();
        let fraction = if exponent >= 4 { us >> (exponent - 4) } else { us << (4 - exponent) } & 15;
        self.add_to_bucket(16 * exponent + fraction as u32, 1);
    }

    /// Adds all durations of `other`.
    pub fn add_all(&mut self, other: &LatencySketch) {
        for (index, count) in other.index.iter().zip(&other.count) {
            self.add_to_bucket(*index, *count);
        }
    }

    fn add_to_bucket(&mut self, index: u32, count: u64) {
        match self.index.binary_search(&index) {
            Ok(i) => self.count[i] = self.count[i].saturating_add(count),
            Err(i) => {
                self.index.insert(i, index);
                self.count.insert(i, count);
            }
        }
    }
}
