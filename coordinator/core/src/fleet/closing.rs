//! Ends assignments. An ended assignment stays in the state until the outcome of each slot is
//! known. Then its run counts are added to its check's totals, or to the cluster's totals if the
//! check is gone.

use probity_proto::v1::*;

use crate::checks::account::merge_counts;
use crate::checks::{assign, recency};
use crate::state::{State, desired_changes};
use crate::{number_key, slo};

/// Ends an assignment now. Its prober must still report the slots that were due before the end.
///
/// The prober's clock may be ahead, so it may already have reported a slot that lies in the future.
/// In that case, the assignment ends just after that slot.
pub(crate) fn end(state: &mut State, id: u64) {
    let now = state.now();
    let Some(a) = state.assignments.get(&number_key(id)) else { return };
    let prober = a.prober.clone();
    let check = a.check.clone();
    let result_us = a.result_us;
    recency::keep_result(state, &check, result_us);
    desired_changes::changed(state, &prober, id);
    assign::update(state, id, |a| {
        if a.until_us == 0 {
            // If the assignment has not begun, it ends at its start and has no slots. Slots that
            // were already reported ahead of log time stay inside it, so they count as planned.
            let reported =
                if a.next_n > a.first_n { assign::schedule(a).due(a.next_n - 1) + 1 } else { 0 };
            a.until_us = now.max(a.from_us).max(reported);
        }
    });
    fold_if_done(state, id);
}

/// Ends all open assignments of a check.
pub(crate) fn end_all(state: &mut State, check: &str) {
    let open: Vec<u64> =
        assign::of_check(state, check).filter(|a| a.until_us == 0).map(|a| a.id).collect();
    for id in open {
        end(state, id);
    }
}

/// Removes an assignment from the state.
fn remove(state: &mut State, id: u64) -> Option<AssignmentRecord> {
    let a = state.assignments.remove(&number_key(id))?;
    state.index.remove(&a);
    desired_changes::changed(state, &a.prober, id);
    Some(a)
}

/// Removes an assignment if it has ended and all of its outcomes are known. Adds its outcome counts
/// to the check's totals, in the field `closed`. If the state has no record of the check any more,
/// adds them to the cluster's totals.
pub(crate) fn fold_if_done(state: &mut State, id: u64) {
    let Some(a) = state.assignments.get(&number_key(id)) else { return };
    // The SLO ledgers count planned slots from assignments, so they must first read this one to its
    // end.
    if !assign::is_complete(a) || a.until_us > state.now() {
        return;
    }
    let check = a.check.clone();
    slo::ledger::materialize_check(state, &check);
    let Some(a) = remove(state, id) else { return };
    let account = Account {
        planned: assign::last_end_n(&a) - a.first_n,
        good: a.good,
        bad: a.bad,
        missed: a.missed,
        extra: a.extra,
        bad_by_reason: a.bad_by_reason,
        retried: a.retried,
    };
    match (state.checks.get_mut(&check), state.retired_checks.get_mut(&check)) {
        (Some(record), _) => merge(record.closed.get_or_insert_default(), &account),
        (None, Some(record)) => merge(record.closed.get_or_insert_default(), &account),
        (None, None) => fold_closed(state, &account),
    }
}

/// Keeps the outcome counts of a deleted check, by adding them to a cluster-wide total. `account`
/// holds the counts.
pub(crate) fn fold_closed(state: &mut State, account: &Account) {
    merge(state.meta_mut().closed.get_or_insert_default(), account);
}

fn merge(into: &mut Account, from: &Account) {
    into.planned += from.planned;
    into.good += from.good;
    into.bad += from.bad;
    into.extra += from.extra;
    into.retried += from.retried;
    merge_counts(&mut into.missed, &from.missed);
    merge_counts(&mut into.bad_by_reason, &from.bad_by_reason);
}
