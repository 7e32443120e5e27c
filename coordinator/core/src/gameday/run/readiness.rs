//! Decides whether a step may inject its faults. A step can be measured only if the earlier steps
//! are judged, its probes have data, and the outage that it should cause is not there already.
//!
//! A step waits for data up to the wait limit, and for the previous step up to the longest limit in
//! `expect` or the wait limit. A step that should page waits up to `maxDuration` until its alert
//! has cooled down. With `notifications`, the first fault waits for two good runs of each probe
//! that should fail, and is injected anyway at the wait limit.

use probity_proto::v1::expectation::Expect;
use probity_proto::v1::*;

use super::turns;
use crate::alerting::alerts::named::named;
use crate::checks::prober_state;
use crate::gameday::faults::{roles, undo};
use crate::gameday::measure::{conditions, extra_runs, queries, sightings};
use crate::gameday::readings::external;
use crate::gameday::result::judge;
use crate::gameday::timeline::{self, Event};
use crate::gameday::{clocks, readings};
use crate::slo::fault_periods::{REJOIN_US_MAX, may_fail};
use crate::state::State;
use crate::state::facts::Moment;
use crate::{checks, pair_prefix};

/// A wait shorter than this is not worth a line in the timeline.
const QUIET_US: i64 = 1_000_000;

/// An outage is over after this many good runs of each prober.
const RECOVERY_RUNS: u32 = 2;

/// Why a step cannot begin.
pub(in crate::gameday) struct Obstacle {
    pub(in crate::gameday) what: String,
    /// How long the game day waits for it to go away.
    pub(in crate::gameday) patience_us: i64,
}

/// Whether the current round may begin now. If not, the game day waits, or gives up.
pub(in crate::gameday) fn await_round(
    state: &mut State,
    day: &mut GameDayRecord,
    plan: &GameDayPlan,
) -> bool {
    await_step(state, day, plan, |state, day| obstacle(state, day, plan))
}

/// Like [`await_round`], for a check or the load. These also run while a probe is down.
pub(in crate::gameday) fn await_helpers(
    state: &mut State,
    day: &mut GameDayRecord,
    plan: &GameDayPlan,
    steps: &[PlannedStep],
) -> bool {
    await_step(state, day, plan, |state, day| {
        steps.iter().find_map(|s| of_role(state, day, plan, s))
    })
}

fn of_role(
    state: &State,
    day: &GameDayRecord,
    plan: &GameDayPlan,
    step: &PlannedStep,
) -> Option<Obstacle> {
    let lag_us = readings::lag_us(state, &plan.namespace, &roles::open_choice(step)?.probe);
    let what = roles::choose(state, plan, step).err()?.to_string();
    // The wait for the previous step is a part of the same wait.
    let previous_us = if day.injected_at_us == 0 { 0 } else { REJOIN_US_MAX as i64 };
    let patience_us = judge::patience_us(state, day, plan)
        + previous_us
        + lag_us.min(plan.max_duration_us as i64);
    Some(Obstacle { what, patience_us })
}

fn await_step(
    state: &mut State,
    day: &mut GameDayRecord,
    plan: &GameDayPlan,
    find_obstacle: impl Fn(&State, &GameDayRecord) -> Option<Obstacle>,
) -> bool {
    let now = state.now();
    let is_paced = plan.steps.get(day.step as usize).is_some_and(|step| step.every_us > 0);
    let found = if is_paced || judge::is_settled(state, day, plan) {
        find_obstacle(state, day)
    } else {
        let what = "the previous step is still being measured".to_owned();
        Some(Obstacle { what, patience_us: i64::MAX })
    };
    let Some(obstacle) = found else {
        stop_waiting(day, now);
        return true;
    };
    if !wait(day, now, &obstacle) {
        let name = clocks::round_name(&plan.steps[day.step as usize]);
        let reason = format!("step {name} was not injected: {}", obstacle.what);
        undo::give_up(state, day, &reason);
    }
    false
}

/// Waits for an obstacle to go away. Returns false when the patience is over.
pub(in crate::gameday) fn wait(day: &mut GameDayRecord, now: i64, obstacle: &Obstacle) -> bool {
    if day.waiting_since_us == 0 {
        day.waiting_since_us = now;
    }
    let since_us = day.waiting_since_us;
    if now - since_us >= obstacle.patience_us {
        return false;
    }
    let is_said = timeline::entries(day, Event::Waiting)
        .any(|entry| entry.at_us >= since_us && entry.detail == obstacle.what);
    if now - since_us >= QUIET_US && !is_said {
        timeline::note(day, now, Event::Waiting, Moment::exact(now), obstacle.what.clone());
    }
    true
}

pub(in crate::gameday) fn stop_waiting(day: &mut GameDayRecord, now: i64) {
    if day.waiting_since_us != 0 {
        day.waited_us += now.abs_diff(std::mem::take(&mut day.waiting_since_us));
    }
}

