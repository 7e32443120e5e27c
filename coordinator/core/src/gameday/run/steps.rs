//! The steps of a game day. Each step injects its faults together, holds them, and undoes them.
//! The members of a parallel step do so side by side, and the levels of a ramp in turn.

use probity_proto::v1::*;

use super::{helper_steps, readiness, turns};
use crate::gameday::clocks::pause_us;
use crate::gameday::faults::{commands, helpers, undo};
use crate::gameday::measure::explore;
use crate::gameday::timeline::{Event, note};
use crate::gameday::{clocks, faults};
use crate::state::State;
use crate::state::facts::Moment;

/// The stage of a step. It follows from the records of the step's faults.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Stage {
    /// The probers have not been asked to inject the faults yet.
    Waiting,
    /// A prober refused to inject one of the step's faults.
    Refused { reason: String },
    /// The step waits for the probers to confirm that they have injected all its faults.
    Confirming,
    /// All faults are in force until this time.
    Holding { until_us: i64 },
    /// The time for holding the faults is over, and the step must now withdraw them. This happens
    /// after the planned duration, or as soon as one fault ends early.
    Held,
    /// The faults are withdrawn, but not all of them have ended.
    Undoing,
    /// All faults have ended.
    Done,
}

impl Stage {
    fn of(step: &PlannedStep, faults: &[FaultRecord], now: i64) -> Stage {
        let ends = faults.iter().map(|fault| commands::hold_ends_us(fault, step.hold_us));
        let Some(until_us) = ends.max() else { return Stage::Waiting };
        if let Some(reason) = faults.iter().find_map(commands::failure) {
            return Stage::Refused { reason };
        }
        if let Some(fault) = faults.iter().find(|f| f.state() == FaultState::Refused) {
            let (kind, prober) = (faults::kind_of(fault), &fault.prober);
            let reason = format!("fault {kind} rejected by {prober}: {}", fault.detail);
            return Stage::Refused { reason };
        }
        if faults.iter().any(|f| f.active_at_us == 0) {
            return Stage::Confirming;
        }
        if faults.iter().all(|f| f.wanted) && now < until_us {
            Stage::Holding { until_us }
        } else if faults.iter().any(|f| f.wanted) {
            Stage::Held
        } else if faults.iter().any(|f| f.ended_at_us == 0) {
            Stage::Undoing
        } else {
            Stage::Done
        }
    }

    /// Whether the probers have confirmed the injection of all faults of the step.
    fn is_confirmed(&self) -> bool {
        match self {
            Stage::Waiting | Stage::Refused { .. } | Stage::Confirming => false,
            Stage::Holding { .. } | Stage::Held | Stage::Undoing | Stage::Done => true,
        }
    }
}

/// Does the work that is due in a game day's current round, such as injecting or withdrawing
/// faults. When that round is done, goes on to the next one.
pub(in crate::gameday) fn advance(state: &mut State, day: &mut GameDayRecord, plan: &GameDayPlan) {
    let now = state.now();
    let Some(first) = plan.steps.get(day.step as usize) else {
        undo::begin(state, day);
        return;
    };
    if !first.helpers.is_empty() {
        if helper_steps::run_check(state, day, plan) {
            begin_next_round(day, now);
        }
        return;
    }
    if let Some(check) = helpers::unpassed_check(state, plan) {
        let name = clocks::round_name(first);
        let reason =
            format!("step {name} did not begin, because check {} did not pass", check.name);
        return undo::give_up(state, day, &reason);
    }
    if !helper_steps::start_load(state, day, plan) {
        return;
    }
    let round = &plan.steps[clocks::round_at(plan, day.step as usize)];
    let paced_us = turns::paced_start_us(state, day, plan).unwrap_or(now);
    let began_us = match clocks::ordered_at_us(state, round) {
        Some(at_us) => at_us,
        None if now < day.deadline_us => return,
        None if now < paced_us => {
            day.deadline_us = paced_us;
            return;
        }
        None if !first.gate.is_empty() => return ask(day, plan, first, now),
        None if day.evidence.is_none() => now,
        None if explore::is_needless(day, plan) => return begin_next_round(day, now),
        None if readiness::await_round(state, day, plan) => {
            // The next call orders the step from the changed plan.
            if turns::adopt(state, day, plan) {
                return;
            }
            day.first_bad_seen.clear();
            turns::note_delay(day, first, now, paced_us);
            now
        }
        None => return,
    };
    let (mut deadlines, mut is_previous_done, mut is_done) = (Vec::new(), true, true);
    for step in round {
        let due_us = match step.level {
            0 | 1 => began_us + (step.after_us - pause_us(round)) as i64,
            _ if is_previous_done => now,
            _ => continue,
        };
        let faults: Vec<FaultRecord> =
            clocks::faults_of(state, std::slice::from_ref(step)).cloned().collect();
        is_previous_done = Stage::of(step, &faults, now) == Stage::Done;
        is_done &= is_previous_done;
        deadlines.extend(advance_step(state, day, step, &faults, due_us));
        if day.abort_asked {
            return;
        }
    }
    day.deadline_us = deadlines.into_iter().min().unwrap_or(day.deadline_us);
    if is_done {
        begin_next_round(day, now);
    }
}

