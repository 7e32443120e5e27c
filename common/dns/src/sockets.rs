//! Gives hickory's client sockets that are tagged as a prober's own.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::BoxFuture;
use hickory_resolver::net::runtime::iocompat::AsyncIoTokioAsStd;
use hickory_resolver::net::runtime::{RuntimeProvider, TokioHandle, TokioTime};
use probity_os::own_traffic;
use tokio::net::{TcpStream, UdpSocket};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Clone, Default)]
pub(crate) struct TaggedSockets(TokioHandle);

impl RuntimeProvider for TaggedSockets {
    type Handle = TokioHandle;
    type Timer = TokioTime;
    type Udp = UdpSocket;
    type Tcp = AsyncIoTokioAsStd<TcpStream>;

    fn create_handle(&self) -> TokioHandle {
        self.0.clone()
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
