//! Connects to a target over QUIC (RFC 9000), using the quinn crate. Each connection gets a new
//! socket. This module times the handshake, and limits how much of the target's data the prober
//! holds in memory.
//!
//! The phase `connect` ends with the first datagram from the target. The phase `tls` ends when the
//! handshake is complete. curl measures `time_connect` and `time_appconnect` at the same points.
//! The target's addresses are tried as with TCP (RFC 8305), and the first address that answers is
//! used.
//!
//! This module replaces quinn's UDP socket with a custom socket, for three reasons:
//!
//! - The custom socket is connected to the target, so the kernel reports a closed port.
//! - The custom socket counts the received bytes.
//! - The custom socket needs buffers for only one datagram. The buffers of quinn's socket take
//!   megabytes per connection.

use std::io::{self, IoSliceMut};
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};

use probity_proto::v1::{NetOptions, Reason, TlsOptions};
use quinn::crypto::rustls::QuicClientConfig;
use quinn::udp::{RecvMeta, Transmit};
use quinn::{
    AsyncTimer, AsyncUdpSocket, Connecting, ConnectionError, Endpoint, EndpointConfig,
    TokioRuntime, TransportConfig, UdpPoller, VarInt,
};
use tokio::io::ReadBuf;
use tokio::net::UdpSocket;
use tokio::sync::Notify;

use crate::net::tls::quic::{QuicTls, ServerIdentity};
use crate::net::{io_reason, udp_socket};
use crate::run::work::WorkClock;
use crate::run::{Attempt, Failure};

/// The receive window: how many unread bytes a connection, and therefore a run, may hold.
const WINDOW_BYTES: u32 = 1 << 20;
/// How many bytes a target may send without making progress. Progress means completing the response
/// headers or a chunk of the body. Without this limit, one endless frame could fill the prober's
/// memory.
///
/// A well-behaved target may fill one receive window, and may have to resend that data. So the
/// limit is two windows.
const IDLE_BYTES_MAX: u64 = 2 * WINDOW_BYTES as u64;
/// How many bytes of protocol overhead a target may send with each body chunk and each block of
/// headers. This covers the frame header and part of a datagram header.
///
/// On top of this fixed amount, the prober allows an eighth of the data's size. For example, a
/// chunk of 800 bytes may take 800 + 100 + 16 bytes on the network.
const FRAME_BYTES: u64 = 16;
/// How many streams a server may open. It needs one control stream and two for QPACK, and may open
/// reserved streams, which are ignored (RFC 9114, section 6.2).
const SERVER_STREAMS_MAX: u32 = 16;
/// The TLS alert `no_application_protocol` (RFC 7301) as a QUIC error code (RFC 9001, section 4.8).
const NO_ALPN: u64 = 0x100 + 120;

static TRANSPORT: LazyLock<Arc<TransportConfig>> = LazyLock::new(|| {
    let mut transport = TransportConfig::default();
    transport
        .max_concurrent_bidi_streams(0u32.into())
        .max_concurrent_uni_streams(SERVER_STREAMS_MAX.into())
        .receive_window(WINDOW_BYTES.into())
        .stream_receive_window(WINDOW_BYTES.into())
        .datagram_receive_buffer_size(None)
        // A run is too short to benefit from larger datagrams.
        .mtu_discovery_config(None)
        // The run's deadline ends idle connections.
        .max_idle_timeout(None);
    Arc::new(transport)
});

impl quinn::Runtime for WorkClock {
    fn new_timer(&self, at: std::time::Instant) -> Pin<Box<dyn AsyncTimer>> {
        TokioRuntime.new_timer(at)
    }

    fn spawn(&self, future: Pin<Box<dyn Future<Output = ()> + Send>>) {
        WorkClock::spawn(self, future);
    }

    fn wrap_udp_socket(&self, socket: std::net::UdpSocket) -> io::Result<Arc<dyn AsyncUdpSocket>> {
        TokioRuntime.wrap_udp_socket(socket)
    }
}

/// A connection with a completed handshake.
pub(super) struct QuicConnection {
    pub(super) connection: quinn::Connection,
    pub(super) line: Arc<ProbeSocket>,
}

struct Handshake {
    connecting: Connecting,
    line: Arc<ProbeSocket>,
    shown: ServerIdentity,
}

/// The UDP socket of one connection.
#[derive(Debug)]
pub(super) struct ProbeSocket {
    socket: UdpSocket,
    peer: SocketAddr,
    state: Mutex<State>,
    heard: Notify,
    failed: Notify,
}

