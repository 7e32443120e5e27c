//! When the next report of a job is due, and when its silence becomes a run.

use probity_proto::v1::*;

use crate::bounds::PLANNED_MAX;

/// A report counts for a time of a cron pattern that is at most this far ahead. The clock of the
/// job's host may be ahead of the cluster's.
const EARLY_US: i64 = 5 * 1_000_000;

fn every_and_grace_us(record: &PushRecord) -> (i64, i64) {
    let us = |us: u64| i64::try_from(us).unwrap_or(i64::MAX);
    record.spec.as_ref().map_or((0, 0), |spec| (us(spec.every_us), us(spec.grace_us)))
}

/// Returns when the next report is due, or `None` if the leader has not computed that time yet.
pub fn expected_us(record: &PushRecord) -> Option<i64> {
    match every_and_grace_us(record) {
        (0, _) => record.due_us.first().copied(),
        (every_us, _) => Some(record.settled_us.saturating_add(every_us)),
    }
}

/// Returns when the silence of the job becomes a run.
pub fn deadline_us(record: &PushRecord) -> Option<i64> {
    let started_us = Some(record.started_us).filter(|at| *at != 0);
    let waits_since_us = expected_us(record).into_iter().chain(started_us).min()?;
    Some(waits_since_us.saturating_add(every_and_grace_us(record).1))
}

/// Returns the earliest time at which a lost report would explain the present silence.
///
/// With `every`, this is halfway between the last report and the deadline. A job whose report was
/// lost before then has a short period, and would have reported again.
pub(crate) fn listened_from_us(record: &PushRecord) -> i64 {
    match every_and_grace_us(record) {
        _ if record.started_us != 0 => record.started_us,
        (0, _) => expected_us(record).unwrap_or(i64::MAX) - EARLY_US,
        (every_us, grace_us) => {
            record.settled_us.saturating_add(every_us.saturating_add(grace_us) / 2)
        }
    }
}

/// Records that no report is owed for `through_us` or an earlier time.
pub(crate) fn settle(record: &mut PushRecord, through_us: i64) {
    record.started_us = 0;
    record.settled_us = record.settled_us.max(through_us);
    record.due_us.retain(|due_us| *due_us > through_us.saturating_add(EARLY_US));
}

/// Settles the start or the due time whose grace time is over at `now`.
pub(crate) fn settle_overdue(record: &mut PushRecord, now: i64) {
    let grace_us = every_and_grace_us(record).1;
    let overdue = expected_us(record).filter(|due_us| due_us.saturating_add(grace_us) <= now);
    settle(record, overdue.unwrap_or(0).max(record.started_us));
}

/// Moves the times from which lengths count. The times of a cron pattern are dates, and stay.
pub(crate) fn postpone(record: &mut PushRecord, by_us: i64, now: i64) {
    if every_and_grace_us(record).0 != 0 {
        record.settled_us = record.settled_us.saturating_add(by_us).min(now);
    }
    if record.started_us != 0 {
        record.started_us = record.started_us.saturating_add(by_us).min(now);
    }
}

/// Forgets the times of a cron pattern after `now`. A report that is already due stays owed.
pub(crate) fn forget_planned(record: &mut PushRecord, now: i64) {
    if every_and_grace_us(record).0 == 0 {
        record.due_us.retain(|due_us| *due_us <= now);
        record.settled_us = now;
    }
}

fn planned_through_us(record: &PushRecord) -> i64 {
    let settled_us = record.settled_us.saturating_add(EARLY_US);
    record.due_us.last().map_or(settled_us, |last_us| settled_us.max(*last_us))
}

/// Returns the time after which the leader should compute more times of the cron pattern. Returns
/// `None` if enough are known.
pub fn unplanned_after_us(record: &PushRecord) -> Option<i64> {
    let has_cron = every_and_grace_us(record).0 == 0;
    (has_cron && record.due_us.len() < PLANNED_MAX / 2).then(|| planned_through_us(record))
}

/// Adds the times of `due_us` that are neither known nor settled.
pub(crate) fn extend(record: &mut PushRecord, due_us: &[i64]) {
    for &due_us in due_us {
        if due_us > planned_through_us(record) && record.due_us.len() < PLANNED_MAX {
            record.due_us.push(due_us);
        }
    }
}
