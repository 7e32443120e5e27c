//! Tests whether the extra runs of a game day cause the failures that they measure.
//!
//! A rate limit rejects all requests for a while, or lets only some through. If such failures have
//! exceeded what the scenario allows, and threaten a page or outlast the undo, the extra runs
//! pause. They pause only at a good run, so each outage is measured to its end: a rejected request
//! uses up no allowance. Scheduled runs and alerts go on meanwhile (rule R20).
//!
//! The runs resume after a minute, and well after the undo. If the target then works at first, and
//! fails again, it has a rate limit, and the game day is inconclusive. Otherwise the failures
//! count.

use std::collections::BTreeSet;

use probity_proto::times::SECOND_US;
use probity_proto::v1::expectation::Expect;
use probity_proto::v1::*;

use super::limit_test::{Change, Counts, allowances, failures, may_alert};
use super::{down_time, extra_runs, step_runs};
use crate::checks::zones::excuses;
use crate::checks::zones::record::zone_of;
use crate::gameday::clocks::{self, Clock};
use crate::gameday::faults::undo;
use crate::gameday::timeline::{Event, note};
use crate::gameday::traces;
use crate::state::State;
use crate::state::facts::Moment;

/// The least length of the pause, and the time that the failures get to return. Most windows of a
/// rate limit last a minute at most.
const WINDOW_US: i64 = 60 * SECOND_US;
/// Failures are examined for this long.
const RECENT_US: i64 = 30 * SECOND_US;
/// Rejections that last this long, or this many separate failures, look like a rate limit.
const LOCKOUT_US: i64 = 10 * SECOND_US;
const FAILURES_MIN: usize = 3;
/// Scheduled runs threaten a page if at least this percentage of the runs fails.
const THREATENING_PERCENT: u64 = 30;
/// An undo can cause errors for this long, and a rate limit recovers within this time in a pause.
const SETTLE_US: i64 = 10 * SECOND_US;
/// An outage that begins and ends this close to the fault is the fault's own.
const PROMPT_US: u64 = 3_000_000;

/// Whether the result of a step must wait for a test that has begun.
pub(in crate::gameday) fn is_testing(day: &GameDayRecord) -> bool {
    allowances(day).any(|(_, a)| matches!(a.limit_test(), LimitTest::Paused | LimitTest::Resumed))
}

/// Whether failures go on, so that a test may yet begin.
pub(in crate::gameday) fn is_suspected(
    state: &State,
    day: &GameDayRecord,
    plan: &GameDayPlan,
) -> bool {
    let untested = allowances(day).filter(|(_, own)| own.limit_test() == LimitTest::None);
    let mut all = untested.filter_map(|(probe, _)| Runs::of(state, day, plan, probe));
    all.any(|runs| runs.is_suspect() && runs.failed_until_us() > state.now() - SETTLE_US)
}

/// Says why the game day cannot pass: the pause has given the service more time to recover.
pub(in crate::gameday) fn doubt_about_pass(day: &GameDayRecord) -> Option<String> {
    let (probe, _) = allowances(day).find(|(_, a)| a.tests_lockout)?;
    Some(format!("{probe} kept failing until its extra runs paused for a suspected rate limit"))
}

/// Says why the failures of the last step prove nothing, or returns `None`.
pub(in crate::gameday) fn doubt(day: &GameDayRecord) -> Option<String> {
    let (probe, _) = allowances(day).find(|(_, a)| a.limit_test() == LimitTest::Confirmed)?;
    Some(format!(
        "{probe} failed only under the game day's extra runs, as with a rate limit: set a longer \
         extraRuns in the probe"
    ))
}

/// Begins, continues or ends the test of each probe. Without a test, the game day would end at
/// `deadline_us`.
pub(in crate::gameday) fn advance(
    state: &mut State,
    day: &mut GameDayRecord,
    plan: &GameDayPlan,
    deadline_us: Option<i64>,
) {
    if day.abort_asked {
        return;
    }
    let now = state.now();
    let changes = allowances(day).filter_map(|(probe, old)| {
        Some((probe.clone(), next(state, day, plan, probe, old, deadline_us)?))
    });
    for (probe, change) in Vec::from_iter(changes) {
        let (test, text) = change.describe();
        if let Some(own) = extra_runs::of_mut(day).and_then(|extra| extra.probes.get_mut(&probe)) {
            own.set_limit_test(test);
            own.limit_test_at_us = now;
            own.tests_lockout |= change == Change::PauseInOutage;
        }
        let mut detail = format!("{probe}: {text}");
        if test == LimitTest::Paused && extra_runs::is_guarded(day, &probe) {
            detail += "; meanwhile its guard takes up to one interval longer";
        }
        note(day, now, Event::ExtraRuns, Moment::exact(now), detail);
        traces::traces_changed(state, &plan.namespace, &[probe].into());
    }
    if let Some(reason) = doubt(day) {
        undo::give_up(state, day, &reason);
    }
}

