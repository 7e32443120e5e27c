//! Reads the results that a vote keeps.
//!
//! Planned runs are kept by their slots, because accounts and budgets refer to these. Extra runs
//! are kept beside them with their times. Alerts read both as one series.

use std::cmp::Reverse;

use probity_proto::reason::Class;
use probity_proto::slots;
use probity_proto::times::MINUTE_US;
use probity_proto::v1::*;

use super::assign::{self, SlotSpan};
use super::pace;
use crate::pair_prefix;
use crate::state::State;

/// How many extra runs a vote keeps.
pub(crate) const EXTRA_KEPT: usize = 60;
/// A good planned run drops the extra runs, unless a run has failed within this time.
const EXTRA_KEPT_US: i64 = 10 * MINUTE_US;

/// Keeps `span` if it is an extra run. Call this before the vote counts it. Returns the extra runs
/// that `span` has made obsolete.
pub(super) fn keep(voter: &mut VoterRecord, span: &SlotSpan<'_>) -> Option<Vec<ExtraResult>> {
    let at_us = span.last_us();
    if span.is_extra() {
        let planned_at_us = planned_at_us(voter);
        let kept = voter.extra_results.get_or_insert_default();
        kept.planned_at_us = planned_at_us;
        let reason = span.reason as i32;
        kept.runs.push(ExtraResult { at_us, reason, slower_than: span.slower_than });
        kept.runs.drain(..kept.runs.len().saturating_sub(EXTRA_KEPT));
    } else if span.reason == Reason::Good
        && voter.bad_streak == 0
        && at_us - voter.last_bad_at_us > EXTRA_KEPT_US
    {
        return voter.extra_results.take().map(|kept| kept.runs);
    } else if let Some(kept) = &mut voter.extra_results {
        kept.planned_at_us = at_us;
    }
    None
}

/// The kept extra runs, oldest first.
pub(crate) fn extra_runs(voter: &VoterRecord) -> &[ExtraResult] {
    voter.extra_results.as_ref().map_or(&[], |kept| &kept.runs)
}

/// When the newest planned run was due.
pub(crate) fn planned_at_us(voter: &VoterRecord) -> i64 {
    voter.extra_results.as_ref().map_or(voter.last_at_us, |kept| kept.planned_at_us)
}

/// The time between a prober's runs while its check fails.
pub(crate) fn round_us(a: &AssignmentRecord, voter: &VoterRecord) -> u64 {
    if voter.extra_results.is_some() { assign::pace_us(a) } else { a.interval_us.max(1) }
}

/// Like [`round_us`], for the quickest prober of a check.
pub(crate) fn check_round_us(state: &State, check: &CheckRecord) -> u64 {
    let mut voters = state.voters.prefix(&pair_prefix(&check.check));
    match pace::of_check(check) {
        Some(pace_us) if voters.any(|voter| voter.extra_results.is_some()) => pace_us,
        Some(_) | None => check.interval_us.max(1),
    }
}

/// The first of a prober's present bad runs within its assignment.
pub(crate) fn first_bad_us(a: &AssignmentRecord, voter: &VoterRecord) -> i64 {
    if voter.extra_results.is_some() {
        return if voter.bad_streak == 0 { voter.last_bad_at_us } else { voter.failing_since_us };
    }
    let first_n = (voter.last_n + 1).saturating_sub(u64::from(voter.bad_streak));
    assign::schedule(a).due(first_n.max(a.first_n))
}

/// The reason of a prober's newest bad run, if that is still kept.
pub(crate) fn newest_failure(voter: &VoterRecord) -> Option<Reason> {
    let extra = extra_runs(voter).iter().rfind(|run| run.at_us == voter.last_bad_at_us);
    let mut planned = voter.recent.iter().map(OutcomeRun::reason);
    extra.map(ExtraResult::reason).or_else(|| planned.rfind(|reason| reason.class() == Class::Bad))
}

/// A prober's planned runs since `since_us`, newest first.
pub(crate) fn planned_since<'a>(
    assignment: &'a AssignmentRecord,
    voter: &VoterRecord,
    since_us: i64,
) -> Vec<SlotSpan<'a>> {
    let mut spans = Vec::new();
    let schedule = assign::schedule(assignment);
    if schedule.due(voter.last_n) != planned_at_us(voter) {
        // The newest outcome belongs to an earlier assignment.
        return spans;
    }
    let oldest_n = schedule.first_at_or_after(since_us).max(assignment.first_n);
    let mut end_n = voter.last_n + 1;
    for run in voter.recent.iter().rev() {
        let first_n = end_n.saturating_sub(run.count.into()).max(oldest_n);
        if first_n >= end_n {
            break;
        }
        let OutcomeRun { slower_than, .. } = *run;
        let count = end_n - first_n;
        spans.push(SlotSpan { assignment, first_n, count, reason: run.reason(), slower_than });
        end_n = first_n;
    }
    spans
}

/// A prober's planned and extra runs since `since_us`, newest first.
pub(crate) fn since<'a>(
    assignment: &'a AssignmentRecord,
    voter: &VoterRecord,
    since_us: i64,
) -> Vec<SlotSpan<'a>> {
    let planned = planned_since(assignment, voter, since_us);
    if voter.extra_results.is_none() {
        return planned;
    }
    let mut spans = Vec::new();
    for span in planned {
        let slots = span.first_n..span.first_n + span.count;
        spans.extend(slots.map(|first_n| SlotSpan { first_n, count: 1, ..span }));
    }
    for run in extra_runs(voter).iter().filter(|run| run.at_us >= since_us) {
        spans.push(SlotSpan {
            assignment,
            first_n: slots::extra_n(run.at_us),
            count: 1,
            reason: run.reason(),
            slower_than: run.slower_than,
        });
    }
    spans.sort_by_key(|span| Reverse(span.first_us()));
    spans
}
