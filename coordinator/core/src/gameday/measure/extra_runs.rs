//! Orders the extra runs of a game day: each second, for the probes whose outages it measures.
//!
//! They count for no vote, alert or budget, so alerts come as they really would. Each order is a
//! standing one, because a run that hangs must not delay the next. It lapses unless it is renewed.

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::slots::{EXTRA_RUNS, GAME_DAY_PACE_US};
use probity_proto::times::MINUTE_US;
use probity_proto::v1::*;

use super::streaks;
use crate::checks::{self, assign, endpoint, pace, verdict};
use crate::gameday::timeline::{Event, entries, note};
use crate::gameday::{readings, traces};
use crate::state::State;
use crate::state::facts::Moment;

/// The allowance of a game day. With more pairs of a target and a prober, its pace is slower.
const RUNS_PER_SECOND_MAX: u64 = 50;
/// An order is renewed when half of this time is left.
const LEASE_US: i64 = 2 * MINUTE_US;
/// The target must bear the extra runs for this long before the first fault.
const TRIAL_US: i64 = 5_000_000;
/// A target that has failed under them gets this time to settle before the first fault.
const REST_US: i64 = 10_000_000;
/// The allowance is given up if two of those runs are bad, and at least one in this many.
const BAD_ONE_IN: u32 = 10;

/// The open assignments of a probe whose probers make extra runs.
pub(in crate::gameday) fn assignments<'a>(
    state: &'a State,
    namespace: &str,
    probe: &str,
) -> Vec<&'a AssignmentRecord> {
    let all = checks::records_of_probe(state, namespace, probe);
    let all = all.flat_map(|check| assign::of_check(state, &check.check));
    all.filter(|a| a.until_us == 0 && is_able(state, a)).collect()
}

pub(in crate::gameday) fn is_able(state: &State, a: &AssignmentRecord) -> bool {
    let mut capabilities = state.probers.get(&a.prober).into_iter().flat_map(|p| &p.capabilities);
    capabilities.any(|capability| capability.available && capability.name == EXTRA_RUNS)
}

/// The probes of the guards with `downFor`.
fn guarded(plan: &GameDayPlan) -> impl Iterator<Item = &str> {
    plan.abort_if.iter().filter(|guard| guard.down_for_us > 0).map(|guard| guard.probe.as_str())
}

pub(in crate::gameday) fn is_guarded(day: &GameDayRecord, probe: &str) -> bool {
    day.plan.iter().flat_map(guarded).any(|name| name == probe)
}

/// The probes that a plan would give extra runs, each with its pace.
pub(in crate::gameday) fn paces(state: &State, plan: &GameDayPlan) -> BTreeMap<String, u64> {
    let mut paces = BTreeMap::new();
    let mut runs = 0;
    for probe in BTreeSet::from_iter(streaks::probes(plan).into_iter().chain(guarded(plan))) {
        if let Some(check) = checks::records_of_probe(state, &plan.namespace, probe).next()
            && let Some(pace_us) = pace::of_game_day(check)
            && let count @ 1.. = assignments(state, &plan.namespace, probe).len()
        {
            runs += count as u64;
            paces.insert(probe, (pace_us, check.interval_us));
        }
    }
    let fastest_us = runs.div_ceil(RUNS_PER_SECOND_MAX) * GAME_DAY_PACE_US;
    paces.retain(|_, (_, interval_us)| fastest_us < *interval_us);
    paces.into_iter().map(|(probe, (us, _))| (probe.to_owned(), us.max(fastest_us))).collect()
}

fn of(day: &GameDayRecord) -> Option<&GameDayExtraRuns> {
    day.evidence.as_ref()?.extra_runs.as_ref()
}

pub(in crate::gameday) fn of_mut(day: &mut GameDayRecord) -> Option<&mut GameDayExtraRuns> {
    day.evidence.as_mut()?.extra_runs.as_mut()
}

/// The orders with which a game day begins.
pub(in crate::gameday) fn at_start(state: &State, plan: &GameDayPlan) -> Option<GameDayExtraRuns> {
    let allow = |(probe, pace_us)| (probe, ExtraAllowance { pace_us, ..Default::default() });
    let probes: BTreeMap<_, _> = paces(state, plan).into_iter().map(allow).collect();
    if probes.is_empty() {
        return None;
    }
    Some(GameDayExtraRuns { probes, ..GameDayExtraRuns::default() })
}

/// Gives or renews the orders of a running game day, and withdraws those of an ended one.
pub(in crate::gameday) fn update_orders(state: &mut State, day: &mut GameDayRecord) {
    let has_ended = day.ended_at_us != 0;
    let Some(extra) = of_mut(day) else { return };
    if has_ended {
        extra.reported_us.clear();
    } else if extra.until_us - state.now() < LEASE_US / 2 {
        extra.until_us = state.now() + LEASE_US;
    } else {
        return;
    }
    let probes = extra.probes.keys().cloned().collect();
    traces::traces_changed(state, readings::namespace_of(day), &probes);
}

/// The time between the extra runs of a probe, if it has any.
pub(in crate::gameday) fn pace_us(day: &GameDayRecord, probe: &str) -> Option<u64> {
    Some(of(day)?.probes.get(probe)?.pace_us)
}

