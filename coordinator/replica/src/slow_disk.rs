//! Makes a leader hand over leadership if its disk stays slow and another member's disk is much
//! faster. A slow disk matters most on the leader: every Raft commit waits for the leader's disk,
//! but not for a slow follower.

use std::collections::BTreeMap;

use probity_core::number_key;
use probity_proto::v1::peer_message::Message as Peer;
use probity_proto::v1::*;

use crate::interface::{HandoverReason, Outputs, Role};
use crate::node::Replica;

/// How long a disk sync takes on each cluster member. Each latency is a 99th percentile, in
/// microseconds.
#[derive(Debug, Default)]
pub(crate) struct Disks {
    /// The sync latency of this leader's own disk: the most recently measured 99th percentile.
    own_us: u64,
    /// The tick at which this leader's disk became slow.
    slow_since: Option<u64>,
    /// The latest report from each of the other members, by member id. Each value is a pair: the
    /// member's sync latency in microseconds, and the tick at which the report arrived.
    others: BTreeMap<u64, (u64, u64)>,
}

/// Another member's report of its disk latency is ignored if it is older than this many ticks.
const FRESH_TICKS: u64 = 100;

impl Disks {
    /// Returns how long a disk sync takes on the member `id` (99th percentile, in microseconds).
    /// Returns `None` if that member has not reported a value recently.
    pub(crate) fn commit_us(&self, id: u64, now: u64) -> Option<u64> {
        let (p99_us, at) = self.others.get(&id)?;
        (now.saturating_sub(*at) < FRESH_TICKS).then_some(*p99_us)
    }
}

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
