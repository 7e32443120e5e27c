//! Decides whether the runs bear out a pending `downFor` alert (rule R15).
//!
//! The evaluator decides for each prober. This file supplies its input, and handles the reports
//! that arrive late, one prober after the other.

use std::collections::BTreeMap;
use std::ops::Range;

use probity_evaluator::alert::{DownFor, Failure, NEXT_RUN_US, Pending};
use probity_proto::reason::Class;
use probity_proto::v1::*;

use crate::checks::zones::evaluation::{Evaluation, Pattern};
use crate::checks::{job_schedule, looks, pace, prober_state, verdict};
use crate::pair_key;
use crate::state::State;

/// How long after the first bad run a `downFor` alert fires, if all further runs fail.
pub(super) fn shown_after_us(spec: &ProbeSpec, round_us: u64, for_us: u64) -> u64 {
    let run_us = for_us.next_multiple_of(round_us.max(1));
    let is_job = probity_proto::lower::push(spec.kind.as_ref()).is_some();
    let waits = run_us - for_us <= NEXT_RUN_US as u64;
    if waits && !is_job { run_us } else { for_us }
}

/// Whether a quorum of the probers that vote "down" has seen the failure last until `until_us`.
/// New probers uphold a verdict without a vote, so at least one vote is needed.
///
/// A backlog arrives in parts, and the next one may have the recovery. So runs that are not a
/// prober's newest count only once the alert has been pending for a moment, since `pending_us`.
pub(super) fn is_confirmed(
    state: &State,
    check: &str,
    for_us: u64,
    until_us: i64,
    pending_us: i64,
) -> bool {
    let down: Vec<_> = verdict::probers_down(state, check).collect();
    if let Some(job) = state.push_checks.get(check) {
        // The newest run of a job holds until the next one, unless a report may have been lost.
        let deaf_until_us = state.meta().listening.unwrap_or_default().deaf_until_us;
        let has_failed_since = down.iter().any(|(_, voter)| voter.last_bad_at_us >= deaf_until_us);
        return has_failed_since
            || !down.is_empty() && deaf_until_us <= job_schedule::listened_from_us(job);
    }
    let confirms = |a: &AssignmentRecord| confirms(state, a, for_us, until_us, pending_us);
    !down.is_empty() && down.iter().all(|(a, _)| confirms(a))
        || Evaluation::of(state, check).agrees(Pattern::Down, confirms)
}

/// Like [`is_confirmed`], for one prober.
pub(super) fn confirms(
    state: &State,
    a: &AssignmentRecord,
    for_us: u64,
    until_us: i64,
    pending_us: i64,
) -> bool {
    let Some(voter) = state.voters.get(&pair_key(&a.check, &a.prober)) else { return false };
    if verdict::effective_vote(state, &a.check, &a.prober) != Verdict::Down {
        return false;
    }
    let next_us = if a.extra_plan.is_some() {
        pace::expected_us(a, voter.last_bad_at_us, state.now())
    } else {
        voter.last_bad_at_us.saturating_add_unsigned(a.interval_us)
    };
    let mut repeats =
        looks::repeats(a, voter).filter(|(at_us, _)| *at_us >= voter.failing_since_us);
    let failure = Failure {
        runs: prober_state::of(voter).runs_in_failure(),
        first_us: Some(voter.failing_since_us).filter(|at_us| *at_us != 0),
        latest_us: voter.last_bad_at_us,
        duration_us: voter.last_duration_us,
        next_us,
        has_blip: repeats.any(|(_, repeats)| repeats.works()),
        awaits_repeats: looks::awaited_until_us(state, voter).is_some(),
    };
    let condition = DownFor { for_us, down_after: verdict::rule(state, &a.check).down_after };
    Pending { condition, since_us: pending_us, due_us: until_us }
        .is_confirmed_by(&failure, state.now())
}

/// Whether a check is up only by votes from before the failure that began at `since_us`, while
/// another prober still sees that failure. Probers with a backlog catch up one after the other.
pub(super) fn is_up_by_old_votes(state: &State, check: &str, since_us: i64) -> bool {
    let deciding = verdict::deciding(state, check);
    let voters = deciding.filter_map(|a| state.voters.get(&pair_key(check, &a.prober)));
    let mut up = voters.filter(|voter| prober_state::of(voter).is_up());
    verdict::probers_down(state, check).any(|(_, voter)| prober_state::of(voter).is_failing())
        && up.all(|voter| voter.last_at_us < since_us || prober_state::of(voter).is_failing())
}

/// Returns when the check last began to fail again after a recovery, by the times of its runs.
///
/// Probers that report late do so one after the other. Their votes are then never "up" at the same
/// moment, and the verdict misses the recovery.
pub(super) fn recurred_at_us(state: &State, check: &str) -> Option<i64> {
    let rule = verdict::rule(state, check);
    let evaluation = Evaluation::of(state, check);
    let of_prober = |a: &&AssignmentRecord| {
        // A prober with extra runs reports in time.
        let voter = evaluation.voter(a).filter(|voter| voter.extra_results.is_none())?;
        let mut recovery = newest_recovery(voter, a.interval_us as i64, rule.recover_after)?;
        recovery.end =
            first_bad_us(voter, a.interval_us as i64, recovery.end).unwrap_or(recovery.end);
        Some((a.id, recovery))
    };
    let witnesses = evaluation.voters.iter().filter(|a| verdict::is_trusted(state, &a.prober));
    let recoveries: BTreeMap<_, _> = witnesses.filter_map(of_prober).collect();
    let lacked_quorum = |at_us: &i64| {
        !evaluation.agrees(Pattern::Down, |a| {
            recoveries.get(&a.id).is_none_or(|up| !up.contains(&(at_us - 1)))
        })
    };
    let end_us = recoveries.values().map(|up| up.end).filter(lacked_quorum).max()?;
    // A recovery also ends where its prober fell silent.
    let recovered = evaluation.voters.iter().filter(|a| recoveries.contains_key(&a.id));
    let starts =
        recovered.filter_map(|a| first_bad_us(evaluation.voter(a)?, a.interval_us as i64, end_us));
    starts.min().or(Some(end_us))
}

/// Returns the time of a prober's first bad run since `from_us`.
fn first_bad_us(voter: &VoterRecord, interval_us: i64, from_us: i64) -> Option<i64> {
    let mut start_us = voter.last_at_us.saturating_add(interval_us);
    let mut first_us = None;
    for run in voter.recent.iter().rev() {
        start_us -= i64::from(run.count) * interval_us;
        if start_us >= from_us && run.reason().class() == Class::Bad {
            first_us = Some(start_us);
        }
    }
    first_us
}

/// Returns the newest time in which a prober had enough good runs for the vote "up". It ends with
/// the next run that is not good.
fn newest_recovery(voter: &VoterRecord, interval_us: i64, needed: u32) -> Option<Range<i64>> {
    let is_good = |run: &OutcomeRun| run.reason().class() == Class::Good;
    let mut end_us = voter.last_at_us.saturating_add(interval_us);
    for streak in voter.recent.chunk_by(|a, b| is_good(a) == is_good(b)).rev() {
        let runs: i64 = streak.iter().map(|run| i64::from(run.count)).sum();
        if streak.iter().all(is_good) && runs >= needed.into() {
            return Some(end_us - (runs + 1 - i64::from(needed)) * interval_us..end_us);
        }
        end_us -= runs * interval_us;
    }
    None
}