/// The present time between the runs of an assignment, scheduled or extra.
pub(in crate::gameday) fn step_us(
    state: &State,
    day: &GameDayRecord,
    probe: &str,
    a: &AssignmentRecord,
) -> u64 {
    match pace_us(day, probe) {
        Some(pace_us) if is_able(state, a) && !is_paused(day, probe) => pace_us,
        Some(_) | None => a.interval_us,
    }
}

fn is_paused(day: &GameDayRecord, probe: &str) -> bool {
    let allowance = of(day).and_then(|extra| extra.probes.get(probe));
    allowance
        .is_some_and(|own| matches!(own.limit_test(), LimitTest::Paused | LimitTest::Confirmed))
}

/// The standing order for an assignment. Of two game days, the quicker one serves both.
pub(crate) fn order_of(state: &State, a: &AssignmentRecord) -> Option<ExtraOrder> {
    let check =
        state.checks.get(&a.check).filter(|c| c.generation == a.generation && a.until_us == 0)?;
    let fastest_us = pace::of_game_day(check)?;
    let running = Vec::from_iter(state.game_days.iter().filter(|day| day.ended_at_us == 0));
    let own = running.iter().filter(|day| readings::namespace_of(day) == check.namespace);
    let own = own.filter(|day| !is_paused(day, &check.probe));
    let is_guarded = own.clone().any(|day| is_guarded(day, &check.probe));
    let wanted = own.filter_map(|day| Some((pace_us(day, &check.probe)?, of(day)?.until_us)));
    let (pace_us, until_us) = wanted.min()?;
    let every_us = pace_us.max(fastest_us);
    // The probers take turns, as they do within the interval.
    let turn_us = u128::from(a.phase_us) * u128::from(every_us) / u128::from(a.interval_us.max(1));
    Some(ExtraOrder {
        need: ExtraNeed::GameDay.into(),
        due_us: turn_us as i64,
        until_us,
        every_us,
        is_guarded,
        host: endpoint::rate_limit_key(check),
    })
}

/// Until when the runs of a check are reported, planned and extra. Overdue runs are not awaited,
/// because a prober that has died can still count as alive.
pub(in crate::gameday) fn reported_us(
    state: &State,
    day: &GameDayRecord,
    check: &CheckRecord,
) -> i64 {
    let extra = of(day).filter(|extra| extra.probes.contains_key(&check.probe));
    let next_us = |a: &AssignmentRecord| match extra {
        Some(extra) if is_able(state, a) => {
            extra.reported_us.get(&a.id).copied().unwrap_or(day.started_at_us)
        }
        Some(_) | None => assign::schedule(a).due(a.next_n),
    };
    let trusted =
        verdict::deciding(state, &check.check).filter(|a| verdict::is_trusted(state, &a.prober));
    let run_us = check.spec.as_ref().map_or(0, CheckSpec::longest_us) as i64;
    trusted.map(next_us).fold(state.now(), i64::min).max(state.now() - run_us - readings::REPORT_US)
}

/// Whether all runs of a probe are reported up to this time.
pub(in crate::gameday) fn is_reported(
    state: &State,
    day: &GameDayRecord,
    probe: &str,
    until_us: i64,
) -> bool {
    let mut all = checks::records_of_probe(state, readings::namespace_of(day), probe);
    all.all(|check| reported_us(state, day, check) >= until_us)
}

/// Whether the first fault must wait, because the targets have had too few extra runs, or have
/// just failed under them.
pub(in crate::gameday) fn is_on_trial(state: &State, day: &GameDayRecord) -> bool {
    let mut probes = of(day).into_iter().flat_map(|extra| extra.probes.keys());
    let is_resting = entries(day, Event::ExtraRuns).any(|end| state.now() < end.at_us + REST_US);
    let is_tried = |probe: &String| is_reported(state, day, probe, day.started_at_us + TRIAL_US);
    day.injected_at_us == 0 && (is_resting || !probes.all(is_tried))
}

/// A guarded probe whose extra runs were given up. Its guard would be slower than the plan says.
pub(in crate::gameday) fn slowed_guard<'a>(
    state: &State,
    day: &GameDayRecord,
    plan: &'a GameDayPlan,
) -> Option<&'a str> {
    if day.injected_at_us != 0 || entries(day, Event::ExtraRuns).next().is_none() {
        return None;
    }
    let planned = paces(state, plan);
    guarded(plan).find(|probe| planned.contains_key(*probe) && pace_us(day, probe).is_none())
}

/// Gives up the extra runs of each probe whose target has failed under them before the first fault.
pub(in crate::gameday) fn give_up_harmful(state: &mut State, key: &str) {
    let now = state.now();
    let Some(day) = state.game_days.get_mut(key) else { return };
    let Some(extra) = of_mut(day) else { return };
    let fails = |one: &ExtraAllowance| one.early_bad >= (one.early_runs / BAD_ONE_IN).max(2);
    let harmful = extra.probes.iter().filter(|(_, one)| fails(one));
    let harmful: BTreeSet<String> = harmful.map(|(probe, _)| probe.clone()).collect();
    extra.probes.retain(|probe, _| !harmful.contains(probe));
    for probe in &harmful {
        streaks::forget_probe(day.evidence.get_or_insert_default(), probe);
        let detail = format!("given up: {probe} failed under them, and keeps its interval");
        note(day, now, Event::ExtraRuns, Moment::exact(now), detail);
    }
    let namespace = readings::namespace_of(day).to_owned();
    traces::traces_changed(state, &namespace, &harmful);
}
