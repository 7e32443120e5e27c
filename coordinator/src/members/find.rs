//! Finds the other members of a new or restarted cluster by their configured addresses.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use probity_coordinator_node::{Node, Peers};
use probity_error::Error;
use probity_proto::v1::MemberRecord;
use probity_rpc::client::channel;
use probity_rpc::tls::TlsFiles;
use probity_rpc::v1::peer_client::PeerClient;
use probity_rpc::v1::*;
use tokio_util::sync::CancellationToken;

use super::records;

/// Asks the configured members for their ids, and records the address for each id. A coordinator
/// needs these addresses to answer messages. Just after a restart, its state may not contain them
/// yet.
///
/// Also reports an error if a cluster already lists this coordinator's name under a different id.
/// This happens when a coordinator loses its data directory, and so gets a new id. An operator must
/// then run `cluster replace`.
///
/// The error can also go away by itself, for example when an old cluster is shut down. So the
/// function keeps asking until this coordinator belongs to a cluster.
pub(crate) async fn find_members(
    addresses: BTreeSet<String>,
    tls: Option<TlsFiles>,
    node: Node,
    peers: Peers,
    own: MemberRecord,
    stop: CancellationToken,
) {
    let mut found = BTreeSet::new();
    let mut taken: BTreeMap<&String, String> = BTreeMap::new();
    loop {
        let unformed =
            node.query(|_, live| live.status.identity.cluster_id.is_empty()).await.unwrap_or(false);
        if !unformed && found.len() == addresses.len() {
            return;
        }
        for address in &addresses {
            if !unformed && found.contains(address) {
                continue;
            }
            // If a member does not answer, its previous answer still counts.
            let Ok(reply) = identify(address, tls.as_ref(), Some(&own)).await else { continue };
            peers.set_address(reply.id, address);
            found.insert(address);
            match reply.holder_of_name {
                Some(holder) => drop(
                    taken.insert(address, records::name_is_taken(&own, &reply.cluster_id, &holder)),
                ),
                None => drop(taken.remove(address)),
            }
        }
        let problem = taken.values().next().filter(|_| unformed).cloned();
        if let Some(text) =
            problem.as_ref().filter(|text| node.membership_error().as_ref() != Some(text))
        {
            tracing::error!(problem = %text, "this coordinator is not a member of its cluster");
        }
        node.set_membership_error(problem);
        tokio::select! {
            () = stop.cancelled() => return,
            () = tokio::time::sleep(Duration::from_secs(1)) => {}
        }
    }
}

/// Asks the coordinator at an address for its identity.
pub(crate) async fn identify(
    address: &str,
    tls: Option<&TlsFiles>,
    asker: Option<&MemberRecord>,
) -> Result<IdentifyReply, Error> {
    let channel = channel(address, tls).map_err(Error::from_source)?;
    let mut client = PeerClient::new(channel);
    let call = client.identify(
        asker.map(|m| IdentifyRequest { id: m.id, name: m.name.clone() }).unwrap_or_default(),
    );
    match tokio::time::timeout(Duration::from_secs(3), call).await {
        Ok(Ok(reply)) => Ok(reply.into_inner()),
        Ok(Err(status)) => Err(format!("{address}: {}", status.message()).into()),
        Err(_) => Err(format!("{address}: no response within 3 s").into()),
    }
}