#[derive(Debug, Default)]
struct State {
    received_bytes: u64,
    allowed_bytes: u64,
    /// Whether `received_bytes` has ever exceeded `allowed_bytes`. From then on the connection is
    /// unusable, and the socket passes no more data to quinn. The flag is never cleared.
    too_much: bool,
    error: Option<io::Error>,
}

/// Why a connection cannot be used any more.
pub(super) enum LineFailure {
    Socket(io::Error),
    /// The target sent too many bytes without completing a response head or a body chunk.
    NoProgress,
}

impl ProbeSocket {
    fn new(socket: UdpSocket, peer: SocketAddr) -> ProbeSocket {
        let state = Mutex::new(State { allowed_bytes: IDLE_BYTES_MAX, ..State::default() });
        ProbeSocket { socket, peer, state, heard: Notify::new(), failed: Notify::new() }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Lets the target send more data, because the response headers or a body chunk have arrived.
    /// `bytes` is their size. The connection's limit on received bytes rises by this size, plus a
    /// margin for QUIC overhead.
    ///
    /// The limit starts at [`IDLE_BYTES_MAX`], and only this method raises it. So a target cannot
    /// fill the prober's memory with data that never completes, such as endless headers.
    pub(super) fn on_useful_bytes(&self, bytes: usize) {
        let bytes = bytes as u64;
        self.state().allowed_bytes += bytes + bytes / 8 + FRAME_BYTES;
    }

    /// Whether the connection is known to be unusable.
    pub(super) fn is_useless(&self) -> bool {
        let state = self.state();
        state.error.is_some() || state.too_much
    }

    /// Waits until the connection becomes unusable.
    pub(super) async fn wait_for_failure(&self) -> LineFailure {
        loop {
            {
                let mut state = self.state();
                if let Some(e) = state.error.take() {
                    return LineFailure::Socket(e);
                }
                if state.too_much {
                    return LineFailure::NoProgress;
                }
            }
            self.failed.notified().await;
        }
    }

    fn set_error(&self, error: io::Error) {
        self.state().error.get_or_insert(error);
        self.failed.notify_one();
    }

    /// Counts received bytes. Returns false if the target has sent more bytes in total than it is
    /// allowed to.
    fn count_received(&self, bytes: usize) -> bool {
        let mut state = self.state();
        state.received_bytes += bytes as u64;
        state.too_much |= state.received_bytes > state.allowed_bytes;
        if state.too_much {
            self.failed.notify_one();
        }
        !state.too_much
    }
}

impl AsyncUdpSocket for ProbeSocket {
    fn create_io_poller(self: Arc<Self>) -> Pin<Box<dyn UdpPoller>> {
        Box::pin(Writable(self))
    }

    fn try_send(&self, transmit: &Transmit<'_>) -> io::Result<()> {
        match self.socket.try_send(transmit.contents) {
            Err(e) if e.kind() == io::ErrorKind::WouldBlock => Err(e),
            Err(e) => {
                self.set_error(e);
                Ok(())
            }
            Ok(_) => Ok(()),
        }
    }

