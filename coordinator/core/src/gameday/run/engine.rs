//! The state machine of a game day.
//!
//! [`advance`] runs after each command and moves each running game day forward as far as the state
//! allows. See the parent module for the phases.

use probity_proto::v1::*;

use super::readiness::{self, Obstacle};
use super::{
    closing_checks, failure_ticket, helper_steps, overlap, retention, sick_probers, steps,
};
use crate::alerting::conditions::watched;
use crate::gameday::faults::{commands, helpers, undo};
use crate::gameday::measure::observe::observe;
use crate::gameday::measure::{
    conditions, down_time, extra_runs, fast_guards, lanes, queries, rate_limits, responses,
};
use crate::gameday::record::{ALL_RUNNING_MAX, RUNNING_MAX, end_of_steps_us, key, running};
use crate::gameday::result::{judge, report, version_1};
use crate::gameday::timeline::{self, Event, note};
use crate::gameday::{clocks, faults, traces};
use crate::refusal::refused;
use crate::state::facts::Moment;
use crate::state::{State, events};
use crate::table::path_key;

/// The reason in the report of a game day that two releases have worked on.
const CUT_BY_UPGRADE: &str = "an upgrade of Probity interrupted it: run it again";

/// Starts a game day from the plan in `op`, and returns the game day's name.
pub(crate) fn start(state: &mut State, op: &StartGameDay, actor: &str) -> Result<String, Refused> {
    let Some(mut plan) = op.plan.clone() else {
        return Err(refused(RefusalCode::Invalid, "the game day has no plan"));
    };
    check_may_start(state, &plan)?;
    name_plan(state, &mut plan);
    let now = state.now();
    let name = plan.name.clone();
    let accounts = report::accounts_at_start(state, &plan);
    let responses = responses::at_start(state, &plan, &accounts);
    let mut day = GameDayRecord {
        phase: GameDayPhase::Steady as i32,
        actor: actor.to_owned(),
        started_at_us: now,
        trace_id: op.trace_id.clone(),
        accounts,
        budgets: report::budgets_at_start(state, &plan),
        plan: Some(plan.clone()),
        evidence: Some(GameDayEvidence {
            responses,
            extra_runs: extra_runs::at_start(state, &plan),
            ..GameDayEvidence::default()
        }),
        ..GameDayRecord::default()
    };
    let subject = format!("GameDay/{name}");
    events::record(state, "gameday", &plan.namespace, &subject, format!("started by {actor}"));
    await_steady_state(state, &mut day, &plan);
    state.index.add_game_day(&day);
    state.game_days.put(day);
    traces::traces_changed(state, &plan.namespace, &watched::probes(state, &plan));
    lanes::open(state, &plan, watched::probes(state, &plan).into_iter());
    retention::trim(state);
    Ok(name)
}

/// Refuses to start a game day if too many are already running, if its scenario is already
/// running, or if it would overlap with another.
fn check_may_start(state: &State, plan: &GameDayPlan) -> Result<(), Refused> {
    let running = || state.game_days.iter().filter(|day| day.phase() != GameDayPhase::Ended);
    let own = running().flat_map(|day| &day.plan).filter(|own| own.namespace == plan.namespace);
    let limits = [(running().count(), ALL_RUNNING_MAX), (own.count(), RUNNING_MAX)];
    if let Some((_, max)) = limits.into_iter().find(|(count, max)| count >= max) {
        let message = format!("{max} game days are already running, which is the limit");
        return Err(refused(RefusalCode::Conflict, message));
    }
    if of_scenario(state, plan).any(|d| d.phase() != GameDayPhase::Ended) {
        return Err(refused(
            RefusalCode::Conflict,
            format!("a game day of {:?} is already running", plan.scenario),
        ));
    }
    if let Some(overlap) = overlap::find(state, plan) {
        return Err(refused(RefusalCode::Conflict, overlap));
    }
    Ok(())
}

/// Returns the game days of the plan's scenario.
fn of_scenario<'a>(
    state: &'a State,
    plan: &'a GameDayPlan,
) -> impl Iterator<Item = &'a GameDayRecord> {
    let prefix = path_key([&plan.namespace, &format!("{}-", plan.scenario)]);
    state
        .game_days
        .prefix(&prefix)
        .filter(|d| d.plan.as_ref().is_some_and(|p| p.scenario == plan.scenario))
}

