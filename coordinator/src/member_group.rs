//! The group of members as its leader sees it.

use std::collections::{BTreeMap, BTreeSet};

use probity_coordinator_node::{Live, Node, ProposeError};
use probity_core::State;
use probity_proto::v1::MemberRecord;
use probity_replica::{Progress, Role};
use probity_rpc::refusal::Refusal;
use tonic::Status;

/// The group as its leader sees it.
pub(crate) struct Group {
    pub(crate) own: u64,
    pub(crate) cluster_id: String,
    pub(crate) cluster_name: String,
    pub(crate) version: u32,
    pub(crate) voters: Vec<u64>,
    pub(crate) learners: Vec<u64>,
    pub(crate) progress: BTreeMap<u64, Progress>,
    /// The voter that would become leader in a handover. `None` if no voter can take over at once.
    pub(crate) successor: Option<u64>,
    pub(crate) members: Vec<MemberRecord>,
    /// The members that the replicated state lists as silent.
    pub(crate) silent: BTreeSet<u64>,
}

impl Group {
    /// Reads the group from this member. Fails unless this member leads, because only the leader
    /// knows which members answer.
    pub(crate) async fn of(node: &Node) -> Result<Group, ProposeError> {
        let look = |state: &State, live: &Live<'_>| Group {
            own: live.status.identity.id,
            cluster_id: live.status.identity.cluster_id.clone(),
            cluster_name: state.meta().cluster_name.clone(),
            version: state.meta().version,
            voters: live.status.voters.clone(),
            learners: live.status.learners.clone(),
            progress: live.status.progress.clone(),
            successor: live.status.successor,
            members: state.members.iter().cloned().collect(),
            silent: state.meta().silent_members.iter().map(|silent| silent.member).collect(),
        };
        let group = node
            .query(move |state, live| (live.status.role == Role::Leader).then(|| look(state, live)))
            .await?;
        group.ok_or(ProposeError::Refusal(Refusal::NotLeader(None)))
    }

    /// Finds a member by its name or its hexadecimal id.
    pub(crate) fn find(&self, wanted: &str) -> Result<&MemberRecord, Status> {
        let id = u64::from_str_radix(wanted, 16).ok();
        self.members
            .iter()
            .find(|m| m.name == wanted)
            .or_else(|| self.members.iter().find(|m| Some(m.id) == id))
            .ok_or_else(|| {
                let names: Vec<&str> = self.members.iter().map(|m| m.name.as_str()).collect();
                Status::not_found(format!(
                    "no member {wanted:?} (the members are {})",
                    names.join(", ")
                ))
            })
    }

    pub(crate) fn answers(&self, id: u64) -> bool {
        self.progress.get(&id).is_some_and(|p| p.recent)
    }
}
