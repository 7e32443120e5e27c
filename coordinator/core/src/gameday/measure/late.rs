//! Corrects the outcome counts of game days when outcomes arrive late.
//!
//! A game day takes two snapshots of each probe's outcome counts: one when the game day starts, and
//! one when it ends. Its report shows the difference. But an outcome can arrive after a snapshot
//! that should have included it. For example, its prober may have been cut off for hours.
//!
//! This module corrects the snapshots, so that the difference covers exactly the slots within the
//! game day:
//!
//! - While the game day runs, the first snapshot gets the late outcomes of slots before the game
//!   day.
//! - After the game day ends, the second snapshot gets the late outcomes of slots within the game
//!   day.

use probity_proto::check::CheckName;
use probity_proto::reason::Class;
use probity_proto::v1::*;

use crate::checks::assign::{self, SlotSpan};
use crate::slo::{self, ledger};
use crate::state::State;
use crate::state::facts::LateSlots;

/// The two ways in which a game day's outcome counts can be corrected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Change {
    /// An outcome has just arrived, and is counted for the first time.
    Counted,
    /// An outcome was counted earlier, but its prober turned out to be sick. The outcome moves from
    /// its old total to the "missed" total.
    BecameMissed,
}

/// A correction to one game day's outcome counts and error budgets. It is needed when outcomes
/// arrive after the game day has taken a snapshot of the counts.
struct Correction {
    game_day: String,
    slots: u64,
    /// One pair for each SLO that the game day watches. The first number is how many bad runs this
    /// correction covers. The second is how much of the SLO's error budget those runs use, in parts
    /// per million.
    spent: Vec<(u64, u64)>,
}

/// Corrects the game days that are affected by late outcomes. Updates their stored outcome counts
/// and error budgets.
pub(in crate::gameday) fn correct(state: &mut State, late: &LateSlots) {
    let change = if late.became_missed { Change::BecameMissed } else { Change::Counted };
    let slots = &late.span();
    let Some(name) = CheckName::parse(&slots.assignment.check) else { return };
    let corrections: Vec<Correction> =
        state.game_days.iter().filter_map(|day| correction(state, day, &name, slots)).collect();
    for Correction { game_day, slots, spent } in corrections {
        let Some(day) = state.game_days.get_mut(&game_day) else { continue };
        let ended = day.phase() == GameDayPhase::Ended;
        for entry in day.accounts.iter_mut().filter(|entry| entry.probe == name.probe) {
            let account = if ended { &mut entry.end } else { &mut entry.start };
            change_account(account.get_or_insert_default(), late.span().reason, slots, change);
        }
        for (budget, (bad, ppm)) in day.budgets.iter_mut().zip(spent) {
            let sums = if ended {
                [(&mut budget.bad_end, bad), (&mut budget.end_ppm, ppm)]
            } else {
                [(&mut budget.bad_start, bad), (&mut budget.start_ppm, ppm)]
            };
            for (sum, n) in sums {
                *sum = match change {
                    Change::Counted => sum.saturating_add(n),
                    Change::BecameMissed => sum.saturating_sub(n),
                };
            }
        }
    }
}

/// Computes the correction to a game day's outcome counts and error budgets. `slots` holds outcomes
/// that arrived late, and `name` identifies their check. Returns `None` if these outcomes do not
/// affect the game day.
fn correction(
    state: &State,
    day: &GameDayRecord,
    name: &CheckName<'_>,
    slots: &SlotSpan<'_>,
) -> Option<Correction> {
    day.plan.as_ref().filter(|plan| plan.namespace == name.namespace)?;
    day.accounts.iter().find(|entry| entry.probe == name.probe)?;
    let schedule = assign::schedule(slots.assignment);
    let started = schedule.first_at_or_after(day.started_at_us);
    let (from, to) = if day.phase() == GameDayPhase::Ended {
        (started, schedule.first_at_or_after(day.ended_at_us))
    } else {
        (0, started)
    };
    let (from, to) = (from.max(slots.first_n), to.min(slots.first_n + slots.count));
    if from >= to {
        return None;
    }
    let spent = |budget: &BudgetSpent| {
        let Some((_, slo)) = slo::find(state, name.namespace, &budget.slo) else { return (0, 0) };
        if slo.probe != name.probe || ledger::class_for(slots, slo.max_duration_us) != Class::Bad {
            return (0, 0);
        }
        // Older slots have left the window of the objective.
        let window_start = state.now().saturating_sub_unsigned(slo.window_us);
        let bad = to.saturating_sub(from.max(schedule.first_at_or_after(window_start)));
        (bad, slo::share_of_budget_ppm(state, name.namespace, &budget.slo, bad).unwrap_or(0))
    };
    let spent = day.budgets.iter().map(spent).collect();
    Some(Correction { game_day: crate::gameday::record::key(day), slots: to - from, spent })
}

fn change_account(account: &mut Account, reason: Reason, slots: u64, change: Change) {
    let counted = match reason.class() {
        Class::Good => &mut account.good,
        Class::Bad => &mut account.bad,
        Class::Missed => account.missed.entry(reason as u32).or_default(),
    };
    match change {
        Change::Counted => *counted += slots,
        Change::BecameMissed => {
            *counted = counted.saturating_sub(slots);
            *account.missed.entry(Reason::ProberSick as u32).or_default() += slots;
        }
    }
}
