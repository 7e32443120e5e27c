//! Finds the probers and zones whose failures recur, by the rule in the evaluator's `recurrence`.
//!
//! This is a part of `downFor`, and not an alert of its own, so that it also guards stored probes.

use probity_evaluator::alert::DownFor;
use probity_evaluator::recurrence::{self, Run, WINDOW_RUNS};
use probity_proto::reason::Class;
use probity_proto::times::MINUTE_US;
use probity_proto::v1::*;

use crate::checks::assign::{self, SlotSpan};
use crate::checks::zones::evaluation::{Evaluation, Pattern};
use crate::checks::{self, looks, results, verdict};
use crate::slo::bad_runs;
use crate::state::State;
use crate::table::{pair_key, pair_prefix};

/// The alert describes the runs of this time, and ends when none of them is bad. Otherwise it would
/// outlast the repair of an hourly check by most of a day.
const WINDOW_MAX_US: i64 = 10 * MINUTE_US;

/// Whether the run that a look is under way for counts already.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Awaited {
    /// It keeps an alert that fires.
    Counts,
    /// It does not fire one.
    Waits,
}

/// The bad runs of a check, if enough of its probers see its failures keep returning. One lossy
/// line must not fire the alert, but a zone whose outage has fired it can keep it.
pub(crate) fn failures(
    state: &State,
    check: &str,
    for_us: u64,
    awaited: Awaited,
) -> Option<BadRuns> {
    let Seen { mut spans, witnesses } = look_back(state, check, for_us, awaited)?;
    let evaluation = Evaluation::of(state, check);
    let pattern = match awaited {
        Awaited::Counts => Pattern::Lasting,
        Awaited::Waits => Pattern::Scattered,
    };
    if !evaluation.agrees(pattern, |a| witnesses.contains(&a.id)) {
        return None;
    }
    spans.retain(|span| !evaluation.has_zones() || witnesses.contains(&span.assignment.id));
    sum(spans)
}

/// Like [`failures`], for a single zone. To fire, it must fail now, and another zone must have had
/// no bad run meanwhile.
pub(super) fn in_some_zone(
    state: &State,
    evaluation: &Evaluation<'_>,
    check: &str,
    for_us: u64,
    awaited: Awaited,
) -> Option<BadRuns> {
    let Seen { mut spans, witnesses } = look_back(state, check, for_us, awaited)?;
    let mut counted_zones = evaluation
        .counted_zones
        .iter()
        .filter(|counted| counted.agrees(|a| witnesses.contains(&a.id)));
    let counted =
        counted_zones.find(|counted| evaluation.has_zones() && !evaluation.is_excused(counted))?;
    spans.retain(|span| counted.voters.iter().any(|a| a.id == span.assignment.id));
    let runs = sum(spans)?;
    let has_failed = |a: &AssignmentRecord| {
        evaluation.voter(a).is_some_and(|v| v.last_bad_at_us >= runs.first_us)
    };
    let is_news = runs.good_after == 0
        && evaluation.working_after(runs.first_us).any(|other| !other.agrees(has_failed));
    (is_news || awaited == Awaited::Counts).then_some(runs)
}

/// The results in the window, and the assignments in which the failures keep returning.
struct Seen<'a> {
    spans: Vec<SlotSpan<'a>>,
    witnesses: Vec<u64>,
}

