//! Decides which range of an objective is read next. All progress is in the replicated state.
//!
//! The read range grows at both ends and never has a gap: forwards as steps end, and backwards
//! until it holds the whole window. Each read of the present repeats the newest steps, which
//! repairs them if samples came late.

use probity_core::slo::feed::{COARSE_STEP_US, REPAIR_US, Wanted};
use probity_core::slo::{LATE_US_MAX, READ_DELAY_US, late_counts};
use probity_proto::times::{DAY_US, HOUR_US, MINUTE_US, SECOND_US};
use probity_proto::v1::TimeRange;

use super::grid::{Grid, ceil, floor};

/// Slices of several hours are read only once, and so wait longer.
const LONG_SLICE_DELAY_US: i64 = 5 * MINUTE_US;
/// Each read repeats this many steps, and at least `REPEAT_US_MIN`.
const REPEAT_STEPS: i64 = 4;
const REPEAT_US_MIN: i64 = 20 * SECOND_US;
/// Once in `DEEP_EVERY_STEPS`, and while data is missing, a read repeats up to this many steps.
const DEEP_STEPS: i64 = 100;
const DEEP_EVERY_STEPS: i64 = 20;
/// Limits for the new part of one read. A read of history is one step of visible progress.
const FINE_STEPS_MAX: i64 = 3_600;
const COARSE_US_MAX: i64 = 7 * DAY_US;

/// What is read of an objective, and what is wanted.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Progress {
    pub(super) revision: u64,
    pub(super) read_from_us: i64,
    pub(super) read_until_us: i64,
    pub(super) data_until_us: i64,
    pub(super) since_us: i64,
    pub(super) fine_since_us: i64,
    /// The time that was read from partial answers, or that an earlier release has miscounted.
    pub(super) partial: Option<TimeRange>,
    /// Late samples can still arrive for the time from here on.
    pub(super) open_from_us: Option<i64>,
}

impl Progress {
    pub(super) fn of(wanted: &Wanted<'_>) -> Progress {
        let Wanted { feed, since_us, fine_since_us, .. } = *wanted;
        let miscounted = TimeRange { from_us: since_us, until_us: feed.recount_until_us };
        Progress {
            revision: feed.revision,
            read_from_us: feed.read_from_us,
            read_until_us: feed.read_until_us,
            data_until_us: feed.data_until_us,
            since_us,
            fine_since_us,
            partial: if feed.recount_until_us > since_us {
                Some(miscounted)
            } else {
                feed.partial_time
            },
            open_from_us: late_counts::awaited_from_us(feed),
        }
    }
}

/// The rhythm of an objective's reads.
#[derive(Debug, Clone, Copy)]
pub(super) struct Pace {
    pub(super) step_us: i64,
    /// The length of a time slice, or of a step. Only whole ones are read.
    pub(super) unit_us: i64,
}

impl Pace {
    fn delay_us(self) -> i64 {
        if self.unit_us > HOUR_US { LONG_SLICE_DELAY_US } else { READ_DELAY_US.min(self.step_us) }
    }

    /// The end of the time that can be read.
    pub(super) fn over_until(self, now_us: i64) -> i64 {
        floor(now_us - self.delay_us(), self.unit_us)
    }

    /// When more can be read than at `now_us`.
    pub(super) fn next_us(self, now_us: i64) -> i64 {
        self.over_until(now_us) + self.unit_us + self.delay_us()
    }

    fn fine_us_max(self) -> i64 {
        (FINE_STEPS_MAX * self.step_us).min(DAY_US)
    }

    /// The next range at the new end. After a long pause, it does not reach the present yet.
    pub(super) fn present(self, progress: Progress, now_us: i64) -> Option<Grid> {
        let Progress { read_until_us, fine_since_us, .. } = progress;
        let (step_us, over_us) = (self.step_us, self.over_until(now_us));
        if read_until_us == 0 {
            let from_us = floor(over_us - HOUR_US, HOUR_US);
            return Some(Grid { from_us, until_us: over_us, step_us });
        }
        if over_us <= read_until_us {
            return None;
        }
        let coarse_until_us = fine_since_us.min(floor(over_us, HOUR_US));
        if read_until_us < coarse_until_us {
            let from_us = floor(read_until_us, HOUR_US);
            let until_us = coarse_until_us.min(from_us + COARSE_US_MAX);
            return Some(Grid { from_us, until_us, step_us: COARSE_STEP_US as i64 });
        }
        let whole_us = self.unit_us.min(HOUR_US);
        // Each step divides a minute, so a read replaces whole steps of an earlier policy.
        let mut from_us =
            floor(read_until_us - self.repeat_us(progress, over_us), whole_us.max(MINUTE_US));
        if from_us <= read_until_us - REPAIR_US {
            from_us = floor(from_us, HOUR_US);
        }
        let until_us = over_us.min(floor(read_until_us + self.fine_us_max(), whole_us));
        Some(Grid { from_us, until_us, step_us })
    }

    fn repeat_us(self, progress: Progress, over_us: i64) -> i64 {
        if self.unit_us > HOUR_US {
            return 0;
        }
        let round_us = DEEP_EVERY_STEPS * self.step_us;
        let deep_us = (DEEP_STEPS * self.step_us).clamp(3 * LATE_US_MAX, REPAIR_US * 5 / 6);
        if floor(over_us, round_us) > progress.read_until_us {
            return deep_us;
        }
        let missing_us = (progress.read_until_us - progress.data_until_us).max(0);
        let open_us = progress.open_from_us.map_or(0, |us| progress.read_until_us - us + MINUTE_US);
        (missing_us + (REPEAT_STEPS * self.step_us).max(REPEAT_US_MIN)).max(open_us).min(deep_us)
    }

    /// The next range at the old end.
    pub(super) fn history(self, progress: Progress) -> Option<Grid> {
        self.newest_part(progress, progress.since_us, progress.read_from_us)
    }

    /// The next range that was partial, once the present is complete again.
    pub(super) fn repair(self, progress: Progress) -> Option<Grid> {
        let time = progress.partial.filter(|time| time.until_us < progress.read_until_us)?;
        let mut until_us = ceil(time.until_us, self.step_us);
        if ceil(until_us, HOUR_US) <= progress.read_until_us {
            until_us = ceil(until_us, HOUR_US);
        }
        self.newest_part(progress, floor(time.from_us, HOUR_US).max(progress.since_us), until_us)
    }

    fn newest_part(self, progress: Progress, since_us: i64, until_us: i64) -> Option<Grid> {
        let fine_since_us = progress.fine_since_us;
        if until_us <= since_us {
            return None;
        }
        let (from_us, step_us) = if until_us > fine_since_us {
            (fine_since_us.max(until_us - self.fine_us_max()), self.step_us)
        } else {
            (until_us - COARSE_US_MAX, COARSE_STEP_US as i64)
        };
        Some(Grid { from_us: floor(from_us, HOUR_US).max(since_us), until_us, step_us })
    }
}
