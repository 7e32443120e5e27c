//! Accepts connections for a server, within limits. The TLS files are reloaded when they change.
//! Each connection has a cancellation token that closes it.
//!
//! Clients without a certificate can connect, because access is checked for each request.
//! [`crate::connections`] decides how many connections there can be, and which are closed to make
//! room. This module closes clients that stall: in the handshake, or because they do not read the
//! response.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll};
use std::time::{Duration, SystemTime};

use probity_rpc::access::Role;
use probity_rpc::tls::Certified;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::time::{Instant, Sleep};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use tokio_util::sync::{CancellationToken, WaitForCancellationFutureOwned};

use crate::coalescing_stream::CoalescingStream;
use crate::connections::{Connections, Owner, Place, Usage};
use crate::local_user::LocalUser;
pub use crate::server_tls::{ServerTls, TlsSource};
use crate::{handshakes, tunnel_preface};

/// How long a client can take to send its first byte. In a TLS handshake, the client speaks first.
const FIRST_BYTE_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a handshake can take.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a write can stay blocked because the client does not read. A write only blocks when the
/// buffers of the client and of the kernel are full.
const WRITE_TIMEOUT: Duration = Duration::from_secs(30);
/// Limit for the queue of accepted connections that the server has not begun to serve.
const READY_MAX: usize = 64;
/// How often the server looks for connections that have been idle for too long, and closes them.
const CLOSE_IDLE_INTERVAL: Duration = Duration::from_secs(1);
/// The pause after a failure to accept a connection. The usual cause is that no file descriptors
/// are left.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

/// Identifies the client of a connection. A copy is attached to each request on the connection.
#[derive(Debug, Clone)]
pub struct Link {
    /// The address of the client.
    pub address: SocketAddr,
    /// For a tunnel, whose `address` is a member's: the address that the client is said to have.
    /// It is not proved, so it may only be shown.
    pub tunnelled_from: Option<IpAddr>,
    /// The identity in the client's certificate.
    pub certified: Option<Arc<Certified>>,
    /// The user behind a connection in plain text. Only [`incoming_with_users`] looks it up.
    pub local_user: LocalUser,
    /// When the client connected, and showed its certificate.
    pub opened_at: SystemTime,
    /// Reports the connection's activity to the server, which closes idle connections. `None` if
    /// the client is not connected to this server, because another coordinator forwarded its
    /// request.
    usage: Option<Usage>,
}

impl Link {
    /// Creates a `Link` for a client whose request was forwarded by another coordinator. The
    /// arguments describe the original client, not the forwarding coordinator.
    pub fn forwarded(address: SocketAddr, certified: Option<Arc<Certified>>) -> Link {
        Link {
            address,
            tunnelled_from: None,
            certified,
            local_user: LocalUser::Other,
            opened_at: SystemTime::now(),
            usage: None,
        }
    }

    /// The client's address for the audit log. A tunnel adds the address that it was opened from.
    pub fn origin(&self) -> String {
        match self.tunnelled_from {
            Some(client) => format!("{} (tunnel from {})", self.address, client.to_canonical()),
            None => self.address.to_string(),
        }
    }

    /// Returns a token that closes the client's connection when cancelled. Returns `None` if the
    /// client is not connected to this server, because another coordinator forwarded its request.
    pub fn close_token(&self) -> Option<CancellationToken> {
        self.usage.as_ref().map(|usage| usage.close.clone())
    }

    /// Tells the server that a request has arrived on this connection. The server uses this to
    /// decide which connections are idle.
    pub fn on_request(&self) {
        if let Some(usage) = &self.usage {
            usage.on_request();
        }
    }

    /// Records a request that was refused because it had no valid credential.
    pub fn on_refused(&self) {
        if let Some(usage) = &self.usage {
            usage.on_refused();
        }
    }

    /// Records a request with a valid credential. `owner` returns the client that sent it.
    ///
    /// The server limits the number of authenticated connections. If there is room for this client,
    /// its connection counts as authenticated from now on.
    pub fn on_admitted(&self, owner: impl FnOnce() -> Owner) {
        if let Some(usage) = &self.usage {
            usage.on_admitted(owner);
        }
    }
}

#[derive(Debug)]
enum Stream {
    Plain(TcpStream),
    Tls(Box<TlsStream<TcpStream>>),
}

