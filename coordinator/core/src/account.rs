//! Accounts for every slot (rules R1 and R10): planned = good + bad + missed(reason) + pending.
//!
//! `planned` is computed from the intervals of assignments. The outcomes are counted from rows
//! ([`crate::rows`]). The two counts are independent, so `unexplained` can reveal a bug. An ended
//! assignment stays in the state until each of its slots is reported, or given up as
//! missed(prober_lost). Then its sums move to the account of its check. When the check is removed,
//! they move to the account of the cluster.

use std::collections::BTreeMap;

use probity_proto::v1::*;

use crate::closing::{fold_if_done, merge_counts};
use crate::state::State;
use crate::{assign, checks, number_key, rows};

/// The slot counts of an account. If they do not add up, `unexplained` has the difference.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AccountView {
    /// Slots that were due.
    pub planned: u64,
    /// Runs that met the expectations of the probe.
    pub good: u64,
    /// Runs that failed.
    pub bad: u64,
    /// Slots that are neither good nor bad, keyed by the numeric value of their [`Reason`].
    pub missed: BTreeMap<u32, u64>,
    /// Slots that were due but are not reported yet.
    pub pending: u64,
    /// Runs outside the interval of their assignment.
    pub extra: u64,
    /// Good runs that needed more than one attempt.
    pub retried: u64,
    /// Bad runs, keyed by the numeric value of their [`Reason`].
    pub bad_by_reason: BTreeMap<u32, u64>,
    /// `planned` minus the good, bad, missed and pending slots. Anything but 0 is a bug.
    pub unexplained: i64,
}

impl AccountView {
    /// The number of missed slots, over all reasons.
    pub fn missed_total(&self) -> u64 {
        self.missed.values().sum()
    }

    /// Adds the slot counts of ended assignments, which are summed up in `account`.
    pub fn add_closed(&mut self, account: &Account) {
        self.planned += account.planned;
        self.good += account.good;
        self.bad += account.bad;
        self.extra += account.extra;
        self.retried += account.retried;
        merge_counts(&mut self.missed, &account.missed);
        merge_counts(&mut self.bad_by_reason, &account.bad_by_reason);
    }

    /// Adds the slot counts of an assignment, as of time `t`.
    pub fn add(&mut self, a: &AssignmentRecord, t: i64) {
        // A run that finished early can be reported before the reader's clock reaches its slot.
        let end = assign::end_n(a, t).max(a.next_n.min(assign::last_end_n(a)));
        self.planned += end - a.first_n;
        self.pending += end.saturating_sub(a.next_n);
        self.good += a.good;
        self.bad += a.bad;
        self.extra += a.extra;
        self.retried += a.retried;
        merge_counts(&mut self.missed, &a.missed);
        merge_counts(&mut self.bad_by_reason, &a.bad_by_reason);
    }

    /// Computes `unexplained`.
    pub fn finish(mut self) -> Self {
        let known = self.good + self.bad + self.missed_total() + self.pending;
        self.unexplained = self.planned as i64 - known as i64;
        self
    }
}

/// The account of the whole cluster, as of time `t`.
pub fn total(state: &State, t: i64) -> AccountView {
    let mut view = AccountView::default();
    if let Some(closed) = &state.meta().closed {
        view.add_closed(closed);
    }
    for closed in state
        .checks
        .iter()
        .filter_map(|c| c.closed.as_ref())
        .chain(state.retired_checks.iter().filter_map(|c| c.closed.as_ref()))
    {
        view.add_closed(closed);
    }
    for a in state.assignments.iter() {
        view.add(a, t);
    }
    view.finish()
}

/// The account of one check, as of time `t`.
pub fn of_check(state: &State, check: &str, t: i64) -> AccountView {
    let mut view = AccountView::default();
    add_check(state, check, t, &mut view);
    view.finish()
}

/// The account of a probe, as of time `t`. It includes the checks whose target no longer exists.
pub fn of_probe(state: &State, namespace: &str, probe: &str, t: i64) -> AccountView {
    let mut view = AccountView::default();
    for check in checks::of_probe(state, namespace, probe) {
        add_check(state, &check, t, &mut view);
    }
    add_retired(state, namespace, probe, t, &mut view);
    view.finish()
}

/// Adds the slot counts of a probe's retired checks to `view`. A check is retired when its target
/// no longer exists.
pub fn add_retired(state: &State, namespace: &str, probe: &str, t: i64, view: &mut AccountView) {
    for retired in checks::retired_of(state, namespace, probe) {
        retired.closed.iter().for_each(|closed| view.add_closed(closed));
        assign::of_check(state, &retired.check).for_each(|a| view.add(a, t));
    }
}

/// Adds the slot counts of one check to `view`. The check's target must still exist.
pub fn add_check(state: &State, check: &str, t: i64, view: &mut AccountView) {
    if let Some(closed) = state.checks.get(check).and_then(|c| c.closed.as_ref()) {
        view.add_closed(closed);
    }
    for a in assign::of_check(state, check) {
        view.add(a, t);
    }
}

/// Handles the assignments whose deadline has passed. Slots that can no longer be reported become
/// missed(prober_lost), and the sums of complete assignments move to their check's account.
pub(crate) fn apply_deadlines(state: &mut State) {
    let now = state.now();
    let due: Vec<u64> =
        state.index.attention.iter().take_while(|(at, _)| *at <= now).map(|(_, id)| *id).collect();
    for id in due {
        let Some(a) = state.assignments.get(&number_key(id)).map(assign::outline) else {
            continue;
        };
        let given_up = assign::end_n(&a, now - assign::GIVEN_UP_AFTER_US);
        rows::count_missed(state, &a, a.next_n..given_up, Reason::ProberLost);
        fold_if_done(state, id);
    }
}

/// Gives up the unreported slots of an ended assignment: they become missed(prober_lost).
pub(crate) fn give_up_slots(state: &mut State, id: u64) {
    let Some(a) = state.assignments.get(&number_key(id)).map(assign::outline) else { return };
    let end = assign::last_end_n(&a);
    rows::count_missed(state, &a, a.next_n..end, Reason::ProberLost);
    fold_if_done(state, id);
}

/// The earliest time at which `apply_deadlines` has work for any assignment.
pub(crate) fn next_deadline(state: &State) -> Option<i64> {
    state.index.attention.first().map(|(at, _)| *at)
}
