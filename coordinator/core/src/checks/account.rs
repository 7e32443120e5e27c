//! Checks that every planned run is counted (rules R1 and R10): planned = good + bad + missed +
//! pending. A set of these counts is called an account.
//!
//! `planned` is computed from the start and end of each assignment. The outcomes come from the
//! probers' reports ([`crate::fleet::rows`]). The two sources are independent, so a difference
//! (`unexplained`) reveals a bug.
//!
//! An ended assignment stays in the state until each of its slots has an outcome. A slot that is
//! never reported finally counts as missed, with the reason `prober_lost`. The assignment's counts
//! then move to its check's account. When a check is removed, its counts move to the cluster's
//! account.

use std::collections::BTreeMap;

use probity_proto::v1::*;

use super::assign;
use crate::checks;
use crate::state::State;

/// The number of planned runs, and what became of them. Good, bad, missed and pending should add up
/// to `planned`. Any difference is in `unexplained`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AccountView {
    /// Slots that were due.
    pub planned: u64,
    /// Runs that met the expectations of the probe.
    pub good: u64,
    /// Runs that failed.
    pub bad: u64,
    /// The number of missed slots for each [`Reason`]. The key is the reason's numeric value.
    pub missed: BTreeMap<u32, u64>,
    /// Slots that were due but are not reported yet.
    pub pending: u64,
    /// The number of unplanned runs, such as runs before their assignment began or after it ended.
    pub extra: u64,
    /// How many of the runs in `good` needed more than one attempt.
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

    /// Adds the counts in `account` to this view. An `Account` stores the totals of assignments
    /// that have ended.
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

/// Adds one check's planned runs and outcomes, up to time `t`, to `view`. Do not use this function
/// after the check's target was removed from its probe: the counts would be incomplete.
pub fn add_check(state: &State, check: &str, t: i64, view: &mut AccountView) {
    if let Some(closed) = state.checks.get(check).and_then(|c| c.closed.as_ref()) {
        view.add_closed(closed);
    }
    for a in assign::of_check(state, check) {
        view.add(a, t);
    }
}

/// Adds each reason's count in `from` to `into`.
pub(crate) fn merge_counts(into: &mut BTreeMap<u32, u64>, from: &BTreeMap<u32, u64>) {
    for (reason, count) in from {
        *into.entry(*reason).or_default() += count;
    }
}