/// A stream whose writes fail if the client stops reading for too long.
#[derive(Debug)]
struct Socket {
    stream: Stream,
    /// A timer that runs while no data can be written. The stream fails when the timer expires.
    stalled: Option<Pin<Box<Sleep>>>,
}

impl Socket {
    /// Returns the result of a write, or an error if the client has not read for too long.
    fn written<T>(
        &mut self,
        cx: &mut Context<'_>,
        done: Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        if done.is_ready() {
            self.stalled = None;
            return done;
        }
        let stalled =
            self.stalled.get_or_insert_with(|| Box::pin(tokio::time::sleep(WRITE_TIMEOUT)));
        stalled.as_mut().poll(cx).map(|()| {
            Err(io::Error::new(io::ErrorKind::TimedOut, "the client does not read the response"))
        })
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match &mut self.stream {
            Stream::Plain(stream) => Pin::new(stream).poll_read(cx, buf),
            Stream::Tls(stream) => Pin::new(stream).poll_read(cx, buf),
        }
    }
}

impl AsyncWrite for Socket {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        let done = match &mut self.stream {
            Stream::Plain(stream) => Pin::new(stream).poll_write(cx, buf),
            Stream::Tls(stream) => Pin::new(stream).poll_write(cx, buf),
        };
        self.written(cx, done)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let done = match &mut self.stream {
            Stream::Plain(stream) => Pin::new(stream).poll_flush(cx),
            Stream::Tls(stream) => Pin::new(stream).poll_flush(cx),
        };
        self.written(cx, done)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let done = match &mut self.stream {
            Stream::Plain(stream) => Pin::new(stream).poll_shutdown(cx),
            Stream::Tls(stream) => Pin::new(stream).poll_shutdown(cx),
        };
        self.written(cx, done)
    }
}

/// An accepted connection: a stream of bytes that can be closed.
#[derive(Debug)]
pub struct Conn {
    stream: CoalescingStream<Socket>,
    /// The address and identity of the client.
    pub link: Link,
    closed: Pin<Box<WaitForCancellationFutureOwned>>,
    place: Place,
}

impl Conn {
    /// A token that closes the connection when cancelled.
    pub fn close_token(&self) -> CancellationToken {
        self.place.0.close.clone()
    }

    fn check_open(&mut self, cx: &mut Context<'_>) -> io::Result<()> {
        match self.closed.as_mut().poll(cx) {
            Poll::Ready(()) => Err(io::Error::new(
                io::ErrorKind::ConnectionAborted,
                "the server has closed the connection: it was idle, or its certificate \
                 is no longer accepted",
            )),
            Poll::Pending => Ok(()),
        }
    }
}

impl AsyncRead for Conn {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.check_open(cx)?;
        Pin::new(&mut self.stream).poll_read(cx, buf)
    }
}

impl AsyncWrite for Conn {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.check_open(cx)?;
        Pin::new(&mut self.stream).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

impl tonic::transport::server::Connected for Conn {
    type ConnectInfo = Link;

