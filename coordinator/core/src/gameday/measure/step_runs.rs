//! Counts the runs that were due while a step's faults were in force. "The probe stayed up" and
//! "the alert did not fire" mean nothing without such runs (rule R15).

use std::borrow::Cow;
use std::ops::Range;

use probity_proto::bugs::{self, Bug};
use probity_proto::reason::Class;
use probity_proto::v1::*;

use super::extra_runs;
use crate::checks::assign::{self, SlotSpan};
use crate::checks::zones::excuses;
use crate::checks::{self, verdict};
use crate::gameday::clocks;
use crate::gameday::faults::commands;
use crate::state::{Rule, State};

/// How many pairs of a step and a check are counted separately. Each report writes them again.
const ENTRIES_MAX: usize = 1_000;
/// `maxErrors` cannot pass on fewer runs.
pub(in crate::gameday) const SHARE_RUNS_MIN: u64 = 10;

/// The slots of `span` that count for each entry of a game day's plan.
fn by_step(state: &State, key: &str, span: &SlotSpan<'_>) -> Vec<(u32, Range<u64>)> {
    let (schedule, all) = span.as_slots();
    let plan = state.game_days.get(key).and_then(|day| day.plan.as_ref());
    let slots = |(index, step)| {
        let time = in_force(state, step, span.reason.class())?;
        let first = all.start.max(schedule.first_at_or_after(time.start));
        let end = all.end.min(schedule.first_at_or_after(time.end));
        (first < end).then_some((index, first..end))
    };
    (0..).zip(plan.into_iter().flat_map(|plan| &plan.steps)).filter_map(slots).collect()
}

/// Whether a prober stands inside a fault of this entry's step, while another one of its check
/// does not.
fn is_inside(state: &State, key: &str, entry: u32, span: &SlotSpan<'_>) -> bool {
    let plan = state.game_days.get(key).and_then(|day| day.plan.as_ref());
    let Some(plan) = plan.filter(|_| state.follows(Rule::Reach)) else { return false };
    let round = clocks::rounds(plan).find(|round| round.contains(&(entry as usize)));
    let faults = clocks::faults_of(state, &plan.steps[round.unwrap_or_default()]);
    let is_hit = |prober: &str| faults.clone().any(|f| excuses::is_inside(state, f, prober));
    is_hit(&span.assignment.prober)
        && verdict::counting(state, &span.assignment.check).any(|a| !is_hit(&a.prober))
}

/// The count of the runs with this outcome from probers inside the fault.
fn inside_count(runs: &mut StepRuns, class: Class) -> Option<&mut u64> {
    match class {
        Class::Good => Some(&mut runs.good_inside),
        Class::Bad => Some(&mut runs.bad_inside),
        Class::Missed => None,
    }
}

/// The runs of the probers outside the fault.
pub(in crate::gameday) fn outside(runs: &StepRuns) -> Cow<'_, StepRuns> {
    if runs.good_inside + runs.bad_inside == 0 {
        return Cow::Borrowed(runs);
    }
    Cow::Owned(StepRuns {
        good: runs.good.saturating_sub(runs.good_inside),
        bad: runs.bad.saturating_sub(runs.bad_inside),
        ..runs.clone()
    })
}

/// Moves the outcomes in `span`, which the game day `key` has counted, to its missed runs.
pub(in crate::gameday) fn recount_as_missed(
    state: &mut State,
    key: &str,
    probe: &str,
    span: &SlotSpan<'_>,
) {
    for (step, slots) in by_step(state, key, span) {
        let is_inside = is_inside(state, key, step, span);
        let evidence = state.game_days.get_mut(key).and_then(|day| day.evidence.as_mut());
        let Some(evidence) = evidence else { continue };
        let runs = entry(&mut evidence.runs, step, probe, &span.assignment.check);
        let counted = match span.reason.class() {
            Class::Good => &mut runs.good,
            Class::Bad => &mut runs.bad,
            Class::Missed => continue,
        };
        let moved = (slots.end - slots.start).min(*counted);
        *counted -= moved;
        runs.missed += moved;
        if is_inside && let Some(inside) = inside_count(runs, span.reason.class()) {
            *inside = inside.saturating_sub(moved);
        }
        if span.slower_than > 0 {
            runs.slow = runs.slow.saturating_sub(moved);
        }
        if runs.bad + runs.slow == 0 {
            runs.first_bad_us = 0;
            runs.last_bad_us = 0;
        }
    }
}