/// The obstacle of the current round that the game day has the least patience with.
pub(in crate::gameday) fn obstacle(
    state: &State,
    day: &GameDayRecord,
    plan: &GameDayPlan,
) -> Option<Obstacle> {
    if let Some(probe) = extra_runs::slowed_guard(state, day, plan) {
        let what = format!(
            "{probe} failed under the extra runs that its guard needs: set a longer extraRuns in \
             the probe"
        );
        return Some(Obstacle { what, patience_us: 0 });
    }
    let round = clocks::round_at(plan, day.step as usize);
    let guards = plan.abort_if.iter().map(|guard| conditions::read(state, day, guard));
    let guards = guards.filter(|(holds, _)| holds.is_none()).map(|(_, what)| Obstacle {
        what: format!("abortIf cannot be checked: {what}"),
        patience_us: judge::patience_us(state, day, plan),
    });
    let expected = plan.expect.iter().filter(|e| clocks::select(plan, &round, &e.step).is_some());
    let expected = expected.filter_map(|e| match queries::obstacle(state, plan, &round, e) {
        Some(what) => Some(Obstacle { what, patience_us: judge::patience_us(state, day, plan) }),
        None => of_expectation(state, day, plan, e),
    });
    let explored = crate::gameday::measure::explore::obstacle(state, plan)
        .map(|what| Obstacle { what, patience_us: judge::patience_us(state, day, plan) });
    let steps = &plan.steps[round.clone()];
    let first = steps.iter().filter(|s| s.level <= 1 && s.after_us == clocks::pause_us(steps));
    let roles = first.filter_map(|step| of_role(state, day, plan, step));
    let pods = turns::obstacle(state, day, plan).map(|what| Obstacle {
        what,
        patience_us: judge::patience_us(state, day, plan) + plan.max_duration_us as i64,
    });
    let all = guards.chain(expected).chain(explored).chain(roles).chain(pods);
    let found = all.min_by_key(|obstacle| obstacle.patience_us);
    if found.is_none() && extra_runs::is_on_trial(state, day) {
        let what = "for the first extra runs".to_owned();
        return Some(Obstacle { what, patience_us: i64::MAX });
    }
    earlier_outage(state, day, plan).or(found)
}

/// The alerts of a game day are real if their outage began before it. So the first fault waits for
/// good runs, but not during a real outage, and not for ever.
fn earlier_outage(state: &State, day: &GameDayRecord, plan: &GameDayPlan) -> Option<Obstacle> {
    if plan.notifications.is_none()
        || day.injected_at_us != 0
        || state.now() >= day.started_at_us + judge::patience_us(state, day, plan)
    {
        return None;
    }
    let is_recovering = |check: &CheckRecord| {
        let mut voters = state.voters.prefix(&pair_prefix(&check.check));
        let is_real = check.verdict() == Verdict::Down
            && state.game_days.iter().all(|earlier| earlier.ended_at_us < check.failing_since_us);
        !is_real
            && voters.any(|voter| {
                voter.last_bad_at_us != 0 && !prober_state::of(voter).has_passed(RECOVERY_RUNS)
            })
    };
    let probe = day.accounts.iter().map(|account| &account.probe).find(|probe| {
        may_fail(state, plan, probe)
            && checks::records_of_probe(state, &plan.namespace, probe).any(is_recovering)
    })?;
    let what = format!("for the previous outage of {probe} to end");
    Some(Obstacle { what, patience_us: i64::MAX })
}

fn of_expectation(
    state: &State,
    day: &GameDayRecord,
    plan: &GameDayPlan,
    expectation: &Expectation,
) -> Option<Obstacle> {
    let name = &*sightings::subject_of(state, &plan.namespace, expectation)?;
    let (short_us, long_us) = (judge::patience_us(state, day, plan), plan.max_duration_us as i64);
    let (is_first, expects_outage) = (day.injected_at_us == 0, judge::expects_outage(expectation));
    let is_down = |probe: &&str| readings::probe(state, &plan.namespace, probe) == Reading::Bad;
    let down = judge::probe_of(state, plan, expectation).filter(is_down);
    let (what, patience_us) =
        match (expectation.expect.as_ref()?, readings::subject(state, day, name)) {
            (Expect::Verdict(e), _) if e.verdict() == Verdict::Unknown => return None,
            (Expect::Alert(_), Reading::Unknown) => (external::no_data(state, day, name), short_us),
            (Expect::Budget(e), Reading::Unknown) if readings::is_alert(name) => {
                (format!("slo {} has no data", e.slo), short_us)
            }
            (_, Reading::Unknown) => (format!("probe {name} has no verdict"), short_us),
            (Expect::Verdict(e), Reading::Bad) if expects_outage || e.verdict() == Verdict::Up => {
                (format!("probe {name} is down already"), if is_first { 0 } else { short_us })
            }
            (Expect::Alert(_), Reading::Bad) => {
                let patience_us = match (is_first, expects_outage && down.is_none()) {
                    (_, true) => long_us,
                    (true, false) => 0,
                    (false, false) => short_us,
                };
                (format!("alert {name} fires already"), patience_us)
            }
            (Expect::Alert(_), Reading::Good) if expects_outage && down.is_some() => {
                (format!("probe {} is down already", down?), if is_first { 0 } else { short_us })
            }
            (Expect::Alert(e), Reading::Good) if e.fires_within_us > 0 => {
                let alerts = named(state, &plan.namespace, name);
                alerts.iter().find(|alert| !alert.episode.is_empty())?;
                (format!("alert {name} is cooling down, and would not page again yet"), long_us)
            }
            (_, Reading::Good | Reading::Bad) => return None,
        };
    Some(Obstacle { what, patience_us })
}
