//! The members' records in the state: name, addresses and version. Each member keeps its own record
//! up to date.

use std::time::Duration;

use probity_coordinator_node::{Node, ProposeError};
use probity_core::{State, number_key};
use probity_proto::v1::command::Op;
use probity_proto::v1::*;
use probity_rpc::client::channel;
use probity_rpc::tls::TlsFiles;
use probity_rpc::v1::AnnounceRequest;
use probity_rpc::v1::peer_client::PeerClient;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::CALL_TIMEOUT;
use crate::auth::issuer;
use crate::notify::endpoints::Endpoints;
use crate::notify::reachability::Unreachable;

/// How often a member compares its record in the state with its own settings.
const RECORD_CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// Returns the error message for a coordinator that has lost its data directory. The coordinator
/// now has a new id, but the cluster still lists its name under the old id. The coordinator must
/// not rejoin as the old member.
pub(crate) fn name_is_taken(own: &MemberRecord, cluster_id: &str, holder: &MemberRecord) -> String {
    format!(
        "in cluster {cluster_id} the name {:?} belongs to member {:x}, but this data directory \
         belongs to {:x}: a member whose data is lost does not rejoin automatically (`probity \
         cluster replace {} {}` replaces the old member with this one, as does a leader with \
         autoMembers)",
        own.name, holder.id, own.id, own.name, own.address
    )
}

/// Stores the record of a member if it has changed.
pub(crate) async fn put_record(node: &Node, member: MemberRecord) -> Result<(), ProposeError> {
    let wanted = member.clone();
    let differs = node
        .query(move |state, _| {
            state
                .members
                .get(&number_key(wanted.id))
                .is_some_and(|m| MemberRecord { replaces: m.replaces, ..wanted } != *m)
        })
        .await?;
    if differs {
        node.propose(Node::command(Op::PutMember(PutMember { member: Some(member) }))).await?;
    }
    Ok(())
}

/// Notes in the leader's record that it can notify a receiver, without waiting for its next round.
pub(crate) async fn mark_usable(
    node: &Node,
    namespace: &str,
    receiver: &str,
) -> Result<(), ProposeError> {
    let leader = node.leadership().borrow().leader;
    let stored = node.query(move |state, _| state.members.get(&number_key(leader?)).cloned());
    let Some(mut record) = stored.await? else { return Ok(()) };
    record.unusable_receivers.retain(|u| u.namespace != namespace || u.receiver != receiver);
    put_record(node, record).await
}

/// Keeps this member's record in the state up to date: its addresses, its version, and the
/// receivers that it cannot notify. Sends the record to the leader whenever the stored one differs,
/// and in each round while the export of spans has something to report.
pub(crate) async fn keep_own_record(
    node: Node,
    own: MemberRecord,
    tls: Option<TlsFiles>,
    endpoints: Endpoints,
    unreachable: watch::Receiver<Unreachable>,
    stop: CancellationToken,
) {
    let mut leadership = node.leadership();
    let mut unusable_receivers = Vec::new();
    node.warnings().keep_until_set(WarningKind::CredentialExpires);
    loop {
        let leader = leadership.borrow_and_update().clone();
        let failed = unreachable.borrow().clone();
        if let Ok(found) = endpoints.unusable(&node, &failed).await {
            unusable_receivers = found;
        }
        issuer::warn_of_ends(tls.as_ref(), node.warnings());
        let Ok(own) = with_warnings(&node, own.clone()).await else { return };
        // Read the files each time, so that a newly signed issuer.crt needs no restart.
        let own = MemberRecord {
            cannot_issue: issuer::cannot_issue(tls.as_ref(), &own.name),
            unusable_receivers: unusable_receivers.clone(),
            ..own
        };
        let up_to_date = if leader.leading {
            put_record(&node, own).await.is_ok()
        } else {
            match leader.leader {
                Some(id) if id != own.id => announce(&node, &own, id, tls.as_ref()).await,
                _ => true,
            }
        };
        let pause = if up_to_date { RECORD_CHECK_INTERVAL } else { Duration::from_secs(1) };
        tokio::select! {
            () = stop.cancelled() => return,
            end = leadership.changed() => if end.is_err() { return },
            () = probity_server::beat::wait(pause) => {}
        }
    }
}

/// Adds the warnings to a record, once the cluster is initialised.
async fn with_warnings(node: &Node, mut own: MemberRecord) -> Result<MemberRecord, ProposeError> {
    let warnings = node.warnings().clone();
    node.query(move |state, _| {
        if let Some(stored) = state.members.get(&number_key(own.id)) {
            warnings.inherit(&stored.warnings);
        }
        if state.has_version() {
            own.backup_error = warnings.detail(WarningKind::BackupFails).unwrap_or_default();
            own.warnings = warnings.all();
        } else {
            own.settings.clear();
        }
        own
    })
    .await
}

async fn announce(node: &Node, own: &MemberRecord, leader: u64, tls: Option<&TlsFiles>) -> bool {
    let mine = own.clone();
    let look = move |state: &State, _: &probity_coordinator_node::Live<'_>| {
        let known = state
            .members
            .get(&number_key(mine.id))
            .is_some_and(|m| MemberRecord { replaces: m.replaces, ..mine } == *m);
        (known, state.members.get(&number_key(leader)).map(|m| m.address.clone()))
    };
    let span_export = node.shared.span_exports.own();
    match node.query(look).await {
        Ok((true, _)) if span_export.is_none() => true,
        Ok((is_known, Some(address))) => {
            let Ok(channel) = channel(&address, tls) else { return false };
            let mut client = PeerClient::new(channel);
            // The report counts as delivered only when the state contains it.
            let _ = tokio::time::timeout(
                node.stretched(CALL_TIMEOUT),
                client.announce(AnnounceRequest { member: Some(own.clone()), span_export }),
            )
            .await;
            is_known
        }
        _ => false,
    }
}