/// Advances one entry of the plan, which is injected at `due_us`. Returns its next deadline.
fn advance_step(
    state: &mut State,
    day: &mut GameDayRecord,
    step: &PlannedStep,
    faults: &[FaultRecord],
    due_us: i64,
) -> Option<i64> {
    let now = state.now();
    let stage = Stage::of(step, faults, now);
    if stage.is_confirmed() && day.injected_at_us == 0 {
        day.injected_at_us = faults.iter().map(|f| f.active_at_us).max().unwrap_or(now);
        day.injected_error_us = faults.iter().map(|f| f.clock_error_us).max().unwrap_or(0);
    }
    let confirm_by_us = faults.first().map_or(now, |f| f.created_at_us) + faults::CONFIRM_US;
    match stage {
        Stage::Waiting if now < due_us => return Some(due_us),
        Stage::Waiting => {
            helper_steps::order(state, day, step);
            return Some(confirm_by_us);
        }
        Stage::Refused { reason } => undo::give_up(state, day, &reason),
        Stage::Confirming if now < confirm_by_us => return Some(confirm_by_us),
        Stage::Confirming => {
            let silent = faults.iter().find(|fault| fault.active_at_us == 0);
            let host = silent.map_or("", |fault| &fault.prober);
            let reason =
                format!("a fault of step {:?} was not confirmed in time by {host}", step.name);
            undo::give_up(state, day, &reason);
        }
        Stage::Holding { until_us } => return Some(until_us),
        Stage::Held => faults::withdraw_finished(state, faults),
        Stage::Undoing => faults::end_unreported(state, faults),
        Stage::Done => {}
    }
    None
}

/// Ends the current round. After the last one, the game day undoes any remaining faults.
pub(in crate::gameday) fn begin_next_round(day: &mut GameDayRecord, now: i64) {
    let Some(plan) = &day.plan else { return };
    let next = clocks::round_at(plan, clocks::round_at(plan, day.step as usize).end);
    day.step = next.start as u32;
    day.at_gate = false;
    if next.is_empty() {
        day.phase = GameDayPhase::Undoing as i32;
    } else {
        day.deadline_us = now + pause_us(&plan.steps[next]) as i64;
    }
}

/// Puts the question of a gate into the timeline, once.
fn ask(day: &mut GameDayRecord, plan: &GameDayPlan, step: &PlannedStep, now: i64) {
    if !std::mem::replace(&mut day.at_gate, true) {
        let GameDayPlan { namespace, name, .. } = plan;
        let detail = format!("{} (`probity gameday continue {name} -n {namespace}`)", step.gate);
        note(day, now, Event::Gate, Moment::exact(now), detail);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOLD_US: i64 = 10;

    fn fault(state: FaultState, wanted: bool, active_at_us: i64, ended_at_us: i64) -> FaultRecord {
        let state = state as i32;
        FaultRecord { state, wanted, active_at_us, ended_at_us, ..FaultRecord::default() }
    }

    #[test]
    fn stage_follows_from_the_faults() {
        let step = PlannedStep { hold_us: HOLD_US as u64, ..PlannedStep::default() };
        let ordered = fault(FaultState::Wanted, true, 0, 0);
        let active = fault(FaultState::Active, true, 100, 0);
        let withdrawn = fault(FaultState::Active, false, 100, 0);
        let undone = fault(FaultState::Undone, false, 100, 105);
        let holding = Stage::Holding { until_us: 110 };
        for (faults, now, stage) in [
            (vec![], 100, Stage::Waiting),
            (vec![ordered.clone(), active.clone()], 100, Stage::Confirming),
            (vec![active.clone()], 109, holding),
            (vec![active.clone()], 110, Stage::Held),
            (vec![active, undone.clone()], 105, Stage::Held),
            (vec![withdrawn, undone.clone()], 111, Stage::Undoing),
            (vec![undone], 111, Stage::Done),
        ] {
            assert_eq!(Stage::of(&step, &faults, now), stage, "{faults:?} at {now}");
        }
        let refused = fault(FaultState::Refused, false, 0, 100);
        let stage = Stage::of(&step, &[ordered, refused], 100);
        assert!(matches!(stage, Stage::Refused { .. }), "{stage:?}");
    }
}
