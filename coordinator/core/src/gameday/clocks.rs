//! The clocks of a game day's steps: when each step injected its faults, and when it undid them.
//!
//! A plan is a flat list, in which the levels of a ramp and the members of a parallel step have an
//! entry each. A *round* is one step as the scenario lists it, with all of its entries.

use std::ops::Range;

use probity_proto::footprint::written_name;
use probity_proto::v1::*;

use crate::state::State;
use crate::state::facts::Moment;

/// The entries of the round that begins with the entry `first`.
pub(in crate::gameday) fn round_at(plan: &GameDayPlan, first: usize) -> Range<usize> {
    let Some(step) = plan.steps.get(first) else { return first..first };
    let belongs =
        |next: &&PlannedStep| next.level > 1 || !step.group.is_empty() && next.group == step.group;
    first..first + 1 + plan.steps[first + 1..].iter().take_while(belongs).count()
}

/// The rounds that have faults.
pub(in crate::gameday) fn rounds(plan: &GameDayPlan) -> impl Iterator<Item = Range<usize>> {
    std::iter::successors(Some(round_at(plan, 0)), |round| Some(round_at(plan, round.end)))
        .take_while(|round| !round.is_empty())
        .filter(|round| !plan.steps[round.start].faults.is_empty())
}

/// The pause before the first fault of a round.
pub(in crate::gameday) fn pause_us(round: &[PlannedStep]) -> u64 {
    round.iter().filter(|step| step.level <= 1).map(|step| step.after_us).min().unwrap_or(0)
}

/// The name of the round that an entry belongs to.
pub(in crate::gameday) fn round_name(step: &PlannedStep) -> &str {
    if step.group.is_empty() { &step.name } else { &step.group }
}

/// The entries of `round` that an expectation for `step` is about, with their name. An empty `step`
/// means the whole round.
pub(in crate::gameday) fn select<'p>(
    plan: &'p GameDayPlan,
    round: &Range<usize>,
    step: &'p str,
) -> Option<(&'p str, Range<usize>)> {
    let name = round_name(plan.steps.get(round.start)?);
    if step.is_empty() || step == name || step == written_name(name) {
        return Some((name, round.clone()));
    }
    let is_meant = |name: &str| name == step || written_name(name) == step;
    let mut named = round.clone().filter(|i| is_meant(&plan.steps[*i].name));
    let first = named.next()?;
    Some((&plan.steps[first].name, first..named.next_back().unwrap_or(first) + 1))
}

/// The faults of these entries that have been ordered.
pub(in crate::gameday) fn faults_of<'a>(
    state: &'a State,
    steps: &'a [PlannedStep],
) -> impl Iterator<Item = &'a FaultRecord> + Clone {
    steps.iter().flat_map(|step| &step.faults).filter_map(|f| state.faults.get(&f.fault_id))
}

/// When the first fault of these entries was ordered.
pub(in crate::gameday) fn ordered_at_us(state: &State, steps: &[PlannedStep]) -> Option<i64> {
    faults_of(state, steps).map(|fault| fault.created_at_us).min()
}

/// The times of a step that is over.
#[derive(Debug, Clone)]
pub(in crate::gameday) struct Clock<'p> {
    pub(in crate::gameday) name: &'p str,
    pub(in crate::gameday) entries: Range<usize>,
    /// The step is blamed for what happens after this log time.
    pub(in crate::gameday) ordered_us: i64,
    /// When the first fault was in force.
    pub(in crate::gameday) injected: Moment,
    /// When the last fault ended.
    pub(in crate::gameday) undone: Moment,
    /// When the next round was ordered, or `i64::MAX`.
    pub(in crate::gameday) until_us: i64,
}

/// The clocks of the steps with this name, or of all rounds if `step` is empty. A step that was
/// never injected has no clock.
pub(in crate::gameday) fn of_step<'p>(
    state: &State,
    plan: &'p GameDayPlan,
    step: &'p str,
) -> Vec<Clock<'p>> {
    let clock = |round: Range<usize>| {
        let (name, entries) = select(plan, &round, step)?;
        let steps = &plan.steps[entries.clone()];
        let faults = faults_of(state, steps);
        let first =
            faults.clone().filter(|f| f.active_at_us != 0).min_by_key(|f| f.active_at_us)?;
        let last = faults.max_by_key(|f| f.ended_at_us)?;
        Some(Clock {
            name,
            entries,
            ordered_us: ordered_at_us(state, steps)?,
            injected: Moment { at_us: first.active_at_us, clock_error_us: first.clock_error_us },
            undone: Moment { at_us: last.ended_at_us, clock_error_us: last.clock_error_us },
            until_us: ordered_at_us(state, &plan.steps[round.end..]).unwrap_or(i64::MAX),
        })
    };
    rounds(plan).filter_map(clock).collect()
}

/// When the last fault of these entries was undone. `None` while one is in force, and if all are
/// permanent.
pub(in crate::gameday) fn relief_us(state: &State, steps: &[PlannedStep]) -> Option<i64> {
    let undone =
        faults_of(state, steps).filter(|f| f.spec.iter().all(|s| s.undo() != UndoClass::Permanent));
    if undone.clone().any(|fault| fault.ended_at_us == 0) {
        return None;
    }
    undone.map(|fault| fault.ended_at_us).max()
}
