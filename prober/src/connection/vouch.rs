//! Tells coordinators that are cut off from their leader that it works, so that they do not page.

use std::time::Duration;

use probity_proto::v1::AskToVouch;
use probity_rpc::client::channel;
use probity_rpc::tls::TlsFiles;
use probity_rpc::tunnel::to_member;
use probity_rpc::v1::LeaderSignRequest;
use probity_rpc::v1::peer_client::PeerClient;

const CALL_TIMEOUT: Duration = Duration::from_secs(5);
/// More than the minority of any cluster.
const ADDRESSES_MAX: usize = 8;

/// Starts the calls. Most of them fail, because a silent member is usually down.
pub(crate) fn call(asked: &AskToVouch, way_in: &str, tls: Option<&TlsFiles>) {
    for address in asked.addresses.iter().take(ADDRESSES_MAX) {
        let Ok(channel) = channel(&to_member(way_in, address), tls) else { continue };
        let request = LeaderSignRequest { cluster_id: asked.cluster_id.clone() };
        tokio::spawn(async move {
            let _ =
                tokio::time::timeout(CALL_TIMEOUT, PeerClient::new(channel).vouch(request)).await;
        });
    }
}
