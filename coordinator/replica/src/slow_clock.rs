//! Stretches raft's election time-out.

use std::collections::BTreeMap;

use raft::RawNode;

use crate::store::Store;
use crate::stretch::{NEAR_US, Stretch};

/// A clock that runs slower than the ticks, by the stretch of the farthest member.
#[derive(Debug, Default)]
pub(crate) struct SlowClock {
    members: BTreeMap<u64, Stretch>,
    /// The part of the next slow tick that has passed.
    passed_us: u64,
    pub(crate) ticks: u64,
}

impl SlowClock {
    pub(crate) fn set_stretch(&mut self, member: u64, stretch: Stretch) {
        self.members.insert(member, stretch);
    }

    pub(crate) fn stretch(&self) -> Stretch {
        self.members.values().copied().max().unwrap_or_default()
    }

    /// Gives raft a tick, which counts towards an election only if it is a slow tick too. raft
    /// cannot change its time-out while it runs, and its heartbeats must keep their pace.
    pub(crate) fn tick(&mut self, node: &mut RawNode<Store>) {
        let store = node.store();
        self.members.retain(|id, _| store.joining() || store.is_member(*id));
        let length_us = self.stretch().count(NEAR_US);
        self.passed_us += NEAR_US;
        if self.passed_us >= length_us {
            self.passed_us %= length_us;
            self.ticks += 1;
            node.tick();
            return;
        }
        let elapsed = std::mem::take(&mut node.raft.election_elapsed);
        node.tick();
        node.raft.election_elapsed = elapsed;
    }
}
