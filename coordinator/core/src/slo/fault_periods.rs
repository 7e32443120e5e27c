//! The periods in which the faults of a game day explain the bad runs of a probe.
//!
//! A period lasts from the order of a fault to its undo, plus the time that the scenario allows for
//! the recovery. It never outlasts the game day. A run belongs to it by the time of its slot, so a
//! late report changes nothing.

use std::ops::Range;

use probity_proto::footprint::{self, Failing};
use probity_proto::key;
use probity_proto::units::HOUR_US;
use probity_proto::v1::*;

use super::buckets::{ceil, floor, step_us};
use crate::checks::assign::{self, SlotSpan};
use crate::state::{State, slos};
use crate::table::path_key;

/// A run that was due this long before a fault can still be under way when the fault begins.
const UNDER_WAY_US: i64 = 1_000_000;

/// How long `probe` may still fail after an undo. `None` if the plan does not expect it to fail.
pub(crate) fn recovery_us(state: &State, plan: &GameDayPlan, probe: &str) -> Option<u64> {
    let of_probe = |failing| match failing {
        Failing::Probe { name, recovers_within_us } => {
            (name == probe).then_some(recovers_within_us)
        }
        Failing::AlertOf(name) => (probe_behind(state, plan, name) == probe).then_some(0),
    };
    footprint::failing(&plan.expect, &plan.alert_sources).filter_map(of_probe).max()
}

/// The probe of the SLO `name`. Any other name is that of a probe, or of an SLO without one.
fn probe_behind<'a>(state: &'a State, plan: &GameDayPlan, name: &'a str) -> &'a str {
    slos::find(state, &plan.namespace, name).map_or(name, |(slo, _)| subject(slo))
}

/// What the faults of a game day must disturb to fail an SLO: its probe, or the SLO itself.
pub(crate) fn subject(slo: &Resource) -> &str {
    let probe = slos::spec_of(slo).map(|spec| spec.probe.as_str());
    probe.filter(|probe| !probe.is_empty()).unwrap_or(slos::slo_name(&slo.name))
}

/// Widens the periods for a fed ledger. Its points are as long as a step or a slice, and a source
/// sees a failure only with its next scrape.
pub(crate) fn widen(state: &State, slo: &Resource, periods: &mut [Range<i64>]) {
    let ledger = state.ledgers.get(&path_key([&slo.namespace, &slo.name]));
    let Some((ledger, spec)) = ledger.zip(slos::spec_of(slo)) else { return };
    if slos::counts_runs(spec) {
        return;
    }
    let width_us = super::slice_us(spec).unwrap_or(step_us(ledger));
    let scrape_us = if spec.probe.is_empty() { 2 * step_us(ledger) } else { 0 };
    for period in periods {
        let end_us = ceil(period.end.saturating_add_unsigned(scrape_us), width_us);
        *period = floor(period.start, width_us)..end_us.saturating_add(1);
    }
}

/// Returns one period for each fault of a game day. The periods can overlap.
pub(crate) fn of(state: &State, day: &GameDayRecord, recovery_us: u64) -> Vec<Range<i64>> {
    let Some(plan) = &day.plan else { return Vec::new() };
    let or_never = |at_us: i64| if at_us == 0 { i64::MAX } else { at_us };
    let period = |fault: &FaultRecord| {
        let undone_us = or_never(fault.ended_at_us).min(fault.not_after_us);
        let until_us = undone_us.saturating_add_unsigned(recovery_us.max(fault.clock_error_us));
        fault.created_at_us - UNDER_WAY_US..until_us.min(or_never(day.ended_at_us))
    };
    let faults = state.faults.prefix(&key::prefix(&[&plan.namespace, &plan.name]));
    faults.filter(|fault| fault.active_at_us != 0 || fault.wanted).map(period).collect()
}

/// Like [`recovery_us`], for the probes that `budget: exclude` covers.
fn excluded_recovery_us(state: &State, plan: &GameDayPlan, probe: &str) -> Option<u64> {
    let spends = footprint::spending(&plan.expect, &plan.abort_if)
        .any(|slo| probe_behind(state, plan, slo) == probe);
    recovery_us(state, plan, probe).or(spends.then_some(0))
}

/// Whether a plan excludes its faults from the budget of an SLO.
pub(crate) fn spares(state: &State, plan: &GameDayPlan, slo: &str) -> bool {
    plan.exclude_budget
        && excluded_recovery_us(state, plan, probe_behind(state, plan, slo)).is_some()
}

/// Returns the periods that game days exclude from the budgets of `probe`, if they have not ended
/// before `from_us`. The periods can overlap.
fn excluded(state: &State, namespace: &str, probe: &str, from_us: i64) -> Vec<Range<i64>> {
    let mut periods = Vec::new();
    for day in state.game_days.iter().filter(|d| d.ended_at_us == 0 || d.ended_at_us > from_us) {
        let plan = day.plan.as_ref().filter(|p| p.exclude_budget && p.namespace == namespace);
        let Some(plan) = plan else { continue };
        if let Some(recovery_us) = excluded_recovery_us(state, plan, probe) {
            periods.extend(of(state, day, recovery_us));
        }
    }
    periods
}

/// Returns the times that game days exclude from the budget of a fed ledger.
pub(super) fn excluded_times(state: &State, slo: &Resource, from_us: i64) -> Vec<Range<i64>> {
    let mut periods = excluded(state, &slo.namespace, subject(slo), from_us - HOUR_US as i64);
    widen(state, slo, &mut periods);
    periods.into_iter().map(|period| period.start..period.end - 1).collect()
}

/// Returns the slots of `span` that game days exclude from the budgets of `probe`. The ranges can
/// overlap.
pub(super) fn excluded_slots(
    state: &State,
    namespace: &str,
    probe: &str,
    span: &SlotSpan<'_>,
) -> Vec<Range<u64>> {
    let schedule = assign::schedule(span.assignment);
    let (first, end) = (span.first_n, span.first_n + span.count);
    let slots = |period: Range<i64>| {
        let from = schedule.first_at_or_after(period.start).max(first);
        let to = schedule.first_at_or_after(period.end.min(schedule.due(end)));
        (from < to).then_some(from..to)
    };
    excluded(state, namespace, probe, schedule.due(first)).into_iter().filter_map(slots).collect()
}