fn next(
    state: &State,
    day: &GameDayRecord,
    plan: &GameDayPlan,
    probe: &str,
    allowance: &ExtraAllowance,
    deadline_us: Option<i64>,
) -> Option<Change> {
    let (now, since_us) = (state.now(), allowance.limit_test_at_us);
    let Some(runs) = Runs::of(state, day, plan, probe) else {
        return is_over_without_runs(allowance);
    };
    match allowance.limit_test() {
        LimitTest::None if !runs.is_suspect() => None,
        LimitTest::None if runs.works_again() => runs.needs_test().then_some(Change::Pause),
        LimitTest::None => deadline_us.filter(|at_us| now >= *at_us).map(|_| Change::PauseInOutage),
        // Scheduled runs fail too, so the rest of the fault is measured.
        LimitTest::Paused if runs.ended_us.is_none() => {
            (runs.failed_until_us() > since_us + SETTLE_US).then_some(Change::Clear)
        }
        LimitTest::Paused => {
            let is_settled = runs.ended_us.is_some_and(|at_us| now >= at_us + 2 * SETTLE_US);
            (is_settled && now >= since_us + WINDOW_US).then_some(Change::Resume)
        }
        LimitTest::Resumed => runs.compare_with_pause(since_us),
        LimitTest::Cleared | LimitTest::Confirmed => None,
    }
}

/// Ends a test whose failures no longer count, because their prober has become unhealthy.
fn is_over_without_runs(allowance: &ExtraAllowance) -> Option<Change> {
    matches!(allowance.limit_test(), LimitTest::Paused | LimitTest::Resumed)
        .then_some(Change::Clear)
}

/// The runs of a probe's failing targets in the latest step, from the probers outside its faults.
struct Runs<'a> {
    state: &'a State,
    day: &'a GameDayRecord,
    plan: &'a GameDayPlan,
    probe: &'a str,
    clock: Clock<'a>,
    /// When the last fault of the step ended.
    ended_us: Option<i64>,
    streaks: Vec<&'a RunStreak>,
}

