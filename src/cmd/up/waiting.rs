//! Waits for the coordinator and the probers of `up` to start.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use probity_api::Status;
use probity_coordinator::Node;

use crate::Fail;
use crate::client::api::Api;

/// How long `up` waits for the probers to join.
const PROBERS_TIMEOUT: Duration = Duration::from_secs(15);

/// Waits until the coordinator belongs to a cluster. There is no time limit: a member that has lost
/// its data must keep running until a person has typed `cluster replace`.
pub(super) async fn wait_for_cluster(node: &Node) {
    while node.query(|state, _| state.meta().cluster_id.is_empty()).await.unwrap_or(false) {
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

/// Waits until all probers have joined. Stops waiting after a time limit.
pub(super) async fn wait_for_probers(api: &mut Api, count: usize) {
    let deadline = Instant::now() + PROBERS_TIMEOUT;
    while Instant::now() < deadline {
        if let Ok(status) = api.get::<Status>("/api/v1/status").await
            && status.probers.alive >= count as u64
        {
            return;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Waits until `address` accepts connections. Stops waiting after a time limit.
pub(super) async fn wait_for_port(address: SocketAddr) -> Result<(), Fail> {
    let deadline = Instant::now() + PROBERS_TIMEOUT;
    while Instant::now() < deadline && tokio::net::TcpStream::connect(address).await.is_err() {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    Ok(())
}