/// Gives a plan its name: the scenario's name plus the next free number, such as `failover-3`. Also
/// prefixes each fault id with the plan's namespace and new name.
fn name_plan(state: &State, plan: &mut GameDayPlan) {
    let newest = of_scenario(state, plan)
        .filter_map(|d| d.plan.as_ref()?.name.rsplit_once('-')?.1.parse::<u64>().ok())
        .max()
        .unwrap_or(0);
    plan.name = format!("{}-{}", plan.scenario, newest + 1);
    let prefix = probity_proto::key::prefix(&[&plan.namespace, &plan.name]);
    let steps = plan.steps.iter_mut().chain(&mut plan.load);
    for fault in steps.flat_map(|s| s.faults.iter_mut().chain(&mut s.helpers)) {
        fault.fault_id.insert_str(0, &prefix);
    }
}

/// Begins the steps if the steady state is met. A condition without data gets some time.
fn await_steady_state(state: &mut State, day: &mut GameDayRecord, plan: &GameDayPlan) {
    let now = state.now();
    // Before the steps, `budgetSpent` counts all that the SLO has spent.
    let unspent = GameDayRecord { budgets: Vec::new(), ..day.clone() };
    let all = plan.steady_state.iter().map(|c| conditions::read(state, &unspent, c));
    let (answers, unmet): (Vec<_>, Vec<_>) = all.filter(|(met, _)| *met != Some(true)).unzip();
    if unmet.is_empty() {
        readiness::stop_waiting(day, now);
        note(day, now, Event::SteadyStateMet, Moment::exact(now), "steady state met".to_owned());
        day.phase = GameDayPhase::Steps as i32;
        day.deadline_us = now + clocks::pause_us(&plan.steps[clocks::round_at(plan, 0)]) as i64;
        return;
    }
    let obstacle = Obstacle {
        what: format!("steady state not met: {}", unmet.join("; ")),
        patience_us: judge::patience_us(state, day, plan),
    };
    if answers.contains(&Some(false)) || !readiness::wait(day, now, &obstacle) {
        end(state, day, GameDayResult::Inconclusive, obstacle.what);
    }
}

/// Aborts a game day because an operator asked for it.
pub(crate) fn abort(state: &mut State, op: &AbortGameDay) -> Result<(), Refused> {
    let key = path_key([&op.namespace, &op.name]);
    let Some(mut day) = state.game_days.get(&key).cloned() else {
        return Err(refused(
            RefusalCode::NotFound,
            format!("no game day {:?} in namespace {:?}", op.name, op.namespace),
        ));
    };
    if day.phase() == GameDayPhase::Ended {
        return Err(refused(RefusalCode::Conflict, format!("{} has ended already", op.name)));
    }
    day.closing_cancelled |= day.closing_since_us != 0;
    undo::abort(state, &mut day, &op.reason);
    state.game_days.put(day);
    Ok(())
}

/// Aborts every running game day. Called on a halt, which is an emergency stop of all faults in the
/// cluster.
pub(crate) fn on_halt(state: &mut State) {
    let reason = state.meta().halt.as_ref().map(|halt| halt.reason.as_str());
    let reason = reason.filter(|text| !text.is_empty()).map(|text| format!("halted: {text}"));
    abort_all(state, reason.as_deref().unwrap_or("halted"));
}

fn abort_all(state: &mut State, reason: &str) {
    for key in running(state) {
        if let Some(mut day) = state.game_days.get(&key).cloned() {
            day.closing_cancelled = true;
            undo::abort(state, &mut day, reason);
            state.game_days.put(day);
        }
    }
}

/// Makes the result of every running game day inconclusive, because a newer release now leads.
/// Releases measure differently, and an older one may not have stored what a result needs.
///
/// The game days go on, because members of the older release do not see this mark.
pub(crate) fn mark_cut_by_upgrade(state: &mut State) {
    for key in running(state) {
        if let Some(day) = state.game_days.get_mut(&key) {
            day.cut_by_upgrade = true;
        }
    }
}

