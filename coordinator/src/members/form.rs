//! Forms the group of a new cluster from its initial members.

use std::time::{Duration, Instant};

use data_encoding::HEXLOWER;
use probity_coordinator_node::{Node, ProposeError};
use probity_proto::v1::*;
use probity_rpc::client::channel;
use probity_rpc::refusal::Refusal;
use probity_rpc::tls::TlsFiles;
use probity_rpc::v1::FormRequest;
use probity_rpc::v1::peer_client::PeerClient;
use tonic::Status;

/// Builds the `Formation` that describes a new cluster with these members. The cluster's id depends
/// only on the attempt number and on the members' random ids. So if two operators run
/// `cluster init` at the same time, both form the same cluster.
pub(crate) fn formation_of(attempt: u32, members: Vec<MemberRecord>) -> Formation {
    let mut numbers: Vec<u64> = members.iter().map(|m| m.id).collect();
    numbers.sort_unstable();
    numbers.push(attempt.into());
    let bytes: Vec<u8> = numbers.into_iter().flat_map(u64::to_be_bytes).collect();
    let digest = ring::digest::digest(&ring::digest::SHA256, &bytes);
    let cluster_id = HEXLOWER.encode(&digest.as_ref()[..8]);
    Formation { cluster_id, attempt, members }
}

/// Forms a new cluster. `formation` contains the cluster's id and its initial members. The other
/// members get `formation` first. Then this member stores it too, and starts an election.
pub(crate) async fn form_group(
    node: &Node,
    tls: Option<&TlsFiles>,
    own: &MemberRecord,
    formation: &Formation,
) -> Result<(), Status> {
    for member in formation.members.iter().filter(|m| m.id != own.id) {
        let channel = channel(&member.address, tls)
            .map_err(|e| Status::failed_precondition(e.to_string()))?;
        let request = FormRequest { formation: Some(formation.clone()) };
        PeerClient::new(channel).form(request).await.map_err(|s| {
            Status::failed_precondition(format!("{}: {}", member.name, s.message()))
        })?;
    }
    node.form(formation.clone())
        .await
        .map_err(Status::from)?
        .map_err(|e| Status::failed_precondition(e.to_string()))?;
    node.campaign().await;
    Ok(())
}

/// Proposes a command, and retries for up to 10 s while the first leader is elected.
pub(crate) async fn propose_patiently(
    node: &Node,
    command: Command,
) -> Result<Applied, ProposeError> {
    let deadline = Instant::now() + Duration::from_secs(10);
    loop {
        match node.propose(command.clone()).await {
            Err(ProposeError::Refusal(Refusal::NotLeader(None) | Refusal::NoQuorum))
                if Instant::now() < deadline =>
            {
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
            other => return other,
        }
    }
}
