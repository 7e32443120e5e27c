//! Chooses the member that sends a notification. The leader decides what is sent, but its own way
//! to a receiver may be broken (rule R17).
//!
//! The members take turns, one for each attempt, whatever the error was. So the receiver gets no
//! more requests than from one sender, and errors such as a proxy's 502 need no special case.

use probity_proto::bugs::{self, Bug};
use probity_proto::v1::MemberRecord;

use crate::state::State;

/// Returns the member that sends to a receiver after `attempts` failures. `None` is the leader.
///
/// A member that reports the receiver as unusable gets no turn, unless all of them report that.
pub fn choose<'s>(
    state: &'s State,
    leader: u64,
    (namespace, receiver): (&str, &str),
    attempts: u32,
) -> Option<&'s MemberRecord> {
    if bugs::is_active(Bug::OnlyLeaderSends) {
        return None;
    }
    let takes_requests = |member: &&MemberRecord| {
        let is_silent = state.meta().silent_members.iter().any(|s| s.member == member.id);
        member.id == leader || !is_silent
    };
    let reaches = |member: &&MemberRecord| {
        !member
            .unusable_receivers
            .iter()
            .any(|u| u.namespace == namespace && u.receiver == receiver)
    };
    let mut senders: Vec<&MemberRecord> = state.members.iter().filter(takes_requests).collect();
    if senders.iter().any(reaches) {
        senders.retain(reaches);
    }
    senders.sort_by_key(|member| member.id != leader);
    let turn = (attempts as usize).checked_rem(senders.len())?;
    Some(senders[turn]).filter(|member| member.id != leader)
}
