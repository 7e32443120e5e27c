//! The cluster's clock, whose time never goes back.
//!
//! The leader stamps each command with this clock's time. The timestamp of the newest applied
//! command is called log time. It advances with the leader's monotonic clock, and jumps
//! forward when most wall clocks do. When they step back, it stays ahead of them, and the leader
//! commits the difference (`probity_proto::calendar_time`).
//!
//! The caller passes in both of the machine's clocks. `mono_us` only grows, while `wall_us` may
//! jump at any time.

use probity_proto::times::SECOND_US;
use probity_proto::v1::SetClock;

/// A smaller difference between calendar time and the wall clocks is not a step. Clocks that agree
/// may differ by half of it.
const STEP_US: i64 = 2 * SECOND_US;

/// What the voters' wall clocks say together.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct MostClocks {
    /// The latest time that a majority of them has reached.
    pub(crate) wall_us: i64,
    /// Whether a majority shows about that time.
    pub(crate) agree: bool,
}

/// Cluster time as this member knows it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClusterClock {
    base_us: i64,
    base_mono_us: u64,
    /// Whether the time comes from the log, and not just from this host.
    is_set: bool,
}

impl ClusterClock {
    /// Creates a clock that starts at this machine's wall-clock time. The member has not yet
    /// learned the cluster's time from the Raft log.
    pub fn new(wall_us: i64, mono_us: u64) -> ClusterClock {
        ClusterClock { base_us: wall_us, base_mono_us: mono_us, is_set: false }
    }

    /// Sets the clock when this member becomes the leader. `log_time_us` is the timestamp of the
    /// newest applied command, which was `ahead_us` ahead of calendar time.
    ///
    /// Only the wall clocks can tell how long the cluster had no leader, so the difference stays.
    /// But if they have made up most of it, their step back was the mistake, and is corrected.
    pub fn lead_from(&mut self, log_time_us: i64, ahead_us: i64, wall_us: i64, mono_us: u64) {
        let known_us =
            if self.is_set { self.now_us(mono_us).max(log_time_us) } else { log_time_us };
        let is_corrected = known_us.saturating_sub(wall_us) < ahead_us / 2;
        let wanted_us = if is_corrected { wall_us } else { wall_us.saturating_add(ahead_us) };
        self.follow(known_us.max(wanted_us), mono_us);
    }

    /// Follows a step of the wall clocks, and returns what the leader must commit. A step forward
    /// first uses up `ahead_us`, the committed difference. A step back needs clocks that agree.
    pub(crate) fn follow_step(
        &mut self,
        most: MostClocks,
        ahead_us: i64,
        mono_us: u64,
    ) -> Option<SetClock> {
        let found_us = self.now_us(mono_us).saturating_sub(most.wall_us);
        let forward_us = ahead_us.saturating_sub(found_us);
        let is_step = forward_us > STEP_US || forward_us < -STEP_US && most.agree;
        if !is_step {
            return None;
        }
        if found_us < 0 {
            self.follow(most.wall_us, mono_us);
            return Some(SetClock { ahead_us: 0, skipped_us: -found_us });
        }
        // Queries to Prometheus have whole seconds.
        let ahead_us = found_us.saturating_add(SECOND_US / 2) / SECOND_US * SECOND_US;
        Some(SetClock { ahead_us, skipped_us: 0 })
    }

    /// Sets the clock to `log_time_us`, the timestamp of the newest applied command. A follower
    /// calls this to keep up with the leader's clock. A timestamp of 0 is ignored.
    pub fn follow(&mut self, log_time_us: i64, mono_us: u64) {
        if log_time_us > 0 {
            *self = ClusterClock { base_us: log_time_us, base_mono_us: mono_us, is_set: true };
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
    fn cluster_time_never_goes_back() {
        let mut clock = ClusterClock::new(1_000, 0);
        clock.follow(5_000, 10);
        assert_eq!(clock.now_us(110), 5_100);
        // The wall clock is behind log time, so log time continues.
        clock.lead_from(5_000, 0, 2_000, 200);
        assert_eq!(clock.now_us(300), 5_290);
        // The wall clock is ahead at the election, so log time jumps forward once.
        clock.lead_from(5_100, 0, 9_000, 400);
        assert_eq!((clock.now_us(400), clock.now_us(500)), (9_000, 9_100));
        clock.follow(0, 600);
        assert_eq!(clock.now_us(600), 9_200, "a log time of 0 is ignored");
    }

    #[test]
    fn restart_keeps_the_difference_unless_the_clocks_have_made_it_up() {
        for (wall_us, wanted_us) in [(1_050, 9_050), (9_050, 9_050), (500, 9_000)] {
            let mut clock = ClusterClock::new(wall_us, 0);
            clock.lead_from(9_000, 8_000, wall_us, 0);
            assert_eq!(clock.now_us(0), wanted_us, "the clocks show {wall_us}");
        }
    }

    #[test]
    fn steps_change_the_difference_before_they_move_log_time() {
        // Log time is 100 s, and calendar time 90 s.
        for (wall_s, agree, wanted) in [
            (91, true, None),
            (60, true, Some((40, 0))),
            (60, false, None),
            (96, false, Some((4, 0))),
            (130, true, Some((0, 30))),
        ] {
            let mut clock = ClusterClock::new(100 * SECOND_US, 0);
            let most = MostClocks { wall_us: wall_s * SECOND_US, agree };
            let step = clock.follow_step(most, 10 * SECOND_US, 0);
            let found = step.map(|s| (s.ahead_us / SECOND_US, s.skipped_us / SECOND_US));
            assert_eq!(found, wanted, "{most:?}");
            assert_eq!(clock.now_us(0), wall_s.max(100) * SECOND_US);
        }
    }
}
