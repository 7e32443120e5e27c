//! The timer of Raft's ticks.
//!
//! The only member of a cluster may rest while nothing is due, and a follower between two
//! heartbeats. It then gets the ticks of its rest together, before the event that has woken it. So
//! whatever counts ticks keeps its pace.

use std::time::Duration;

use probity_server::beat;
use tokio::time::Instant;

/// Interval between Raft ticks.
pub(crate) const TICK: Duration = Duration::from_millis(50);
/// The longest rest. A step of the wall clock is noticed after it.
const REST_MAX: Duration = Duration::from_secs(1);

pub(crate) struct Ticker {
    due_at: Instant,
    /// Later than `due_at` during a rest.
    wake_at: Instant,
}

impl Ticker {
    pub(crate) fn new(now: Instant) -> Ticker {
        Ticker { due_at: now, wake_at: now }
    }

    /// Puts off the next tick for at most `length`.
    pub(crate) fn rest(&mut self, length: Duration) {
        let until = beat::next(REST_MAX).min(Instant::now() + length.min(REST_MAX));
        self.wake_at = until.max(self.due_at);
    }

    /// Replaces any rest by one of this many ticks.
    pub(crate) fn put_off(&mut self, ticks: u32) {
        self.wake_at = self.due_at + TICK * ticks;
    }

    pub(crate) fn wake_at(&self) -> Instant {
        self.wake_at
    }

    /// Takes the ticks that are due, and returns their number. Those that a stopped or busy thread
    /// has missed are dropped.
    pub(crate) fn take_due(&mut self, now: Instant) -> u32 {
        if now < self.due_at {
            return 0;
        }
        let rested = now.min(self.wake_at) - self.due_at;
        let count = 1 + (rested.as_millis() / TICK.as_millis()) as u32;
        self.due_at += TICK * count;
        if now >= self.wake_at + TICK {
            self.due_at = now + TICK;
        }
        self.wake_at = self.due_at;
        count
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rest_loses_no_tick_but_a_stop_causes_no_burst() {
        for (put_off, late_ms, ticks) in
            [(0, 0, 1), (0, 60_000, 1), (3, 49, 1), (3, 50, 2), (3, 151, 4), (3, 60_000, 4)]
        {
            let start = Instant::now();
            let now = start + Duration::from_millis(late_ms);
            let mut ticker = Ticker::new(start);
            ticker.put_off(put_off);
            assert_eq!([ticker.take_due(now), ticker.take_due(now)], [ticks, 0], "{late_ms} ms");
        }
    }
}