fn look_back<'a>(state: &'a State, check: &str, for_us: u64, awaited: Awaited) -> Option<Seen<'a>> {
    let record = state.checks.get(check).filter(|c| checks::push_spec(c).is_none())?;
    let condition = DownFor { for_us, down_after: verdict::rule(state, check).down_after };
    let window_us = (record.interval_us as i64).saturating_mul(WINDOW_RUNS as i64);
    // Missing results must not end the alert, so the window ends with the newest result.
    let voters = state.voters.prefix(&pair_prefix(check));
    let newest_us = voters.map(|voter| voter.last_at_us).max()?;
    let recent_us = newest_us - window_us.min(WINDOW_MAX_US) + 1;
    let since_us = newest_us - window_us + 1;
    let returns = |own: &[SlotSpan<'_>], round_us| {
        recurs(state, own, condition.runs_needed(round_us), awaited)
    };
    let interval_us = record.interval_us.max(1);
    let mut seen = Seen { spans: Vec::new(), witnesses: Vec::new() };
    for a in verdict::deciding(state, check) {
        let Some(voter) = state.voters.get(&pair_key(check, &a.prober)) else { continue };
        if let Some(failed) = only_planned_fail(a, voter, condition.runs_needed(interval_us) + 1) {
            seen.witnesses.push(a.id);
            seen.spans.extend(failed);
            continue;
        }
        let results_since = |since_us| {
            let mut spans = results::since(a, voter, since_us);
            spans.retain(|span| span.reason.class() != Class::Missed);
            spans
        };
        let recent = results_since(recent_us);
        let mut all = results_since(since_us);
        let planned = Vec::from_iter(all.iter().copied().filter(|span| !span.is_extra()));
        // With extra runs, each span has one run.
        all.truncate(WINDOW_RUNS.max(recent.len()));
        if returns(&planned, interval_us)
            || all.iter().any(|span| span.is_extra()) && returns(&all, results::round_us(a, voter))
        {
            seen.witnesses.push(a.id);
        }
        seen.spans.extend(recent);
    }
    Some(seen).filter(|seen| !seen.witnesses.is_empty())
}

/// A prober's newest `runs` planned runs, if all are bad and the extra runs between them are good.
/// A target that fails after each idle time does that, and extra runs must not hide it.
fn only_planned_fail<'a>(
    a: &'a AssignmentRecord,
    voter: &VoterRecord,
    runs: u64,
) -> Option<Vec<SlotSpan<'a>>> {
    let length_us = a.interval_us.saturating_mul(runs - 1);
    let since_us = results::planned_at_us(voter).saturating_sub_unsigned(length_us);
    let mut extra = results::extra_runs(voter).iter().filter(|run| run.at_us > since_us).peekable();
    if extra.peek().is_none() || extra.any(|run| run.reason() != Reason::Good) {
        return None;
    }
    let mut planned = results::planned_since(a, voter, since_us);
    planned.retain(|span| span.reason.class() == Class::Bad);
    Some(planned).filter(|bad| bad.iter().map(|span| span.count).sum::<u64>() >= runs)
}

fn sum(mut spans: Vec<SlotSpan<'_>>) -> Option<BadRuns> {
    spans.sort_by_key(|span| span.reason.class() != Class::Bad);
    let mut runs = None;
    spans.iter().for_each(|span| bad_runs::count_in_period(&mut runs, span, span.reason.class()));
    runs
}

/// Whether the failures of one prober recur. The newest span comes first.
fn recurs(state: &State, spans: &[SlotSpan<'_>], runs_needed: u64, awaited: Awaited) -> bool {
    let Some(a) = spans.first().map(|span| span.assignment) else { return false };
    let Some(voter) = state.voters.get(&pair_key(&a.check, &a.prober)) else { return false };
    let repeated: Vec<(i64, Repeats)> = looks::repeats(a, voter).collect();
    let waits = awaited == Awaited::Waits && looks::awaited_until_us(state, voter).is_some();
    let classify = |reason: Reason, at_us: i64| {
        let repeats = repeated.iter().find(|(of_us, _)| *of_us == at_us);
        let repeats = repeats.map(|(_, repeats)| *repeats).unwrap_or_default();
        if repeats.fails() {
            return if repeats.fails_partly() { Run::Partial } else { Run::Bad };
        }
        if reason.class() != Class::Bad || waits && at_us == voter.last_bad_at_us {
            return Run::Good;
        }
        if repeats.works() { Run::Blip } else { Run::Bad }
    };
    let runs = spans.iter().flat_map(|span| {
        let slots = (span.first_n..span.first_n + span.count).rev();
        slots.map(|n| classify(span.reason, assign::schedule(a).time_of(n)))
    });
    let blips = repeated.iter().filter(|(_, repeats)| repeats.works()).count();
    recurrence::recurs(runs, runs_needed, blips)
}
