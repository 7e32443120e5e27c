//! Tracks, on the leader, whether each follower still stores entries.
//!
//! A link that loses only large packets lets heartbeats through. So a follower that lacks entries
//! is well only while it gets further: in the log, or in a snapshot.

use std::collections::BTreeMap;

use raft::{RawNode, StateRole};

use crate::store::Store;

/// A follower that lacks entries must get further within this many slow ticks: 10 s on a LAN.
const PROGRESS_TICKS: u64 = 200;
/// The same for the first entry of a new leader, so that an election hides no trouble for long.
const FIRST_ENTRY_TICKS: u64 = 40;

#[derive(Debug)]
struct Follower {
    matched: u64,
    /// The highest chunk of a snapshot that it has requested since `matched` last changed.
    chunk: Option<u32>,
    /// The tick after which it counts as stalled.
    due: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Acknowledgements(BTreeMap<u64, Follower>);

impl Acknowledgements {
    pub(crate) fn is_stalled(&self, id: u64, ticks: u64) -> bool {
        self.0.get(&id).is_some_and(|follower| ticks > follower.due)
    }

    /// Takes a request for a chunk. A follower asks for a further one when an earlier has arrived.
    pub(crate) fn on_pull(&mut self, id: u64, chunk: u32, ticks: u64) {
        if let Some(follower) = self.0.get_mut(&id).filter(|f| f.chunk < Some(chunk)) {
            follower.chunk = Some(chunk);
            follower.due = ticks + PROGRESS_TICKS;
        }
    }

    /// Compares the followers' logs with those at the last tick.
    pub(crate) fn tick(&mut self, node: &RawNode<Store>, ticks: u64) {
        let (all, raft) = (&mut self.0, &node.raft);
        if raft.state != StateRole::Leader {
            return all.clear();
        }
        let first_due = ticks + if all.is_empty() { FIRST_ENTRY_TICKS } else { PROGRESS_TICKS };
        all.retain(|id, _| raft.prs().get(*id).is_some());
        for (id, progress) in raft.prs().iter() {
            let matched = progress.matched;
            let new = Follower { matched: 0, chunk: None, due: first_due };
            let follower = all.entry(*id).or_insert(new);
            if matched != follower.matched || matched >= raft.raft_log.last_index() {
                *follower = Follower { matched, chunk: None, due: ticks + PROGRESS_TICKS };
            }
        }
    }
}
