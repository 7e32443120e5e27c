//! The timer of Raft's ticks.
//!
//! The only member of a cluster sends no heartbeats, so it may rest while nothing is due. It then
//! gets the ticks of its rest together, and whatever counts ticks keeps its pace.

use std::time::Duration;

use probity_server::beat;
use tokio::time::{Instant, Interval, MissedTickBehavior};

/// Interval between Raft ticks.
pub(super) const TICK: Duration = Duration::from_millis(50);
/// The longest rest. A step of the wall clock is noticed after it.
const REST_TICKS_MAX: u32 = 10;

pub(super) struct Ticker {
    interval: Interval,
    rest_until: Option<Instant>,
}

impl Ticker {
    pub(super) fn new() -> Ticker {
        let mut interval = tokio::time::interval(TICK);
        interval.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Ticker { interval, rest_until: None }
    }

    /// Puts off the next tick for at most `length`.
    pub(super) fn rest(&mut self, length: Duration) {
        let longest = TICK * REST_TICKS_MAX;
        self.rest_until = Some(beat::next(longest).min(Instant::now() + length.min(longest)));
    }

    pub(super) fn end_rest(&mut self) {
        self.rest_until = self.rest_until.map(|until| until.min(Instant::now()));
    }

    /// Waits for the next ticks, and returns their number. The caller may cancel the wait.
    pub(super) async fn next(&mut self) -> u32 {
        let Some(until) = self.rest_until else {
            self.interval.tick().await;
            return 1;
        };
        tokio::time::sleep_until(until).await;
        let first = self.interval.tick().await;
        let count = count_ticks(first.elapsed());
        self.interval.reset_at(first + TICK * count);
        self.rest_until = None;
        count
    }
}

/// The ticks of a rest whose first tick is this late. Those of a stopped process are dropped.
fn count_ticks(late: Duration) -> u32 {
    1 + (late.as_millis() / TICK.as_millis()).min(REST_TICKS_MAX.into()) as u32
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rest_loses_no_tick_but_a_stop_causes_no_burst() {
        for (late_ms, ticks) in [(0, 1), (49, 1), (50, 2), (450, 10), (3_600_000, 11)] {
            assert_eq!(count_ticks(Duration::from_millis(late_ms)), ticks, "{late_ms} ms");
        }
    }
}
