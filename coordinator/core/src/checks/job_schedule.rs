//! When the next report of a job is due, and when its silence becomes a run.

use probity_proto::v1::*;

use crate::bounds::PLANNED_MAX;

/// A report counts for a time of a cron pattern that is at most this far ahead. The clock of the
/// job's host may be ahead of the cluster's.
const EARLY_US: i64 = 5 * 1_000_000;
/// If a report may have been lost, the next one is awaited too, unless the job runs more rarely.
const AWAITED_PERIOD_MAX_US: i64 = 15 * 60 * 1_000_000;
/// Deadlines are rounded up to this, so that the table is searched at most once in this time.
pub(crate) const DEADLINE_STEP_US: u64 = 250_000;
/// Limit for the starts without a result. Beyond it, a start replaces the newest one.
const STARTS_MAX: usize = 32;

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
    Some(usual_deadline_us(record)?.max(record.extended_until_us))
}

/// Returns the deadline without the extra wait for a report that may have been lost.
fn usual_deadline_us(record: &PushRecord) -> Option<i64> {
    let started_us = Some(record.started_us).filter(|at| *at != 0);
    let waits_since_us = expected_us(record).into_iter().chain(started_us).min()?;
    Some(waits_since_us.saturating_add(every_and_grace_us(record).1))
}

/// Whether a deadline has passed without becoming a run, because the report may have been lost.
/// Nobody knows then whether the job works.
pub(crate) fn is_result_missing(record: &PushRecord, now: i64) -> bool {
    usual_deadline_us(record).is_some_and(|at| at.saturating_add_unsigned(DEADLINE_STEP_US) < now)
}

/// Extends the wait for a report that may have been lost before `back_us`. Each wait is extended
/// only once, so regular restarts cannot hide a dead job.
pub(crate) fn extend_wait(record: &mut PushRecord, back_us: i64) {
    if record.extended_until_us != 0 {
        return;
    }
    let (every_us, grace_us) = every_and_grace_us(record);
    let periods = record.due_us.windows(2).map(|pair| pair[1] - pair[0]).chain([every_us]);
    let period_us = periods.filter(|us| *us <= AWAITED_PERIOD_MAX_US).max().unwrap_or(0);
    record.extended_until_us = back_us.saturating_add(period_us).saturating_add(grace_us);
}

/// Records the start of a run. The deadline stays that of the oldest start.
pub(crate) fn start_run(record: &mut PushRecord, run: u64, now: i64) {
    record.starts.truncate(STARTS_MAX - 1);
    record.starts.push(JobStart { run, at_us: now });
    if record.started_us == 0 {
        record.started_us = now;
    }
}

/// Ends a run, and returns its newest start, or 0. Two runs differ only if both have a name.
pub(crate) fn end_run(record: &mut PushRecord, run: u64) -> i64 {
    // A start that 0.2.0 stored is not in the list.
    if record.starts.is_empty() {
        return record.started_us;
    }
    let is_same = |start: &JobStart| start.run == run || start.run == 0 || run == 0;
    let started_us = record.starts.iter().rfind(|start| is_same(start)).map_or(0, |s| s.at_us);
    record.starts.retain(|start| !is_same(start));
    started_us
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
    record.started_us = record.starts.first().map_or(0, |start| start.at_us);
    record.extended_until_us = 0;
    record.settled_us = record.settled_us.max(through_us);
    record.due_us.retain(|due_us| *due_us > through_us.saturating_add(EARLY_US));
}

/// Settles the start or the due time whose grace time is over at `now`.
pub(crate) fn settle_overdue(record: &mut PushRecord, now: i64) {
    let grace_us = every_and_grace_us(record).1;
    let overdue = expected_us(record).filter(|due_us| due_us.saturating_add(grace_us) <= now);
    let mut through_us = overdue.unwrap_or(0).max(record.started_us);
    // An extended wait is one run, however many reports were due in it.
    if record.extended_until_us != 0 {
        through_us = through_us.max(now.saturating_sub(grace_us));
    }
    end_run(record, record.starts.first().map_or(0, |oldest| oldest.run));
    record.starts.retain(|start| start.at_us > through_us);
    settle(record, through_us);
}

/// Moves the times from which lengths count. The times of a cron pattern are dates, and stay.
pub(crate) fn postpone(record: &mut PushRecord, by_us: i64, now: i64) {
    if every_and_grace_us(record).0 != 0 {
        record.settled_us = record.settled_us.saturating_add(by_us).min(now);
    }
    if record.started_us != 0 {
        record.started_us = record.started_us.saturating_add(by_us).min(now);
    }
    for start in &mut record.starts {
        start.at_us = start.at_us.saturating_add(by_us).min(now);
    }
    if record.extended_until_us != 0 {
        record.extended_until_us = record.extended_until_us.saturating_add(by_us);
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
