//! Asks the leader to correct the messages that this member may have sent too late. The core's
//! `late_sends` decides which of them need that.
//!
//! Without a quorum this waits for one. A restart forgets the messages.

use std::time::Duration;

use probity_coordinator_node::{Live, Node};
use probity_core::alerting::outbox::late_sends;
use probity_core::{State, number_key};
use probity_proto::v1::SentLate;
use probity_proto::v1::command::Op;
use probity_rpc::client::channel;
use probity_rpc::tls::TlsFiles;
use probity_rpc::v1::peer_client::PeerClient;
use tonic::Status;

const RETRY_AFTER: Duration = Duration::from_secs(1);
/// Longer than a proposal can take.
const CALL_TIMEOUT: Duration = Duration::from_secs(10);

/// Never returns.
pub(crate) async fn run(node: Node, tls: Option<TlsFiles>) {
    loop {
        let sent = node.shared.late_sends.take().await;
        while report(&node, &sent, tls.as_ref()).await.is_none() {
            tokio::time::sleep(RETRY_AFTER).await;
        }
    }
}

/// Returns `None` if it has to be repeated.
async fn report(node: &Node, sent: &SentLate, tls: Option<&TlsFiles>) -> Option<()> {
    node.read_index().await.ok()?;
    let own = sent.clone();
    let look = move |state: &State, live: &Live<'_>| {
        let leader = state.members.get(&number_key(live.status.leader?))?.clone();
        let leads = leader.id == live.status.identity.id;
        Some((late_sends::needs_correction(state, &own), leader, leads))
    };
    let (needs_correction, leader, leads) = node.query(look).await.ok()??;
    if !needs_correction {
        return Some(());
    }
    if leads {
        return commit(node, sent.clone()).await.ok();
    }
    let open = node.shared.peer_connections.get(leader.id);
    let mut client = PeerClient::new(open.or_else(|| channel(&leader.address, tls).ok())?);
    let call = client.report_late_send(sent.clone());
    tokio::time::timeout(CALL_TIMEOUT, call).await.ok()?.ok().map(drop)
}

/// Commits a report on the leader.
pub(crate) async fn commit(node: &Node, sent: SentLate) -> Result<(), Status> {
    let (receiver, alerts) = (sent.receiver.clone(), sent.episodes.len());
    node.propose(Node::command(Op::SentLate(sent))).await?;
    tracing::info!(receiver, alerts, "repeating resolves, because a message may have come late");
    Ok(())
}
