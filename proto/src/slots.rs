//! Computes slots: the times at which a prober should run a check. Slot `n` is due `phase + n *
//! interval` microseconds after the Unix epoch, by the cluster's clock. `phase` is a fixed offset,
//! shorter than the interval.
//!
//! All values are integers, so that the coordinators and the probers always agree about which slots
//! were planned.

/// The capability of a prober that makes extra runs.
pub const EXTRA_RUNS: &str = "probe/extra-runs";
/// The default time between extra runs.
pub const PACE_US: u64 = 30_000_000;
/// The numbers of extra runs begin here, far above those of slots.
pub const FIRST_EXTRA_N: u64 = 1 << 62;
/// Within a prober, the numbers of a game day's extra runs begin here.
pub const FIRST_GAME_DAY_N: u64 = 3 << 61;
/// The default time between the extra runs of a game day.
pub const GAME_DAY_PACE_US: u64 = 1_000_000;
/// How many of these an assignment may have under way, or in one row.
pub const GAME_DAY_RUNS_MAX: usize = 64;

/// The number of an extra run that starts at `at_us`. Such a run has no slot, so its number holds
/// its time.
pub fn extra_n(at_us: i64) -> u64 {
    FIRST_EXTRA_N + at_us.max(0) as u64
}

/// When the extra run `n` started. `None` if `n` is the number of a slot.
pub fn extra_at_us(n: u64) -> Option<i64> {
    n.checked_sub(FIRST_EXTRA_N).map(|us| i64::try_from(us).unwrap_or(i64::MAX))
}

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

    /// The time of the run `n`, which can be an extra run.
    pub fn time_of(&self, n: u64) -> i64 {
        extra_at_us(n).unwrap_or_else(|| self.due(n))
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
