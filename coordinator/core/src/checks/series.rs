//! Keeps the times and durations of a prober's latest runs, and reads them with their outcomes.
//!
//! A vote stores each outcome once. Decisions need the reason and the slot of a run, so
//! `results.rs` has the outcomes, as counts that a healthy check updates in place. The series has
//! the same runs in the same order, and lists them all as good. It takes over the outcome of an
//! extra run only when `results.rs` drops that run, which decisions may then no longer see.
//!
//! A vote of release 0.5.0 has no series, so its outcomes stand in, without durations.

use probity_evaluator::Outcome;
use probity_evaluator::series::{self, Origin, RUNS_MAX, Run};
use probity_proto::v1::*;

use super::assign::{self, SlotSpan};
use super::conversions::load_outcome;
use super::{looks, results};
use crate::state::durations;

/// Adds the runs of `span`, without their outcomes. Call this before the vote counts them.
pub(super) fn keep(voter: &mut VoterRecord, span: &SlotSpan<'_>, row: Option<&ReportRow>) {
    for run in find_new(voter, span, row) {
        series::push(&mut voter.series, Run { outcome: Outcome::Good, ..run });
    }
}

/// The runs that a series lacks once `span` is counted, oldest first.
fn find_new<'a>(
    voter: &VoterRecord,
    span: &SlotSpan<'a>,
    row: Option<&'a ReportRow>,
) -> impl Iterator<Item = Run> + use<'a> {
    let is_first = voter.series.is_empty();
    let earlier = if is_first { from_outcomes(span.assignment, voter) } else { Vec::new() };
    earlier.into_iter().chain(runs_of(*span, row))
}

/// Stores the outcomes of the extra runs that the vote has dropped.
pub(super) fn take_over(voter: &mut VoterRecord, dropped: &[ExtraResult]) {
    let stored = || series::runs(&voter.series);
    let runs = Vec::from_iter(stored().map(|run| with_extra_outcome(run, dropped)));
    if stored().eq(runs.iter().copied()) {
        return;
    }
    voter.series.clear();
    for run in runs.into_iter().rev() {
        series::push(&mut voter.series, run);
    }
}

fn with_extra_outcome(run: Run, results: &[ExtraResult]) -> Run {
    match results.iter().rfind(|result| result.at_us == run.at_us) {
        Some(result) if run.origin == Origin::Extra => {
            Run { outcome: load_outcome(result.reason().class()), ..run }
        }
        Some(_) | None => run,
    }
}

/// A prober's latest runs, oldest first. The repeats of a second look follow their run.
pub(super) fn read(a: &AssignmentRecord, voter: &VoterRecord) -> Vec<Run> {
    let mut planned = voter.recent.iter().rev().flat_map(|outcomes| {
        std::iter::repeat_n(load_outcome(outcomes.reason().class()), outcomes.count as usize)
    });
    let with_outcome = |run: Run| match run.origin {
        Origin::Scheduled => Run { outcome: planned.next().unwrap_or(run.outcome), ..run },
        Origin::Extra | Origin::Repeats => with_extra_outcome(run, results::extra_runs(voter)),
    };
    let mut runs: Vec<Run> = series::runs(&voter.series).map(with_outcome).collect();
    runs.reverse();
    if runs.is_empty() {
        runs = from_outcomes(a, voter);
    }
    for (at_us, repeats) in looks::repeats(a, voter).filter(|(_, r)| r.fails() || r.works()) {
        let Some(position) = runs.iter().position(|run| run.at_us == at_us) else { continue };
        let outcome = if repeats.fails() { Outcome::Bad } else { Outcome::Good };
        runs.insert(
            position + 1,
            Run { at_us, outcome, duration_us: None, origin: Origin::Repeats },
        );
    }
    runs
}

fn from_outcomes(a: &AssignmentRecord, voter: &VoterRecord) -> Vec<Run> {
    let spans = results::since(a, voter, 0).into_iter().rev();
    let mut runs: Vec<Run> = spans.flat_map(|span| runs_of(span, None)).collect();
    runs.drain(..runs.len().saturating_sub(RUNS_MAX));
    runs
}

