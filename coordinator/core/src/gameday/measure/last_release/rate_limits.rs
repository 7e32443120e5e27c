//! Decides when command version 6 pauses and resumes the extra runs.

use std::collections::BTreeMap;

use probity_proto::times::SECOND_US;
use probity_proto::v1::*;

use super::lockouts;
use crate::checks::zones::excuses;
use crate::checks::zones::record::zone_of;
use crate::gameday::clocks::{self, Clock};
use crate::gameday::measure::limit_test::{Change, Counts, allowances, failures, may_alert};
use crate::gameday::measure::{step_runs, streaks};
use crate::slo::fault_periods;
use crate::state::State;

const PAUSE_US: i64 = 30 * SECOND_US;
/// Most fixed windows last a minute at most.
const LOCKOUT_PAUSE_US: i64 = 60 * SECOND_US;
/// The failures get this long to return after the pause.
const RETURN_US: i64 = 60 * SECOND_US;
/// One prober must see this many separate failures within `PAUSE_US` for a test.
const FAILURES_MIN: usize = 3;
/// Scheduled runs threaten a page if at least this percentage of the runs fails, and this many.
const THREATENING_RUNS: u64 = 9;
const THREATENING_PERCENT: u64 = 30;
/// This many bad runs after the pause confirm a rate limit.
const RETURNS_MIN: u64 = 3;
/// Failures that recur may still be going on for this long after the latest one.
const RECENT_US: i64 = 8 * SECOND_US;
/// Limits the work for a probe with many failing targets.
const EXAMINED_MAX: usize = 200;

/// Whether failures go on, so that a test may yet begin.
pub(in crate::gameday) fn is_suspected(
    state: &State,
    day: &GameDayRecord,
    plan: &GameDayPlan,
) -> bool {
    let Some(clock) = clocks::of_step(state, plan, "").pop() else { return false };
    let recurs = |probe: &str| {
        count_failures(state, day, probe, state.now() - PAUSE_US) >= FAILURES_MIN
            && count_failures(state, day, probe, state.now() - RECENT_US) > 0
    };
    let is_locked_out = |probe: &str| {
        let found = lockouts::find(state, day, plan, probe, &clock);
        lockouts::exceed_limits(state, day, plan, probe, &found)
    };
    allowances(day).any(|(probe, allowance)| {
        allowance.limit_test() == LimitTest::None && (recurs(probe) || is_locked_out(probe))
    })
}

pub(in crate::gameday) fn next(
    state: &State,
    day: &GameDayRecord,
    plan: &GameDayPlan,
    probe: &str,
    allowance: &ExtraAllowance,
    deadline_us: Option<i64>,
) -> Option<Change> {
    let since_us = allowance.limit_test_at_us;
    let pause_us = if allowance.tests_lockout { LOCKOUT_PAUSE_US } else { PAUSE_US };
    match allowance.limit_test() {
        LimitTest::None if needs_test(state, day, plan, probe) => Some(Change::Pause),
        LimitTest::None if needs_lockout_test(state, day, plan, probe, deadline_us) => {
            Some(Change::PauseInOutage)
        }
        LimitTest::Paused if state.now() >= since_us + pause_us => Some(Change::Resume),
        LimitTest::Resumed => {
            let first_us = failures(day, probe, since_us).map(|bad| bad.from_us).min();
            let earlier_us = since_us - pause_us - PAUSE_US;
            let began_us = failures(day, probe, earlier_us).map(|bad| bad.from_us).min();
            let began_us = began_us.map_or(earlier_us, |at_us| at_us.max(earlier_us));
            let before = Counts::of(day, probe, began_us..since_us - pause_us);
            let is_chance = first_us.is_some_and(|at_us| {
                before.may_explain(Counts::of(day, probe, since_us..at_us).good)
            });
            let has_returned = Counts::of(day, probe, since_us..state.now()).bad >= RETURNS_MIN;
            if has_returned && is_chance || state.now() >= since_us + RETURN_US {
                Some(Change::Clear)
            } else if has_returned {
                Some(Change::Confirm)
            } else {
                None
            }
        }
        LimitTest::None | LimitTest::Paused | LimitTest::Cleared | LimitTest::Confirmed => None,
    }
}

