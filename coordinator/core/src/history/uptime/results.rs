//! Adds the results of runs to the latest streaks of their check.

use std::ops::Range;

use probity_evaluator::periods::GAP_US_MAX;
use probity_proto::reason::Class;
use probity_proto::v1::*;
use probity_proto::{slots, zone};

use super::settle::settle;
use crate::checks::assign::{self, SlotSpan};
use crate::history::records::{ensure_record, probe_of};
use crate::history::streaks::{Latest, Outcome, Streak};
use crate::maintenance::{self, Windows};
use crate::state::{Rule, State};

/// With more ended streaks, the older half is settled at once. This limits the work for a row.
const STREAKS_MAX: usize = 96;

/// Adds planned runs. Time in which runs are missed counts for nothing.
pub(crate) fn on_slots(state: &mut State, span: &SlotSpan<'_>) {
    let Some(outcome) = outcome_of(span) else { return };
    let add_slots = |state: &mut State, slots: Range<u64>, outcome| {
        if !slots.is_empty() {
            let count = slots.end - slots.start;
            add(state, &SlotSpan { first_n: slots.start, count, ..*span }, outcome);
        }
    };
    let mut next_n = span.first_n;
    if outcome == Outcome::Bad
        && let Some(probe) = probe_of(state, &span.assignment.check)
    {
        for slots in maintenance::slots_in(state, probe, span, windows(state)) {
            add_slots(state, next_n..slots.start, outcome);
            next_n = slots.end;
            let count = slots.end - slots.start;
            let inside = SlotSpan { first_n: slots.start, count, ..*span };
            let planned = outcome_of_bad(state, &inside);
            add(state, &inside, planned);
        }
    }
    add_slots(state, next_n..span.first_n + span.count, outcome);
}

/// Adds a run outside the schedule. It changes no count of scheduled runs.
pub fn on_extra_run(state: &mut State, a: &AssignmentRecord, at_us: i64, run: (Reason, u32)) {
    let (reason, slower_than) = run;
    let first_n = slots::extra_n(at_us);
    let span = SlotSpan { assignment: a, first_n, count: 1, reason, slower_than };
    let Some(outcome) = outcome_of(&span) else { return };
    let outcome = if outcome == Outcome::Bad { outcome_of_bad(state, &span) } else { outcome };
    add(state, &span, outcome);
}

/// The windows that the uptime knows.
fn windows(state: &State) -> Windows {
    if state.follows(Rule::PlannedFailures) { Windows::All } else { Windows::Excluding }
}

/// The outcome of bad runs that are all inside maintenance windows, or all outside.
fn outcome_of_bad(state: &State, span: &SlotSpan<'_>) -> Outcome {
    let check = &span.assignment.check;
    let end_us = probe_of(state, check).and_then(|probe| {
        let own = maintenance::end_of_window(state, probe, check, span.last_us(), windows(state));
        if own.is_some() || !state.follows(Rule::PlannedFailures) {
            return own;
        }
        let failure = || planned_failure(state, span);
        maintenance::end_of_dependency_window(state, probe, span.last_us(), failure)
    });
    match end_us {
        None => Outcome::Bad,
        Some(_) if !state.follows(Rule::PlannedFailures) => Outcome::Excused,
        Some(_) if continues_downtime(state, span) => Outcome::Bad,
        Some(end_us) => Outcome::Planned(end_us),
    }
}

/// The times of these bad runs, with those of the prober that were maintenance just before them.
fn planned_failure(state: &State, span: &SlotSpan<'_>) -> BadRuns {
    let a = span.assignment;
    let latest = state.open_history.get(&a.check).map(|record| Latest::read(&record.timeline));
    let streaks = latest.unwrap_or_default().streaks;
    let own = streaks.iter().rfind(|streak| streak.prober == a.prober.as_bytes());
    let planned = own.filter(|streak| matches!(streak.outcome, Outcome::Planned(_)));
    let first_us = planned.map_or(span.first_us(), |streak| streak.from_us);
    BadRuns { first_us, last_us: span.last_us(), ..BadRuns::default() }
}

