//! Records individual runs and burn rates during a game day, for the chart in its report. The
//! normal history is too coarse for this chart, because a game day lasts only minutes.
//!
//! A *lane* is one data series of the chart. Each watched probe gets a lane for its runs, and each
//! watched alert gets a lane for its burn rate. Removing a game day also removes its lanes.

use probity_proto::check::CheckName;
use probity_proto::key;
use probity_proto::v1::expectation::Expect;
use probity_proto::v1::*;

use crate::checks::assign::{self, SlotSpan};
use crate::slo;
use crate::state::State;
use crate::table::{Key, Record, path_key};

/// Maximum number of probes in the chart of one game day. The chart can also show this many alerts.
/// Each probe or alert gets its own data series, called a lane.
const LANES_MAX: usize = 8;
/// Maximum number of streaks of runs with the same outcome in the lane of a probe.
const ENTRIES_MAX: usize = 600;
/// Maximum number of samples of the burn rate in the lane of an alert.
const SAMPLES_MAX: usize = 200;
const SAMPLE_PAUSE_US: i64 = 500_000;

/// Creates the empty data series (lanes) for the chart of a new game day. Each of `probes` gets
/// one, and so does each expected burn rate alert. At most `LANES_MAX` probes and `LANES_MAX`
/// alerts get a lane.
pub(crate) fn open(state: &mut State, plan: &GameDayPlan, probes: impl Iterator<Item = String>) {
    let limit_of = |alert: &str| {
        let (name, rule) = alert.split_once('/')?;
        let (_, spec) = slo::find(state, &plan.namespace, name)?;
        let rules = slo::policy::of(state, &plan.namespace, spec)?.rules;
        Some((alert.to_owned(), rules.iter().find(|r| r.name == rule)?.burn_rate_milli))
    };
    let alerts: Vec<(String, u64)> = expected_alerts(plan).filter_map(limit_of).collect();
    for (subject, limit_milli) in probes.take(LANES_MAX).map(|probe| (probe, 0)).chain(alerts) {
        state.game_day_lanes.put(GameDayLaneRecord {
            namespace: plan.namespace.clone(),
            subject,
            game_day: plan.name.clone(),
            sample_pause_us: SAMPLE_PAUSE_US,
            limit_milli,
            ..GameDayLaneRecord::default()
        });
    }
}

fn expected_alerts(plan: &GameDayPlan) -> impl Iterator<Item = &str> {
    let alerts = plan.expect.iter().filter_map(|expectation| match &expectation.expect {
        Some(Expect::Alert(expected)) => Some(expected.alert.as_str()),
        Some(
            Expect::Verdict(_)
            | Expect::Budget(_)
            | Expect::Move(_)
            | Expect::Ready(_)
            | Expect::Promql(_),
        )
        | None => None,
    });
    alerts.take(LANES_MAX)
}

/// Returns the data series (lanes) for the chart of a game day. Each series describes one probe or
/// one alert.
pub fn of_game_day<'a>(
    state: &'a State,
    plan: &'a GameDayPlan,
) -> impl Iterator<Item = &'a GameDayLaneRecord> {
    let of_namespace = state.game_day_lanes.prefix(&key::prefix(&[&plan.namespace]));
    of_namespace.filter(|lane| lane.game_day == plan.name)
}

/// Removes the data that was recorded for the chart of a game day.
pub(crate) fn remove(state: &mut State, plan: &GameDayPlan) {
    for key in of_game_day(state, plan).map(Record::key).collect::<Vec<Key>>() {
        state.game_day_lanes.remove(&key);
    }
}

/// Adds the outcomes in `span` to the chart of each game day that watches their probe. A chart gets
/// only the slots that were due during its game day.
pub(crate) fn on_slots(state: &mut State, span: &SlotSpan<'_>) {
    if state.game_day_lanes.is_empty() {
        return;
    }
    let (a, schedule) = (span.assignment, assign::schedule(span.assignment));
    let Some(name) = CheckName::parse(&a.check) else { return };
    let within_day = |lane: &GameDayLaneRecord| {
        let day = state.game_days.get(&path_key([&lane.namespace, &lane.game_day]))?;
        let ended_at_us = if day.ended_at_us == 0 { i64::MAX } else { day.ended_at_us };
        let first = span.first_n.max(schedule.first_at_or_after(day.started_at_us));
        let end = (span.first_n + span.count).min(schedule.first_at_or_after(ended_at_us));
        (first < end).then(|| (lane.key(), first, end - first))
    };
    let lanes = state.game_day_lanes.prefix(&key::prefix(&[name.namespace, name.probe]));
    for (key, first, count) in lanes.filter_map(within_day).collect::<Vec<_>>() {
        let Some(lane) = state.game_day_lanes.get_mut(&key) else { continue };
        let (from_us, reason) = (schedule.due(first), span.reason as i32);
        let is_full = lane.runs.len() >= ENTRIES_MAX;
        let is_continued = |last: &LaneRuns| {
            last.reason == reason && schedule.first_at_or_after(last.from_us) + last.count == first
        };
        match lane.runs.iter_mut().rfind(|runs| runs.assignment == a.id && !runs.is_extra) {
            Some(last) if is_continued(last) => last.count += count,
            _ if is_full => lane.dropped_slots += count,
            _ => lane.runs.push(LaneRuns {
                assignment: a.id,
                prober: a.prober.clone(),
                from_us,
                interval_us: a.interval_us,
                count,
                reason,
                is_extra: false,
            }),
        }
    }
}

