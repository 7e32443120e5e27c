//! Waits for the probers of `up` to start.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use probity_api::Status;

use crate::Fail;
use crate::api::Api;

/// How long `up` waits for the probers to join.
const PROBERS_TIMEOUT: Duration = Duration::from_secs(15);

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
