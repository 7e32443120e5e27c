//! The steps of a game day. Each step injects its faults together, holds them, and undoes them.

use probity_proto::v1::*;

use super::timeline::Event;
use super::{faults, undo};
use crate::state::State;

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
        let Some(active_at_us) = faults.iter().map(|f| f.active_at_us).max() else {
            return Stage::Waiting;
        };
        if let Some(fault) = faults.iter().find(|f| f.state() == FaultState::Refused) {
            let (kind, prober) = (faults::kind_of(fault), &fault.prober);
            let reason = format!("fault {kind} refused by {prober}: {}", fault.detail);
            return Stage::Refused { reason };
        }
        if faults.iter().any(|f| f.active_at_us == 0) {
            return Stage::Confirming;
        }
        let until_us = active_at_us + step.hold_us as i64;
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

/// Does the work that is due in a game day's current step, such as injecting or withdrawing faults.
/// When that step is done, goes on to the next one. After the last step, the game day undoes any
/// remaining faults.
pub(super) fn advance(state: &mut State, day: &mut GameDayRecord, plan: &GameDayPlan) {
    let now = state.now();
    let Some(step) = plan.steps.get(day.step as usize) else {
        undo::begin(state, day);
        return;
    };
    let faults: Vec<FaultRecord> =
        step.faults.iter().filter_map(|f| state.faults.get(&f.fault_id)).cloned().collect();
    let stage = Stage::of(step, &faults, now);
    if stage.is_confirmed() && day.injected_at_us == 0 {
        day.injected_at_us = faults.iter().map(|f| f.active_at_us).max().unwrap_or(now);
        day.injected_error_us = faults.iter().map(|f| f.clock_error_us).max().unwrap_or(0);
    }
    match stage {
        Stage::Waiting if now >= day.deadline_us => {
            faults::request(state, day, plan, step);
            day.deadline_us = now + faults::CONFIRM_US;
        }
        Stage::Waiting => {}
        Stage::Refused { reason } => undo::abort(state, day, Event::FaultMissing, &reason),
        Stage::Confirming if now >= day.deadline_us => {
            let reason = format!("a fault of step {:?} was not confirmed in time", step.name);
            undo::abort(state, day, Event::FaultMissing, &reason);
        }
        Stage::Confirming => {}
        Stage::Holding { until_us } => day.deadline_us = until_us,
        Stage::Held => faults::withdraw(state, &faults),
        Stage::Undoing => faults::end_unreported(state, &faults),
        Stage::Done => {
            day.step += 1;
            match plan.steps.get(day.step as usize) {
                Some(next) => day.deadline_us = now + next.after_us as i64,
                None => day.phase = GameDayPhase::Undoing as i32,
            }
        }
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