fn needs_test(state: &State, day: &GameDayRecord, plan: &GameDayPlan, probe: &str) -> bool {
    let recent_us = state.now() - PAUSE_US;
    let recurs_since = |since_us: i64| count_failures(state, day, probe, since_us) >= FAILURES_MIN;
    let Some(clock) = clocks::of_step(state, plan, "").pop() else { return false };
    let expected = streaks::expected(plan).filter(|e| e.probe == probe);
    if !recurs_since(recent_us) || is_within_max_errors(day, plan, probe, &clock) {
        return false;
    }
    let mut overruns = day.evidence.iter().flat_map(|evidence| &evidence.overruns);
    let recent = Counts::of(day, probe, recent_us..state.now());
    let would_page = may_alert(state, plan, probe, &clock)
        && recent.bad >= THREATENING_RUNS
        && recent.bad_percent() >= THREATENING_PERCENT
        && (!fault_periods::may_fail(state, plan, probe) || overruns.any(|one| one.probe == probe));
    let recovery_us = expected.map(|e| e.recovers_within_us).max().unwrap_or(0) as i64;
    let undone_us = clocks::relief_us(state, &plan.steps[clock.entries]);
    would_page || undone_us.is_some_and(|at_us| recurs_since(recent_us.max(at_us + recovery_us)))
}

fn needs_lockout_test(
    state: &State,
    day: &GameDayRecord,
    plan: &GameDayPlan,
    probe: &str,
    deadline_us: Option<i64>,
) -> bool {
    let Some(clock) = clocks::of_step(state, plan, "").pop() else { return false };
    let found = lockouts::find(state, day, plan, probe, &clock);
    // The former holder of a role fails the role's probe for good.
    if found.is_empty() || streaks::expected(plan).all(|e| e.probe != probe) {
        return false;
    }
    let undone_us = clocks::relief_us(state, &plan.steps[clock.entries.clone()]);
    let outlasts_undo = undone_us.is_some_and(|at_us| found.iter().any(|one| one.outlasts(at_us)));
    if outlasts_undo && deadline_us.is_some_and(|at_us| state.now() >= at_us) {
        return true;
    }
    let recurs = found.iter().any(|one| one.is_recurrence);
    (outlasts_undo || recurs || may_alert(state, plan, probe, &clock))
        && !is_within_max_errors(day, plan, probe, &clock)
        && lockouts::exceed_limits(state, day, plan, probe, &found)
}

fn is_within_max_errors(
    day: &GameDayRecord,
    plan: &GameDayPlan,
    probe: &str,
    clock: &Clock<'_>,
) -> bool {
    let extra = step_runs::extra_of_probe(day, probe, clock.entries.clone());
    let bad: u64 = extra.clone().map(|runs| runs.bad).sum();
    let all: u64 = extra.map(|runs| runs.bad + runs.good).sum();
    let expected = streaks::expected(plan).filter(|e| e.probe == probe);
    let max_ppm = expected.filter_map(|e| e.errors_max_ppm).min();
    max_ppm.is_some_and(|ppm| bad * 1_000_000 <= all * u64::from(ppm))
}

/// The most separate failures that one prober has seen of one target since this time.
///
/// The probers of a zone take turns, so a shared limit can reject all runs of one of them. The good
/// runs of the others then separate its failures.
fn count_failures(state: &State, day: &GameDayRecord, probe: &str, since_us: i64) -> usize {
    let mut counts: BTreeMap<(&str, &str), usize> = BTreeMap::new();
    for bad in failures(day, probe, since_us).take(EXAMINED_MAX) {
        // A prober inside the fault must not cost the others their runs.
        let mut faults = day.plan.iter().flat_map(|plan| clocks::faults_of(state, &plan.steps));
        if faults.any(|fault| excuses::is_inside(state, fault, &bad.prober)) {
            continue;
        }
        let from_us = bad.from_us.max(since_us);
        let all = day.evidence.iter().flat_map(|evidence| &evidence.streaks);
        let peers = all.filter(|good| {
            !good.is_bad
                && !good.is_wait
                && good.until_us > from_us
                && good.check == bad.check
                && zone_of(state, &good.prober) == zone_of(state, &bad.prober)
        });
        let overlaps =
            peers.map(|good| good.until_us.min(bad.until_us) - good.from_us.max(from_us));
        let runs = overlaps.max().unwrap_or(0) / bad.step_us.max(1) as i64;
        *counts.entry((&bad.check, &bad.prober)).or_default() += runs.max(1) as usize;
    }
    counts.into_values().max().unwrap_or(0)
}