    fn poll_recv(
        &self,
        cx: &mut Context<'_>,
        buffers: &mut [IoSliceMut<'_>],
        meta: &mut [RecvMeta],
    ) -> Poll<io::Result<usize>> {
        let mut count = 0;
        for (buffer, meta) in buffers.iter_mut().zip(meta) {
            let mut buffer = ReadBuf::new(buffer);
            match self.socket.poll_recv(cx, &mut buffer) {
                Poll::Ready(Ok(())) => {
                    let len = buffer.filled().len();
                    *meta = RecvMeta { addr: self.peer, len, stride: len, ecn: None, dst_ip: None };
                    if !self.count_received(len) {
                        // No more data is passed on, because the connection will not be read any
                        // more.
                        return Poll::Pending;
                    }
                    count += 1;
                }
                // The kernel reports an error only once, so it is kept, and ends the connection.
                Poll::Ready(Err(e)) => {
                    self.set_error(e);
                    cx.waker().wake_by_ref();
                    break;
                }
                Poll::Pending => break,
            }
        }
        if count == 0 {
            return Poll::Pending;
        }
        self.heard.notify_one();
        Poll::Ready(Ok(count))
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.socket.local_addr()
    }
}

#[derive(Debug)]
struct Writable(Arc<ProbeSocket>);

impl UdpPoller for Writable {
    fn poll_writable(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.0.socket.poll_send_ready(cx)
    }
}

impl Attempt<'_> {
    /// Opens a QUIC connection to the first address that answers, completes the handshake, and
    /// checks the server's certificate.
    pub(super) async fn quic(
        &mut self,
        addresses: &[SocketAddr],
        port: u16,
        host: &str,
        options: &TlsOptions,
        alpn: &[&[u8]],
    ) -> Result<QuicConnection, Failure> {
        let tls = self.quic_tls(host, options, alpn).await?;
        self.fact("network.transport", "quic");
        let (net, work) = (self.net, self.own_work.clock.clone());
        let handshake = self
            .race(addresses, port, |address| start_handshake(net, address, &tls, &work))
            .await?;
        self.phases.begin("tls");
        let done = tokio::select! {
            biased;
            done = handshake.connecting => done.map_err(|e| failure(&e)),
            line_failure = handshake.line.wait_for_failure() => {
                Err(line_failure.failure(Reason::TlsHandshake, "the handshake does not end"))
            }
        };
        let done = done.map(|connection| QuicConnection { connection, line: handshake.line });
        self.check_quic_handshake(&handshake.shown, host, options, done)
    }
}

/// Starts a handshake with an address, and waits for the first answer.
async fn start_handshake(
    net: &NetOptions,
    peer: SocketAddr,
    tls: &QuicTls,
    work: &WorkClock,
) -> io::Result<Handshake> {
    let line = Arc::new(ProbeSocket::new(udp_socket(net, peer).await?, peer));
    let endpoint = Endpoint::new_with_abstract_socket(
        EndpointConfig::default(),
        None,
        line.clone(),
        Arc::new(work.clone()),
    )?;
    let (config, shown) = tls.connection_config();
    let mut config = quinn::ClientConfig::new(Arc::new(
        QuicClientConfig::try_from(config).map_err(io::Error::other)?,
    ));
    config.transport_config(TRANSPORT.clone());
    let connecting =
        endpoint.connect_with(config, peer, &tls.server_name).map_err(io::Error::other)?;
    tokio::select! {
        biased;
        () = line.heard.notified() => Ok(Handshake { connecting, line, shown }),
        line_failure = line.wait_for_failure() => Err(match line_failure {
            LineFailure::Socket(e) => e,
            // Cannot happen before the first answer.
            LineFailure::NoProgress => io::Error::other("too many bytes"),
        }),
    }
}

impl LineFailure {
    /// Converts this error into a run's failure. For `NoProgress`, the failure gets the reason
    /// `too_much`, and its message starts with `what`.
    pub(super) fn failure(self, too_much: Reason, what: &str) -> Failure {
        match self {
            LineFailure::Socket(e) => {
                Failure::new(io_reason(&e, Reason::ConnectError), e.to_string())
            }
            LineFailure::NoProgress => Failure::new(
                too_much,
                format!(
                    "{what}: the server sent more than {IDLE_BYTES_MAX} bytes without progress"
                ),
            ),
        }
    }
}

/// Converts the error that ended a connection into a failure.
pub(super) fn failure(error: &ConnectionError) -> Failure {
    let transport_failure = |code: u64, otherwise: Reason| match code {
        NO_ALPN => Failure::new(Reason::VersionMismatch, "the server does not offer HTTP/3 (ALPN)"),
        0x100..=0x1ff => Failure::new(Reason::TlsHandshake, error.to_string()),
        // CONNECTION_REFUSED
        0x02 => Failure::new(Reason::ConnectRefused, error.to_string()),
        _ => Failure::new(otherwise, error.to_string()),
    };
    match error {
        ConnectionError::VersionMismatch => Failure::new(
            Reason::VersionMismatch,
            "the server supports no QUIC version that this prober supports",
        ),
        ConnectionError::TransportError(e) => {
            transport_failure(e.code.into(), Reason::ProtocolError)
        }
        ConnectionError::ConnectionClosed(close) => {
            transport_failure(close.error_code.into(), Reason::ConnectionClosed)
        }
        ConnectionError::Reset => Failure::new(
            Reason::ConnectionReset,
            "the server no longer recognizes the connection (stateless reset)",
        ),
        ConnectionError::CidsExhausted => Failure::new(Reason::ProberError, error.to_string()),
        _ => Failure::new(Reason::ConnectionClosed, error.to_string()),
    }
}

/// `H3_NO_ERROR` (RFC 9114, section 8.1).
pub(super) const NO_ERROR: VarInt = VarInt::from_u32(0x100);