/// Adds the outcomes in `span` to the game day `key`.
pub(in crate::gameday) fn add(state: &mut State, key: &str, probe: &str, span: &SlotSpan<'_>) {
    let schedule = assign::schedule(span.assignment);
    let is_bad = span.reason.class() == Class::Bad || span.slower_than > 0;
    for (step, slots) in by_step(state, key, span) {
        let count = slots.end - slots.start;
        let is_inside = is_inside(state, key, step, span);
        let evidence = state.game_days.get_mut(key).and_then(|day| day.evidence.as_mut());
        let Some(evidence) = evidence else { continue };
        let runs = entry(&mut evidence.runs, step, probe, &span.assignment.check);
        match span.reason.class() {
            Class::Good => runs.good += count,
            Class::Bad => runs.bad += count,
            Class::Missed => runs.missed += count,
        }
        if is_inside && let Some(inside) = inside_count(runs, span.reason.class()) {
            *inside += count;
        }
        if span.slower_than > 0 {
            runs.slow += count;
        }
        if is_bad {
            let first_us = schedule.due(slots.start);
            if runs.first_bad_us == 0 || first_us < runs.first_bad_us {
                runs.first_bad_us = first_us;
            }
            runs.last_bad_us = runs.last_bad_us.max(schedule.due(slots.end - 1));
        }
    }
}

/// Like [`add`], for an extra run. Its own counts say nothing about alerts or budgets.
pub(in crate::gameday) fn add_extra(
    state: &mut State,
    key: &str,
    probe: &str,
    span: &SlotSpan<'_>,
) {
    for (step, _) in by_step(state, key, span) {
        let is_inside = is_inside(state, key, step, span);
        let Some(extra) = state.game_days.get_mut(key).and_then(extra_runs::of_mut) else { return };
        let runs = entry(&mut extra.counts, step, probe, &span.assignment.check);
        runs.good += u64::from(span.reason.class() == Class::Good);
        runs.bad += u64::from(span.reason.class() == Class::Bad);
        if is_inside && let Some(inside) = inside_count(runs, span.reason.class()) {
            *inside += 1;
        }
    }
}

/// Like [`of_probe`], for the extra runs.
pub(in crate::gameday) fn extra_of_probe<'a>(
    day: &'a GameDayRecord,
    probe: &'a str,
    entries: Range<usize>,
) -> impl Iterator<Item = &'a StepRuns> + Clone {
    let all = day
        .evidence
        .iter()
        .flat_map(|evidence| &evidence.extra_runs)
        .flat_map(|extra| &extra.counts);
    all.filter(move |runs| runs.probe == probe && entries.contains(&(runs.step as usize)))
}

/// Whether each target had at least half of its extra runs during each of these entries.
pub(in crate::gameday) fn has_extra_runs(
    state: &State,
    day: &GameDayRecord,
    probe: &str,
    mut entries: Range<usize>,
) -> bool {
    let (Some(plan), Some(pace_us)) = (&day.plan, extra_runs::pace_us(day, probe)) else {
        return false;
    };
    entries.all(|index| {
        let time = in_force(state, &plan.steps[index], Class::Good).unwrap_or_default();
        checks::records_of_probe(state, &plan.namespace, probe).all(|check| {
            let able =
                verdict::deciding(state, &check.check).filter(|a| extra_runs::is_able(state, a));
            let probers = able.count().max(1) as u64;
            let due = time.end.abs_diff(time.start) / pace_us * probers;
            let mut counts = extra_of_probe(day, probe, index..index + 1);
            counts.any(|runs| runs.check == check.check && 2 * (runs.good + runs.bad) >= due)
        })
    })
}

/// The time in which a run of this class counts for a step. A good run counts only while all faults
/// are known to be in force. Any other run may be reported before the faults are confirmed.
fn in_force(state: &State, step: &PlannedStep, class: Class) -> Option<Range<i64>> {
    let faults = clocks::faults_of(state, std::slice::from_ref(step));
    let ordered_us = faults.clone().next()?.created_at_us;
    if faults.clone().any(|fault| fault.active_at_us == 0) {
        return (class != Class::Good).then_some(ordered_us..state.now());
    }
    let start = faults.clone().map(|fault| fault.active_at_us).max()?;
    // The step of a command lasts from its start until `hold_us` after its exit.
    let planned_end = faults.clone().map(|f| commands::hold_ends_us(f, step.hold_us)).max()?;
    let ends = faults.map(|fault| fault.ended_at_us).filter(|at_us| *at_us != 0);
    Some(start..ends.fold(planned_end, i64::min))
}

