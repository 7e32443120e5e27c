//! Forms a Raft group from its first members. An operator can repeat `cluster init` until it
//! succeeds.
//!
//! A [`Formation`] describes one attempt to form the group: a cluster id, the first members and an
//! attempt number. `cluster init` stores the formation on all first members, and then commits the
//! `InitCluster` command. The group accepts no data before this command.
//!
//! If `cluster init` is interrupted, the next call continues the same attempt. But a member that
//! has lost its data comes back with a new id, so the old group may lack a quorum. In that case
//! [`next_attempt`] starts a new attempt, and the members leave the old group.
//!
//! Two rules ensure that a new attempt never creates a second cluster beside one with data:
//!
//! - A member never leaves its group once `InitCluster` is in its log, because the command may be
//!   committed. A new attempt then cannot finish, because it needs every first member to join.
//! - A member leaves its group only for an attempt with a higher number. So the member never
//!   returns to a group that it has left, and can safely forget how it voted there.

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

/// One of the first members of a new cluster. The fields hold what this member has reported about
/// itself.
#[derive(Debug, Clone, PartialEq)]
pub struct Founder {
    /// The member's id, name and addresses. A member that lost its data has a new id.
    pub record: MemberRecord,
    /// The id of the member's cluster. Empty if the member does not belong to a cluster.
    pub cluster_id: String,
    /// The member's current attempt to form a cluster. `None` if the member takes part in no
    /// attempt. Also `None` once its log contains `InitCluster`, which makes the attempt final. See
    /// [`Replica::formation`].
    pub formation: Option<Formation>,
}

/// Chooses the attempt number for forming a cluster from `founders`. The first attempt has number
/// 1.
///
/// If earlier attempts were interrupted, the newest one continues, provided that it lists exactly
/// the ids that the founders have now. Otherwise a new attempt starts, with the next number. For
/// example, a founder that lost its data has a new id, and so forces a new attempt.
///
/// An error lists every reason why the founders cannot form a cluster.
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
    /// Returns this member's unfinished attempt to form a cluster, if it has one. A newer attempt
    /// may still replace it. Once the member's log contains `InitCluster`, the attempt is final,
    /// and this method returns `None`.
    pub fn formation(&self) -> Option<&Formation> {
        if !self.state.meta().cluster_id.is_empty() {
            return None;
        }
        let store = self.raft.as_ref()?.store();
        let unapplied = store.log.range(self.applied + 1, store.log.last().0 + 1)?;
        store.formation.as_ref().filter(|_| !unapplied.iter().any(is_init))
    }

    /// Makes this member a voter in the new Raft group that `formation` describes. Does nothing if
    /// the member is already in that group.
    ///
    /// Forming a cluster can take several numbered attempts. The member leaves an unfinished
    /// attempt (see [`Replica::formation`]) to join an attempt with a higher number. The call fails
    /// if the member belongs to any other group.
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
