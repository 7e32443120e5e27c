//! Cluster time, which never goes back. Log time is the time in the newest applied command. A new
//! leader starts from log time or from its wall clock, whichever is later. From then on, the
//! leader's monotonic clock advances log time.
//!
//! The caller passes both clocks of the host: `mono_us` only grows, `wall_us` may change at any
//! time.

/// Cluster time as this member knows it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClusterClock {
    base_us: i64,
    base_mono_us: u64,
}

impl ClusterClock {
    /// Starts from the host's wall clock, because log time is not known yet.
    pub fn new(wall_us: i64, mono_us: u64) -> ClusterClock {
        ClusterClock { base_us: wall_us, base_mono_us: mono_us }
    }

    /// Starts to advance log time as the leader.
    pub fn lead_from(&mut self, log_time_us: i64, wall_us: i64, mono_us: u64) {
        *self = ClusterClock { base_us: log_time_us.max(wall_us), base_mono_us: mono_us };
    }

    /// Adopts the log time that a follower just applied.
    pub fn follow(&mut self, log_time_us: i64, mono_us: u64) {
        if log_time_us > 0 {
            *self = ClusterClock { base_us: log_time_us, base_mono_us: mono_us };
        }
    }

    /// The present cluster time.
    pub fn now_us(&self, mono_us: u64) -> i64 {
        self.base_us + mono_us.saturating_sub(self.base_mono_us) as i64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cluster_time_never_goes_back_and_ignores_wall_clock_changes() {
        let mut clock = ClusterClock::new(1_000, 0);
        clock.follow(5_000, 10);
        assert_eq!(clock.now_us(110), 5_100);
        // The wall clock is behind log time, so log time continues.
        clock.lead_from(5_000, 2_000, 200);
        assert_eq!(clock.now_us(300), 5_100);
        // The wall clock is ahead at the election, so log time jumps forward once.
        clock.lead_from(5_100, 9_000, 400);
        assert_eq!((clock.now_us(400), clock.now_us(500)), (9_000, 9_100));
        clock.follow(0, 600);
        assert_eq!(clock.now_us(600), 9_200, "a log time of 0 is ignored");
    }
}