/// The latest runs of `span` that fit into a series, oldest first.
fn runs_of(span: SlotSpan<'_>, row: Option<&ReportRow>) -> impl Iterator<Item = Run> {
    let schedule = assign::schedule(span.assignment);
    let outcome = load_outcome(span.reason.class());
    let origin = if span.is_extra() { Origin::Extra } else { Origin::Scheduled };
    let end_n = span.first_n + span.count;
    (end_n - span.count.min(RUNS_MAX as u64)..end_n).map(move |n| {
        let duration_us = row.and_then(|row| duration_us(row, n, span.reason));
        Run { at_us: schedule.time_of(n), outcome, duration_us, origin }
    })
}

/// The duration of the run `n`. A row has the details of only a few runs, so the others get the
/// median of its good runs, or the duration of a run that failed for the same reason.
fn duration_us(row: &ReportRow, n: u64, reason: Reason) -> Option<u64> {
    let own = row.details.iter().find(|run| run.n == n).map(|run| run.duration_us);
    let similar = || Some(row.details.iter().rfind(|run| run.reason() == reason)?.duration_us);
    let found = match load_outcome(reason.class()) {
        Outcome::Good => own.or_else(|| median_us(row.latency.as_ref()?)),
        Outcome::Bad => own.or_else(similar),
        Outcome::Missed => None,
    };
    // A job that does not report its start has the duration 0.
    found.filter(|us| *us != 0)
}

fn median_us(sketch: &LatencySketch) -> Option<u64> {
    let bins = sketch.index.iter().zip(&sketch.count).take(durations::CODE_MAX as usize);
    let mut left = bins.clone().map(|(_, count)| *count).fold(0, u64::saturating_add) / 2;
    for (code, count) in bins {
        if left < *count {
            return durations::duration_us(i64::from(*code));
        }
        left -= count;
    }
    None
}

#[cfg(test)]
mod tests {
    use probity_proto::slots;

    use super::*;
    use crate::checks::votes;

    const INTERVAL_US: i64 = 30_000_000;

    type Writer = fn(&mut VoterRecord, &SlotSpan<'_>, Option<&ReportRow>);

    /// Writes a series as releases up to 0.6.0 have stored it.
    fn keep_with_outcomes(voter: &mut VoterRecord, span: &SlotSpan<'_>, row: Option<&ReportRow>) {
        for run in find_new(voter, span, row) {
            series::push(&mut voter.series, run);
        }
    }

    /// The vote after each run. `.` and `x` are planned runs, and `,` and `y` are extra ones.
    fn replay(a: &AssignmentRecord, marks: &str, write: Writer) -> Vec<VoterRecord> {
        let mut voter = VoterRecord::default();
        let mut votes = Vec::new();
        for mark in marks.chars() {
            let reason = if "xy".contains(mark) { Reason::ConnectRefused } else { Reason::Good };
            let is_planned = ".x".contains(mark);
            let first_n = if is_planned {
                voter.last_n + 1
            } else {
                slots::extra_n(voter.last_at_us + 1_000_000)
            };
            let span = SlotSpan { assignment: a, first_n, count: 1, reason, slower_than: 0 };
            write(&mut voter, &span, None);
            votes::keep_results(&mut voter, &span);
            if reason != Reason::Good {
                voter.last_bad_at_us = span.last_us();
            }
            votes.push(voter.clone());
        }
        votes
    }

    fn assignment() -> AssignmentRecord {
        AssignmentRecord { interval_us: INTERVAL_US as u64, ..AssignmentRecord::default() }
    }

    #[test]
    fn runs_are_read_as_if_the_series_had_their_outcomes() {
        let a = assignment();
        let marks = format!("..x.xyy,yx,{}xyx{}", ".".repeat(30), ".".repeat(70));

        let once = replay(&a, &marks, keep);
        let twice = replay(&a, &marks, keep_with_outcomes);

        for (once, twice) in once.iter().zip(&twice) {
            let mut expected = Vec::from_iter(series::runs(&twice.series));
            expected.reverse();
            assert_eq!(read(&a, once), expected);
            assert_eq!(read(&a, twice), expected);
        }
    }

    #[test]
    fn series_has_no_outcome_that_the_results_have() {
        let votes = replay(&assignment(), "..xyyx.", keep);

        let series = &votes.last().expect("a vote").series;
        assert!(series::runs(series).all(|run| run.outcome == Outcome::Good), "{series:?}");
    }
}