    fn connect_info(&self) -> Link {
        self.link.clone()
    }
}

/// Accepts connections until `stop`. The returned channel yields each connection when it is ready
/// to be served, after its TLS handshake if there is one.
pub fn incoming(
    listener: TcpListener,
    tls: Option<ServerTls>,
    connections: Arc<Connections>,
    stop: CancellationToken,
) -> mpsc::Receiver<Conn> {
    start(listener, tls.map_or(Identity::Anonymous, Identity::Tls), connections, stop)
}

/// Like [`incoming`]. Without `tls`, it also finds the [`LocalUser`] of each connection.
pub fn incoming_with_users(
    listener: TcpListener,
    tls: Option<ServerTls>,
    connections: Arc<Connections>,
    stop: CancellationToken,
) -> mpsc::Receiver<Conn> {
    start(listener, tls.map_or(Identity::SocketOwner, Identity::Tls), connections, stop)
}

fn start(
    listener: TcpListener,
    identity: Identity,
    connections: Arc<Connections>,
    stop: CancellationToken,
) -> mpsc::Receiver<Conn> {
    let (ready, conns) = mpsc::channel(READY_MAX);
    let acceptor = Arc::new(Acceptor { identity, connections, ready });
    tokio::spawn(async move {
        tokio::select! {
            () = stop.cancelled() => {}
            () = accept(listener, &acceptor) => {}
            () = close_idle(&acceptor.connections) => {}
        }
    });
    conns
}

async fn accept(listener: TcpListener, acceptor: &Arc<Acceptor>) {
    let mut failing = false;
    loop {
        acceptor.connections.wait_for_room().await;
        let (stream, address) = match listener.accept().await {
            Ok(accepted) => accepted,
            Err(error) => {
                // Logged only when the failures begin, because there can be ten in a second.
                if !std::mem::replace(&mut failing, true) {
                    tracing::warn!(%error, "cannot accept connections");
                }
                tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
                continue;
            }
        };
        failing = false;
        if let Some(place) = acceptor.connections.add(address.ip()) {
            let admitting = acceptor.clone().admit(stream, address, place);
            match acceptor.identity {
                Identity::Tls(_) => handshakes::spawn(admitting),
                Identity::Anonymous | Identity::SocketOwner => drop(tokio::spawn(admitting)),
            }
        }
    }
}

async fn close_idle(connections: &Connections) {
    loop {
        crate::beat::wait(CLOSE_IDLE_INTERVAL).await;
        connections.close_idle();
    }
}

/// How a server identifies the client of a connection.
#[derive(Debug)]
enum Identity {
    Anonymous,
    SocketOwner,
    Tls(ServerTls),
}

#[derive(Debug)]
struct Acceptor {
    identity: Identity,
    connections: Arc<Connections>,
    ready: mpsc::Sender<Conn>,
}

impl Acceptor {
    async fn admit(self: Arc<Self>, stream: TcpStream, address: SocketAddr, place: Place) {
        let _ = stream.set_nodelay(true);
        let close = place.0.close.clone();
        let mut link = Link {
            address,
            tunnelled_from: None,
            certified: None,
            local_user: LocalUser::Other,
            opened_at: SystemTime::now(),
            usage: Some(place.0.clone()),
        };
        if matches!(self.identity, Identity::SocketOwner) {
            link.local_user = LocalUser::of(&stream).await;
        }
        let Identity::Tls(tls) = &self.identity else {
            return self.enter(Stream::Plain(stream), link, place).await;
        };
        let done = tokio::select! {
            () = close.cancelled() => return,
            done = handshake(tls, stream, &mut link) => done,
        };
        let stream = match done {
            Ok(stream) => stream,
            Err(error) => {
                self.connections.failed.fetch_add(1, Ordering::Relaxed);
                tracing::debug!(%address, %error, "TLS handshake failed");
                return;
            }
        };
        // A certificate of our authority that cannot be parsed counts as no certificate.
        let certified = stream
            .get_ref()
            .1
            .peer_certificates()
            .and_then(|chain| Certified::of_chain(chain).ok())
            .map(Arc::new);
        let mut grants = certified.iter().flat_map(|certified| &certified.grants);
        if link.tunnelled_from.is_some() && grants.any(|grant| grant.role == Role::Coordinator) {
            tracing::warn!(%address, "rejected a coordinator in a tunnel: Raft needs gRPC's port");
            return;
        }
        if let Some(certified) = &certified
            && !place.0.make_known(Owner::Certified(certified.clone()))
        {
            return;
        }
        link.certified = certified;
        self.enter(Stream::Tls(Box::new(stream)), link, place).await;
    }

    async fn enter(&self, stream: Stream, link: Link, place: Place) {
        let conn = Conn {
            stream: CoalescingStream::new(Socket { stream, stalled: None }),
            link,
            closed: Box::pin(place.0.close.clone().cancelled_owned()),
            place,
        };
        // An error means that the server is stopping.
        let _ = self.ready.send(conn).await;
    }
}

/// Performs a handshake. There is a time limit for the first byte, and one for the whole handshake.
async fn handshake(
    tls: &ServerTls,
    mut stream: TcpStream,
    link: &mut Link,
) -> io::Result<TlsStream<TcpStream>> {
    let deadline = Instant::now() + HANDSHAKE_TIMEOUT;
    tokio::time::timeout(FIRST_BYTE_TIMEOUT, handshakes::wait_for_hello(&mut stream)).await??;
    link.tunnelled_from =
        tokio::time::timeout_at(deadline, tunnel_preface::read(&mut stream)).await??;
    if link.tunnelled_from.is_some() {
        link.usage.iter().for_each(Usage::on_tunnelled);
    }
    tokio::time::timeout_at(deadline, TlsAcceptor::from(tls.0.current()).accept(stream)).await?
}

#[cfg(test)]
mod tests;
