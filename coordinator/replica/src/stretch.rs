//! Makes time-outs follow the network.
//!
//! All time-outs between members are written for a round trip of up to 50 ms. Beyond that they grow
//! in proportion to the round trip to the farthest member. So an election time-out is always at
//! least ten round trips, which lets TCP repeat a lost packet several times.
//!
//! Most of the CPU time at rest goes into heartbeats: ten a second between members, and one from
//! each prober. Fewer heartbeats would make a failover slower.

use std::time::Duration;

/// The round trip for which the time-outs are written.
pub(crate) const NEAR_US: u64 = 50_000;
/// Time-outs do not grow beyond this round trip.
const FAR_US: u64 = 500_000;

/// The factor by which time-outs grow: from 1 to 10.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Stretch {
    beyond_near_us: u64,
}

impl Stretch {
    /// The factor for a round trip.
    pub fn for_round_trip(us: u64) -> Stretch {
        Stretch { beyond_near_us: us.clamp(NEAR_US, FAR_US) - NEAR_US }
    }

    /// Whether the factor is more than 1.
    pub fn is_wide(self) -> bool {
        self.beyond_near_us > 0
    }

    /// Stretches a number of ticks or microseconds.
    pub fn count(self, count: u64) -> u64 {
        count.saturating_mul(NEAR_US + self.beyond_near_us) / NEAR_US
    }

    /// Stretches a time-out.
    pub fn time(self, time: Duration) -> Duration {
        Duration::from_micros(self.count(time.as_micros() as u64))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn election_time_out_is_ten_round_trips_within_limits() {
        for (round_trip_ms, ms) in [(0, 500), (50, 500), (80, 800), (250, 2_500), (9_000, 5_000)] {
            assert_eq!(Stretch::for_round_trip(round_trip_ms * 1_000).count(500), ms);
        }
    }
}
