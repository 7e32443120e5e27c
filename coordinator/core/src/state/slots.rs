//! The slots of one assignment: when they are due, and where they end.

use std::ops::Range;

use probity_proto::slots::{self, PACE_US, Schedule};
use probity_proto::v1::*;

/// How long a prober's spool keeps rows. The coordinators wait one hour longer than this for a
/// missing row.
pub const SPOOL_AGE_US: i64 = 24 * 3_600 * 1_000_000;

pub(crate) const GIVEN_UP_AFTER_US: i64 = SPOOL_AGE_US + 3_600 * 1_000_000;

/// Consecutive slots of an assignment that have the same outcome, or one extra run.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SlotSpan<'a> {
    /// The assignment that the slots belong to.
    pub(crate) assignment: &'a AssignmentRecord,
    /// The number of the first slot.
    pub(crate) first_n: u64,
    /// The number of slots.
    pub(crate) count: u64,
    /// The outcome.
    pub(crate) reason: Reason,
    /// For good runs: how many latency thresholds each run exceeded. With thresholds of 100 ms and
    /// 500 ms, this is 1 for a run of 200 ms.
    pub(crate) slower_than: u32,
}

impl SlotSpan<'_> {
    pub(crate) fn is_extra(&self) -> bool {
        slots::extra_at_us(self.first_n).is_some()
    }

    /// The time of the first run.
    pub(crate) fn first_us(&self) -> i64 {
        schedule(self.assignment).time_of(self.first_n)
    }

    /// The time of the last run.
    pub(crate) fn last_us(&self) -> i64 {
        schedule(self.assignment).time_of(self.first_n + self.count.saturating_sub(1))
    }

    /// The runs as slots of a schedule. For an extra run, the schedule is shifted to its time.
    pub(crate) fn as_slots(&self) -> (Schedule, Range<u64>) {
        let mut schedule = schedule(self.assignment);
        let mut first_n = self.first_n;
        if let Some(at_us) = slots::extra_at_us(first_n) {
            schedule.phase_us = at_us as u64 % schedule.interval_us;
            first_n = schedule.first_at_or_after(at_us);
        }
        (schedule, first_n..first_n + self.count)
    }
}

/// The time between the runs of an assignment that has extra runs.
pub(crate) fn pace_us(a: &AssignmentRecord) -> u64 {
    a.extra_plan.as_ref().map_or(PACE_US, |plan| plan.pace_us).min(a.interval_us).max(1)
}

/// The schedule of an assignment.
pub fn schedule(a: &AssignmentRecord) -> Schedule {
    Schedule { interval_us: a.interval_us.max(1), phase_us: a.phase_us }
}

/// Returns the slot number of the first slot at or after time `t`. If the assignment ends before
/// `t`, its end time is used instead of `t`.
pub fn end_n(a: &AssignmentRecord, t: i64) -> u64 {
    let until = if a.until_us == 0 { t } else { a.until_us.min(t) };
    schedule(a).first_at_or_after(until).max(a.first_n)
}

/// The slot number that follows the assignment's last slot, or `u64::MAX` while the assignment is
/// open.
pub fn last_end_n(a: &AssignmentRecord) -> u64 {
    if a.until_us == 0 { u64::MAX } else { end_n(a, a.until_us) }
}

/// Whether the assignment has ended and the outcome of each slot is known.
pub(crate) fn is_complete(a: &AssignmentRecord) -> bool {
    a.until_us != 0 && a.next_n >= last_end_n(a)
}

/// Returns when [`crate::fleet::lost_slots::apply_deadlines`] next has work to do for this
/// assignment.
///
/// Usually that work is to stop waiting for the oldest unreported slot, and to count it as missed.
/// If the assignment has ended and all outcomes are known, the work is to remove the assignment.
pub(crate) fn next_action_at(a: &AssignmentRecord) -> i64 {
    // `end_n` counts slots due before a time, so a slot is given up one microsecond after its
    // limit.
    if is_complete(a) {
        a.until_us
    } else {
        schedule(a).due(a.next_n).saturating_add(GIVEN_UP_AFTER_US + 1)
    }
}
