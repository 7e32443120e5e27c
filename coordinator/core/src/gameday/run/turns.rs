//! Paces the later turns of a repeated step, and gives them new pods, because those of the plan may
//! be gone.
//!
//! Only the leader knows the pods. While a turn waits, the leader plans that step again and commits
//! the answer. The turn takes at most as many pods as the plan that a person has seen.
//!
//! A turn waits up to about `maxDuration` for a matching pod, and cannot begin if the scenario has
//! changed since the plan.

use probity_proto::times::measured;
use probity_proto::v1::*;

use crate::gameday::clocks;
use crate::gameday::faults::roles;
use crate::gameday::readings::external;
use crate::gameday::timeline::{Event, note};
use crate::state::State;
use crate::state::facts::Moment;

/// An older answer may list pods that have ended since.
const FRESH_US: i64 = 3_000_000;
/// The leader looks once a second, so it chooses the pods of a paced turn this long before.
const LEAD_US: i64 = 2_000_000;
/// The timeline notes a paced turn that begins later than this.
const LATE_US: i64 = 2_000_000;

/// When the current turn should begin, if its step has `every`.
pub(in crate::gameday) fn paced_start_us(
    state: &State,
    day: &GameDayRecord,
    plan: &GameDayPlan,
) -> Option<i64> {
    let first = day.step as usize;
    let step = plan.steps.get(first).filter(|step| step.every_us > 0)?;
    let previous = clocks::rounds(plan).find(|round| round.end == first)?;
    Some(
        clocks::ordered_at_us(state, &plan.steps[previous])?.saturating_add_unsigned(step.every_us),
    )
}

pub(in crate::gameday) fn note_delay(
    day: &mut GameDayRecord,
    step: &PlannedStep,
    now: i64,
    due_us: i64,
) {
    if now - due_us > LATE_US {
        let delay = measured((now - due_us) as f64 / 1e6);
        let detail = format!("{} begins {delay} late", clocks::round_name(step));
        note(day, now, Event::Waiting, Moment::exact(now), detail);
    }
}

/// Whether the current turn waits, or is about to begin at its pace.
pub fn needs_pods(day: &GameDayRecord, now: i64) -> bool {
    let step = day.plan.as_ref().and_then(|plan| plan.steps.get(day.step as usize));
    day.waiting_since_us != 0
        || step.is_some_and(|step| step.every_us > 0) && now + LEAD_US >= day.deadline_us
}

/// The name under which the answer for the current turn is stored, if that turn awaits its pods.
pub fn source(day: &GameDayRecord) -> Option<String> {
    if day.phase() != GameDayPhase::Steps {
        return None;
    }
    let plan = day.plan.as_ref()?;
    plan.steps
        .get(clocks::round_at(plan, day.step as usize))?
        .iter()
        .find(|step| step.awaits_pods)?;
    Some(format!("turn:{}:{}", plan.name, day.step))
}

/// How many steps of the scenario precede the current one, each turn counted. Two can share a name.
pub fn number(day: &GameDayRecord) -> usize {
    let Some(plan) = &day.plan else { return 0 };
    let starts = std::iter::successors(Some(0), |first| Some(clocks::round_at(plan, *first).end));
    starts.take_while(|first| *first < plan.steps.len().min(day.step as usize)).count()
}

fn answer<'a>(
    state: &'a State,
    day: &GameDayRecord,
    plan: &GameDayPlan,
) -> Option<&'a ExternalAlertsRecord> {
    external::record(state, plan, &source(day)?)
        .filter(|answer| state.now() - answer.read_at_us <= FRESH_US)
}

/// Says why the current turn has no pods yet, or returns `None`.
pub(in crate::gameday) fn obstacle(
    state: &State,
    day: &GameDayRecord,
    plan: &GameDayPlan,
) -> Option<String> {
    source(day)?;
    match answer(state, day, plan) {
        Some(ExternalAlertsRecord { turn: Some(_), .. }) => None,
        Some(answer) => Some(answer.error.clone()),
        None => Some("the pods of this turn are not chosen yet".to_owned()),
    }
}

/// Puts the new pods of the current turn into the plan. Returns whether it has changed the plan.
pub(in crate::gameday) fn adopt(state: &State, day: &mut GameDayRecord, old: &GameDayPlan) -> bool {
    let Some(turn) = answer(state, day, old).and_then(|answer| answer.turn.as_deref()) else {
        return false;
    };
    let mut plan = old.clone();
    for (index, (place, new)) in
        clocks::round_at(old, day.step as usize).zip((0..).zip(&turn.steps))
    {
        let step = &mut plan.steps[index];
        if !std::mem::take(&mut step.awaits_pods) {
            continue;
        }
        step.one_of.clone_from(&new.one_of);
        step.bypassing_services.clone_from(&new.bypassing_services);
        step.faults.truncate(new.faults.len());
        step.shortfalls.clone_from(&new.shortfalls);
        for (fault, new) in step.faults.iter_mut().zip(&new.faults) {
            fault.prober.clone_from(&new.prober);
            fault.spec.clone_from(&new.spec);
        }
        if let Some(guard) = plan.abort_if.iter_mut().find(|guard| !guard.chosen_pods.is_empty()) {
            guard.chosen_pods.retain(|pod| pod.step != index as u32);
            let chosen = turn.abort_if.iter().flat_map(|guard| &guard.chosen_pods);
            let own = chosen.filter(|pod| pod.step == place);
            guard
                .chosen_pods
                .extend(own.map(|pod| ChosenPod { step: index as u32, ..pod.clone() }));
        }
        if step.level <= 1 {
            let detail =
                format!("{}: {}", step.name, roles::listed(step.faults.iter().map(roles::name_of)));
            note(day, state.now(), Event::Chosen, Moment::exact(state.now()), detail);
        }
    }
    day.plan = Some(plan);
    true
}