/// Ends every running game day as inconclusive, because the rules change.
pub(crate) fn abort_for_upgrade(state: &mut State) {
    mark_cut_by_upgrade(state);
    abort_all(state, CUT_BY_UPGRADE);
}

/// Updates each running game day with the events of the current command, such as bad runs and
/// alerts. Then moves each game day through its phases, as far as it can go now.
pub(crate) fn advance(state: &mut State) {
    observe(state);
    for key in running(state) {
        lanes::sample_burn_rates(state, &key);
        // Each call moves forward by one phase at most, so a few calls are enough.
        for _ in 0..8 {
            let Some(day) = state.game_days.get(&key).cloned() else { break };
            let mut next = day.clone();
            advance_one(state, &mut next);
            if next == day {
                break;
            }
            state.game_days.put(next);
        }
    }
}

fn advance_one(state: &mut State, day: &mut GameDayRecord) {
    let now = state.now();
    let Some(plan) = day.plan.clone() else { return };
    let patience_us = judge::patience_us(state, day, &plan);
    crate::gameday::measure::explore::advance(state, day, &plan, patience_us);
    if day.plan.as_ref().is_some_and(|grown| grown.steps.len() > plan.steps.len()) {
        return;
    }
    if day.phase() != GameDayPhase::Ended {
        down_time::note_overruns(state, day, &plan);
        let deadline_us = judge::deadline_us(state, day, &plan);
        rate_limits::advance(state, day, &plan, deadline_us);
        extra_runs::update_orders(state, day);
        queries::record(state, day, &plan);
    }
    if let Some(reason) = reason_to_abort(state, day, &plan) {
        undo::abort(state, day, &reason);
    }
    match day.phase() {
        GameDayPhase::Steps => steps::advance(state, day, &plan),
        GameDayPhase::Undoing => finish_undo(state, day, &plan),
        GameDayPhase::Settling => {
            let is_settled = match day.evidence {
                Some(_) => judge::is_settled(state, day, &plan),
                None => version_1::settled(state, day, &plan, now),
            };
            if is_settled && helper_steps::stop_load(state, &plan) {
                let (result, reason) = report::result(state, day, &plan);
                end(state, day, result, reason);
            }
        }
        GameDayPhase::Steady => await_steady_state(state, day, &plan),
        GameDayPhase::Unspecified | GameDayPhase::Ended => {}
    }
}

/// Returns why a game day must stop early: a condition of `abortIf` holds or is unknown, or its
/// longest duration has passed.
fn reason_to_abort(state: &State, day: &GameDayRecord, plan: &GameDayPlan) -> Option<String> {
    let may_last_longer = match day.phase() {
        GameDayPhase::Steps => day.waiting_since_us != 0 || state.now() < end_of_steps_us(day),
        GameDayPhase::Settling => true,
        GameDayPhase::Undoing
            if clocks::faults_of(state, &plan.steps).any(|f| commands::must_finish(state, f)) =>
        {
            state.now() < end_of_steps_us(day)
        }
        GameDayPhase::Unspecified
        | GameDayPhase::Steady
        | GameDayPhase::Undoing
        | GameDayPhase::Ended => return None,
    };
    // Before the first fault, the game day waits for an unknown guard instead.
    let has_begun = clocks::faults_of(state, &plan.steps).next().is_some();
    let mut guards = plan.abort_if.iter().map(|guard| conditions::read(state, day, guard));
    match guards.find(|(holds, _)| holds.unwrap_or(has_begun)) {
        Some((Some(_), what)) => Some(format!("abortIf: {what}")),
        Some((None, what)) => Some(format!("abortIf cannot be checked: {what}")),
        None if may_last_longer => None,
        None => Some("its maxDuration has passed".to_owned()),
    }
}

