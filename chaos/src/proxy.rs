//! The fault proxy: a proxy in user space, for TCP or UDP. By default it forwards all traffic
//! unchanged. Each toxic disturbs one direction, for example by delaying or discarding data.
//!
//! - `proxy/tcp.rs` serves all TCP clients.
//! - `proxy/connection.rs` handles one connection.
//! - `proxy/direction.rs` handles one direction of a connection.
//! - `proxy/relay.rs` forwards data when there are no toxics.
//! - `proxy/chain.rs` decides when to forward data when there are toxics.
//! - `proxy/udp.rs` serves all UDP clients.

mod address;
mod buffer;
mod chain;
mod connection;
mod datagrams;
mod dice;
mod direction;
mod endpoint;
mod link;
mod pipe;
mod relay;
mod sockets;
mod tcp;
#[cfg(test)]
mod tests;
mod toxic;
mod udp;

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use tokio::net::UdpSocket;
use tokio::sync::watch;
use tokio_util::task::TaskTracker;

pub use address::{Protocol, ProxyAddress};
pub use link::Traffic;
use link::{Link, Toxics};
use sockets::Listener;
pub(crate) use toxic::ALL_PPM;
pub use toxic::{Effect, Stream, Toxic};

/// Configuration of one fault proxy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProxyConfig {
    /// Faults refer to the proxy by this name.
    pub name: String,
    /// The address to listen on.
    pub listen: ProxyAddress,
    /// The address that the traffic is forwarded to, as host:port.
    pub upstream: String,
}

/// A running proxy.
#[derive(Debug)]
pub struct Proxy {
    config: ProxyConfig,
    local: ProxyAddress,
    toxics: watch::Sender<Toxics>,
    link: Arc<Link>,
    tasks: TaskTracker,
}

impl Proxy {
    /// Starts to listen and to forward traffic. The proxy repeats its random decisions if it gets
    /// the same seed, toxics and connections again.
    pub async fn start(config: ProxyConfig, seed: u64) -> io::Result<Proxy> {
        Proxy::listen(config, seed)
    }

    /// Implements `start`. It is not async, so the proxy's tasks are compiled once, in this crate,
    /// and not again in each crate that awaits `start`.
    fn listen(config: ProxyConfig, seed: u64) -> io::Result<Proxy> {
        let (toxics, receiver) = watch::channel(Some(Arc::default()));
        let link = Arc::new(Link::new(config.upstream.clone(), seed, receiver));
        let tasks = TaskTracker::new();
        let ProxyAddress { protocol, socket } = config.listen;
        let socket = match protocol {
            Protocol::Tcp => {
                let listener = Listener::bind(socket)?;
                let local = listener.local_addr()?;
                tasks.spawn(tcp::Server::new(listener, link.clone())?.serve());
                local
            }
            Protocol::Udp => {
                let socket = std::net::UdpSocket::bind(socket)?;
                socket.set_nonblocking(true)?;
                let socket = UdpSocket::from_std(socket)?;
                let local = socket.local_addr()?;
                tasks.spawn(udp::serve(socket, link.clone(), tasks.clone()));
                local
            }
        };
        let local = ProxyAddress { protocol, socket };
        Ok(Proxy { config, local, toxics, link, tasks })
    }

    /// The configuration that the proxy was started with.
    pub fn config(&self) -> &ProxyConfig {
        &self.config
    }

    /// The address that the proxy listens on, with the real port.
    pub fn local_addr(&self) -> ProxyAddress {
        self.local
    }

    /// Replaces the toxics, also for open connections.
    pub fn set_toxics(&self, toxics: Vec<Toxic>) {
        self.link.disturbed.store(0, Ordering::Release);
        self.toxics.send_replace(Some(toxics.into()));
    }

    /// Whether the proxy has any toxics.
    pub fn has_toxics(&self) -> bool {
        self.toxics.borrow().as_ref().is_some_and(|toxics| !toxics.is_empty())
    }

    /// The number of connections or datagrams that the current toxics were applied to.
    pub fn disturbed(&self) -> u64 {
        self.link.disturbed.load(Ordering::Acquire)
    }

    /// The bytes that the proxy has moved in a direction.
    pub fn traffic(&self, stream: Stream) -> Traffic {
        self.link.traffic(stream)
    }

    /// Stops the proxy and closes all its connections.
    pub async fn shutdown(&self) {
        self.toxics.send_replace(None);
        self.tasks.close();
        self.tasks.wait().await;
    }
}
