//! Remembers the addresses of coordinators for the time in which DNS fails.
//!
//! A follower must then still forward a halt, and a prober must find a new leader. The certificate
//! is checked against the name, so an outdated address only fails.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::net::TcpStream;

/// Leaves half of a connection's time limit for TCP and TLS.
const PATIENCE: Duration = Duration::from_secs(1);
/// More than the members of any cluster.
const NAMES_MAX: usize = 64;

fn known() -> MutexGuard<'static, BTreeMap<String, Vec<SocketAddr>>> {
    static KNOWN: Mutex<BTreeMap<String, Vec<SocketAddr>>> = Mutex::new(BTreeMap::new());
    KNOWN.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Opens a TCP connection to `host:port`, at its last known address if DNS fails.
pub async fn connect(address: &str) -> io::Result<TcpStream> {
    let stream = TcpStream::connect(&*resolve(address).await?).await?;
    stream.set_nodelay(true)?;
    Ok(stream)
}

/// Looks up `host:port`. If that fails or is slow, returns its last result.
async fn resolve(address: &str) -> io::Result<Vec<SocketAddr>> {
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
