//! The accessors for a member's identity, role, state and status.

use std::collections::BTreeMap;

use probity_core::State;
use raft::StateRole;

use super::Replica;
use crate::interface::{HandoverReason, Identity, Progress, Role, Status};
use crate::stretch::Stretch;

impl Replica {
    /// The id of this member, and the id of its cluster.
    pub fn identity(&self) -> Identity {
        if let Some(full) = &self.full {
            return full.status.identity.clone();
        }
        match (&self.raft, &self.unformed) {
            (Some(raft), _) => raft.store().identity.clone(),
            (None, Some(store)) => store.identity.clone(),
            (None, None) => Identity { id: self.config.new_id, cluster_id: String::new() },
        }
    }

    /// Returns the replicated state after the log entry [`Status::applied`].
    ///
    /// While another thread applies a slow command ([`Replica::is_applying`]), that thread holds
    /// the real state. The result is then a placeholder with only the members and the metadata,
    /// such as the cluster's time.
    pub fn state(&self) -> &State {
        &self.state
    }

    /// The role of this member.
    pub fn role(&self) -> Role {
        match (&self.raft, &self.full) {
            (Some(raft), _) => match raft.raft.state {
                StateRole::Leader => Role::Leader,
                StateRole::Follower => Role::Follower,
                StateRole::Candidate | StateRole::PreCandidate => Role::Candidate,
            },
            (None, Some(full)) => full.status.role,
            (None, None) => Role::Unformed,
        }
    }

    /// The newest term that this member knows.
    pub fn term(&self) -> u64 {
        match (&self.raft, &self.full) {
            (Some(raft), _) => raft.raft.term,
            (None, Some(full)) => full.status.term,
            (None, None) => 0,
        }
    }

    /// The leader that this member knows.
    pub fn leader(&self) -> Option<u64> {
        let raft = self.raft.as_ref()?;
        (raft.raft.leader_id != raft::INVALID_ID).then_some(raft.raft.leader_id)
    }

    /// The index of the newest applied entry.
    pub fn applied(&self) -> u64 {
        self.applied
    }

    /// The current status of this member.
    pub fn status(&self) -> Status {
        if let Some(full) = &self.full {
            return full.status.clone();
        }
        let identity = self.identity();
        let Some(raft) = &self.raft else {
            let progress = BTreeMap::new();
            return Status {
                identity,
                role: Role::Unformed,
                term: 0,
                leader: None,
                commit: 0,
                applied: 0,
                hashed: 0,
                state_hash: 0,
                clock_off_us: 0,
                comparisons: BTreeMap::new(),
                last: 0,
                voters: Vec::new(),
                voters_outgoing: Vec::new(),
                learners: Vec::new(),
                disk_full: false,
                progress,
                successor: None,
                formation: None,
            };
        };
        let inner = &raft.raft;
        let role = self.role();
        let progress = if role == Role::Leader {
            inner
                .prs()
                .iter()
                .map(|(id, p)| {
                    (
                        *id,
                        Progress {
                            matched: p.matched,
                            recent: *id == identity.id || self.answers(*id),
                            answered_at_tick: self.heard.get(id).copied(),
                        },
                    )
                })
                .collect()
        } else {
            BTreeMap::new()
        };
        Status {
            role,
            term: inner.term,
            leader: self.leader(),
            commit: inner.raft_log.committed,
            applied: self.applied,
            hashed: raft.store().flushed,
            state_hash: raft.store().state_hash(),
            clock_off_us: self.council.own_off_us,
            comparisons: self.comparer.results.clone(),
            last: raft.store().log.last().0,
            voters: raft.store().conf_state.voters.clone(),
            voters_outgoing: raft.store().conf_state.voters_outgoing.clone(),
            learners: raft.store().conf_state.learners.clone(),
            disk_full: false,
            progress,
            successor: self.successor(HandoverReason::Operator),
            formation: self.formation().cloned(),
            identity,
        }
    }

    /// Returns the number of ticks since this member was last in contact with its Raft group.
    /// Returns `None` if it knows no leader.
    ///
    /// A follower counts from the leader's last message. The leader normally counts from its last
    /// quorum check, which raft makes once per election time-out. The real contact happened before
    /// that check, so the leader's result can be up to one time-out too low.
    pub fn silent_ticks(&self) -> Option<u64> {
        let inner = &self.raft.as_ref()?.raft;
        (inner.leader_id != 0).then_some(self.stretch().count(inner.election_elapsed as u64))
    }

    /// By how much the network stretches this member's time-outs.
    pub fn stretch(&self) -> Stretch {
        self.slow.stretch()
    }

    /// The shortest election time-out on this network.
    pub(crate) fn election_ticks(&self) -> u64 {
        self.stretch().count(self.config.election_ticks as u64)
    }

    /// The size of the entries in the log, in bytes.
    pub fn log_bytes(&self) -> u64 {
        self.raft.as_ref().map_or(0, |raft| raft.store().log.bytes)
    }

    /// The newest command version that this build understands.
    pub fn command_version(&self) -> u32 {
        self.config.command_version
    }
}
