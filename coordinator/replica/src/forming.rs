//! Forms a group from its first members, and lets `cluster init` be repeated until it succeeds.
//!
//! `cluster init` stores the same [`Formation`] (the cluster id, the first members and an attempt
//! number) on all first members, and then commits `InitCluster`. The group accepts no data before
//! this command. If `cluster init` is interrupted, the next call continues the formation. But a
//! member that lost its data has a new id, and the old formation may have no quorum without it. In
//! that case [`next_attempt`] replaces the formation.
//!
//! Two rules prevent a second cluster from forming while one with data exists:
//! - A member with `InitCluster` in its log never leaves its group, because a majority may have
//!   committed the command. It is proposed only when all first members have joined, and the next
//!   attempt needs all of them, too. So at most one of two attempts completes.
//! - A member forgets its votes when it leaves a group. It only leaves for an attempt with a
//!   greater number, so it never returns to that group.

use std::collections::BTreeSet;

use probity_core::State;
use probity_proto::v1::command::Op;
use probity_proto::v1::*;
use prost::Message as _;
use raft::eraftpb;

use crate::Fatal;
use crate::node::Replica;
use crate::store::FormError;
use crate::validate_message::conf_problem;

/// One of the group's first members, with the data that it reported about itself.
#[derive(Debug, Clone, PartialEq)]
pub struct Founder {
    /// The member's id, name and addresses. A member that lost its data has a new id.
    pub record: MemberRecord,
    /// The id of the member's cluster. Empty if the member does not belong to a cluster.
    pub cluster_id: String,
    /// The member's current formation. `None` if the member has none, or may no longer leave its
    /// group. See [`Replica::formation`].
    pub formation: Option<Formation>,
}

/// Returns the number of the formation attempt that `founders` should complete. If their newest
/// formation has exactly these members, its number is reused. Otherwise the next number is
/// returned. The error lists all reasons why the members cannot form a group.
pub fn next_attempt(founders: &[Founder]) -> Result<u32, Vec<String>> {
    let names: BTreeSet<&str> = founders.iter().map(|f| f.record.name.as_str()).collect();
    let mut problems = Vec::new();
    for Founder { record, cluster_id, formation } in founders {
        let name = &record.name;
        let Some(formation) = formation else {
            if !cluster_id.is_empty() {
                problems.push(format!("{name} belongs to cluster {cluster_id} already"));
            }
            continue;
        };
        let others = formation.members.iter().map(|m| m.name.as_str());
        let strangers: Vec<&str> = others.filter(|other| !names.contains(other)).collect();
        if !strangers.is_empty() {
            problems.push(format!(
                "{name} has begun to form cluster {cluster_id} with members that are not in \
                 `initialMembers`: {}",
                strangers.join(", ")
            ));
        }
    }
    if !problems.is_empty() {
        return Err(problems);
    }
    let formations = || founders.iter().filter_map(|f| f.formation.as_ref());
    let Some(newest) = formations().map(|f| f.attempt).max() else { return Ok(1) };
    let ids: BTreeSet<u64> = founders.iter().map(|f| f.record.id).collect();
    let continues = formations()
        .filter(|f| f.attempt == newest)
        .all(|f| f.members.iter().map(|m| m.id).collect::<BTreeSet<_>>() == ids);
    Ok(if continues { newest } else { newest.saturating_add(1) })
}

impl Replica {
    /// Returns the formation of this member's group while the member may still leave the group. The
    /// member may leave until its log contains an `InitCluster` command.
    pub fn formation(&self) -> Option<&Formation> {
        if !self.state.meta().cluster_id.is_empty() {
            return None;
        }
        let store = self.raft.as_ref()?.store();
        let unapplied = store.log.range(self.applied + 1, store.log.last().0 + 1)?;
        store.formation.as_ref().filter(|_| !unapplied.iter().any(is_init))
    }

    /// Makes this member a voter of a new group. A repeated call for the same group does nothing.
    /// A call for a later attempt replaces the group, if [`Replica::formation`] allows it.
    pub fn form(&mut self, formation: &Formation) -> Result<(), FormError> {
        let identity = self.identity();
        if identity.cluster_id == formation.cluster_id {
            return Ok(());
        }
        let voters: Vec<u64> = formation.members.iter().map(|m| m.id).collect();
        if !voters.contains(&identity.id) {
            return Err(FormError::NotAmong(identity.id));
        }
        let conf = ConfStateRecord { voters, ..ConfStateRecord::default() };
        if let Some(problem) = conf_problem(&conf) {
            return Err(FormError::Voters(conf.voters, problem));
        }
        if self.formation().is_some_and(|present| present.attempt < formation.attempt) {
            self.forget_group();
        }
        let Some(store) = &mut self.unformed else {
            return Err(FormError::Belongs(identity.cluster_id));
        };
        store.form(formation).map_err(Fatal::Store)?;
        self.start()?;
        Ok(())
    }

    /// Stops raft, and forgets everything that this member knows from its group. The data on disk
    /// is replaced only when the next group is formed.
    fn forget_group(&mut self) {
        let Some(raft) = self.raft.take() else { return };
        self.unformed = Some(raft.raft.r.raft_log.store);
        self.state = State::new();
        self.stop_writing();
        self.staging = None;
        self.staged = None;
        self.reads.clear();
        self.heard.clear();
        self.disks = Default::default();
        self.council = Default::default();
        self.leaps = Default::default();
        self.said_removed = Default::default();
        self.said_lost = Default::default();
    }
}

/// Whether an entry contains `InitCluster`. An entry that cannot be decoded counts as containing
/// it.
fn is_init(entry: &eraftpb::Entry) -> bool {
    let command = Command::decode(&entry.data[..]);
    command.map_or(true, |command| matches!(command.op, Some(Op::InitCluster(_))))
}
