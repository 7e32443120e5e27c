//! Computes slots: the times at which a prober should run a check. Slot `n` is due `phase + n *
//! interval` microseconds after the Unix epoch, by the cluster's clock. `phase` is a fixed offset,
//! shorter than the interval.
//!
//! All values are integers, so that the coordinators and the probers always agree about which slots
//! were planned.

/// The schedule of one check on one prober.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Schedule {
    /// Microseconds between slots; at least 1.
    pub interval_us: u64,
    /// Offset of the first slot, in [0, interval).
    pub phase_us: u64,
}

impl Schedule {
    /// When slot `n` is due. Saturates at `i64::MAX`.
    pub fn due(&self, n: u64) -> i64 {
        i64::try_from(n.saturating_mul(self.interval_us).saturating_add(self.phase_us))
            .unwrap_or(i64::MAX)
    }

    /// Returns the number of the first slot that is due at time `t` or later. Returns 0 if `t` is
    /// before the Unix epoch.
    pub fn first_at_or_after(&self, t: i64) -> u64 {
        let t = t.max(0) as u64;
        t.saturating_sub(self.phase_us).div_ceil(self.interval_us)
    }

    /// How many slots are due in `[from, until)`.
    pub fn count(&self, from: i64, until: i64) -> u64 {
        self.first_at_or_after(until).saturating_sub(self.first_at_or_after(from))
    }
}
