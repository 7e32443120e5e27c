//! Decides when a waiting packet may pass. Packets keep their order.
//!
//! Times are microseconds of one monotonic clock. The caller supplies times and random numbers, so
//! tests need no real clock and no random generator.

/// The longest time that a packet may wait for earlier packets to pass the rate limit. A packet
/// that would have to wait longer is dropped, as in a router with a full buffer.
const BACKLOG_US: u64 = 300_000;

/// How packets are slowed down: by a delay or by a rate limit.
#[derive(Debug, Clone)]
pub(crate) enum Pace {
    Delay(Delay),
    Rate(Rate),
}

/// Each packet waits for `delay_us`, plus or minus `jitter_us`.
#[derive(Debug, Clone)]
pub(crate) struct Delay {
    delay_us: u64,
    jitter_us: u64,
    /// The current delay, including jitter. It was chosen at `chosen_at_us`.
    present_us: u64,
    chosen_at_us: Option<u64>,
    last_pass_us: u64,
}

impl Delay {
    pub(crate) fn new(delay_us: u64, jitter_us: u64) -> Delay {
        Delay { delay_us, jitter_us, present_us: delay_us, chosen_at_us: None, last_pass_us: 0 }
    }

    /// Returns the time at which to release a packet that arrives now. `random` is between 0 and 1.
    ///
    /// Packets keep their order, so one long delay also holds up the packets behind it. That raises
    /// the average delay. To make this rarer, the function picks a new random delay at most once
    /// every `2 * jitter_us`. That interval is the largest possible difference between two delays.
    fn pass_at(&mut self, now_us: u64, random: f64) -> u64 {
        let is_old = |chosen_at_us| now_us - chosen_at_us >= 2 * self.jitter_us;
        if self.chosen_at_us.is_none_or(is_old) {
            let spread_us = (random * 2.0 * self.jitter_us as f64) as u64;
            self.present_us = self.delay_us - self.jitter_us + spread_us;
            self.chosen_at_us = Some(now_us);
        }
        self.last_pass_us = self.last_pass_us.max(now_us + self.present_us);
        self.last_pass_us
    }
}

/// A rate limit for packets, in bytes per second.
#[derive(Debug, Clone)]
pub(crate) struct Rate {
    bytes_per_s: u64,
    /// The time at which the simulated slow link finishes sending its queued packets, and is free
    /// for the next packet.
    free_at_us: u64,
}

impl Rate {
    pub(crate) fn new(bytes_per_s: u64) -> Rate {
        Rate { bytes_per_s, free_at_us: 0 }
    }

    fn pass_at(&mut self, now_us: u64, bytes: u64) -> Option<u64> {
        let begins_us = self.free_at_us.max(now_us);
        if begins_us - now_us > BACKLOG_US {
            return None;
        }
        self.free_at_us = begins_us + bytes * 1_000_000 / self.bytes_per_s;
        Some(self.free_at_us)
    }
}

impl Pace {
    /// Returns the time at which a newly arrived packet may pass. Returns `None` if the packet must
    /// be dropped.
    pub(crate) fn pass_at(&mut self, now_us: u64, bytes: u64, random: f64) -> Option<u64> {
        match self {
            Pace::Delay(delay) => Some(delay.pass_at(now_us, random)),
            Pace::Rate(rate) => rate.pass_at(now_us, bytes),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delay_without_jitter_is_exact() {
        let mut pace = Pace::Delay(Delay::new(100, 0));
        let passes = [0, 7, 7, 300].map(|now| pace.pass_at(now, 60, 0.9));
        assert_eq!(passes, [100, 107, 107, 400].map(Some));
    }

    #[test]
    fn jitter_keeps_the_order_and_the_average() {
        let (mut pace, mut total, mut last) = (Delay::new(50_000, 10_000), 0, 0);
        let packets = 100_000;
        for packet in 0..packets {
            let now = packet * 100;
            let random = (packet as f64 * 0.618_033_988).fract();
            let at = pace.pass_at(now, random);
            assert!(at >= last, "packet {packet} overtakes another");
            assert!((40_000..=60_000).contains(&(at - now)), "packet {packet}: {}", at - now);
            (total, last) = (total + at - now, at);
        }
        let average = total / packets;
        assert!((49_000..=53_000).contains(&average), "the average is {average} us");
    }

    #[test]
    fn rate_is_kept_and_the_backlog_is_limited() {
        let mut pace = Rate::new(1_000_000);
        let mut passed = 0;
        // Twice the rate for one second.
        for packet in 0..2_000 {
            passed += u32::from(pace.pass_at(packet * 500, 1_000).is_some());
        }
        assert_eq!(passed, 1_300, "one second, and the backlog of 0.3 s");
    }

    #[test]
    fn packet_that_is_larger_than_the_backlog_still_passes() {
        let mut pace = Rate::new(1_000);
        assert_eq!(pace.pass_at(0, 60_000), Some(60_000_000));
        assert_eq!(pace.pass_at(1, 60), None);
    }
}
