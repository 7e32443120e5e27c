//! Tracks each prober's vote on a check. Also keeps the prober's newest runs of that check, for
//! operators to read.
//!
//! A vote changes after several consecutive runs are all good or all bad. A new prober abstains
//! until it has such a streak. A prober abstains again if it misses too many consecutive runs.

use std::ops::Range;

use probity_evaluator::{MISSED_RUNS_MAX, VoteRule};
use probity_proto::reason::Class;
use probity_proto::v1::*;

use super::assign::{self, SlotSpan};
use super::conversions::{load_outcome, load_streaks, store_verdict};
use super::zones::record;
use super::{failures, recency, results, series, verdict, witnesses};
use crate::state::State;
use crate::{number_key, pair_key, pair_prefix};

/// How many outcomes are kept per check and prober.
pub const RECENT_KEPT: u64 = 60;

/// Updates a prober's vote with `span`, a series of slots that share one outcome. If the vote
/// changes, the check's verdict can change too.
pub(crate) fn on_slots(state: &mut State, span: &SlotSpan<'_>, row: Option<&ReportRow>) {
    let a = span.assignment;
    // Most rows belong to open assignments. Rows of an ended assignment affect the vote only if the
    // prober has a new assignment for the same check.
    if a.until_us != 0 && !assigned(state, &a.check, &a.prober) {
        return witnesses::on_former_slots(state, span);
    }
    let schedule = assign::schedule(a);
    let (end_n, last_n) = (span.first_n + span.count, span.first_n + span.count - 1);
    let rule = verdict::rule(state, &a.check);
    let first_timely = schedule.first_at_or_after(state.now() - recency::late_us(state, a));
    let key = pair_key(&a.check, &a.prober);
    let is_late = witnesses::is_late(state, a, span.first_n);
    let is_stale = a.stale && state.assignments.get(&number_key(a.id)).is_some_and(|a| a.stale);
    if state.voters.get(&key).is_none() {
        state.voters.put(VoterRecord {
            check: a.check.clone(),
            prober: a.prober.clone(),
            ..VoterRecord::default()
        });
    }
    let Some(voter) = state.voters.get_mut(&key) else { return };
    // Rows of an ended assignment can arrive after the first rows of its successor. They are too
    // old for the vote.
    if span.last_us() < voter.last_at_us {
        return witnesses::on_former_slots(state, span);
    }
    series::keep(voter, span, row);
    keep_results(voter, span);
    if let Some(ended) = failures::note_end(voter, span, &rule) {
        state.current.ended_failures.push((a.check.clone(), ended));
    }
    match span.reason.class() {
        Class::Bad if voter.bad_streak == 0 => voter.failing_since_us = span.first_us(),
        Class::Good => voter.failing_since_us = 0,
        Class::Bad | Class::Missed => {}
    }
    let before = voter.voice();
    let (next, after) = count_streak(voter, span, &rule, span.last_us());
    if is_late && voter.missed_streak >= MISSED_RUNS_MAX {
        let absence = note_absence(voter, a, end_n);
        state.current.ended_failures.push((a.check.clone(), absence));
    }
    if next == before || last_n < first_timely || is_stale {
        if before == Verdict::Unknown || before == Verdict::Down && is_outvoted(state, &a.check) {
            // The time in which a new prober upholds the verdict may be over, or a zone's excuse.
            verdict::update(state, &a.check, state.now(), 0);
        }
        return;
    }
    voter.voice = next as i32;
    state.current.turned.insert(a.check.clone());
    // The run that changed the vote.
    let turned_n =
        (span.first_n + u64::from(after.saturating_sub(1))).clamp(first_timely.min(last_n), last_n);
    let seen_at_us = assign::ended_at(a, row, turned_n, (turned_n + 1).min(end_n));
    verdict::update(state, &a.check, seen_at_us, row.map_or(0, |r| r.clock_error_us));
}

/// Stores the outcomes of `span`, which the series already has the times of.
pub(super) fn keep_results(voter: &mut VoterRecord, span: &SlotSpan<'_>) {
    if let Some(dropped) = results::keep(voter, span) {
        series::take_over(voter, &dropped);
    }
    voter.last_reason = span.reason as i32;
    voter.last_at_us = span.last_us();
    if !span.is_extra() {
        voter.last_n = span.first_n + span.count - 1;
        keep_outcome(voter, span);
    }
}

/// Whether a check with several zones is not down.
fn is_outvoted(state: &State, check: &str) -> bool {
    state
        .checks
        .get(check)
        .is_some_and(|c| c.verdict() != Verdict::Down && record::all(c).len() > 1)
}

/// Keeps and returns the period of the missed runs that end before the slot `end_n`.
fn note_absence(voter: &mut VoterRecord, a: &AssignmentRecord, end_n: u64) -> Range<i64> {
    let schedule = assign::schedule(a);
    voter.absent_from_us = schedule.due(end_n.saturating_sub(voter.missed_streak.into()));
    voter.absent_until_us = schedule.due(end_n);
    voter.absent_from_us..voter.absent_until_us
}

/// Adds the outcomes in `span` to the voter's counts of consecutive good, bad and missed runs.
/// Returns the resulting vote, and a number of slots. If the vote changes, this number says where:
/// 2 means at the second slot of `span`.
fn count_streak(
    voter: &mut VoterRecord,
    span: &SlotSpan<'_>,
    rule: &VerdictRule,
    last_due: i64,
) -> (Verdict, u32) {
    let count = u32::try_from(span.count).unwrap_or(u32::MAX);
    let rule = VoteRule { down_after: rule.down_after, recover_after: rule.recover_after };
    let mut streaks = load_streaks(voter);
    let vote = streaks.add(rule, load_outcome(span.reason.class()), count);
    voter.good_streak = streaks.good;
    voter.bad_streak = streaks.bad;
    voter.missed_streak = streaks.missed;
    if span.reason.class() == Class::Bad {
        voter.last_bad_at_us = last_due;
    }
    vote.map_or((voter.voice(), 1), |(vote, position)| (store_verdict(vote), position))
}

