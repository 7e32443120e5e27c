//! The cluster's clock, whose time never goes back.
//!
//! The leader stamps each command with this clock's time. The timestamp of the newest applied
//! command is called log time. A new leader sets the cluster's clock to log time or to its own
//! wall-clock time, whichever is later. From then on, the cluster's clock advances with the
//! leader's monotonic clock.
//!
//! The caller passes in both of the machine's clocks. `mono_us` only grows, while `wall_us` may
//! jump at any time.

/// Cluster time as this member knows it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClusterClock {
    base_us: i64,
    base_mono_us: u64,
}

impl ClusterClock {
    /// Creates a clock that starts at this machine's wall-clock time. The member has not yet
    /// learned the cluster's time from the Raft log.
    pub fn new(wall_us: i64, mono_us: u64) -> ClusterClock {
        ClusterClock { base_us: wall_us, base_mono_us: mono_us }
    }

    /// Sets the clock when this member becomes the leader. `log_time_us` is the timestamp of the
    /// newest applied command. The clock continues from that timestamp or from `wall_us`, whichever
    /// is later.
    pub fn lead_from(&mut self, log_time_us: i64, wall_us: i64, mono_us: u64) {
        *self = ClusterClock { base_us: log_time_us.max(wall_us), base_mono_us: mono_us };
    }

    /// Sets the clock to `log_time_us`, the timestamp of the newest applied command. A follower
    /// calls this to keep up with the leader's clock. A timestamp of 0 is ignored.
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
