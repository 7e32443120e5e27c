//! Remembers the addresses of coordinators for the time in which DNS fails.
//!
//! A follower must then still forward a halt, and a prober must find a new leader. The certificate
//! is checked against the name, so an outdated address only fails.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt};
use tokio::net::TcpStream;

/// Leaves half of a connection's time limit for TCP and TLS.
const PATIENCE: Duration = Duration::from_secs(1);
/// How long an address is tried before the next one is tried too (RFC 8305, section 5).
const HEAD_START: Duration = Duration::from_millis(250);
/// More than the members of any cluster.
const NAMES_MAX: usize = 64;

fn known() -> MutexGuard<'static, BTreeMap<String, Vec<SocketAddr>>> {
    static KNOWN: Mutex<BTreeMap<String, Vec<SocketAddr>>> = Mutex::new(BTreeMap::new());
    KNOWN.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Opens a TCP connection to `host:port`, at its last known address if DNS fails.
pub async fn connect(address: &str) -> io::Result<TcpStream> {
    connect_to_any(resolve(address).await?).await
}

pub(crate) async fn connect_to(address: SocketAddr) -> io::Result<TcpStream> {
    let stream = TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    Ok(stream)
}

async fn connect_to_any(addresses: Vec<SocketAddr>) -> io::Result<TcpStream> {
    let first = race(addresses, HEAD_START, connect_to).await;
    first.map_err(|mut errors| errors.pop().unwrap_or_else(no_address))
}

pub(crate) fn no_address() -> io::Error {
    io::Error::other("the name has no address")
}

/// Returns the first success, or all errors. One name can lead to all members, so a dead host must
/// not use up the time of the others: the next attempt begins after a failure or `head_start`.
pub(crate) async fn race<A, T, E, F: Future<Output = Result<T, E>>>(
    addresses: Vec<A>,
    head_start: Duration,
    mut attempt: impl FnMut(A) -> F,
) -> Result<T, Vec<E>> {
    let mut waiting = addresses.into_iter();
    let mut attempts = FuturesUnordered::new();
    let mut errors = Vec::new();
    loop {
        attempts.extend(waiting.next().map(&mut attempt));
        match tokio::time::timeout(head_start, attempts.next()).await {
            Ok(Some(Ok(first))) => return Ok(first),
            Ok(Some(Err(error))) => errors.push(error),
            Ok(None) => return Err(errors),
            Err(_) => {}
        }
    }
}

/// Looks up `host:port`. If that fails or is slow, returns its last result.
pub(crate) async fn resolve(address: &str) -> io::Result<Vec<SocketAddr>> {
    let last = known().get(address).cloned();
    let Some(last) = last else { return look_up(address.to_owned()).await };
    // A slow lookup goes on, so that the next connection has its result.
    match tokio::time::timeout(PATIENCE, tokio::spawn(look_up(address.to_owned()))).await {
        Ok(Ok(Ok(found))) => Ok(found),
        _ => Ok(last),
    }
}

async fn look_up(address: String) -> io::Result<Vec<SocketAddr>> {
    let found: Vec<SocketAddr> = tokio::net::lookup_host(&address).await?.collect();
    if address.parse::<SocketAddr>().is_err() {
        let mut known = known();
        known.insert(address, found.clone());
        if known.len() > NAMES_MAX {
            known.pop_first();
        }
    }
    Ok(found)
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use tokio::net::{TcpListener, TcpSocket};

    use super::*;

    #[tokio::test]
    async fn silent_address_does_not_hide_the_next() -> io::Result<()> {
        // Linux does not answer while the queue of a listener is full.
        let silent = TcpSocket::new_v4()?;
        silent.bind(([127, 0, 0, 1], 0).into())?;
        let silent = silent.listen(0)?;
        let _queued = TcpStream::connect(silent.local_addr()?).await?;
        let working = TcpListener::bind("127.0.0.1:0").await?;

        let attempt = connect_to_any(vec![silent.local_addr()?, working.local_addr()?]);
        let stream = tokio::time::timeout(Duration::from_secs(60), attempt).await??;

        assert_eq!(stream.peer_addr()?, working.local_addr()?);
        Ok(())
    }
}