/// The outcomes of a check since `since_us` that the votes of its working probers keep. Those of
/// one prober stand together, the newest first.
pub(crate) fn recent_spans<'a>(state: &'a State, check: &str, since_us: i64) -> Vec<SlotSpan<'a>> {
    let mut spans = Vec::new();
    for assignment in verdict::deciding(state, check) {
        let Some(voter) = state.voters.get(&pair_key(check, &assignment.prober)) else { continue };
        spans.extend(results::since(assignment, voter, since_us));
    }
    spans
}

/// Whether a prober runs a check now.
fn assigned(state: &State, check: &str, prober: &str) -> bool {
    assign::of_check(state, check).any(|a| a.until_us == 0 && a.prober == prober)
}

/// Withdraws a prober's votes on all its checks. Called when the cluster has lost contact with the
/// prober. New reports let the prober vote again.
pub(crate) fn abstain(state: &mut State, prober: &str) {
    let checks: Vec<String> = assign::of_prober(state, prober)
        .filter(|a| a.until_us == 0)
        .map(|a| a.check.clone())
        .collect();
    for check in checks {
        if let Some(voter) = state.voters.get_mut(&pair_key(&check, prober)) {
            voter.voice = Verdict::Unknown as i32;
            (voter.good_streak, voter.bad_streak, voter.failing_since_us) = (0, 0, 0);
        }
    }
}

/// Withdraws what a prober has seen fail while it was sick. Its zone alone could raise an alert.
pub(crate) fn forget_failure(state: &mut State, check: &str, prober: &str) {
    let Some(voter) = state.voters.get_mut(&pair_key(check, prober)) else { return };
    if voter.voice() == Verdict::Down {
        voter.set_voice(Verdict::Unknown);
    }
    voter.bad_streak = 0;
    voter.failing_since_us = 0;
}

/// Withdraws the votes on a check whose probers have no recent result. A sick prober keeps its
/// vote, which does not count, but shows when the prober recovers.
pub(crate) fn withdraw_stale(state: &mut State, check: &str) {
    let Some(record) = state.checks.get(check) else { return };
    let has_aged = |a: &&AssignmentRecord| {
        let from_us =
            if a.awaited_from_us == 0 { record.awaited_from_us } else { a.awaited_from_us };
        let is_old = recency::expiry_us(record, from_us.max(a.result_us)) <= recency::now(state);
        (is_old || has_only_missed(state, a))
            && state.probers.get(&a.prober).is_some_and(|prober| !prober.sick)
    };
    let voting = assign::of_check(state, check).filter(|a| a.until_us == 0 && !a.stale);
    let aged: Vec<_> =
        voting.filter(has_aged).map(|a| (a.id, pair_key(check, &a.prober))).collect();
    if aged.is_empty() {
        return;
    }
    for (id, key) in aged {
        assign::update(state, id, |a| a.stale = true);
        if let Some(voter) = state.voters.get_mut(&key) {
            voter.voice = Verdict::Unknown as i32;
        }
    }
    state.current.turned.insert(check.to_owned());
    verdict::update(state, check, state.now(), 0);
}

/// Whether a prober abstains without ever having run its assignment. If it got the usual time, each
/// move of the check would hold up the verdict of the working probers again.
fn has_only_missed(state: &State, a: &AssignmentRecord) -> bool {
    let voter = || state.voters.get(&pair_key(&a.check, &a.prober));
    a.good + a.bad == 0 && voter().is_some_and(|voter| voter.missed_streak >= MISSED_RUNS_MAX)
}

/// Drops the votes of probers that no longer run the check.
pub(crate) fn drop_unassigned(state: &mut State, check: &str) {
    let gone: Vec<_> = state
        .voters
        .prefix(&pair_prefix(check))
        .filter(|v| !assigned(state, check, &v.prober))
        .map(crate::Record::key)
        .collect();
    for key in gone {
        state.voters.remove(&key);
    }
}

/// Keeps the newest outcomes, for operators to read. If the prober later turns out to be sick,
/// these outcomes are also needed to recount its runs as missed.
fn keep_outcome(voter: &mut VoterRecord, span: &SlotSpan<'_>) {
    let count = u32::try_from(span.count).unwrap_or(u32::MAX);
    match voter.recent.last_mut() {
        Some(last) if last.reason == span.reason as i32 && last.slower_than == span.slower_than => {
            last.count = last.count.saturating_add(count)
        }
        _ => voter.recent.push(OutcomeRun {
            count,
            reason: span.reason as i32,
            slower_than: span.slower_than,
        }),
    }
    let mut surplus =
        voter.recent.iter().map(|r| u64::from(r.count)).sum::<u64>().saturating_sub(RECENT_KEPT);
    let mut whole = 0;
    for run in &mut voter.recent {
        if u64::from(run.count) > surplus {
            run.count -= surplus as u32;
            break;
        }
        surplus -= u64::from(run.count);
        whole += 1;
    }
    voter.recent.drain(..whole);
    // A healthy check needs only one entry.
    if voter.recent.len() == 1 {
        voter.recent.shrink_to_fit();
    }
}
