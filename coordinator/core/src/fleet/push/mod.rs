//! Push checks: a job reports to the coordinators, and no prober runs anything.
//!
//! Each report of a result is one run. A deadline that passes without a report is a bad run. If
//! the job may have reported while the cluster could not listen, the wait is extended once, and the
//! bad run names that doubt (rule R17). A report is expected after its due time, and after
//! `/start`. With `every`, it is expected from halfway between the last report and the deadline.
//!
//! The log shows when that was. While there are push checks, the leader commits a command at least
//! every `PULSE_US`, so a long gap in the log time is a period without a leader.

mod runs;

use probity_proto::bugs::{self, Bug};
use probity_proto::v1::*;

use super::closing;
use crate::checks::job_schedule::DEADLINE_STEP_US;
pub use crate::checks::job_schedule::{deadline_us, expected_us, unplanned_after_us};
pub use crate::checks::push_spec as spec_of;
use crate::checks::{job_schedule as schedule, votes};
use crate::maintenance;
use crate::refusal::refused;
use crate::state::State;

/// How long a coordinator keeps a report while it looks for a leader. A shorter gap in the log,
/// such as an election, loses no report.
pub const REPORT_WAITS_US: i64 = 8 * 1_000_000;
/// The longest time between two commands while there are push checks.
const PULSE_US: i64 = 2 * 1_000_000;
/// How long deadlines wait after an election, for the reports that waited for the leader.
const CATCH_UP_US: i64 = 5 * 1_000_000;
/// The smallest cluster that accepts reports while one of its members is down.
const REDUNDANT_MEMBERS_MIN: usize = 3;
/// Maximum number of deadlines that one command turns into runs.
const OVERDUE_PER_COMMAND: usize = 500;
/// How many ids of reports a check remembers. A repeat follows its report within seconds.
const REPORT_IDS_KEPT: usize = 32;

/// Starts or stops waiting for reports, after a check has changed, was removed, or is paused by a
/// maintenance. A new schedule counts from now.
pub(crate) fn follow_check(state: &mut State, check: &str) {
    let Some(spec) = state.checks.get(check).and_then(spec_of) else {
        state.push_checks.remove(check);
        return;
    };
    if is_paused(state, check) {
        state.push_checks.remove(check);
        closing::end_all(state, check);
        votes::drop_unassigned(state, check);
        return;
    }
    let new = PushRecord { check: check.to_owned(), ..PushRecord::default() };
    let mut record = state.push_checks.get(check).cloned().unwrap_or(new);
    let times = |spec: &PushCheck| (spec.every_us, spec.cron.clone(), spec.time_zone.clone());
    if record.spec.as_ref().map(times) != Some(times(spec)) {
        (record.settled_us, record.due_us) = (state.now(), Vec::new());
        record.extended_until_us = 0;
    }
    record.spec = Some(spec.clone());
    store(state, record);
    runs::open(state, check);
}

/// Whether a maintenance excuses the next report of a job. A pause begins the schedule anew, so
/// regular pauses would hide a dead job if they excused more.
fn is_paused(state: &State, check: &str) -> bool {
    let Some(check) = state.checks.get(check) else { return false };
    let Some(window) = maintenance::pause_of(state, &check.namespace, &check.probe) else {
        return false;
    };
    let Some(job) = state.push_checks.get(&check.check) else { return true };
    let is_due = expected_us(job).is_none_or(|at| (window.start_us..window.end_us).contains(&at));
    let is_silent_since_pause = job.last_report_us == 0
        && job.settled_us > check.created_at_us
        && job.spec.as_ref().is_some_and(|spec| spec.every_us != 0);
    is_due && !is_silent_since_pause
}

fn listening(state: &State) -> Listening {
    state.meta().listening.unwrap_or_default()
}

fn store(state: &mut State, record: PushRecord) {
    let from_us = &mut state.meta_mut().listening.get_or_insert_default().deadlines_from_us;
    *from_us = deadline_us(&record).map_or(*from_us, |at| at.min(*from_us));
    state.push_checks.put(record);
}

/// Applies the report of a job. A paused check ignores it.
pub(crate) fn report(state: &mut State, op: &PushReport) -> Result<(), Refused> {
    if state.checks.get(&op.check).and_then(spec_of).is_none() {
        return Err(refused(RefusalCode::NotFound, format!("{} is not a push check", op.check)));
    }
    let record = state.push_checks.get(&op.check).filter(|r| !r.report_ids.contains(&op.id));
    let Some(mut record) = record.cloned() else { return Ok(()) };
    let now = state.now();
    record.last_report_us = now;
    record.report_ids.insert(0, op.id);
    record.report_ids.truncate(REPORT_IDS_KEPT);
    let result = match op.signal() {
        JobSignal::Start => None,
        JobSignal::Success => Some(Reason::Good),
        JobSignal::Failure => Some(Reason::JobFailed),
    };
    match result {
        None => schedule::start_run(&mut record, op.run, now),
        Some(reason) => {
            let started_us = schedule::end_run(&mut record, op.run);
            runs::count(state, &op.check, reason, started_us, &op.message);
            schedule::settle(&mut record, now);
        }
    }
    store(state, record);
    Ok(())
}

