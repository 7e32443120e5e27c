//! Gives hickory's client sockets that are tagged as a prober's own, and starts its tasks.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::BoxFuture;
use hickory_resolver::net::runtime::iocompat::AsyncIoTokioAsStd;
use hickory_resolver::net::runtime::{RuntimeProvider, Spawn, TokioHandle, TokioTime};
use probity_os::own_traffic;
use probity_server::panics;
use tokio::net::{TcpStream, UdpSocket};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Clone, Default)]
pub(crate) struct TaggedSockets(TokioHandle);

impl Spawn for TaggedSockets {
    /// Each task serves one connection, so a panic fails only the queries of that connection.
    fn spawn_bg(&mut self, future: impl Future<Output = ()> + Send + 'static) {
        self.0.spawn_bg(async { panics::contain("name server", future).await.unwrap_or(()) });
    }
}

impl RuntimeProvider for TaggedSockets {
    type Handle = Self;
    type Timer = TokioTime;
    type Udp = UdpSocket;
    type Tcp = AsyncIoTokioAsStd<TcpStream>;

    fn create_handle(&self) -> Self {
        self.clone()
    }

    /// No server of a probe is configured with a local address.
    fn connect_tcp(
        &self,
        server: SocketAddr,
        _local: Option<SocketAddr>,
        timeout: Option<Duration>,
    ) -> BoxFuture<'static, io::Result<Self::Tcp>> {
        let timeout = timeout.unwrap_or(CONNECT_TIMEOUT);
        Box::pin(async move {
            let stream = tokio::time::timeout(timeout, own_traffic::connect(server)).await??;
            Ok(AsyncIoTokioAsStd(stream))
        })
    }

    /// The kernel picks the random port. Outside its range, an answer would look like a request.
    fn bind_udp(
        &self,
        local: SocketAddr,
        _server: SocketAddr,
    ) -> BoxFuture<'static, io::Result<UdpSocket>> {
        Box::pin(async move { UdpSocket::bind((local.ip(), 0)).await.inspect(own_traffic::tag) })
    }
}