/// Finishes the undo phase once all faults have ended. An aborted game day then runs its closing
/// checks, and ends. Any other game day begins to wait for the expected recovery.
fn finish_undo(state: &mut State, day: &mut GameDayRecord, plan: &GameDayPlan) {
    let mut faults: Vec<FaultRecord> = faults::of_game_day(state, &key(day)).cloned().collect();
    faults.retain(|fault| day.abort_asked || !helpers::is_load(fault));
    faults.retain(|fault| day.closing_since_us == 0 || !helpers::is_helper(fault));
    if day.abort_asked && faults.iter().any(|fault| fault.wanted) {
        faults::withdraw_finished(state, &faults);
    }
    if faults.iter().any(|f| f.ended_at_us == 0) {
        faults::end_unreported(state, &faults);
        return;
    }
    faults.retain(|fault| !helpers::is_helper(fault));
    if let Some(last) = faults.iter().max_by_key(|f| f.ended_at_us)
        && day.undone_at_us == 0
    {
        day.undone_at_us = last.ended_at_us;
        day.undone_error_us = last.clock_error_us;
    }
    if day.abort_asked {
        let never_injected = day.injected_at_us == 0 && !faults.is_empty();
        let refused = faults.iter().any(|f| f.state() == FaultState::Refused);
        let lacks_step =
            day.evidence.is_some() && timeline::entries(day, Event::FaultMissing).next().is_some();
        let result = if refused || never_injected || lacks_step {
            GameDayResult::Inconclusive
        } else {
            GameDayResult::Aborted
        };
        if result == GameDayResult::Aborted && !closing_checks::advance(state, day, plan) {
            return;
        }
        let reason = day.result_reason.clone();
        end(state, day, result, reason);
        return;
    }
    day.phase = GameDayPhase::Settling as i32;
    if day.evidence.is_none() {
        day.deadline_us = version_1::settle_by(day, plan).max(state.now() + version_1::SETTLE_US);
    }
}

/// The reason for the result of a game day that an upgrade has cut. `other` is what else went
/// wrong, such as an undo that was not verified.
fn cut_by_upgrade(other: &str) -> String {
    match other {
        "" | CUT_BY_UPGRADE => CUT_BY_UPGRADE.to_owned(),
        other => format!("{CUT_BY_UPGRADE}; {other}"),
    }
}

/// Ends the game day and writes its report.
fn end(state: &mut State, day: &mut GameDayRecord, result: GameDayResult, reason: String) {
    let (result, reason) = match (day.cut_by_upgrade, result) {
        (false, _) => (result, reason),
        // The reason lists the expectations that were missed, which proves nothing now.
        (true, GameDayResult::Failed) => (GameDayResult::Inconclusive, cut_by_upgrade("")),
        (true, _) => (GameDayResult::Inconclusive, cut_by_upgrade(&reason)),
    };
    day.phase = GameDayPhase::Ended as i32;
    day.result = result as i32;
    day.result_reason = reason;
    day.ended_at_us = state.now();
    state.index.add_game_day(day);
    report::close(state, day);
    if let Some(evidence) = &mut day.evidence {
        evidence.guarded.clear();
    }
    extra_runs::update_orders(state, day);
    failure_ticket::update(state, day);
    sick_probers::open_deferred_tickets(state, day);
    let Some(plan) = &day.plan else { return };
    traces::traces_changed(state, &plan.namespace, &watched::probes(state, plan));
    let reason = &day.result_reason;
    let word = match day.result() {
        GameDayResult::Passed => "passed",
        GameDayResult::Failed => "failed",
        GameDayResult::Aborted => "aborted",
        GameDayResult::None | GameDayResult::Inconclusive => "inconclusive",
    };
    let message = if reason.is_empty() { word.to_owned() } else { format!("{word}: {reason}") };
    let (namespace, subject) = (plan.namespace.clone(), format!("GameDay/{}", plan.name));
    events::record(state, "gameday", &namespace, &subject, message);
}

/// Returns the next time at which a running game day must be advanced, even without a command.
pub(crate) fn next_deadline(state: &State) -> Option<i64> {
    let now = state.now();
    state
        .game_days
        .iter()
        .filter(|d| d.phase() != GameDayPhase::Ended)
        .map(|d| {
            let longest = end_of_steps_us(d);
            // Wake up at least once a second, to evaluate the conditions.
            let wanted = if d.deadline_us > now { d.deadline_us } else { now + 1_000_000 };
            let longest = if longest > now { longest } else { wanted };
            let guarded = fast_guards::deadline_us(state, d).unwrap_or(wanted);
            wanted.min(longest).min(guarded).min(now + 1_000_000)
        })
        .min()
}