impl<'a> Runs<'a> {
    /// Returns `None` if no run has failed.
    fn of(
        state: &'a State,
        day: &'a GameDayRecord,
        plan: &'a GameDayPlan,
        probe: &'a str,
    ) -> Option<Runs<'a>> {
        let clock = clocks::of_step(state, plan, "").pop()?;
        let steps = &plan.steps[clock.entries.clone()];
        let faults = clocks::faults_of(state, steps);
        let is_outside =
            |s: &&RunStreak| !faults.clone().any(|f| excuses::is_inside(state, f, &s.prober));
        let bad = failures(day, probe, clock.ordered_us).filter(is_outside);
        let failed = BTreeSet::from_iter(bad.map(|streak| &streak.check));
        if failed.is_empty() {
            return None;
        }
        let all = day.evidence.iter().flat_map(|evidence| &evidence.streaks);
        let own = all.filter(|s| s.until_us > clock.ordered_us && failed.contains(&s.check));
        let streaks = own.filter(|streak| !streak.is_wait).filter(is_outside).collect();
        let planned = steps.iter().map(|step| step.faults.len()).sum();
        let ended = faults.filter(|fault| fault.ended_at_us != 0).count();
        let ended_us = (ended == planned || day.phase() == GameDayPhase::Settling)
            .then_some(clock.undone.at_us);
        Some(Runs { state, day, plan, probe, clock, ended_us, streaks })
    }

    fn bad(&self) -> impl Iterator<Item = &RunStreak> + Clone {
        self.streaks.iter().copied().filter(|streak| streak.is_bad)
    }

    fn failed_until_us(&self) -> i64 {
        self.bad().map(|streak| streak.until_us).max().unwrap_or(0)
    }

    fn lockouts(&self) -> impl Iterator<Item = &RunStreak> + Clone {
        let is_long =
            |s: &&RunStreak| s.until_us - s.from_us >= LOCKOUT_US.max(3 * s.step_us as i64);
        self.bad().filter(|streak| streak.is_rejected).filter(is_long)
    }

    /// Whether one prober has seen this many of these failures on one target.
    fn recur<'s>(&self, all: impl Iterator<Item = &'s RunStreak>, count: usize) -> bool {
        let mut places = Vec::from_iter(all.map(|streak| (&streak.check, &streak.prober)));
        places.sort_unstable();
        places.chunk_by(|a, b| a == b).any(|same| same.len() >= count)
    }

    fn recur_since(&self, since_us: i64) -> bool {
        let since_us = since_us.max(self.state.now() - RECENT_US);
        self.recur(self.bad().filter(|streak| streak.until_us > since_us), FAILURES_MIN)
    }

    /// Whether the latest failures look like a rate limit, and decide the result.
    fn is_suspect(&self) -> bool {
        let is_recent = |lockout: &RunStreak| lockout.until_us > self.state.now() - RECENT_US;
        let follows_fault = |lockout: &RunStreak| {
            lockout.from_us.abs_diff(self.clock.injected.at_us) <= PROMPT_US
                && self.ended_us.is_some_and(|at_us| lockout.until_us.abs_diff(at_us) <= PROMPT_US)
        };
        let is_limited = self.recur_since(0)
            || self.lockouts().any(|lockout| is_recent(lockout) && !follows_fault(lockout));
        is_limited && self.plan.expect.iter().any(|expectation| self.miss(expectation))
    }

    /// Whether the failures have exceeded what an expectation allows in this step.
    fn miss(&self, expectation: &Expectation) -> bool {
        let Some(Expect::Verdict(e)) = &expectation.expect else { return false };
        let clock = clocks::of_step(self.state, self.plan, &expectation.step).pop();
        let Some(clock) = clock.filter(|clock| clock.until_us == i64::MAX) else { return false };
        if e.probe != self.probe || e.explores {
            return false;
        }
        if e.recovers_within_us > 0 || e.verdict() == Verdict::Down {
            let Some(due_us) = self.ended_us.map(|at_us| at_us + e.recovers_within_us as i64)
            else {
                return false;
            };
            let is_late = e.recovers_within_us > 0 && self.failed_until_us() > due_us + SETTLE_US;
            return is_late || self.recur_since(due_us);
        }
        if let limit_us @ 1.. = e.outage_max_us.max(e.within_us) {
            let time = down_time::of_step(self.state, self.day, self.probe, &clock);
            // A shared limit can reject all runs of one prober, which raises only the upper bound.
            let doubted_us = limit_us + 2 * SETTLE_US as u64;
            return time.is_some_and(|t| t.least_us > limit_us || t.greatest_us > doubted_us);
        }
        // Even if all later runs are good, the errors so far exceed `maxErrors`.
        clock.entries.clone().any(|entry| {
            let extra = step_runs::extra_of_probe(self.day, self.probe, entry..entry + 1);
            let (bad, all) = extra
                .map(step_runs::outside)
                .fold((0, 0), |(bad, all), runs| (bad + runs.bad, all + runs.bad + runs.good));
            let hold_us = self.plan.steps[entry].hold_us.max(1);
            let passed_us = self.state.now().abs_diff(clock.injected.at_us).min(hold_us);
            let ppm = u128::from(bad * 1_000_000 / all.max(1)) * u128::from(passed_us);
            let max_ppm = e.errors_max_ppm.unwrap_or(0);
            max_ppm == 0 || ppm > u128::from(max_ppm) * u128::from(hold_us)
        })
    }

    /// Whether the latest lockout is over, or another prober of its zone has just had a good run.
    fn works_again(&self) -> bool {
        let Some(lockout) = self.lockouts().max_by_key(|s| s.until_us) else { return true };
        let zone = zone_of(self.state, &lockout.prober);
        let mut good = self.streaks.iter().filter(|s| !s.is_bad && s.check == lockout.check);
        good.any(|streak| {
            streak.until_us + PROMPT_US as i64 >= lockout.until_us
                && zone_of(self.state, &streak.prober) == zone
        })
    }

    fn needs_test(&self) -> bool {
        let now = self.state.now();
        let recent = Counts::sum(self.streaks.iter().copied(), now - RECENT_US..now);
        let threatens_page = may_alert(self.state, self.plan, self.probe, &self.clock)
            && (recent.bad_percent() >= THREATENING_PERCENT || self.lockouts().next().is_some());
        let outlasts_undo =
            self.ended_us.is_some_and(|at_us| self.failed_until_us() > at_us + SETTLE_US);
        threatens_page || outlasts_undo || self.recur(self.lockouts(), 2)
    }

    /// Ends the test once the failures have returned, or have had the time for it.
    fn compare_with_pause(&self, resumed_us: i64) -> Option<Change> {
        let count = |time| Counts::sum(self.streaks.iter().copied(), time);
        let now = self.state.now();
        if count(resumed_us..now).bad < FAILURES_MIN as u64 {
            return (now >= resumed_us + WINDOW_US).then_some(Change::Clear);
        }
        let (later, earlier): (Vec<_>, Vec<_>) = self.bad().partition(|s| s.until_us > resumed_us);
        let returned_us = later.iter().map(|streak| streak.from_us).min()?;
        let began_us = earlier.iter().map(|streak| streak.from_us).min().unwrap_or(resumed_us);
        let is_chance =
            count(began_us..resumed_us).may_explain(count(resumed_us..returned_us).good);
        Some(if is_chance { Change::Clear } else { Change::Confirm })
    }
}
