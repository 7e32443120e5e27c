//! Moves checks between probers after a large change, for example when many probers join.
//!
//! Such a change can move many thousands of checks. Moving them all in one command would take 0.8
//! to 4 s, longer than a Raft election. So a job called the placement pass visits all checks in
//! batches.
//!
//! The command that causes the change handles the first batch. Each later timer command (a tick)
//! handles one more. Other commands handle none: one Raft step can apply hundreds of commands, and
//! hundreds of batches would again take too long.
//!
//! Architecture invariant: only the replicated state decides how far a command advances the pass.

use probity_proto::bugs;
use probity_proto::v1::PlacementPassRecord;

use super::blindness;
use super::placement::{self, Fleet};
use super::push;
use crate::checks::verdict;
use crate::checks::zones::record::weight;

use crate::state::{Rule, State};

/// Maximum number of checks that one command places, by their [`weight`]: about 50 ms of work.
const PLACED_PER_COMMAND: usize = 1_000;
/// Maximum number of checks that one command examines to see whether they need different probers.
/// Each is compared with the whole fleet.
const EXAMINED_PER_COMMAND: usize = 500;
/// The same limit up to 0.4.0. The batches decide the ids of new assignments.
const FORMER_EXAMINED_PER_COMMAND: usize = 2_000;
/// If more probers join at once, each examined check counts as placed.
const COMPARED_NEWCOMERS_MAX: usize = 16;
/// If more than an eighth of the probers are new, every check is placed from scratch. Most checks
/// would get different probers anyway.
const PLACE_ALL_SHARE: usize = 8;

/// Places a check and updates its verdict. If this command has reached its limit of placements,
/// marks the check for a later rebalancing pass instead.
pub(crate) fn place_or_defer(state: &mut State, fleet: &Fleet, check: &str) {
    if state.current.placed_now < bugs::batch_size(PLACED_PER_COMMAND) {
        place_now(state, fleet, check);
        state.current.placed_now += state.checks.get(check).map_or(1, weight);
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

/// Places the checks whose runs have shown that they may need other probers.
pub(crate) fn follow_runs(state: &mut State) {
    let checks = std::mem::take(&mut state.current.misplaced);
    if checks.is_empty() {
        return;
    }
    let fleet = Fleet::of(state);
    for check in &checks {
        place_or_defer(state, &fleet, check);
    }
}

/// Queues new probers for rebalancing. The rebalancing then visits every check, because a new
/// prober can be a better match for any check.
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

/// Starts or extends the placement pass, which visits all checks in batches and updates their
/// probers. `add_work` records what the pass must do, such as considering a new prober. The pass
/// then visits every check once more, starting from its current position.
fn extend_pass(state: &mut State, add_work: impl FnOnce(&mut PlacementPassRecord)) {
    state.current.pass_goes_on = true;
    let mut pass = state.passes.get("").cloned().unwrap_or_default();
    add_work(&mut pass);
    pass.until = pass.after.clone();
    pass.wrapped = false;
    state.passes.put(pass);
}

/// Rebalances the next batch of checks, if any are waiting. Only two kinds of command do this work:
/// a timer command (a tick), and a command that requests rebalancing. For other commands, this
/// function does nothing.
pub(crate) fn continue_rebalance(state: &mut State) {
    let Some(mut pass) = state.passes.get("").filter(|_| state.current.pass_goes_on).cloned()
    else {
        return;
    };
    let fleet = Fleet::of(state);

    let many_newcomers = pass.newcomers.len() > COMPARED_NEWCOMERS_MAX
        || pass.newcomers.len() * bugs::batch_size(PLACE_ALL_SHARE) > fleet.ready();
    let all = pass.everything || many_newcomers;
    let examined_max =
        if state.follows(Rule::Zones) { EXAMINED_PER_COMMAND } else { FORMER_EXAMINED_PER_COMMAND };
    let (mut placements_left, mut examinations_left) = (
        bugs::batch_size(PLACED_PER_COMMAND).saturating_sub(state.current.placed_now),
        bugs::batch_size(examined_max),
    );
    let mut to_place = Vec::new();
    let mut finished = true;

    for record in
        state.checks.after(&pass.after).take_while(|c| !pass.wrapped || c.check <= pass.until)
    {
        let check = &record.check;
        if examinations_left == 0 || placements_left == 0 {
            finished = false;
            break;
        }
        examinations_left = examinations_left.saturating_sub(weight(record));
        let due = all || pass.owed && record.unsettled;
        if due {
            placements_left = placements_left.saturating_sub(weight(record));
        }
        if due || !pass.newcomers.is_empty() {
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
    match state.checks.get(check).and_then(push::spec_of) {
        Some(_) => push::follow_check(state, check),
        None => {
            placement::place(state, fleet, check);
        }
    }
    // A prober that left must lose its vote, even if no other prober can run the check.
    verdict::update(state, check, state.now(), 0);
    blindness::update(state, check);
}

/// Returns the time at which the next batch of checks should be rebalanced. If any work remains,
/// that time is now. If not, returns `None`.
pub(crate) fn next_deadline(state: &State) -> Option<i64> {
    (!state.passes.is_empty()).then(|| state.now())
}