/// The time from which runs no longer count for these steps.
pub(in crate::gameday) fn counted_until_us(state: &State, steps: &[PlannedStep]) -> i64 {
    let times = steps.iter().filter_map(|step| in_force(state, step, Class::Bad));
    times.map(|time| time.end).max().unwrap_or(i64::MAX)
}

fn entry<'a>(all: &'a mut Vec<StepRuns>, step: u32, probe: &str, check: &str) -> &'a mut StepRuns {
    let find =
        |c: &str| all.iter().position(|r| r.step == step && r.check == c && r.probe == probe);
    let new = if all.len() < ENTRIES_MAX { check } else { "" };
    let index = find(check).or_else(|| find(new)).unwrap_or(all.len());
    if index == all.len() {
        let (probe, check) = (probe.to_owned(), new.to_owned());
        all.push(StepRuns { step, probe, check, ..StepRuns::default() });
    }
    &mut all[index]
}

/// The counts of a probe for some entries of the plan.
pub(in crate::gameday) fn of_probe<'a>(
    day: &'a GameDayRecord,
    probe: &'a str,
    entries: Range<usize>,
) -> impl Iterator<Item = &'a StepRuns> + Clone {
    let all = day.evidence.iter().flat_map(|evidence| &evidence.runs);
    all.filter(move |runs| runs.probe == probe && entries.contains(&(runs.step as usize)))
}

/// Says why the runs of a probe are too few to judge these entries, or returns `None`.
pub(in crate::gameday) fn gap(
    state: &State,
    day: &GameDayRecord,
    probe: &str,
    mut entries: Range<usize>,
) -> Option<String> {
    if bugs::is_active(Bug::SilenceIsEvidence) {
        return None;
    }
    let plan = day.plan.as_ref()?;
    let all = checks::records_of_probe(state, &plan.namespace, probe);
    let targets = all.filter(|check| check.created_at_us <= day.started_at_us).count();
    entries.find_map(|index| {
        let fault = match &plan.steps[index] {
            PlannedStep { level: 0, name, .. } => format!("step {name}"),
            PlannedStep { level, name, .. } => format!("level {level} of step {name}"),
        };
        let mut counts = of_probe(day, probe, index..index + 1);
        let seen = counts.clone().map(|r| if r.check.is_empty() { r.good + r.bad } else { 1 });
        match seen.sum::<u64>() as usize {
            0 => return Some(format!("{probe} had no run during {fault}")),
            n if n < targets => {
                return Some(format!(
                    "only {n} of {targets} targets of {probe} ran during {fault}"
                ));
            }
            _ => {}
        }
        let time = in_force(state, &plan.steps[index], Class::Good).unwrap_or_default();
        counts.find_map(|runs| {
            let ran = runs.good + runs.bad;
            let lost = runs.missed + unreported(state, &runs.check, &time);
            (lost > ran)
                .then(|| format!("{probe} lacks {lost} of {} runs during {fault}", ran + lost))
        })
    })
}

/// How many runs of a check were due in this time, and have no outcome. A dead prober leaves these.
fn unreported(state: &State, check: &str, time: &Range<i64>) -> u64 {
    let count = |a: &AssignmentRecord| {
        let schedule = assign::schedule(a);
        let end = schedule.first_at_or_after(time.end).min(assign::last_end_n(a));
        end.saturating_sub(schedule.first_at_or_after(time.start).max(a.next_n))
    };
    assign::of_check(state, check).filter(|a| a.standing() != Standing::Excluded).map(count).sum()
}

/// Whether these runs show an outage that was too short for the verdict "down": all runs were bad,
/// or most were while each prober had hardly enough runs to change its vote.
pub(in crate::gameday) fn is_short_outage(state: &State, runs: &StepRuns) -> bool {
    let probers = assign::of_check(state, &runs.check).count().max(1) as u64;
    let needed = u64::from(verdict::rule(state, &runs.check).down_after) * probers;
    runs.bad > runs.good && (runs.good == 0 || runs.good + runs.bad <= needed)
}
