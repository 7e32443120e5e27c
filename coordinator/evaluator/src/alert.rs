//! Decides whether the runs of a prober confirm a `downFor` alert that is due (rule R15).
//!
//! The clock says when the alert is due, but a vote can be older than the end of the failure. So
//! the times of the runs must show a failure that lasted long enough: two bad runs 30 s apart do
//! not show a minute. The alert waits for the next run only if that is due within a minute.

/// An alert that is due waits for the next run, if that is due within this time.
pub const NEXT_RUN_US: i64 = 60 * 1_000_000;
/// A result that is older than this never changes a verdict or an alert.
pub const LATE_US: i64 = 120 * 1_000_000;
/// The time that a prober normally needs to report a bad run.
const REPORT_US: i64 = 1_000_000;
/// The time that it normally needs for the rest of a backlog.
const BACKLOG_US: i64 = 2_000_000;

/// The condition of an alert.
#[derive(Debug, Clone, Copy)]
pub struct DownFor {
    /// The alert's `downFor`.
    pub for_us: u64,
    /// The probe's `verdict.downAfter`.
    pub down_after: u32,
}

impl DownFor {
    /// How many consecutive bad runs meet the condition, if they are `gap_us` apart.
    pub fn runs_needed(self, gap_us: u64) -> u64 {
        (self.for_us.div_ceil(gap_us.max(1)) + 1).max(self.down_after.into())
    }
}

/// The current failure of a prober that votes "down".
#[derive(Debug, Clone, Copy)]
pub struct Failure {
    /// The number of consecutive bad runs. 0 if the latest run is good.
    pub runs: u32,
    /// When the first of them started, if that is known.
    pub first_us: Option<i64>,
    /// When the latest of them started.
    pub latest_us: i64,
    /// How long the latest run took.
    pub duration_us: u64,
    /// When the next run is expected.
    pub next_us: i64,
    /// Whether the repeats of one of these runs succeeded.
    pub has_blip: bool,
    /// Whether the repeats of the latest run are still in progress.
    pub awaits_repeats: bool,
}

/// An alert that is due, but has not fired yet.
#[derive(Debug, Clone, Copy)]
pub struct Pending {
    /// Its condition.
    pub condition: DownFor,
    /// When it became pending.
    pub since_us: i64,
    /// When it became due.
    pub due_us: i64,
}

impl Pending {
    /// Whether this failure lets the alert fire.
    pub fn is_confirmed_by(&self, failure: &Failure, now_us: i64) -> bool {
        let own_us = failure.first_us.map(|us| us.saturating_add_unsigned(self.condition.for_us));
        let due_us = own_us.map_or(self.due_us, |own_us| own_us.min(self.due_us));
        let is_next_soon = failure.latest_us < due_us && failure.next_us - due_us <= NEXT_RUN_US;
        if failure.runs == 0 || is_next_soon || self.needs_another_run(failure) {
            return false;
        }
        // The next run may be waiting for its timeout, as the latest one did.
        let overdue_us = now_us - failure.next_us.saturating_add_unsigned(failure.duration_us);
        // A backlog arrives in parts, and the next part may contain the recovery.
        let has_waited = now_us - self.since_us >= BACKLOG_US;
        overdue_us < REPORT_US
            || has_waited && failure.next_us >= self.due_us && overdue_us < LATE_US
    }

    /// Successful repeats delay an alert by one run, and by no more (rule R20).
    fn needs_another_run(&self, failure: &Failure) -> bool {
        let gap_us = failure.next_us.abs_diff(failure.latest_us);
        u64::from(failure.runs) <= self.condition.runs_needed(gap_us)
            && (failure.awaits_repeats || failure.has_blip && gap_us <= NEXT_RUN_US as u64)
    }
}
