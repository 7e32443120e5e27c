//! Hands the outcomes of runs to the game days that watch their probe.

use probity_proto::check::CheckName;
use probity_proto::reason::{self, Class};
use probity_proto::slots;
use probity_proto::v1::*;

use super::{extra_runs, fast_guards, lanes, older_stores, responses, step_runs, streaks};
use crate::checks::assign::{self, SlotSpan};
use crate::checks::verdict;
use crate::checks::zones::learning;
use crate::gameday::clocks;
use crate::state::facts::{Fact, Moment};
use crate::state::{Rule, State};
use crate::{history, pair_key};

/// The status of a rate limit, which the extra runs themselves may have reached.
const TOO_MANY_REQUESTS: u32 = 429;
/// An extra run from further in the future has a wrong clock.
const AHEAD_US_MAX: i64 = 10_000_000;

/// The keys of the running game days that watch a check.
fn watching(state: &State, name: &CheckName<'_>) -> Vec<String> {
    let watches = |day: &&GameDayRecord| {
        day.ended_at_us == 0
            && day.evidence.is_some()
            && day.plan.as_ref().is_some_and(|plan| plan.namespace == name.namespace)
            && (is_counted(day, name.probe) || has_streaks(state, day, name.probe))
    };
    state.game_days.iter().filter(watches).map(crate::gameday::record::key).collect()
}

/// Adds the outcomes in `span`. `row` is the report that has them.
pub(crate) fn on_slots(state: &mut State, span: &SlotSpan<'_>, row: Option<&ReportRow>) {
    if state.game_days.is_empty() {
        return;
    }
    lanes::on_slots(state, span);
    let Some(name) = CheckName::parse(&span.assignment.check) else { return };
    for key in watching(state, &name) {
        if state.game_days.get(&key).is_some_and(|day| is_counted(day, name.probe)) {
            step_runs::add(state, &key, name.probe, span);
        }
        let (a, class) = (span.assignment, span.reason.class());
        fast_guards::add_run(state, &key, name.probe, a, class, last_end_us(span, row));
        if let Some(row) = row {
            responses::add(state, &key, name.probe, span, row);
        }
        if state.follows(Rule::Proof) {
            add_planned(state, &key, name.probe, span, row);
        } else if let Some(day) = state.game_days.get_mut(&key) {
            older_stores::streaks::add(day, name.probe, span);
        }
    }
}

/// About when the last run of a span ended.
fn last_end_us(span: &SlotSpan<'_>, row: Option<&ReportRow>) -> i64 {
    let end_n = span.first_n + span.count;
    let ended_us = assign::ended_at(span.assignment, row, end_n.saturating_sub(1), end_n);
    ended_us.saturating_add_unsigned(row.map_or(0, |row| row.clock_error_us))
}

fn is_counted(day: &GameDayRecord, probe: &str) -> bool {
    day.accounts.iter().any(|account| account.probe == probe)
}

fn has_streaks(state: &State, day: &GameDayRecord, probe: &str) -> bool {
    state.follows(Rule::Proof) && day.plan.iter().any(|plan| streaks::probes(plan).contains(probe))
}

fn add_planned(
    state: &mut State,
    key: &str,
    probe: &str,
    span: &SlotSpan<'_>,
    row: Option<&ReportRow>,
) {
    let Some(day) = state.game_days.get(key).filter(|day| has_streaks(state, day, probe)) else {
        return;
    };
    let a = span.assignment;
    let longest = row.and_then(|row| row.latency.as_ref()?.index.iter().max());
    // The histogram rounds, so only its next bucket is surely not too short.
    let took_us =
        longest.and_then(|code| history::duration_us(code.saturating_add(1).into())).unwrap_or(0);
    let new = match extra_runs::pace_us(day, probe) {
        // Among extra runs, a planned run stands only for its own second.
        Some(pace_us) if extra_runs::is_able(state, a) => {
            let exact = row.and_then(|row| row.details.iter().find(|run| run.n == span.first_n));
            let took_us = exact.map_or(took_us, |run| run.duration_us);
            let run = streaks::of_span(&SlotSpan { count: 1, ..*span }, pace_us);
            let all = run.into_iter().flat_map(|run| streaks::at_answer(run, took_us));
            all.filter(|run| !streaks::is_covered(day, run)).collect()
        }
        Some(_) | None => {
            let runs = streaks::of_span(span, a.interval_us.max(1));
            Vec::from_iter(runs.map(|runs| RunStreak { late_us: took_us, ..runs }))
        }
    };
    new.into_iter().for_each(|runs| streaks::add(state, key, probe, runs));
}

