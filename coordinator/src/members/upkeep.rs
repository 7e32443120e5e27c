//! The leader's periodic work on the cluster: it invites new members to join, finds out why a
//! member is inactive, and raises the command version.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use probity_coordinator_node::{Live, Node, ProposeError};
use probity_core::State;
use probity_proto::v1::command::Op;
use probity_proto::v1::*;
use probity_rpc::client::channel;
use probity_rpc::tls::TlsFiles;
use probity_rpc::v1::peer_client::PeerClient;
use probity_rpc::v1::*;
use tokio_util::sync::CancellationToken;

use super::CALL_TIMEOUT;
use super::find::identify;
use crate::member_group::Group;

/// How often the leader checks its members.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Does four jobs periodically while this member is the leader:
///
/// - Invites each learner (a new member that does not vote yet) to join the cluster, until it
///   answers.
/// - Commits which members do not answer.
/// - Calls each member that ignores Raft messages, and asks for the reason, such as a full disk.
/// - Raises the cluster's command version when every member supports a newer one.
pub(crate) async fn look_after(node: Node, tls: Option<TlsFiles>, stop: CancellationToken) {
    let mut unheard = BTreeSet::new();
    loop {
        tokio::select! {
            () = stop.cancelled() => return,
            () = probity_server::beat::wait(CHECK_INTERVAL) => {}
        }
        if !node.leadership.borrow().leading {
            unheard.clear();
            continue;
        }
        let group = match Group::of(&node).await {
            Ok(group) => group,
            Err(ProposeError::Stopping) => return,
            Err(_) => continue,
        };
        unheard = commit_silent_members(&node, &group, &unheard).await;
        query_silent_members(&node, &group, tls.as_ref()).await;
        let understood = group.members.iter().map(|m| m.max_command_version).min().unwrap_or(0);
        if understood > group.version && group.version != 0 {
            tracing::info!(
                from = group.version,
                to = understood,
                "raising the cluster's command version"
            );
            let _ = node
                .propose(Node::command(Op::SetClusterVersion(SetClusterVersion {
                    version: understood,
                })))
                .await;
        }
        let silent = group
            .learners
            .iter()
            .filter(|id| group.progress.get(id).is_none_or(|p| p.matched == 0));
        for member in silent.filter_map(|id| group.members.iter().find(|m| m.id == *id)) {
            let request = JoinRequest {
                cluster_id: group.cluster_id.clone(),
                id: member.id,
                version: group.version,
                members: group.members.clone(),
            };
            let Ok(channel) = channel(&member.address, tls.as_ref()) else { continue };
            match tokio::time::timeout(
                node.stretched(CALL_TIMEOUT),
                PeerClient::new(channel).join(request),
            )
            .await
            {
                Ok(Ok(_)) => {}
                Ok(Err(e)) => tracing::warn!(
                    member = member.name,
                    address = member.address,
                    error = e.message(),
                    "a learner rejected the join request"
                ),
                Err(_) => tracing::warn!(
                    member = member.name,
                    address = member.address,
                    "a learner did not respond in time"
                ),
            }
        }
    }
}

/// Waits until a cluster of one has raised its command version to that of this build. Until then,
/// it would refuse game days and new fields with "finish the upgrade first".
pub(crate) async fn wait_for_own_upgrade(node: &Node, version: u32) {
    let is_behind = move |state: &State, _: &Live<'_>| {
        state.members.len() == 1 && state.meta().version < version
    };
    let raised = async {
        while node.query(is_behind).await.unwrap_or(false) {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    // The cluster works at the old version too, so the start goes on without the new one.
    let _ = tokio::time::timeout(10 * CHECK_INTERVAL, raised).await;
}

/// Commits the list of silent members if it has changed. Returns those that do not answer now.
///
/// A new leader has not heard from everybody yet. So a member enters the list only if it did not
/// answer at the previous look either: `unheard_before` is the result of that look.
async fn commit_silent_members(
    node: &Node,
    group: &Group,
    unheard_before: &BTreeSet<u64>,
) -> BTreeSet<u64> {
    let ids = group.members.iter().map(|m| m.id);
    let unheard: BTreeSet<u64> = ids.filter(|id| !group.answers(*id)).collect();
    let silent = &unheard & &(unheard_before | &group.silent);
    if silent != group.silent && group.version != 0 {
        let op = Op::MembersSilent(MembersSilent { members: silent.into_iter().collect() });
        // The next look finds a change that was not committed.
        let _ = node.propose(Node::command(op)).await;
    }
    unheard
}

async fn query_silent_members(node: &Node, group: &Group, tls: Option<&TlsFiles>) {
    let mut found = BTreeMap::new();
    for member in group.members.iter().filter(|m| m.id != group.own && !group.answers(m.id)) {
        match identify(&member.address, tls, None).await {
            Ok(reply) if reply.id == member.id && !reply.condition.is_empty() => {
                drop(found.insert(member.id, reply.condition))
            }
            _ => {}
        }
    }
    if let Ok(mut conditions) = node.shared.conditions.lock() {
        *conditions = found;
    }
}
