//! The prober's estimate of cluster time: its own monotonic clock plus an offset. The offset is
//! measured with the round trips of heartbeats.

/// How many recent samples the clock keeps. The sample with the shortest round trip gives the
/// estimate of cluster time.
const SAMPLES_MAX: usize = 8;
/// The clocks of two leaders can differ by less than this.
const STEP_MIN_US: u64 = 2_000_000;

/// An estimate of cluster time, with its uncertainty.
#[derive(Debug, Clone)]
pub struct Clock {
    offset_us: i64,
    error_us: u64,
    /// Recent measurements from heartbeats to a coordinator, newest last. Each pair holds the
    /// round-trip time and the offset, in microseconds. The offset is cluster time minus the
    /// prober's monotonic time.
    samples: Vec<(u64, i64)>,
}

impl Clock {
    /// Creates a clock that shows the host's wall-clock time at first. It changes to cluster time
    /// once a heartbeat has measured that time. `offset_us` is the wall clock minus the monotonic
    /// clock.
    pub fn new(offset_us: i64) -> Clock {
        Clock { offset_us, error_us: 1_000_000, samples: Vec::new() }
    }

    /// Adds a round trip. `sent_us` and `received_us` are times on the prober's monotonic clock;
    /// `cluster_us` is the cluster time at which the coordinator answered.
    ///
    /// Returns how far the clock has stepped, if this is the first sample or contradicts the
    /// others. Pass that to [`crate::Session::on_clock_step`].
    pub fn on_sample(&mut self, sent_us: u64, received_us: u64, cluster_us: i64) -> Option<i64> {
        let round_trip = received_us.saturating_sub(sent_us);
        let offset_us = cluster_us - (sent_us + round_trip / 2) as i64;
        let step_us = offset_us - self.offset_us;
        let is_step = self.samples.is_empty()
            || step_us.unsigned_abs() > round_trip / 2 + self.error_us + STEP_MIN_US;
        if is_step {
            self.samples.clear();
        } else if self.samples.len() == SAMPLES_MAX {
            self.samples.remove(0);
        }
        self.samples.push((round_trip, offset_us));
        // The shortest round trip has the smallest error.
        if let Some((round_trip, offset)) = self.samples.iter().min_by_key(|(r, _)| *r) {
            self.offset_us = *offset;
            self.error_us = round_trip / 2 + 1;
        }
        is_step.then_some(step_us)
    }

    /// Converts a time on the prober's monotonic clock to cluster time.
    pub fn cluster_us(&self, mono_us: u64) -> i64 {
        mono_us as i64 + self.offset_us
    }

    /// The largest possible error of the estimate.
    pub fn error_us(&self) -> u64 {
        self.error_us
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shortest_round_trip_gives_the_estimate() {
        let mut clock = Clock::new(0);
        clock.on_sample(1_000, 3_000, 1_000_002_000);
        assert_eq!((clock.cluster_us(2_000), clock.error_us()), (1_000_002_000, 1_001));
        clock.on_sample(10_000, 90_000, 1_000_070_000);
        assert_eq!(clock.error_us(), 1_001, "a slower round trip does not change the estimate");
        clock.on_sample(100_000, 100_100, 1_000_100_050);
        assert_eq!((clock.cluster_us(100_050), clock.error_us()), (1_000_100_050, 51));
    }
}
