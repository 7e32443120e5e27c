//! Makes a leader hand over leadership if its disk stays slow and another member's disk is much
//! faster. A slow disk matters most on the leader: every Raft commit waits for the leader's disk,
//! but not for a slow follower.

use probity_core::number_key;
use probity_proto::v1::peer_message::Message as Peer;
use probity_proto::v1::*;

use super::Replica;
use crate::disk_latencies::Disks;
use crate::interface::{HandoverReason, Outputs, Role};

impl Replica {
    /// Handles a new measurement of the commit latency of this member's disk. A follower reports it
    /// to the leader. A leader hands leadership over if its disk stays slow and another member's
    /// disk is much faster.
    pub(crate) fn on_persistence(&mut self, p99_us: u64, out: &mut Outputs) {
        match (self.role(), self.leader()) {
            (Role::Follower, Some(leader)) => {
                self.disks = Disks::default();
                let identity = self.identity();
                out.messages.push(PeerMessage {
                    cluster_id: identity.cluster_id,
                    from: identity.id,
                    to: leader,
                    message: Some(Peer::Persistence(PersistenceReport { p99_us })),
                });
            }
            (Role::Leader, _) => self.check_own_disk(p99_us, out),
            (Role::Follower, None) | (Role::Candidate | Role::Unformed, _) => {
                self.disks = Disks::default();
            }
        }
    }

    /// Stores the disk latency that another member has reported.
    pub(crate) fn on_persistence_report(&mut self, from: u64, report: &PersistenceReport) {
        // Reports of unknown members are ignored, so the map cannot grow beyond the group.
        if self.state.members.get(&number_key(from)).is_some() {
            self.disks.others.insert(from, (report.p99_us, self.ticks));
        }
    }

    fn check_own_disk(&mut self, own_us: u64, out: &mut Outputs) {
        self.disks.own_us = own_us;
        if own_us < self.config.slow_persist_us {
            self.disks.slow_since = None;
            return;
        }
        let since = *self.disks.slow_since.get_or_insert(self.ticks);
        if self.ticks - since >= self.config.slow_ticks
            && self.hand_over(HandoverReason::SlowDisk, out)
        {
            self.disks.slow_since = None;
        }
    }

    /// Whether member `id` has a much faster disk than the leader. Its disk must be more than twice
    /// as fast, and its write time must be below the limit for slow disks. If a small difference
    /// were enough, leadership would move back and forth.
    pub(crate) fn has_much_faster_disk(&self, id: u64) -> bool {
        self.disks.commit_us(id, self.ticks).is_some_and(|p99_us| {
            p99_us < self.config.slow_persist_us && p99_us.saturating_mul(2) < self.disks.own_us
        })
    }
}
