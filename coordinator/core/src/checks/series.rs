//! Keeps the evaluator's series of runs in each vote.
//!
//! A vote of the last release has no series, so its outcomes stand in, without durations.

use probity_evaluator::Outcome;
use probity_evaluator::series::{self, Origin, RUNS_MAX, Run};
use probity_proto::v1::*;

use super::assign::{self, SlotSpan};
use super::conversions::load_outcome;
use super::{looks, results};
use crate::state::durations;

/// Adds the runs of `span`. Call this before the vote counts them.
pub(super) fn keep(voter: &mut VoterRecord, span: &SlotSpan<'_>, row: Option<&ReportRow>) {
    if voter.series.is_empty() {
        for run in from_outcomes(span.assignment, voter) {
            series::push(&mut voter.series, run);
        }
    }
    for run in runs_of(*span, row) {
        series::push(&mut voter.series, run);
    }
}

/// A prober's latest runs, oldest first. The repeats of a second look follow their run.
pub(super) fn read(a: &AssignmentRecord, voter: &VoterRecord) -> Vec<Run> {
    let mut runs: Vec<Run> = series::runs(&voter.series).collect();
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