fn of_probe_mut<'a>(
    state: &'a mut State,
    game_day: &str,
    probe: &str,
) -> Option<&'a mut GameDayLaneRecord> {
    let plan = state.game_days.get(game_day)?.plan.as_ref()?;
    let key = path_key([plan.namespace.as_str(), probe, plan.name.as_str()]);
    state.game_day_lanes.get_mut(&key)
}

/// Adds one extra run to the chart of a game day.
pub(in crate::gameday) fn add_extra(
    state: &mut State,
    game_day: &str,
    probe: &str,
    span: &SlotSpan<'_>,
    pace_us: u64,
) {
    let Some(lane) = of_probe_mut(state, game_day, probe) else { return };
    let new = LaneRuns {
        assignment: span.assignment.id,
        prober: span.assignment.prober.clone(),
        from_us: span.first_us(),
        interval_us: pace_us,
        count: 1,
        reason: span.reason as i32,
        is_extra: true,
    };
    let is_full = lane.runs.len() >= ENTRIES_MAX;
    let is_continued = |last: &LaneRuns| {
        let next_us = last.from_us.saturating_add_unsigned(last.count * last.interval_us);
        last.reason == new.reason && next_us == new.from_us
    };
    match lane.runs.iter_mut().rfind(|runs| runs.is_extra && runs.assignment == new.assignment) {
        Some(last) if is_continued(last) => last.count += 1,
        _ if is_full => lane.dropped_slots += 1,
        _ => lane.runs.push(new),
    }
}

/// Removes the extra runs of an assignment, from the first slot of `span` on. Returns their
/// outcomes, each with a count.
pub(in crate::gameday) fn take_extra_since(
    state: &mut State,
    game_day: &str,
    probe: &str,
    span: &SlotSpan<'_>,
) -> Vec<(Reason, u64)> {
    let mut taken = Vec::new();
    let Some(lane) = of_probe_mut(state, game_day, probe) else { return taken };
    for runs in lane.runs.iter_mut().filter(|r| r.is_extra && r.assignment == span.assignment.id) {
        let before_us = span.first_us().saturating_sub(runs.from_us).max(0) as u64;
        let kept = before_us.div_ceil(runs.interval_us.max(1)).min(runs.count);
        taken.push((runs.reason(), runs.count - kept));
        runs.count = kept;
    }
    lane.runs.retain(|runs| runs.count > 0);
    taken
}

/// Draws the runs of an assignment as missed, from the first slot of `span` on.
pub(in crate::gameday) fn recount_as_missed(
    state: &mut State,
    name: &CheckName<'_>,
    span: &SlotSpan<'_>,
) {
    let schedule = assign::schedule(span.assignment);
    let kept =
        |runs: &LaneRuns| span.first_n.saturating_sub(schedule.first_at_or_after(runs.from_us));
    let is_hit = |runs: &LaneRuns| {
        !runs.is_extra && runs.assignment == span.assignment.id && kept(runs) < runs.count
    };
    let lanes = state.game_day_lanes.prefix(&key::prefix(&[name.namespace, name.probe]));
    for key in
        lanes.filter(|lane| lane.runs.iter().any(is_hit)).map(Record::key).collect::<Vec<Key>>()
    {
        let Some(lane) = state.game_day_lanes.get_mut(&key) else { continue };
        let mut missed: Option<LaneRuns> = None;
        for runs in lane.runs.iter_mut().filter(|runs| is_hit(runs)) {
            let from_us = runs.from_us.max(schedule.due(span.first_n));
            let empty =
                LaneRuns { from_us, count: 0, reason: Reason::ProberSick.into(), ..runs.clone() };
            missed.get_or_insert(empty).count += runs.count - kept(runs);
            runs.count = kept(runs);
        }
        lane.runs.retain(|runs| runs.count > 0);
        match missed {
            Some(missed) if lane.runs.len() >= ENTRIES_MAX => lane.dropped_slots += missed.count,
            missed => lane.runs.extend(missed),
        }
    }
}

/// Samples the burn rates of the alerts that a running game day expects.
pub(crate) fn sample_burn_rates(state: &mut State, game_day: &str) {
    let at_us = state.now();
    let Some(plan) = state.game_days.get(game_day).and_then(|d| d.plan.as_ref()) else { return };
    for name in expected_alerts(plan) {
        let key = path_key([&plan.namespace, name, &plan.name]);
        let is_due = |lane: &GameDayLaneRecord| {
            lane.burns.last().is_none_or(|last| at_us - last.at_us >= lane.sample_pause_us)
        };
        if !state.game_day_lanes.get(&key).is_some_and(is_due) {
            continue;
        }
        let (slo, rule) = name.split_once('/').unwrap_or_default();
        let alert = state.alerts.get(&path_key([&plan.namespace, slo, rule]));
        let (long_milli, short_milli) =
            alert.map_or((0, 0), |alert| (alert.long_burn_milli, alert.short_burn_milli));
        let Some(lane) = state.game_day_lanes.get_mut(&key) else { continue };
        if lane.burns.len() >= SAMPLES_MAX {
            lane.burns = lane.burns.iter().step_by(2).copied().collect();
            lane.sample_pause_us *= 2;
        }
        lane.burns.push(BurnSample { at_us, long_milli, short_milli });
    }
}
