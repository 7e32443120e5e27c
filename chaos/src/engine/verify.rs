//! Verifies that a fault has ended: a new connection through the proxy must behave like a direct
//! one.

use std::time::Duration;

use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;

use crate::proxy::{Protocol, Proxy, ProxyAddress};

/// Time-out for the connection attempts that verify an undo.
const VERIFY_TIMEOUT: Duration = Duration::from_millis(500);

/// What happens to a new connection on which the client sends nothing.
#[derive(Debug, PartialEq, Eq)]
enum ConnectionState {
    /// The connection stays open, or the server sends data first.
    Open,
    /// The server closes or resets the connection.
    Closed,
    /// The connection attempt fails or times out.
    Unreachable,
}

async fn observe(address: &str) -> ConnectionState {
    let Ok(Ok(mut stream)) =
        tokio::time::timeout(VERIFY_TIMEOUT, TcpStream::connect(address)).await
    else {
        return ConnectionState::Unreachable;
    };
    let mut byte = [0u8; 1];
    match tokio::time::timeout(Duration::from_millis(50), stream.read(&mut byte)).await {
        Err(_) | Ok(Ok(1..)) => ConnectionState::Open,
        Ok(_) => ConnectionState::Closed,
    }
}

/// Verifies that the proxy no longer injects a fault. For TCP, opens one connection through the
/// proxy and one directly to the upstream, and compares whether they stay open. Both `Ok` and `Err`
/// describe the finding in words.
pub(super) async fn verify(proxy: &Proxy) -> Result<String, String> {
    if proxy.has_toxics() {
        return Err("the proxy still injects a fault".to_owned());
    }
    let ProxyAddress { protocol, socket } = proxy.local_addr();
    if protocol == Protocol::Udp {
        return Ok("the proxy forwards all datagrams".to_owned());
    }
    let through = socket.to_string();
    let (direct, through) = tokio::join!(observe(&proxy.config().upstream), observe(&through));
    match (direct, through) {
        (ConnectionState::Open, ConnectionState::Open) => {
            Ok("a fresh connection passes".to_owned())
        }
        (ConnectionState::Closed, ConnectionState::Closed) => {
            Ok("the proxy passes traffic; the upstream itself closes new connections".to_owned())
        }
        (ConnectionState::Unreachable, ConnectionState::Closed) => {
            Ok("the proxy passes traffic; the upstream itself accepts no connections".to_owned())
        }
        (direct, through) => Err(format!(
            "a direct connection is {direct:?}, but one through the proxy is {through:?}"
        )),
    }
}
