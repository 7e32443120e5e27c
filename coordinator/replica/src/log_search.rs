//! Keeps the leader's search for the end of a follower's log cheap.
//!
//! During that search, raft repeats its append at each answer to a heartbeat: up to 1 MiB, ten
//! times a second. So a large append goes without its entries. They follow once, when the follower
//! has confirmed the position.

use std::collections::BTreeSet;

use raft::eraftpb::{Message, MessageType};
use raft::{ProgressState, Raft, StateRole};

use crate::store::Store;

/// An append of this size may be repeated.
const REPEATED_BYTES_MAX: usize = 16 << 10;

/// The followers that got an append without its entries.
#[derive(Debug, Default)]
pub(crate) struct LogSearch(BTreeSet<u64>);

impl LogSearch {
    /// Empties the large appends that raft is about to send, and would repeat.
    pub(crate) fn empty_appends(&mut self, raft: &mut Raft<Store>) {
        let mut messages = std::mem::take(&mut raft.msgs);
        for m in &mut messages {
            if m.msg_type == MessageType::MsgAppend
                && is_searching(raft, m.to, m.index)
                && m.entries.iter().map(|e| e.data.len()).sum::<usize>() > REPEATED_BYTES_MAX
            {
                m.clear_entries();
                self.0.insert(m.to);
            }
        }
        raft.msgs = messages;
        self.0.retain(|id| raft.prs().get(*id).is_some_and(|p| p.state == ProgressState::Probe));
    }

    /// Ends the search if `m` confirms the position. raft does so only if the position is new.
    pub(crate) fn on_message(&mut self, raft: &mut Raft<Store>, m: &Message) {
        if m.msg_type == MessageType::MsgAppendResponse && self.0.contains(&m.from) {
            // Repeats from earlier in this step could not be recognised once the search has ended.
            self.empty_appends(raft);
        }
        if m.msg_type == MessageType::MsgAppendResponse
            && !m.reject
            && m.term == raft.term
            && is_searching(raft, m.from, m.index)
            && self.0.remove(&m.from)
            && let Some(progress) = raft.mut_prs().get_mut(m.from).filter(|p| p.matched == m.index)
        {
            progress.become_replicate();
            raft.send_append(m.from);
        }
    }
}

/// Whether this leader waits to hear that a follower's log reaches `index`.
fn is_searching(raft: &Raft<Store>, follower: u64, index: u64) -> bool {
    let progress = raft.prs().get(follower).filter(|p| p.state == ProgressState::Probe);
    raft.state == StateRole::Leader && progress.is_some_and(|p| p.next_idx == index + 1)
}
