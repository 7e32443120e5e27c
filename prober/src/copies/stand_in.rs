//! The sockets of a stand-in. The attempt of the copy drives them, so they close when it ends.
//! `answers` has what the stand-in says.

use std::convert::Infallible;
use std::io;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use probity_proto::v1::DrillMode;
use probity_proto::v1::check_kind::Kind;
use tokio::net::{TcpListener, TcpSocket, TcpStream, UdpSocket};
use tokio_rustls::TlsAcceptor;

use super::answers::{self, Wire};
use super::authority::{Authority, Certificate};
use super::scene::Scene;
use crate::kinds::Protocol;
use crate::run::detour::{Detour, LOOPBACK};

/// A copy has one connection at a time. The limit bounds what other local programs can open.
const CONNECTIONS_MAX: usize = 8;
/// Enough for a DNS query. The content of other datagrams does not matter.
const DATAGRAM_BYTES_MAX: usize = 1_024;
const OTHER_SITE: &str = "another-site.invalid";

/// A server that plays one scene.
pub(super) struct StandIn {
    pub(super) scene: Scene,
    tls: Option<TlsAcceptor>,
}

/// The socket of one attempt.
pub(super) enum Socket {
    Tcp(TcpListener),
    Udp(UdpSocket),
    /// Holds a port without listening, so that the kernel refuses connections.
    Closed {
        _port: TcpSocket,
    },
    /// The kernel answers pings.
    None,
}

impl StandIn {
    pub(super) fn new(scene: Scene, authority: &Authority) -> io::Result<StandIn> {
        let certificate = scene.tls_name.clone().map(|name| match (scene.mode, &scene.kind) {
            (DrillMode::CertificateExpired, _) => Certificate::Expired(name),
            (DrillMode::CertificateUntrusted, _) => Certificate::SelfSigned(name),
            (DrillMode::CertificateWrongName, _) | (DrillMode::WrongAddress, Kind::Http(_)) => {
                Certificate::Valid(OTHER_SITE.to_owned())
            }
            _ => Certificate::Valid(name),
        });
        let server = certificate.map(|certificate| authority.server(&certificate)).transpose()?;
        Ok(StandIn { scene, tls: server.map(TlsAcceptor::from) })
    }

    /// Whether the stand-in plays the resolver, and not the target.
    fn is_resolver(&self) -> bool {
        self.scene.mode == DrillMode::DnsFailure && !matches!(self.scene.kind, Kind::Dns(_))
    }

    /// Opens the socket, and returns the way to it.
    pub(super) async fn open(&self) -> io::Result<(Detour, Socket)> {
        let mode = self.scene.mode;
        let protocol = self.scene.protocol();
        if self.is_resolver() {
            let socket = UdpSocket::bind(LOOPBACK).await?;
            return Ok((Detour::Resolver(socket.local_addr()?.port()), Socket::Udp(socket)));
        }
        if protocol == Protocol::Ping {
            let detour = if mode == DrillMode::Hangs { Detour::Lost } else { Detour::Server(0) };
            return Ok((detour, Socket::None));
        }
        if matches!(protocol, Protocol::Datagram | Protocol::DnsOverUdp) {
            let socket = UdpSocket::bind(LOOPBACK).await?;
            let address = socket.local_addr()?;
            if mode == DrillMode::Refused {
                // The kernel now tells every other sender that the port is closed.
                socket.connect(address).await?;
            }
            return Ok((Detour::Server(address.port()), Socket::Udp(socket)));
        }
        let socket = TcpSocket::new_v4()?;
        socket.bind(LOOPBACK)?;
        let detour = Detour::Server(socket.local_addr()?.port());
        if mode == DrillMode::Refused {
            return Ok((detour, Socket::Closed { _port: socket }));
        }
        Ok((detour, Socket::Tcp(socket.listen(CONNECTIONS_MAX as u32)?)))
    }

    /// Serves until the caller drops the future, or the socket fails.
    pub(super) async fn serve(&self, socket: &Socket) -> io::Result<Infallible> {
        match socket {
            // As with a stopped process, the kernel still accepts connections and data.
            _ if self.scene.mode == DrillMode::Hangs => std::future::pending().await,
            Socket::Closed { .. } | Socket::None => std::future::pending().await,
            Socket::Tcp(listener) => self.serve_connections(listener).await,
            Socket::Udp(socket) => self.serve_datagrams(socket).await,
        }
    }

    async fn serve_datagrams(&self, socket: &UdpSocket) -> io::Result<Infallible> {
        let mode = self.scene.mode;
        let mut buffer = vec![0; DATAGRAM_BYTES_MAX];
        loop {
            let (length, peer) = socket.recv_from(&mut buffer).await?;
            answers::delay(mode).await;
            if self.is_resolver() || matches!(self.scene.kind, Kind::Dns(_)) {
                socket.send_to(&answers::dns(mode, &buffer[..length])?, peer).await?;
            } else {
                socket.send_to(answers::line(mode).as_bytes(), peer).await?;
            }
        }
    }

    async fn serve_connections(&self, listener: &TcpListener) -> io::Result<Infallible> {
        let mut connections = FuturesUnordered::new();
        loop {
            tokio::select! {
                accepted = listener.accept(), if connections.len() < CONNECTIONS_MAX => {
                    connections.push(self.serve_connection(accepted?.0));
                }
                // A probe that rejects a certificate or a status hangs up, so errors are normal.
                Some(_) = connections.next() => {}
            }
        }
    }

    async fn serve_connection(&self, stream: TcpStream) -> io::Result<()> {
        let mode = self.scene.mode;
        let protocol = self.scene.protocol();
        stream.set_nodelay(true)?;
        // A reset leaves no socket in TIME_WAIT, which would keep a port from real runs.
        socket2::SockRef::from(&stream).set_linger(Some(std::time::Duration::ZERO))?;
        let mut is_http2 = matches!(protocol, Protocol::Grpc | Protocol::Http2);
        let mut wire: Box<dyn Wire> = match &self.tls {
            None => Box::new(stream),
            Some(acceptor) => {
                if self.scene.ends_with_handshake() {
                    answers::delay(mode).await;
                }
                let stream = acceptor.accept(stream).await?;
                is_http2 = stream.get_ref().1.alpn_protocol() == Some(b"h2");
                Box::new(stream)
            }
        };
        answers::converse(&mut *wire, protocol, mode, is_http2).await?;
        // The reset must not overtake the answer, so the probe closes first.
        tokio::io::copy(&mut wire, &mut tokio::io::sink()).await.map(drop)
    }
}
