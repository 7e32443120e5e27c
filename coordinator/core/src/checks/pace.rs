//! Tells which checks get extra runs, and when a prober runs a check next.
//! `fleet/extra_runs/` orders and counts these runs.

use probity_proto::slots::{GAME_DAY_PACE_US, PACE_US};
use probity_proto::v1::*;

use super::assign;
use crate::state::State;

/// The time between the extra runs of a check. `None` if it gets none.
pub fn of_check(check: &CheckRecord) -> Option<u64> {
    with_default(check, PACE_US)
}

/// Like [`of_check`], for a game day. A command or a journey is too costly for the default pace.
pub(crate) fn of_game_day(check: &CheckRecord) -> Option<u64> {
    let has_runner = probity_proto::runner::wait_us(check.spec.as_ref()?.kind.as_ref()).is_some();
    with_default(check, if has_runner { PACE_US } else { GAME_DAY_PACE_US })
}

fn with_default(check: &CheckRecord, default_us: u64) -> Option<u64> {
    let pace_us = check.extra_pace_us.unwrap_or(default_us);
    if !(1..check.interval_us).contains(&pace_us) {
        return None;
    }
    let spec = check.spec.as_ref()?;
    // `secondLook: none` says that the target should get no further requests.
    let is_wanted = spec.second_look() != LookMode::None || check.extra_pace_us.is_some();
    let is_safe = spec.kind.as_ref()?.kind.as_ref()?.allows_extra_runs(spec.second_look());
    (is_wanted && is_safe).then_some(pace_us)
}

/// Has the extra runs of a check planned again at the end of this command.
pub(crate) fn replan(state: &mut State, check: &str) {
    if state.checks.get(check).is_some_and(|record| of_check(record).is_some()) {
        state.current.replanned.insert(check.to_owned());
    }
}

/// The extra run that the prober of an assignment is asked for.
pub fn order_of(a: &AssignmentRecord) -> Option<&ExtraOrder> {
    if a.until_us != 0 {
        return None;
    }
    a.extra_plan.as_ref()?.order.as_ref()
}

/// When the next run of an open assignment is due, planned or extra.
pub fn next_run_us(a: &AssignmentRecord, now: i64) -> i64 {
    let schedule = assign::schedule(a);
    match order_of(a).filter(|order| now < order.until_us) {
        Some(order) => order.due_us.max(now),
        None => schedule.due(schedule.first_at_or_after(now).max(a.next_n)),
    }
}

/// When the run after a prober's newest one is expected. An extra run that is overdue by its pace
/// is no longer expected, so that a prober's limits hold no alert back.
pub(crate) fn expected_us(a: &AssignmentRecord, newest_us: i64, now: i64) -> i64 {
    let planned_us = assign::schedule(a).due(a.next_n);
    let extra_us = newest_us.saturating_add_unsigned(assign::pace_us(a));
    let lapses_us = extra_us.saturating_add_unsigned(assign::pace_us(a) + a.timeout_us);
    if now < lapses_us && extra_us < last_start_us(a, assign::pace_us(a)) {
        extra_us
    } else {
        planned_us
    }
}

/// An extra run starts before this time, or leaves the answer to the next planned run.
pub(crate) fn last_start_us(a: &AssignmentRecord, pace_us: u64) -> i64 {
    assign::schedule(a).due(a.next_n).saturating_sub_unsigned(pace_us / 3)
}