/// Whether these runs follow bad runs that were downtime. A window hides no such outage.
fn continues_downtime(state: &State, span: &SlotSpan<'_>) -> bool {
    let a = span.assignment;
    let Some(record) = state.open_history.get(&a.check) else { return false };
    let latest = Latest::read(&record.timeline);
    let mut failing = latest.failing();
    failing.any(|streak| {
        let is_own = streak.prober == a.prober.as_bytes();
        let pause_us_max = if is_own { GAP_US_MAX } else { a.interval_us as i64 };
        streak.from_us <= span.first_us() && span.first_us() - streak.until_us <= pause_us_max
    })
}

fn outcome_of(span: &SlotSpan<'_>) -> Option<Outcome> {
    let exceeded = span.assignment.thresholds_us.iter().take(span.slower_than as usize).next_back();
    match span.reason.class() {
        Class::Good => Some(exceeded.map_or(Outcome::Good, |limit_us| Outcome::Slow(*limit_us))),
        Class::Bad => Some(Outcome::Bad),
        Class::Missed => None,
    }
}

/// Forgets the results of a prober from `from_us` on, because it has turned out to be sick.
pub(crate) fn take_back(state: &mut State, a: &AssignmentRecord, from_us: i64) {
    let record = state.open_history.get_mut(&a.check);
    let Some(record) = record.filter(|record| !record.timeline.is_empty()) else { return };
    let mut latest = Latest::read(&record.timeline);
    let own = latest.streaks.iter_mut().filter(|streak| streak.prober == a.prober.as_bytes());
    own.for_each(|streak| streak.end_at(from_us));
    record.timeline = latest.write();
}

fn add(state: &mut State, span: &SlotSpan<'_>, outcome: Outcome) {
    let a = span.assignment;
    if !ensure_record(state, &a.check) {
        return;
    }
    let Some(record) = state.open_history.get(&a.check) else { return };
    let prober = state.probers.get(&a.prober);
    let new = Streak {
        prober: a.prober.as_bytes(),
        label: prober.and_then(|p| p.labels.get(zone::LABEL)).map_or(&[], String::as_bytes),
        zone: prober.map_or("", zone::of).as_bytes(),
        outcome,
        runs: span.count,
        is_dense: span.is_extra(),
        from_us: span.first_us(),
        last_us: span.last_us(),
        until_us: span.last_us().saturating_add_unsigned(a.interval_us),
    };
    let mut latest = Latest::read(&record.timeline);
    let mut surplus_us = None;
    if latest.add(new) {
        end_former_probers(state, &a.check, &mut latest, new.from_us);
        surplus_us = surplus_until_us(&latest, state.now());
    }
    let timeline = latest.write();
    let Some(record) = state.open_history.get_mut(&a.check) else { return };
    record.timeline = timeline;
    if let Some(until_us) = surplus_us {
        settle(state, &a.check, until_us);
    }
}

/// The last result of a prober that has left the check stands only until another prober has news.
fn end_former_probers(state: &State, check: &str, latest: &mut Latest<'_>, at_us: i64) {
    for streak in latest.streaks.iter_mut().filter(|s| s.last_us < at_us && at_us < s.until_us) {
        let mut own =
            assign::of_check(state, check).filter(|a| a.prober.as_bytes() == streak.prober);
        if !own.any(|a| a.until_us == 0 || a.until_us > at_us) {
            streak.end_at(at_us);
        }
    }
}

/// Until when the streaks must be settled, if there are too many.
fn surplus_until_us(latest: &Latest<'_>, now: i64) -> Option<i64> {
    let ends = latest.streaks.iter().map(|streak| streak.until_us);
    let mut ends: Vec<i64> = ends.filter(|end_us| *end_us <= now).collect();
    if ends.len() <= STREAKS_MAX {
        return None;
    }
    ends.sort_unstable();
    Some(ends[ends.len() / 2])
}
