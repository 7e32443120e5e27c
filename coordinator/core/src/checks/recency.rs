//! Whether the results of a check are recent (rule R17). A result is a run that was reported in
//! time, and that is good or counts in a vote.
//!
//! Ages are measured in watch time, which stands still while the cluster can take no results. So a
//! full stop or a step of the clock makes no result old, and restarts never begin the wait again.

use probity_evaluator::alert::LATE_US;
use probity_proto::reason::Class;
use probity_proto::v1::*;

use crate::state::State;
use crate::state::slots::SlotSpan;
use crate::{number_key, pair_key};

/// A result is recent for three intervals, and for at least this long. A restart or an upgrade of a
/// prober takes less time.
pub(crate) const RECENT_MIN_US: i64 = 60 * 1_000_000;
/// A cluster with checks commits a command every 10 s, so a longer time without one is a gap.
const GAP_US: i64 = 15 * 1_000_000;
/// A gap counts as this much watch time, so that a cluster that hardly commits still gets on.
const GAP_COUNTS_US: i64 = 5 * 1_000_000;

/// The age beyond which an outcome of `a` is late. A long run still has a minute for its report.
pub(crate) fn late_us(state: &State, a: &AssignmentRecord) -> i64 {
    if state.push_checks.holds(&a.check) {
        return LATE_US;
    }
    LATE_US.max(RECENT_MIN_US.saturating_add_unsigned(a.timeout_us))
}

/// Takes the time since the command at `before` out of the watch time, if it is a gap.
pub(crate) fn note_gap(state: &mut State, before: i64) {
    let passed_us = state.now() - before;
    if passed_us > GAP_US && state.has_version() {
        state.meta_mut().watch.get_or_insert_default().unwatched_us += passed_us - GAP_COUNTS_US;
    }
}

/// The present watch time.
pub(crate) fn now(state: &State) -> i64 {
    state.now() - state.meta().watch.as_ref().map_or(0, |watch| watch.unwatched_us)
}

/// When a result of `check` from the watch time `at_us` stops being recent.
pub(crate) fn expiry_us(check: &CheckRecord, at_us: i64) -> i64 {
    let timeout_us = check.spec.as_ref().map_or(0, |spec| spec.timeout_us);
    // A new prober must have the time to vote "down".
    let runs = check.rule.map_or(0, |rule| u64::from(rule.down_after) + 1).max(3);
    let runs_us = check.interval_us.saturating_mul(runs).saturating_add(timeout_us);
    at_us.saturating_add_unsigned(runs_us.max(RECENT_MIN_US as u64))
}

/// Bad runs that never add up to a vote, as on a prober that keeps dying, would hide an outage.
fn is_result(state: &State, span: &SlotSpan<'_>) -> bool {
    let a = span.assignment;
    if span.reason.class() != Class::Bad {
        return span.reason.class() == Class::Good;
    }
    let voter = state.voters.get(&pair_key(&a.check, &a.prober));
    let streak = span.count + voter.map_or(0, |voter| u64::from(voter.bad_streak));
    let rule = state.checks.get(&a.check).and_then(|check| check.rule).unwrap_or_default();
    voter.is_some_and(|voter| voter.voice() != Verdict::Unknown)
        || a.until_us == 0 && streak >= rule.down_after.into()
}

/// Notes the newest run of `span`, if it is a result.
pub(crate) fn on_slots(state: &mut State, span: &SlotSpan<'_>) {
    let a = span.assignment;
    let age_us = state.now() - span.last_us();
    if age_us > late_us(state, a) || !is_result(state, span) {
        return;
    }
    let now = now(state);
    let result_us = now - age_us;
    if a.until_us != 0 {
        return keep_result(state, &a.check, result_us);
    }
    let stays_stale =
        a.stale && state.checks.get(&a.check).is_none_or(|c| expiry_us(c, result_us) <= now);
    if let Some(stored) = state.assignments.get_mut(&number_key(a.id)) {
        stored.result_us = stored.result_us.max(result_us);
        stored.stale = stays_stale;
    }
}

/// Keeps the newest result of an assignment that has ended. So a check that keeps moving between
/// probers still grows old.
pub(crate) fn keep_result(state: &mut State, check: &str, result_us: i64) {
    if state.checks.get(check).is_some_and(|c| (1..result_us).contains(&c.awaited_from_us))
        && let Some(check) = state.checks.get_mut(check)
    {
        check.awaited_from_us = result_us;
    }
}
