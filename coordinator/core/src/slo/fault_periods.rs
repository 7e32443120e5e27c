//! The periods in which the faults of a game day explain the bad runs of a probe.
//!
//! A period lasts from the order of a fault to its undo, plus the time that the scenario allows for
//! the recovery. It ends with the game day. A run belongs to it by the time of its slot, so a
//! late report changes nothing. The period of a failover ends when its outage exceeds the limit,
//! even if an abort has ended the game day.

use std::ops::Range;

use probity_proto::footprint::{self, Failing, written_name};
use probity_proto::units::HOUR_US;
use probity_proto::v1::*;

use super::buckets::{ceil, floor, step_us};
use crate::checks::assign::{self, SlotSpan};
use crate::state::{State, slos};
use crate::table::path_key;

/// A run that was due this long before a fault can still be under way when the fault begins.
const UNDER_WAY_US: i64 = 1_000_000;

/// The longest time for which a failover is watched after its undo.
pub(crate) const REJOIN_US_MAX: u64 = 60_000_000;

/// For how long a failover with this limit is watched after its undo. The return of the old primary
/// can cause a second outage.
pub(crate) fn rejoin_us(limit_us: u64) -> u64 {
    limit_us.min(REJOIN_US_MAX)
}

/// How long `probe` may still fail after an undo. `None` if the plan does not expect it to fail.
fn recovery_us(state: &State, plan: &GameDayPlan, probe: &str) -> Option<u64> {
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

/// The expectations that allow `probe` an outage of a limited length, each with its step.
fn failovers<'a>(plan: &'a GameDayPlan, probe: &str) -> Vec<(&'a str, &'a VerdictExpectation)> {
    let all = plan.expect.iter().filter_map(|e| Some((e.step.as_str(), footprint::failover(e)?)));
    all.filter(|(_, e)| e.probe == probe).collect()
}

/// Whether a plan expects or allows that `probe` fails.
pub(crate) fn may_fail(state: &State, plan: &GameDayPlan, probe: &str) -> bool {
    recovery_us(state, plan, probe).is_some() || !failovers(plan, probe).is_empty()
}

/// Returns the periods in which a game day explains the bad runs of `probe`. They can overlap.
pub(crate) fn of(state: &State, day: &GameDayRecord, probe: &str) -> Vec<Range<i64>> {
    let recovery_us = day.plan.as_ref().and_then(|plan| recovery_us(state, plan, probe));
    with_recovery(state, day, probe, recovery_us)
}

/// The periods in which `mayFail` lets a check fail, because a fault hits its own host or pod.
pub(crate) fn of_own_check(state: &State, plan: &GameDayPlan, check: &str) -> Vec<Range<i64>> {
    let planned = plan.steps.iter().filter(|step| step.may_fail).flat_map(|step| &step.faults);
    let faults = planned.filter_map(|fault| state.faults.get(&fault.fault_id));
    let begun = faults.filter(|fault| fault.active_at_us != 0 || fault.wanted);
    let period = |fault: &FaultRecord| {
        let undone_us = if fault.ended_at_us == 0 { fault.not_after_us } else { fault.ended_at_us };
        fault.created_at_us - UNDER_WAY_US..undone_us.saturating_add_unsigned(REJOIN_US_MAX)
    };
    begun.filter(|fault| fault.own_checks.iter().any(|own| own == check)).map(period).collect()
}

/// The part of `outageAtMost` that the last step had not used when an abort ended the game day.
fn unused_us(day: &GameDayRecord, failovers: &[(&str, &VerdictExpectation)]) -> u64 {
    if !day.abort_asked {
        return 0;
    }
    let unused = |(step, e): &(&str, &VerdictExpectation)| {
        let last = day.evidence.as_ref()?.outages.iter().rfind(|one| one.probe == e.probe)?;
        let applies = step.is_empty() || *step == written_name(&last.step);
        applies.then(|| e.outage_max_us.saturating_sub(last.down_us))
    };
    failovers.iter().filter_map(unused).min().unwrap_or(0)
}