/// Applies what the leader has found out about push checks.
pub(crate) fn plan(state: &mut State, plans: &[PushPlan]) {
    for plan in plans {
        let is_current =
            state.checks.get(&plan.check).is_some_and(|c| c.generation == plan.generation);
        let Some(mut record) = state.push_checks.get(&plan.check).filter(|_| is_current).cloned()
        else {
            continue;
        };
        let due_us: Vec<i64> = plan.due_us.iter().map(|at| state.calendar().log_us(*at)).collect();
        schedule::extend(&mut record, &due_us);
        if !record.problem.is_empty() {
            record.problem_until_us = state.now();
        }
        record.problem.clone_from(&plan.problem);
        store(state, record);
    }
}

/// Notes an election. Unless other members went on listening, reports may have been lost.
pub(crate) fn on_new_leader(state: &mut State) {
    if state.push_checks.is_empty() {
        return;
    }
    let (now, is_redundant) = (state.now(), state.members.len() >= REDUNDANT_MEMBERS_MIN);
    let listening = state.meta_mut().listening.get_or_insert_default();
    listening.wait_until_us = now + CATCH_UP_US;
    if !is_redundant {
        listening.deaf_until_us = now;
    }
}

/// Gives each job back the time that a step of the clocks has skipped.
pub(crate) fn on_time_skipped(state: &mut State, skipped_us: i64) {
    for mut record in state.push_checks.iter().cloned().collect::<Vec<_>>() {
        schedule::postpone(&mut record, skipped_us, state.now());
        store(state, record);
    }
}

/// Lets the leader compute the coming times of all cron patterns again.
pub(crate) fn on_dates_moved(state: &mut State) {
    for mut record in state.push_checks.iter().cloned().collect::<Vec<_>>() {
        schedule::forget_planned(&mut record, state.now());
        store(state, record);
    }
}

fn next_search_us(state: &State) -> i64 {
    let Listening { deadlines_from_us, wait_until_us, .. } = listening(state);
    let at =
        (deadlines_from_us.max(wait_until_us).max(0) as u64).next_multiple_of(DEADLINE_STEP_US);
    i64::try_from(at).unwrap_or(i64::MAX)
}

/// Returns the time of the next deadline, or of the next command that shows that the cluster works.
pub(crate) fn next_deadline(state: &State) -> Option<i64> {
    (!state.push_checks.is_empty()).then(|| next_search_us(state).min(state.now() + PULSE_US))
}

/// Turns the deadlines that have passed into runs. `before` is the time of the previous command.
pub(crate) fn apply_deadlines(state: &mut State, before: i64) {
    if state.push_checks.is_empty() {
        return;
    }
    let now = state.now();
    if now - before > REPORT_WAITS_US {
        state.meta_mut().listening.get_or_insert_default().deaf_until_us = now;
    }
    if now < next_search_us(state) {
        return;
    }
    let overdue = state.push_checks.iter().filter(|r| deadline_us(r).is_some_and(|at| at <= now));
    for record in overdue.take(OVERDUE_PER_COMMAND).cloned().collect::<Vec<_>>() {
        if is_paused(state, &record.check) {
            follow_check(state, &record.check);
        } else {
            count_silence(state, record);
        }
    }
    let next_us = state.push_checks.iter().filter_map(deadline_us).min().unwrap_or(i64::MAX);
    state.meta_mut().listening.get_or_insert_default().deadlines_from_us = next_us;
}

/// Returns until when and why the awaited report could have been lost.
fn doubt(state: &State, record: &PushRecord) -> Option<(i64, Reason)> {
    if bugs::is_active(Bug::DeafnessBlamesJob) {
        return None;
    }
    let problem_until_us =
        if record.problem.is_empty() { record.problem_until_us } else { state.now() };
    let unheard = [
        (listening(state).deaf_until_us, Reason::NotListening),
        (problem_until_us, Reason::SecretMissing),
    ];
    let from_us = schedule::listened_from_us(record);
    unheard.into_iter().filter(|(until_us, _)| *until_us > from_us).max()
}

/// Counts the run of a deadline that has passed, or extends the wait. While the token is unusable,
/// the run is missed, which makes the check blind.
fn count_silence(state: &mut State, mut record: PushRecord) {
    let now = state.now();
    match doubt(state, &record) {
        None => count_bad(state, &mut record, ""),
        Some((until_us, _)) if record.problem.is_empty() => {
            schedule::extend_wait(&mut record, until_us);
            if record.extended_until_us <= now {
                let until = state.calendar().moment(until_us, now);
                let doubt = format!(
                    "the job may have run: Probity could not take reports just before {until}"
                );
                count_bad(state, &mut record, &doubt);
            }
        }
        Some((until_us, reason)) => {
            record.starts.clear();
            schedule::settle_overdue(&mut record, now);
            schedule::settle(&mut record, until_us);
            runs::count_missed(state, &record.check, reason);
        }
    }
    state.push_checks.put(record);
}

fn count_bad(state: &mut State, record: &mut PushRecord, message: &str) {
    let reason = if record.started_us == 0 { Reason::JobSilent } else { Reason::JobUnfinished };
    runs::count(state, &record.check, reason, record.started_us, message);
    schedule::settle_overdue(record, state.now());
}
