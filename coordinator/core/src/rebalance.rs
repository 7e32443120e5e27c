//! The placement pass: moves checks in batches after a large change of the fleet.
//!
//! One such change can move many thousand checks, and one raft step can contain hundreds of
//! commands. The command that starts a pass therefore places a limited number of checks. The
//! following tick commands work through all other checks, one batch each. So no raft step delays
//! the other members for too long.
//!
//! Architecture invariant: a command's progress through the pass depends on the replicated state
//! alone. The scores in `state.placed` exist on some replicas only. They save work and never change
//! a result.
//!
//! One command for all checks of a large fleet would take 0.8 to 4 s, longer than an election.

use probity_proto::bugs;
use probity_proto::v1::PlacementPassRecord;

use crate::placement::{self, Fleet};
use crate::ranking::Candidate;
use crate::state::State;
use crate::verdict;

/// Maximum number of checks that one command places: about 50 ms of work.
const PLACED_PER_COMMAND: usize = 1_000;
/// Maximum number of checks that one command examines. A replica without cached scores has to place
/// each check that it examines.
const EXAMINED_PER_COMMAND: usize = 2_000;
/// Maximum number of new probers that are compared with each check. With more, every check is
/// placed again, which costs less than the comparisons.
const COMPARED_NEWCOMERS_MAX: usize = 16;
/// If more than one in this many probers is new, every check is placed again. With so many new
/// probers, most checks have a better match among them.
const PLACE_ALL_SHARE: usize = 8;

/// Places a check and updates its verdict. If this command has reached its limit of placements,
/// marks the check for a later rebalancing pass instead.
pub(crate) fn place_or_defer(state: &mut State, fleet: &Fleet, check: &str) {
    if state.current.placed_now < bugs::batch_size(PLACED_PER_COMMAND) {
        state.current.placed_now += 1;
        place_now(state, fleet, check);
        return;
    }
    // The mark must be replicated state, because the assignments do not show which checks wait.
    if let Some(check) = state.checks.get_mut(check) {
        check.unsettled = true;
    }
    if state.passes.get("").is_none_or(|p| !p.owed || p.wrapped || p.after != p.until) {
        extend_pass(state, |pass| pass.owed = true);
    }
}

/// Adds new probers to the placement pass. The pass compares them with the present probers of every
/// check, because a new prober can be a better match for any check.
pub(crate) fn compare_newcomers(state: &mut State, newcomers: Vec<String>) {
    extend_pass(state, |pass| {
        pass.newcomers.extend(newcomers);
        pass.newcomers.sort_unstable();
        pass.newcomers.dedup();
    });
}

/// Places every check again.
pub(crate) fn place_all(state: &mut State) {
    extend_pass(state, |pass| pass.everything = true);
}

/// Adds work to the pass. The pass then goes once around all checks, starting from its present
/// position.
fn extend_pass(state: &mut State, add_work: impl FnOnce(&mut PlacementPassRecord)) {
    state.current.pass_goes_on = true;
    let mut pass = state.passes.get("").cloned().unwrap_or_default();
    add_work(&mut pass);
    pass.until = pass.after.clone();
    pass.wrapped = false;
    state.passes.put(pass);
}

/// Runs the next batch of the pass, if this command is a tick or has added work to the pass.
pub(crate) fn continue_rebalance(state: &mut State) {
    let Some(mut pass) = state.passes.get("").filter(|_| state.current.pass_goes_on).cloned()
    else {
        return;
    };
    let fleet = Fleet::of(state);
    let new: Vec<&Candidate> = fleet.eligible_among(&pass.newcomers);
    let many_newcomers = pass.newcomers.len() > COMPARED_NEWCOMERS_MAX
        || pass.newcomers.len() * bugs::batch_size(PLACE_ALL_SHARE) > fleet.len();
    let all = pass.everything || many_newcomers;
    let (mut placements_left, mut examinations_left) = (
        bugs::batch_size(PLACED_PER_COMMAND).saturating_sub(state.current.placed_now),
        bugs::batch_size(EXAMINED_PER_COMMAND),
    );
    let mut to_place = Vec::new();
    let mut finished = true;
    let mut scores = placement::scores_after(state, &pass.after);
    for record in
        state.checks.after(&pass.after).take_while(|c| !pass.wrapped || c.check <= pass.until)
    {
        let check = &record.check;
        if examinations_left == 0 || placements_left == 0 {
            finished = false;
            break;
        }
        examinations_left -= 1;
        let due = all || pass.owed && record.unsettled;
        placements_left -= usize::from(due);
        if due || !pass.newcomers.is_empty() && scores.may_want(check, &new) {
            to_place.push(check.clone());
        }
        pass.after.clone_from(check);
    }
    if !finished {
        state.passes.put(pass);
    } else if pass.wrapped || pass.until.is_empty() {
        state.passes.remove("");
    } else {
        pass.after.clear();
        pass.wrapped = true;
        state.passes.put(pass);
    }
    for check in to_place {
        place_now(state, &fleet, &check);
    }
}

fn place_now(state: &mut State, fleet: &Fleet, check: &str) {
    if state.checks.get(check).is_some_and(|c| c.unsettled)
        && let Some(check) = state.checks.get_mut(check)
    {
        check.unsettled = false;
    }
    placement::place(state, fleet, check);
    // A prober that left must lose its vote, even if no other prober can run the check.
    verdict::update(state, check, state.now(), 0);
}

/// While a pass is unfinished, the next tick is due at once.
pub(crate) fn next_deadline(state: &State) -> Option<i64> {
    (!state.passes.is_empty()).then(|| state.now())
}
