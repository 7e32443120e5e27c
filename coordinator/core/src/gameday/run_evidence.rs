//! Hands the outcomes of runs to the game days that watch their probe.

use probity_proto::check::CheckName;
use probity_proto::v1::*;

use super::{lanes, responses, step_runs, streaks};
use crate::checks::assign::SlotSpan;
use crate::state::State;

/// The keys of the running game days that watch a check.
fn watching(state: &State, name: &CheckName<'_>) -> Vec<String> {
    let watches = |day: &&GameDayRecord| {
        day.ended_at_us == 0
            && day.evidence.is_some()
            && day.plan.as_ref().is_some_and(|plan| plan.namespace == name.namespace)
            && day.accounts.iter().any(|account| account.probe == name.probe)
    };
    state.game_days.iter().filter(watches).map(super::key).collect()
}

/// Adds the outcomes in `span`. `row` is the report that has them.
pub(crate) fn on_slots(state: &mut State, span: &SlotSpan<'_>, row: Option<&ReportRow>) {
    if state.game_days.is_empty() {
        return;
    }
    lanes::on_slots(state, span);
    let Some(name) = CheckName::parse(&span.assignment.check) else { return };
    for key in watching(state, &name) {
        step_runs::add(state, &key, name.probe, span);
        if let Some(row) = row {
            responses::add(state, &key, name.probe, span, row);
        }
        if let Some(day) = state.game_days.get_mut(&key) {
            streaks::add(day, name.probe, span);
        }
    }
}

/// Counts runs as missed, because their prober has been sick since the first of them (rule R10).
pub(crate) fn recount_as_missed(state: &mut State, span: &SlotSpan<'_>) {
    let Some(name) = CheckName::parse(&span.assignment.check) else { return };
    if span.count == 0 {
        return;
    }
    lanes::recount_as_missed(state, &name, span);
    for key in watching(state, &name) {
        step_runs::recount_as_missed(state, &key, name.probe, span);
        if let Some(evidence) = state.game_days.get_mut(&key).and_then(|d| d.evidence.as_mut()) {
            streaks::forget_since(evidence, span);
            responses::forget_since(evidence, name.probe, span);
        }
    }
}