fn with_recovery(
    state: &State,
    day: &GameDayRecord,
    probe: &str,
    recovery_us: Option<u64>,
) -> Vec<Range<i64>> {
    let Some(plan) = &day.plan else { return Vec::new() };
    let or_never = |at_us: i64| if at_us == 0 { i64::MAX } else { at_us };
    let failovers = failovers(plan, probe);
    let mut end_us = or_never(day.ended_at_us).saturating_add_unsigned(unused_us(day, &failovers));
    if failovers.iter().all(|(_, e)| e.outage_max_us == 0) {
        // The closing checks of an aborted game day must not prolong the suppression of pages.
        end_us = end_us.min(or_never(day.closing_since_us));
    }
    let mut periods = Vec::new();
    for (index, step) in (0..).zip(&plan.steps) {
        let overruns = day.evidence.iter().flat_map(|evidence| &evidence.overruns);
        let overruns = overruns.filter(|one| one.probe == probe && index < one.steps_end);
        let latest_us = overruns.map(|one| one.at_us).fold(end_us, i64::min);
        let names = ["", written_name(&step.name), written_name(&step.group)];
        let faults = step.faults.iter().filter_map(|fault| state.faults.get(&fault.fault_id));
        for fault in faults.filter(|fault| fault.active_at_us != 0 || fault.wanted) {
            let undone_us = or_never(fault.ended_at_us).min(fault.not_after_us);
            let after_undo =
                |us: u64| undone_us.saturating_add_unsigned(us.max(fault.clock_error_us));
            let injected_us = fault.active_at_us.max(fault.created_at_us);
            let own = failovers.iter().filter(|(step, _)| names.contains(step));
            let limits = own.map(|(_, e)| match e.outage_max_us {
                0 => injected_us.saturating_add_unsigned(e.within_us),
                limit_us => after_undo(limit_us + rejoin_us(limit_us)),
            });
            if let Some(until_us) = limits.chain(recovery_us.map(after_undo)).max() {
                periods.push(fault.created_at_us - UNDER_WAY_US..until_us.min(latest_us));
            }
        }
    }
    periods
}

/// Like [`recovery_us`], for the probes that `budget: exclude` covers.
fn excluded_recovery_us(state: &State, plan: &GameDayPlan, probe: &str) -> Option<u64> {
    let spends = footprint::spending(&plan.expect, &plan.abort_if)
        .any(|slo| probe_behind(state, plan, slo) == probe);
    recovery_us(state, plan, probe).or(spends.then_some(0))
}

/// Whether a plan excludes its faults from the budget of an SLO.
pub(crate) fn spares(state: &State, plan: &GameDayPlan, slo: &str) -> bool {
    let probe = probe_behind(state, plan, slo);
    plan.exclude_budget
        && (excluded_recovery_us(state, plan, probe).is_some() || may_fail(state, plan, probe))
}

/// Returns the periods that game days exclude from the budgets of `probe`, if they have not ended
/// before `from_us`. The periods can overlap.
fn excluded(state: &State, namespace: &str, probe: &str, from_us: i64) -> Vec<Range<i64>> {
    let mut periods = Vec::new();
    let may_last = |day: &&GameDayRecord| {
        let outages = day.evidence.iter().flat_map(|evidence| &evidence.outages);
        day.ended_at_us == 0 || day.ended_at_us > from_us || day.abort_asked && outages.count() > 0
    };
    for day in state.game_days.iter().filter(may_last) {
        let plan = day.plan.as_ref().filter(|p| p.exclude_budget && p.namespace == namespace);
        let Some(plan) = plan else { continue };
        periods.extend(with_recovery(state, day, probe, excluded_recovery_us(state, plan, probe)));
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
    let mut periods = excluded(state, namespace, probe, schedule.due(first));
    for plan in state.game_days.iter().flat_map(|day| &day.plan).filter(|plan| plan.exclude_budget)
    {
        periods.extend(of_own_check(state, plan, &span.assignment.check));
    }
    periods.into_iter().filter_map(slots).collect()
}
