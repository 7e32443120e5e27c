//! Counts the runs of a push check in the same way as those of a prober.
//!
//! Accounts, ledgers, history and votes all work on the slots of assignments, but a job has no
//! regular slots. So each run gets an assignment of its own, with one slot at the time of the run.
//!
//! The check also has one open assignment without any slot. It holds the job's vote, and its
//! interval tells the ledgers how many runs to expect, which sizes the error budget.

use probity_proto::slots::Schedule;
use probity_proto::v1::*;

use crate::checks::assign::{self, JOB};
use crate::checks::verdict;
use crate::checks::{details, prober_state};
use crate::fleet::rows;
use crate::state::State;
use crate::{history, pair_key};

/// A time in the year 8307. The first slot of the open assignment is not due before then.
const NEVER_US: i64 = 200_000_000_000 * 1_000_000;

/// Returns an open assignment of `check` to its job, which begins now. Its first slot is due at
/// `first_us`.
fn assignment(state: &mut State, check: &str, first_us: i64) -> Option<AssignmentRecord> {
    let record = state.checks.get(check)?;
    let interval_us = record.interval_us.max(1);
    let phase_us = first_us.max(0) as u64 % interval_us;
    let first_n = Schedule { interval_us, phase_us }.first_at_or_after(first_us);
    let mut assignment = AssignmentRecord {
        check: check.to_owned(),
        prober: JOB.to_owned(),
        generation: record.generation,
        interval_us,
        phase_us,
        from_us: state.now(),
        first_n,
        next_n: first_n,
        thresholds_us: record.thresholds_us.clone(),
        ..AssignmentRecord::default()
    };
    let meta = state.meta_mut();
    meta.next_assignment += 1;
    assignment.id = meta.next_assignment;
    Some(assignment)
}

fn store(state: &mut State, assignment: AssignmentRecord) {
    state.index.add(&assignment);
    state.assignments.put(assignment);
}

/// Gives the check its open assignment, unless it has one.
pub(super) fn open(state: &mut State, check: &str) {
    if assign::of_check(state, check).all(|a| a.until_us != 0)
        && let Some(assignment) = assignment(state, check, NEVER_US)
    {
        store(state, assignment);
    }
}

/// Counts a run that ends now. `started_us` is 0 unless the job has reported its start.
pub(super) fn count(
    state: &mut State,
    check: &str,
    reason: Reason,
    started_us: i64,
    message: &str,
) {
    let now = state.now();
    let Some(a) = assignment(state, check, now) else { return };
    let a = AssignmentRecord { until_us: now + 1, ..a };
    store(state, a.clone());
    let duration_us = if started_us == 0 { 0 } else { now - started_us };
    let exceeded = a.thresholds_us.iter().filter(|limit| duration_us as u64 > **limit).count();
    let slower_than = if reason == Reason::Good { exceeded as u32 } else { 0 };
    let sketch =
        LatencySketch { index: vec![history::code_of(duration_us) as u32], count: vec![1] };
    let row = ReportRow {
        first_n: a.first_n,
        outcomes: vec![OutcomeRun { count: 1, reason: reason as i32, slower_than }],
        latency: (duration_us > 0).then_some(sketch),
        details: vec![RunDetail {
            n: a.first_n,
            started_at_us: now - duration_us,
            duration_us: duration_us as u64,
            reason: reason as i32,
            message: message.to_owned(),
            ..RunDetail::default()
        }],
        ..ReportRow::default()
    };
    rows::count_outcomes(state, &a, &row);
    details::keep(state, &a, &row);
}

/// Counts a run about which nothing is known, and makes the verdict unknown (rule R15). A prober
/// keeps its vote over a few missed runs, but the next run of a job may be a day away.
pub(super) fn count_missed(state: &mut State, check: &str, reason: Reason) {
    count(state, check, reason, 0, "");
    if let Some(voter) = state.voters.get_mut(&pair_key(check, JOB)) {
        prober_state::withdraw_vote(voter);
    }
    verdict::update(state, check, state.now(), 0);
}
