//! Finds out afterwards when a check was down, from the streaks of bad runs of its probers.
//!
//! A verdict needs a quorum of votes at one moment. After a time without coordinators, each prober
//! reports a whole outage at once, so that moment never comes. Each vote therefore keeps its newest
//! streaks, and this module compares them by the times of their runs. `witnesses.rs` knows which
//! probers count for those times.

use std::ops::Range;

use probity_proto::reason::Class;
use probity_proto::v1::*;

use super::assign::{self, SlotSpan};
use super::witnesses::{self, History};
use super::zones::evaluation::{Evaluation, Pattern};
use super::{results, verdict};
use crate::pair_key;
use crate::state::State;

/// How many ended streaks a vote keeps.
const STREAKS_KEPT: usize = 8;

/// A period in which a quorum of probers found a check down.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Failure {
    /// When the quorum had each seen a bad run. `downFor` counts from here.
    pub(crate) since_us: i64,
    /// When fewer probers than the quorum were left failing.
    pub(crate) until_us: i64,
    pub(crate) runs: BadRuns,
}

/// The present streak of a prober, if it is long enough for a vote.
fn streak(voter: &VoterRecord, a: &AssignmentRecord, rule: &VerdictRule) -> Option<BadRuns> {
    (voter.bad_streak >= rule.down_after && voter.failing_since_us != 0).then(|| BadRuns {
        first_us: voter.failing_since_us,
        last_us: voter.last_bad_at_us,
        bad: voter.bad_streak.into(),
        interval_us: spacing_us(voter, a),
        ..BadRuns::default()
    })
}

/// The mean time between the runs of a prober's present streak.
fn spacing_us(voter: &VoterRecord, a: &AssignmentRecord) -> u64 {
    if results::extra_runs(voter).last().is_none_or(|run| run.at_us < voter.failing_since_us) {
        return a.interval_us;
    }
    let length_us = voter.last_bad_at_us.abs_diff(voter.failing_since_us);
    length_us.checked_div(u64::from(voter.bad_streak) - 1).unwrap_or(assign::pace_us(a))
}

/// Keeps and returns the streak that `span` ends. Call this before the vote counts `span`.
pub(super) fn note_end(
    voter: &mut VoterRecord,
    span: &SlotSpan<'_>,
    rule: &VerdictRule,
) -> Option<Range<i64>> {
    let a = span.assignment;
    if span.reason.class() != Class::Good || a.prober == assign::JOB {
        return None;
    }
    let first_good_us = span.first_us();
    // No prober has older runs left to report.
    voter.failures.retain(|streak| first_good_us - streak.last_us < assign::SPOOL_AGE_US);
    let ended = BadRuns { first_good_us, ..streak(voter, a, rule)? };
    voter.failures.drain(..voter.failures.len().saturating_sub(STREAKS_KEPT - 1));
    voter.failures.reserve_exact(1);
    voter.failures.push(ended);
    Some(ended.first_us..first_good_us)
}

/// The streaks of a check that are long enough for a vote, each with its prober.
fn streaks_of<'a>(state: &'a State, check: &str, rule: &VerdictRule) -> Vec<(&'a str, BadRuns)> {
    let mut all: Vec<(&str, BadRuns)> = Vec::new();
    for a in assign::of_check(state, check).filter(|a| a.until_us == 0) {
        if let Some(voter) = state.voters.get(&pair_key(check, &a.prober)) {
            let own = voter.failures.iter().copied().chain(streak(voter, a, rule));
            all.extend(own.map(|runs| (a.prober.as_str(), runs)));
        }
    }
    let former = witnesses::streaks(state, check).iter();
    all.extend(former.filter_map(|streak| Some((streak.prober.as_str(), streak.runs?))));
    all.retain(|(name, runs)| {
        state.probers.get(name).is_some_and(|p| !p.sick && runs.first_us >= p.sick_until_us)
    });
    all
}

/// Returns the failures of a check that overlap the time `during`, oldest first. A check is down
/// while a quorum of probers fails, or all that could see it.
pub(crate) fn find(state: &State, check: &str, during: &Range<i64>) -> Vec<Failure> {
    let rule = verdict::rule(state, check);
    let named = streaks_of(state, check, &rule);
    let streaks: Vec<BadRuns> = named.iter().map(|(_, runs)| *runs).collect();
    let Some(first) = streaks.first() else { return Vec::new() };
    let history = History::of(state, check);
    let evaluation = Evaluation::of(state, check);
    // A failure goes on until the probers that return have had the time to vote.
    let delay_us = first.interval_us.saturating_mul(u64::from(rule.down_after) + 1);
    let delay_us = delay_us.min(assign::SPOOL_AGE_US as u64) as i64;
    // When a streak is a vote for "down". Missed runs within a streak do not make it longer.
    let vote = |s: &BadRuns| {
        let run_us = |n: u64| s.first_us.saturating_add_unsigned(n.saturating_mul(s.interval_us));
        run_us(u64::from(rule.down_after) - 1)..run_us(s.bad)
    };
    let mut edges: Vec<i64> = streaks.iter().map(vote).flat_map(|v| [v.start, v.end]).collect();
    edges.extend(history.periods().flat_map(|period| [period.start, period.end + delay_us]));
    edges.sort_unstable();
    let (mut found, mut since) = (Vec::new(), None);
    for at_us in edges {
        let down = named.iter().filter(|(_, streak)| vote(streak).contains(&at_us));
        let starts: Vec<_> = down.map(|(prober, streak)| (*prober, streak.first_us)).collect();
        let failing: Vec<&str> = starts.iter().map(|(prober, _)| *prober).collect();
        let mut start_us = evaluation.reached_us(Pattern::Lasting, &starts);
        if history.all_fail(&failing, at_us, if since.is_some() { delay_us } else { 0 }) {
            start_us = start_us.or(starts.iter().map(|(_, first_us)| *first_us).max());
        }
        if let Some(start_us) = start_us {
            since.get_or_insert(start_us);
        } else if let Some(since_us) = since.take() {
            found.extend(failure(&streaks, since_us, at_us));
        }
    }
    found.retain(|failure| failure.since_us < during.end && during.start < failure.until_us);
    found
}

/// Sums up the streaks of a failure. A prober that failed much longer than the quorum has a problem
/// of its own, and is left out. Returns `None` if no prober has seen the end.
fn failure(streaks: &[BadRuns], since_us: i64, until_us: i64) -> Option<Failure> {
    let overlapping = || streaks.iter().filter(|s| s.first_us < until_us && s.last_us >= since_us);
    let began_with_it = |s: &&BadRuns| s.first_us > since_us - s.interval_us as i64;
    let ended = || overlapping().filter(|s| s.first_good_us != 0 && s.last_us < until_us);
    let last = ended().max_by_key(|streak| streak.last_us)?;
    let good_us = ended().map(|s| s.first_good_us).filter(|at| *at > last.last_us).min()?;
    let runs = BadRuns {
        first_us: overlapping().filter(began_with_it).map(|streak| streak.first_us).min()?,
        bad: ended().filter(began_with_it).map(|streak| streak.bad).sum(),
        good_after: 1,
        first_good_us: good_us,
        newest_good_us: good_us,
        ..*last
    };
    Some(Failure { since_us, until_us, runs })
}
