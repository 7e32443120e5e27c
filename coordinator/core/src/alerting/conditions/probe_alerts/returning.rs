//! Finds a failure that keeps returning, although none of its parts lasts for `downFor`.
//!
//! A target that flaps, or fails a third of its requests, is broken for its users. So `downFor`
//! also fires if three separate failures among the newest 20 runs have more bad runs together than
//! it needs in a row. With `downFor: 1m` and a run every 30 s, three in a row or four in all fire:
//!
//! | Newest runs | Fires |
//! |---|---|
//! | `....xx......xx` | no: these are two restarts |
//! | `..x....x.....x` | no: these are three bad runs |
//! | `..x...xx.....x` | yes |
//!
//! A second look corrects its run in both directions. If its repeats fail (`F`), the run counts as
//! a failure of its own, even if it was good. If they work, the bad run was a blip (`b`) and does
//! not count, unless there are ten blips in 60 runs. So looks cannot hide runs that keep failing.
//!
//! | Newest runs | Fires |
//! |---|---|
//! | `..b...bb.....b` | no: 2 % of the requests fail at random |
//! | `..........FFFF` | yes: 30 % fail |
//!
//! This is a part of `downFor`, and not an alert of its own, so that it also guards stored probes.

use probity_proto::reason::Class;
use probity_proto::times::MINUTE_US;
use probity_proto::v1::*;

use crate::checks::assign::{self, SlotSpan};
use crate::checks::zones::panel::{Panel, Pattern};
use crate::checks::{self, looks, results, verdict};
use crate::slo::bad_runs;
use crate::state::State;
use crate::table::{pair_key, pair_prefix};

/// The newest runs of a prober that count, unless they are older than `WINDOW_MAX_US`.
const WINDOW_RUNS: i64 = 20;
const WINDOW_MAX_US: i64 = 10 * MINUTE_US;
const FAILURES_MIN: usize = 3;
const BAD_RUNS_MIN: u64 = 4;
/// With 2 % of random failures, twenty checks reach this about once a year.
const BLIPS_MAX: usize = 9;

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
    let panel = Panel::of(state, check);
    let pattern = match awaited {
        Awaited::Counts => Pattern::Lasting,
        Awaited::Waits => Pattern::Scattered,
    };
    if !panel.agrees(pattern, |a| witnesses.contains(&a.id)) {
        return None;
    }
    spans.retain(|span| !panel.has_zones() || witnesses.contains(&span.assignment.id));
    sum(spans)
}

/// Like [`failures`], for a single zone. To fire, it must fail now, and another zone must have had
/// no bad run meanwhile.
pub(super) fn in_some_zone(
    state: &State,
    panel: &Panel<'_>,
    check: &str,
    for_us: u64,
    awaited: Awaited,
) -> Option<BadRuns> {
    let Seen { mut spans, witnesses } = look_back(state, check, for_us, awaited)?;
    let mut seats = panel.seats.iter().filter(|seat| seat.agrees(|a| witnesses.contains(&a.id)));
    let seat = seats.find(|seat| panel.has_zones() && !panel.is_excused(seat))?;
    spans.retain(|span| seat.voters.iter().any(|a| a.id == span.assignment.id));
    let runs = sum(spans)?;
    let has_failed =
        |a: &AssignmentRecord| panel.voter(a).is_some_and(|v| v.last_bad_at_us >= runs.first_us);
    let is_news = runs.good_after == 0
        && panel.working_after(runs.first_us).any(|other| !other.agrees(has_failed));
    (is_news || awaited == Awaited::Counts).then_some(runs)
}

/// The results in the window, and the assignments in which the failures keep returning.
struct Seen<'a> {
    spans: Vec<SlotSpan<'a>>,
    witnesses: Vec<u64>,
}

fn look_back<'a>(state: &'a State, check: &str, for_us: u64, awaited: Awaited) -> Option<Seen<'a>> {
    let record = state.checks.get(check).filter(|c| checks::push_spec(c).is_none())?;
    let rule = verdict::rule(state, check);
    let in_a_row = |round_us: u64| (for_us.div_ceil(round_us) + 1).max(rule.down_after.into());
    let window_us = (record.interval_us as i64).saturating_mul(WINDOW_RUNS).min(WINDOW_MAX_US);
    // Missing results must not end the alert, so the window ends with the newest result.
    let voters = state.voters.prefix(&pair_prefix(check));
    let newest_us = voters.map(|voter| voter.last_at_us).max()?;
    let since_us = newest_us - window_us + 1;
    let returns = |own: &[SlotSpan<'_>], round_us| {
        let (failed, failures) = count(state, own, awaited);
        failures >= FAILURES_MIN && failed >= BAD_RUNS_MIN.max(in_a_row(round_us) + 1)
    };
    let interval_us = record.interval_us.max(1);
    let mut seen = Seen { spans: Vec::new(), witnesses: Vec::new() };
    for a in verdict::deciding(state, check) {
        let Some(voter) = state.voters.get(&pair_key(check, &a.prober)) else { continue };
        let mut own = results::since(a, voter, since_us);
        own.retain(|span| span.reason.class() != Class::Missed);
        let planned = Vec::from_iter(own.iter().copied().filter(|span| !span.is_extra()));
        if let Some(failed) = only_planned_fail(a, voter, in_a_row(interval_us) + 1) {
            own = failed;
            seen.witnesses.push(a.id);
        } else if returns(&planned, interval_us)
            || planned.len() < own.len() && returns(&own, results::round_us(a, voter))
        {
            seen.witnesses.push(a.id);
        }
        seen.spans.extend(own);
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

/// Counts the failed runs of one prober, and the separate failures that they form. The newest span
/// comes first.
fn count(state: &State, spans: &[SlotSpan<'_>], awaited: Awaited) -> (u64, usize) {
    let Some(a) = spans.first().map(|span| span.assignment) else { return (0, 0) };
    let Some(voter) = state.voters.get(&pair_key(&a.check, &a.prober)) else { return (0, 0) };
    let repeated: Vec<(i64, Repeats)> = looks::repeats(a, voter).collect();
    let forgives = repeated.iter().filter(|(_, repeats)| repeats.works()).count() <= BLIPS_MAX;
    let waits = awaited == Awaited::Waits && looks::awaited_until_us(state, voter).is_some();
    let (mut failed, mut failures, mut is_in_failure) = (0, 0, false);
    for span in spans {
        for n in (span.first_n..span.first_n + span.count).rev() {
            let at_us = assign::schedule(a).time_of(n);
            let repeats = repeated.iter().find(|(of_us, _)| *of_us == at_us).map(|(_, r)| *r);
            let repeats = repeats.unwrap_or_default();
            let is_doubted = forgives && repeats.works() || waits && at_us == voter.last_bad_at_us;
            let has_failed = repeats.fails() || span.reason.class() == Class::Bad && !is_doubted;
            failed += u64::from(has_failed);
            failures += usize::from(has_failed && (!is_in_failure || repeats.fails_partly()));
            is_in_failure = has_failed;
        }
    }
    (failed, failures)
}
