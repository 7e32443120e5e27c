//! Records that the state of a member differs from that of the others, and pages (rule R3).
//!
//! The members compare their state hashes outside the log, and a member in the minority repairs
//! itself (`replica/src/node/compare.rs`). The leader commits each change of the result here. Right
//! after an upgrade, a difference is expected: such a member is *unaligned*, and causes no alert.

use probity_proto::v1::alert_evidence::{Problem, StateDiffers};
use probity_proto::v1::*;

use crate::alerting::built_in::{self, BuiltInAlert};
use crate::state::{State, events};
use crate::table::number_key;

/// The alert fires at least this long. A repair takes seconds, and a receiver would miss an alert
/// that ends so soon. Its cause, a bug or a faulty host, still needs a person.
const FIRES_MIN_US: i64 = 5 * 60 * 1_000_000;

/// Returns the recorded difference of a member, unless its state has been found equal since.
pub fn of_member(state: &State, member: u64) -> Option<&StateDifference> {
    state.meta().state_differences.iter().find(|d| d.member == member && !d.over)
}

/// Whether a member's state has yet to be found equal to the others' after an upgrade.
pub fn is_unaligned(state: &State, member: u64) -> bool {
    state.meta().unaligned_members.contains(&member)
}

/// Applies the leader's findings.
pub(crate) fn record(state: &mut State, op: &StatesCompared) {
    for member in &op.equal {
        if let Some(name) = of_member(state, *member).map(|d| d.name.clone()) {
            let message = "its state is equal to the majority's again".to_owned();
            events::record(state, "member", "", &format!("Member/{name}"), message);
        }
        end(state, *member);
    }
    op.differing.iter().for_each(|found| open(state, found));
}

/// Ends the difference of a member that is equal to the others again, or was removed.
pub(crate) fn end(state: &mut State, member: u64) {
    let meta = state.meta_mut();
    meta.unaligned_members.retain(|id| *id != member);
    meta.state_differences.iter_mut().filter(|d| d.member == member).for_each(|d| d.over = true);
}

fn open(state: &mut State, found: &FoundDifference) {
    let FoundDifference { member, index, has_majority } = *found;
    let Some(name) = state.members.get(&number_key(member)).map(|m| m.name.clone()) else { return };
    let namespaces = match state.meta().state_differences.iter().find(|d| d.member == member) {
        Some(known) => known.namespaces.clone(),
        None => built_in::namespaces_to_page(
            state,
            BuiltInAlert::StateDiffers { namespace: "", member: &name },
        ),
    };
    for namespace in &namespaces {
        let problem = Problem::StateDiffers(StateDiffers { index, has_majority });
        built_in::open(state, BuiltInAlert::StateDiffers { namespace, member: &name }, problem);
    }
    let other = if has_majority { "the majority's" } else { "another member's" };
    let message = format!("its state differed from {other} at log index {index}");
    events::record(state, "member", "", &format!("Member/{name}"), message);
    let found_at_us = state.now();
    let differences = &mut state.meta_mut().state_differences;
    differences.retain(|d| d.member != member);
    let over = false;
    differences.push(StateDifference {
        member,
        index,
        has_majority,
        name,
        found_at_us,
        over,
        namespaces,
    });
}

fn resolves_at(difference: &StateDifference) -> Option<i64> {
    difference.over.then(|| difference.found_at_us.saturating_add(FIRES_MIN_US))
}

/// Returns the next time at which an alert about a difference resolves.
pub(crate) fn next_deadline(state: &State) -> Option<i64> {
    state.meta().state_differences.iter().filter_map(resolves_at).min()
}

/// Resolves the alerts of the differences that are over, once they have fired long enough.
pub(crate) fn resolve_due(state: &mut State) {
    let now = state.now();
    if next_deadline(state).is_none_or(|at| at > now) {
        return;
    }
    let is_due = |d: &mut StateDifference| resolves_at(d).is_some_and(|at| at <= now);
    let due: Vec<_> = state.meta_mut().state_differences.extract_if(.., is_due).collect();
    for StateDifference { name, namespaces, .. } in &due {
        // A member that replaces another one can have its name, and then shares its alert.
        if state.meta().state_differences.iter().any(|d| d.name == *name) {
            continue;
        }
        for namespace in namespaces {
            built_in::resolve(state, BuiltInAlert::StateDiffers { namespace, member: name });
        }
    }
}
