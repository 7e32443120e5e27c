//! Tests whether a name server or another host answers. Both forms of the self-check use this.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use tokio::net::UdpSocket;

/// How many attempts must fail before a self-check fails. One lost packet must not be enough.
pub(super) const ATTEMPTS_MAX: u32 = 3;
/// Minimum time between two self-checks, however many bad runs request one.
pub(super) const CHECK_GAP: Duration = Duration::from_millis(200);

/// Polls all futures concurrently, and returns as soon as one of them yields `Some`. Returns `None`
/// if they all yield `None`.
pub(super) async fn first_success<T>(
    checks: impl Iterator<Item = impl Future<Output = Option<T>>>,
) -> Option<T> {
    use futures_util::StreamExt;
    let mut checks: futures_util::stream::FuturesUnordered<_> = checks.collect();
    while let Some(one) = checks.next().await {
        if one.is_some() {
            return one;
        }
    }
    None
}

/// Whether a name server answers a query for the root's NS records (RFC 1035, section 4.1).
/// SERVFAIL does not count as an answer.
pub(super) async fn server_answers(server: SocketAddr, timeout: Duration) -> bool {
    let id: [u8; 2] = rand::random::<u16>().to_be_bytes();
    let question = [id[0], id[1], 1, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0, 2, 0, 1];
    let query = async {
        let local = SocketAddr::new(
            if server.is_ipv4() { IpAddr::from([0; 4]) } else { IpAddr::from([0; 16]) },
            0,
        );
        let socket = UdpSocket::bind(local).await.ok()?;
        probity_os::own_traffic::tag(&socket);
        socket.connect(server).await.ok()?;
        socket.send(&question).await.ok()?;
        let mut answer = [0; 512];
        loop {
            let length = socket.recv(&mut answer).await.ok()?;
            // The answer must have the query's id and the response flag. Code 2 is SERVFAIL.
            if length >= 12 && answer[..2] == id && answer[2] & 0x80 != 0 {
                return Some(answer[3] & 0x0f != 2);
            }
        }
    };
    tokio::time::timeout(timeout, query).await.ok().flatten().unwrap_or(false)
}

/// Whether a host answers at this address. A refused connection is an answer too.
pub(super) async fn is_reachable(address: &str, timeout: Duration) -> bool {
    let any_answers = async {
        for address in tokio::net::lookup_host(address).await.into_iter().flatten() {
            let error = probity_os::own_traffic::connect(address).await.err();
            if error.is_none_or(|error| error.kind() == std::io::ErrorKind::ConnectionRefused) {
                return true;
            }
        }
        false
    };
    tokio::time::timeout(timeout, any_answers).await.unwrap_or(false)
}
