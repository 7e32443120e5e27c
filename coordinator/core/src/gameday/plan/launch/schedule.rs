//! Starts or skips the game days of a schedule.
//!
//! Apply knows neither cron nor time zones. So the leader names the time that is due and the next
//! one in a single command, which applies only while the record still waits for that time.

use probity_proto::v1::*;

use super::records::{self, attempt};
use super::{approval, obstacles, skip_ticket};
use crate::refusal::refused;
use crate::state::State;
use crate::table::path_key;

/// Moves a schedule to its next time, and handles the time that is due.
pub(crate) fn advance_schedule(
    state: &mut State,
    index: u64,
    op: &AdvanceSchedule,
) -> Result<(), Refused> {
    let (key, now) = (path_key([&op.namespace, &op.scenario]), state.now());
    let next_at_us = state.calendar().log_us(op.next_at_us);
    let record = state.scenarios.get_mut(&key).filter(|r| r.generation == op.generation);
    let progress = record.and_then(|record| record.schedule.as_mut());
    let Some(progress) = progress.filter(|p| p.next_at_us == op.due_at_us && op.due_at_us <= now)
    else {
        return Err(refused(RefusalCode::Conflict, "this time of the schedule is not due"));
    };
    progress.next_at_us = next_at_us;
    let progress = progress.clone();
    let outcome = match &op.plan {
        Some(plan) => obstacles::revoked(state, &progress.owner, progress.applied_at_us)
            .or_else(|| late(state, op))
            .or_else(|| obstacles::bad_moment(state, plan))
            .or_else(|| launch(state, index, op, progress.owner)),
        None if op.problem.is_empty() => None,
        None => Some(attempt(LaunchOutcome::Refused, &op.problem)),
    };
    if let Some(outcome) = outcome {
        skip_ticket::update(state, &key, outcome.outcome(), &records::describe(&outcome));
        records::note(state, &key, outcome);
    }
    Ok(())
}

fn late(state: &State, op: &AdvanceSchedule) -> Option<LaunchAttempt> {
    let (_, spec) = records::scenario(state, &op.namespace, &op.scenario)?;
    let until_us = op.due_at_us.saturating_add_unsigned(spec.schedule.as_ref()?.start_within_us);
    (state.now() > until_us).then(|| attempt(LaunchOutcome::Late, ""))
}

/// Returns `None` if the game day now waits for an approval.
fn launch(
    state: &mut State,
    index: u64,
    op: &AdvanceSchedule,
    actor: String,
) -> Option<LaunchAttempt> {
    let credential = format!("schedule of Scenario/{}", op.scenario);
    let command = Command { actor, credential, ..Command::default() };
    let start = StartGameDay { plan: op.plan.clone(), trace_id: op.trace_id.clone() };
    match approval::submit(state, index, &command, &start, true) {
        Ok(applied) if applied.request != 0 => None,
        Ok(applied) => Some(attempt(LaunchOutcome::Started, &applied.name)),
        Err(refusal) => Some(attempt(LaunchOutcome::Refused, &refusal.message)),
    }
}

/// Lets the leader compute the next time of each schedule again.
pub(crate) fn on_dates_moved(state: &mut State) {
    let scheduled = state.scenarios.iter().filter(|record| record.schedule.is_some());
    for mut record in scheduled.cloned().collect::<Vec<_>>() {
        if let Some(progress) = &mut record.schedule {
            progress.next_at_us = 0;
            progress.applied_at_us = state.now();
        }
        state.scenarios.put(record);
    }
}
