//! Records which members do not answer the leader, and alerts about them.
//!
//! Only the leader knows who answers. It commits each change, so that followers show the same, and
//! so that a new leader continues the timer of the alert.

use probity_proto::v1::alert_evidence::{MemberSilent, Problem};
use probity_proto::v1::*;

use crate::alerting::built_in::{self, BuiltInAlert};
use crate::state::{State, events};
use crate::table::number_key;

/// How long a member must be silent before the alert fires. A restart or an upgrade takes less.
const ALERT_AFTER_US: i64 = 90 * 1_000_000;
/// The time that members get to answer a new leader, for example after a restart of all of them.
const RECONNECT_US: i64 = 30 * 1_000_000;

/// Whether the leader has reported that a member does not answer.
pub fn is_silent(state: &State, member: u64) -> bool {
    state.meta().silent_members.iter().any(|silent| silent.member == member)
}

/// Applies the leader's list of silent members.
pub(crate) fn record(state: &mut State, op: &MembersSilent) {
    let back = state.meta().silent_members.iter().filter(|s| !op.members.contains(&s.member));
    for SilentMember { member, name, .. } in back.cloned().collect::<Vec<_>>() {
        // Upgrades store this event, so it keeps its words. With other words, a member that
        // returns to the last release would page because its state differs.
        events::record(state, "member", "", &format!("Member/{name}"), "answers again".to_owned());
        end(state, member);
    }
    for &member in &op.members {
        let record = state.members.get(&number_key(member)).filter(|_| !is_silent(state, member));
        let Some(name) = record.map(|m| m.name.clone()) else { continue };
        events::record(state, "member", "", &format!("Member/{name}"), "is silent".to_owned());
        let since_us = state.now();
        let alert_at_us = since_us.saturating_add(ALERT_AFTER_US);
        let silent = SilentMember { member, name, since_us, alert_at_us, namespaces: Vec::new() };
        state.meta_mut().silent_members.push(silent);
    }
}

/// Ends the silence of a member that answers again, or was removed.
pub(crate) fn end(state: &mut State, member: u64) {
    let all = &mut state.meta_mut().silent_members;
    let Some(silent) = all.extract_if(.., |silent| silent.member == member).next() else { return };
    for namespace in &silent.namespaces {
        built_in::resolve(state, BuiltInAlert::MemberSilent { namespace, member: &silent.name });
    }
}

/// Delays the alerts that have not fired, so that the members can answer the new leader first.
pub(crate) fn on_new_leader(state: &mut State, leader: u64) {
    end(state, leader);
    let earliest = state.now().saturating_add(RECONNECT_US);
    for silent in &mut state.meta_mut().silent_members {
        silent.alert_at_us = silent.alert_at_us.max(earliest);
    }
}

fn waiting(state: &State) -> impl Iterator<Item = &SilentMember> {
    state.meta().silent_members.iter().filter(|silent| silent.namespaces.is_empty())
}

/// Returns the time at which the next alert fires.
pub(crate) fn next_deadline(state: &State) -> Option<i64> {
    waiting(state).map(|silent| silent.alert_at_us).min()
}

/// Fires the alerts that are due.
pub(crate) fn alert_due(state: &mut State) {
    let now = state.now();
    let due = waiting(state).filter(|silent| silent.alert_at_us <= now);
    for SilentMember { member: id, name, since_us, .. } in due.cloned().collect::<Vec<_>>() {
        let member = name.as_str();
        let namespaces = built_in::namespaces_to_page(
            state,
            BuiltInAlert::MemberSilent { namespace: "", member },
        );
        for namespace in &namespaces {
            let problem = Problem::MemberSilent(MemberSilent { since_us });
            built_in::open(state, BuiltInAlert::MemberSilent { namespace, member }, problem);
        }
        if let Some(silent) = state.meta_mut().silent_members.iter_mut().find(|s| s.member == id) {
            silent.namespaces = namespaces;
        }
    }
}