/// Adds the extra runs that game days have ordered.
pub(crate) fn on_extra_runs(state: &mut State, a: &AssignmentRecord, row: &ReportRow) {
    let is_empty = row.game_day_runs.is_empty() && row.game_day_good_at_us == 0;
    if is_empty || !verdict::is_witness(state, &a.prober) {
        return;
    }
    let Some(name) = CheckName::parse(&a.check) else { return };
    for key in watching(state, &name) {
        let late = |at_us: i64| at_us.saturating_add_unsigned(row.clock_error_us);
        if row.game_day_good_at_us != 0 {
            let ended_us = late(row.game_day_good_at_us);
            fast_guards::add_run(state, &key, name.probe, a, Class::Good, ended_us);
        }
        for run in &row.game_day_runs {
            let class = reason::from_number(run.reason).class();
            let ended_us = late(run.started_at_us.saturating_add_unsigned(run.duration_us));
            fast_guards::add_run(state, &key, name.probe, a, class, ended_us);
            add_extra(state, &key, name.probe, a, run, row.clock_error_us);
        }
        extra_runs::give_up_harmful(state, &key);
    }
}

fn add_extra(
    state: &mut State,
    key: &str,
    probe: &str,
    a: &AssignmentRecord,
    run: &RunDetail,
    clock_error_us: u64,
) -> Option<()> {
    let at_us = slots::extra_at_us(run.n).filter(|at_us| *at_us <= state.now() + AHEAD_US_MAX)?;
    let reason = reason::from_number(run.reason);
    let span = SlotSpan { assignment: a, first_n: run.n, count: 1, reason, slower_than: 0 };
    let span = learning::as_counted(state, span);
    let day = state.game_days.get(key).filter(|day| at_us >= day.started_at_us)?;
    let is_counted = is_counted(day, probe);
    let has_begun = clocks::ordered_at_us(state, &day.plan.as_ref()?.steps).is_some();
    let voter = state.voters.get(&pair_key(&a.check, &a.prober));
    let mut roles = day.plan.iter().flat_map(|plan| &plan.steps).flat_map(|step| &step.role);
    let should_be_up = match voter.map_or(Verdict::Unknown, VoterRecord::voice) {
        // A standby fails the probe of its role.
        Verdict::Unknown => roles.all(|role| role.probe != probe),
        voice => voice == Verdict::Up,
    };
    let extra = extra_runs::of_mut(state.game_days.get_mut(key)?)?;
    let allowance = extra.probes.get_mut(probe)?;
    let pace_us = allowance.pace_us;
    extra.reported_us.insert(a.id, at_us.saturating_add_unsigned(pace_us));
    if !has_begun && run.http_status == TOO_MANY_REQUESTS {
        allowance.early_bad = u32::MAX;
    } else if !has_begun && should_be_up {
        allowance.early_runs += 1;
        allowance.early_bad =
            allowance.early_bad.saturating_add((span.reason.class() == Class::Bad).into());
    }
    let streak = streaks::of_span(&span, pace_us)?;
    for part in streaks::at_answer(streak, run.duration_us + run.lag_us.min(pace_us)) {
        streaks::add(state, key, probe, part);
    }
    if is_counted {
        step_runs::add_extra(state, key, probe, &span);
        responses::add_extra(state, key, probe, &span, run);
        lanes::add_extra(state, key, probe, &span, pace_us);
        *extra_total(state, key, probe, span.reason)? += 1;
    }
    if span.reason.class() == Class::Bad {
        let at_us = run.started_at_us.saturating_add_unsigned(run.duration_us);
        state.record_fact(Fact::BadRun {
            check: a.check.clone(),
            prober: a.prober.clone(),
            ended: Moment { at_us, clock_error_us },
            reason: span.reason,
        });
    }
    Some(())
}

/// The report's count of a probe's extra runs with this outcome.
fn extra_total<'a>(
    state: &'a mut State,
    key: &str,
    probe: &str,
    reason: Reason,
) -> Option<&'a mut u64> {
    let day = state.game_days.get_mut(key)?;
    let account = day.accounts.iter_mut().find(|account| account.probe == probe)?;
    match reason.class() {
        Class::Good => Some(&mut account.extra_good),
        Class::Bad => Some(&mut account.extra_bad),
        Class::Missed => None,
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
        for (reason, count) in lanes::take_extra_since(state, &key, name.probe, span) {
            if let Some(total) = extra_total(state, &key, name.probe, reason) {
                *total = total.saturating_sub(count);
            }
        }
        if let Some(evidence) = state.game_days.get_mut(&key).and_then(|d| d.evidence.as_mut()) {
            streaks::forget_since(evidence, span);
            responses::forget_since(evidence, name.probe, span);
        }
    }
}
