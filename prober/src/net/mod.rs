//! Resolves and connects to targets. Addresses are checked against the policy after resolution.
//! Connections use Happy Eyeballs (RFC 8305) and the source address or interface of the probe.

pub(crate) mod grpc_codes;
pub(crate) mod proxy;
pub(crate) mod receive_queue;
mod segment;
pub(crate) mod tls;

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use probity_dns::{Family, Host};
use probity_proto::v1::{AddressFamily, NetOptions, Reason};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpSocket, TcpStream, UdpSocket};

pub(crate) use crate::failure::{error_with_causes, io_reason};
use crate::run::detour::{Detour, LOOPBACK};
use crate::run::needs::Need;
use crate::run::{Attempt, Failure, ProbeContext};
use crate::tls::TlsStream;

/// How long an address is tried before the next one is tried in parallel (RFC 8305, section 5).
const ATTEMPT_DELAY: Duration = Duration::from_millis(250);

/// Splits `host:port`. An IPv6 address must be in brackets.
pub(crate) fn host_port(address: &str) -> Result<(&str, u16), Failure> {
    address
        .rsplit_once(':')
        .and_then(|(host, port)| Some((host, port.parse().ok()?)))
        .filter(|(host, _)| !host.is_empty())
        .ok_or_else(|| {
            Failure::new(
                Reason::ConnectError,
                format!("invalid address {address:?} (want host:port)"),
            )
        })
}

/// Changes the port of an address, and keeps its zone.
pub(crate) fn with_port(mut address: SocketAddr, port: u16) -> SocketAddr {
    address.set_port(port);
    address
}

/// Writes an address without its port, but with its zone: `10.0.0.1` or `fe80::5%2`.
pub(crate) fn host_text(address: SocketAddr) -> String {
    match address {
        SocketAddr::V6(v6) if v6.scope_id() != 0 => format!("{}%{}", v6.ip(), v6.scope_id()),
        SocketAddr::V4(_) | SocketAddr::V6(_) => address.ip().to_string(),
    }
}

/// Reads a host that is an address, such as the result of [`host_text`].
pub(crate) fn host_address(text: &str) -> Option<SocketAddr> {
    match Host::parse(text) {
        Host::Address(ip, zone) => probity_dns::socket_address(ip, zone).ok(),
        Host::Name(_) => None,
    }
}

impl Attempt<'_> {
    /// Resolves a host. Returns the addresses that the policy allows, in the order in which to try
    /// them. Their port is 0. They are socket addresses, because an IPv6 address can have a zone.
    pub(crate) async fn resolve(&mut self, host: &str) -> Result<Vec<SocketAddr>, Failure> {
        self.phases.begin("resolve");
        if let Some(detour) = self.detour {
            return Box::pin(self.resolve_for_copy(host, detour)).await;
        }
        host.clone_into(&mut self.trail.host);
        self.resolver_allowed()?;
        let source: Option<IpAddr> = self.net.source_address.parse().ok();
        let wanted = match (self.family, source) {
            (AddressFamily::V4, _) => Family::V4,
            (AddressFamily::V6, _) => Family::V6,
            // The source address can only reach addresses of its own family.
            (_, Some(source)) => {
                if source.is_ipv4() {
                    Family::V4
                } else {
                    Family::V6
                }
            }
            _ => Family::Any,
        };
        let resolvers = &self.context.resolvers;
        self.needs.last = need_of_lookup(host, self.net);
        let mut found = resolvers.lookup(host, wanted, self.net, self.deadline).await?;
        self.needs.has_resolved |= self.needs.last == Need::HostResolver;
        let first = found.first().map(SocketAddr::ip);
        found.retain(|address| self.context.policy.allows(address.ip()));
        if let (true, Some(first)) = (found.is_empty(), first) {
            self.peer = first.to_string();
            self.allowed(first)?;
        }
        self.needs.last = Need::AnyOf(found.clone());
        Ok(interleave(found, self.family))
    }

    /// Never returns an address of the real target, whatever the lookup finds.
    async fn resolve_for_copy(
        &self,
        host: &str,
        detour: Detour,
    ) -> Result<Vec<SocketAddr>, Failure> {
        if let Some(net) = detour.resolver() {
            self.context.resolvers.lookup(host, Family::Any, &net, self.deadline).await?;
            return Err(Failure::new(Reason::Unsupported, format!("{host} resolves without DNS")));
        }
        Ok(vec![LOOPBACK])
    }

    /// Checks an address against the policy.
    pub(crate) fn allowed(&self, ip: IpAddr) -> Result<(), Failure> {
        self.context
            .policy
            .check(ip)
            .map_err(|message| Failure::new(Reason::AddressForbidden, message))
    }

    /// Checks the DNS servers of the probe against the policy, because they are targets too.
    fn resolver_allowed(&self) -> Result<(), Failure> {
        let servers =
            self.net.resolver_servers.iter().filter_map(|s| s.address.parse::<SocketAddr>().ok());
        servers.map(|a| a.ip()).try_for_each(|ip| self.allowed(ip))
    }

    /// Connects by TCP to the address that answers first.
    pub(crate) async fn connect(
        &mut self,
        addresses: &[SocketAddr],
        port: u16,
    ) -> Result<TcpStream, Failure> {
        let net = self.net;
        let stream = self.race(addresses, port, |address| tcp(net, address)).await?;
        self.trail.tcp_packet_bytes = segment::packet_bytes(&stream);
        Ok(stream)
    }

    /// Opens a connection to the address that answers first. The next address is tried when the one
    /// before has failed, or after a delay.
    pub(crate) async fn race<T, F: Future<Output = io::Result<T>>>(
        &mut self,
        addresses: &[SocketAddr],
        port: u16,
        open: impl Fn(SocketAddr) -> F,
    ) -> Result<T, Failure> {
        self.phases.begin("connect");
        self.trail.tcp_packet_bytes = None;
        let port = self.detour.map_or(port, Detour::port);
        if let [only] = *addresses {
            // Usually there is only one address, so no race is needed.
            let address = with_port(only, port);
            self.peer = address.to_string();
            return match open(address).await {
                Ok(opened) => {
                    self.note_family(address);
                    Ok(opened)
                }
                Err(e) => Err(connect_failure(address, &e)),
            };
        }
        let delay = if self.net.attempt_delay_us == 0 {
            ATTEMPT_DELAY
        } else {
            Duration::from_micros(self.net.attempt_delay_us)
        };
        self.peer = addresses.first().map(|a| with_port(*a, port).to_string()).unwrap_or_default();
        let mut waiting = addresses.iter().map(|a| with_port(*a, port));
        let mut tries = FuturesUnordered::new();
        let mut last = Failure::new(Reason::ConnectError, "no address to connect to");
        loop {
            if let Some(address) = waiting.next() {
                let opening = open(address);
                tries.push(async move { (address, opening.await) });
            }
            let more = waiting.len() > 0;
            let (address, tried) = tokio::select! {
                next = tries.next() => match next {
                    Some(tried) => tried,
                    None => return Err(last),
                },
                () = tokio::time::sleep(delay), if more => continue,
            };
            match tried {
                Ok(opened) => {
                    self.peer = address.to_string();
                    self.note_family(address);
                    // It is normal that this host lacks IPv6, or that a local server does.
                    let mut skipped = addresses.iter().take_while(|a| a.ip() != address.ip());
                    self.trail.fell_back =
                        skipped.any(|a| !a.ip().is_loopback() && source_for(self.net, *a).is_ok());
                    return Ok(opened);
                }
                Err(e) => {
                    // An address without a route must not hide how the others fail.
                    let is_usable = |a: &SocketAddr| source_for(self.net, *a).is_ok();
                    match addresses.iter().copied().find(is_usable) {
                        Some(usable) if !is_usable(&address) => {
                            self.peer = with_port(usable, port).to_string()
                        }
                        Some(_) | None => last = connect_failure(address, &e),
                    }
                }
            }
        }
    }

    /// Records the connection's address family as the fact `network.type`.
    fn note_family(&mut self, address: SocketAddr) {
        self.fact("network.type", if address.is_ipv4() { "ipv4" } else { "ipv6" });
    }

    /// Picks one address of the host, because a protocol without connections cannot use Happy
    /// Eyeballs. Returns the first address that has a route (RFC 6724, section 6, rule 1). If none
    /// has a route, returns the first address.
    pub(crate) async fn one_address(
        &mut self,
        host: &str,
        port: u16,
    ) -> Result<SocketAddr, Failure> {
        let addresses = self.resolve(host).await?;
        let port = self.detour.map_or(port, Detour::port);
        let first = addresses
            .first()
            .copied()
            .ok_or_else(|| Failure::new(Reason::DnsNoAddress, format!("{host} has no address")))?;
        if addresses.len() == 1 {
            return Ok(with_port(first, port));
        }
        let routed = addresses.into_iter().find(|address| source_for(self.net, *address).is_ok());
        Ok(with_port(routed.unwrap_or(first), port))
    }

    /// Opens a UDP socket to a peer, from the source that the probe names.
    pub(crate) async fn udp(&mut self, peer: SocketAddr) -> Result<UdpExchange, Failure> {
        self.peer = peer.to_string();
        let dropped_before = self.context.drops.mark();
        let socket = udp_socket(self.net, peer).await.map_err(|e| connect_failure(peer, &e))?;
        self.note_family(peer);
        Ok(UdpExchange { socket, peer, dropped_before })
    }
}

/// A UDP socket for one exchange with a target. The struct also remembers how many packets this
/// host had dropped at the start. If that count rises, this host may have dropped the target's
/// answer.
pub(crate) struct UdpExchange {
    pub(crate) socket: UdpSocket,
    peer: SocketAddr,
    dropped_before: u64,
}

impl UdpExchange {
    /// Returns an `Overloaded` failure if the prober's kernel dropped packets, because the answer
    /// may have been one of them.
    ///
    /// A target can also cause drops, by flooding the socket. The prober is not to blame for a
    /// flood, so the result is then `None`. A flood is assumed if the run has read more datagrams
    /// (`received`) than the socket's queue can hold.
    pub(crate) fn overload_failure(
        &self,
        context: &ProbeContext,
        received: u32,
    ) -> Option<Failure> {
        let queue = receive_queue::read(&self.socket);
        if received > queue.packets_max {
            return None;
        }
        let why = if queue.dropped > 0 {
            format!("this prober could not read responses in time, {} were dropped", queue.dropped)
        } else if context.drops.explain(self.dropped_before, 1) {
            "this host dropped packets before they could be read".to_owned()
        } else {
            return None;
        };
        Some(Failure::new(Reason::Overloaded, format!("{}: {why}", self.peer)))
    }
}

/// A TCP connection with or without TLS. An enum avoids the dynamic call that a boxed trait would
/// add to each read. That cost would be noticeable, because most connections do not use TLS and
/// their reads are very cheap.
#[derive(Debug)]
pub(crate) enum TcpConnection {
    Plain(TcpStream),
    Tls(Box<TlsStream<TcpStream>>),
}

impl AsyncRead for TcpConnection {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match self.get_mut() {
            TcpConnection::Plain(stream) => Pin::new(stream).poll_read(cx, buffer),
            TcpConnection::Tls(stream) => Pin::new(stream).poll_read(cx, buffer),
        }
    }
}

impl AsyncWrite for TcpConnection {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            TcpConnection::Plain(stream) => Pin::new(stream).poll_write(cx, bytes),
            TcpConnection::Tls(stream) => Pin::new(stream).poll_write(cx, bytes),
        }
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            TcpConnection::Plain(stream) => Pin::new(stream).poll_write_vectored(cx, parts),
            TcpConnection::Tls(stream) => Pin::new(stream).poll_write_vectored(cx, parts),
        }
    }

    fn is_write_vectored(&self) -> bool {
        match self {
            TcpConnection::Plain(stream) => stream.is_write_vectored(),
            TcpConnection::Tls(stream) => stream.is_write_vectored(),
        }
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            TcpConnection::Plain(stream) => Pin::new(stream).poll_flush(cx),
            TcpConnection::Tls(stream) => Pin::new(stream).poll_flush(cx),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            TcpConnection::Plain(stream) => Pin::new(stream).poll_shutdown(cx),
            TcpConnection::Tls(stream) => Pin::new(stream).poll_shutdown(cx),
        }
    }
}

fn connect_failure(address: SocketAddr, error: &io::Error) -> Failure {
    Failure::new(io_reason(error, Reason::ConnectError), format!("{address}: {error}"))
}

/// Opens a connected UDP socket.
pub(crate) async fn udp_socket(net: &NetOptions, peer: SocketAddr) -> io::Result<UdpSocket> {
    let socket =
        socket2::Socket::new(socket2::Domain::for_address(peer), socket2::Type::DGRAM, None)?;
    socket.set_nonblocking(true)?;
    bind(&socket, net, peer.ip())?;
    let socket = UdpSocket::from_std(socket.into())?;
    socket.connect(peer).await?;
    Ok(socket)
}

/// The address from which this host would send to `address`. Fails if the host has no route.
/// Connecting a UDP socket looks up the route and sends nothing.
pub(crate) fn source_for(net: &NetOptions, address: SocketAddr) -> io::Result<IpAddr> {
    let peer = with_port(address, 9);
    let socket =
        socket2::Socket::new(socket2::Domain::for_address(peer), socket2::Type::DGRAM, None)?;
    bind(&socket, net, peer.ip())?;
    socket.connect(&peer.into())?;
    Ok(std::net::UdpSocket::from(socket).local_addr()?.ip())
}

/// The name servers that a lookup of `host` may ask.
fn need_of_lookup(host: &str, net: &NetOptions) -> Need {
    let is_address = host.contains(':') || host.parse::<IpAddr>().is_ok();
    if is_address || probity_dns::is_localhost(host) || net.hosts.contains_key(host) {
        return Need::Unknown;
    }
    if net.resolver_servers.is_empty() {
        return Need::HostResolver;
    }
    Need::AnyOf(net.resolver_servers.iter().filter_map(|s| s.address.parse().ok()).collect())
}

/// Opens a TCP connection.
pub(crate) async fn tcp(net: &NetOptions, address: SocketAddr) -> io::Result<TcpStream> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    bind(&socket2::SockRef::from(&socket), net, address.ip())?;
    let stream = socket.connect(address).await?;
    let _ = stream.set_nodelay(true);
    Ok(stream)
}

/// Binds a socket to the source address and interface of the probe, if it names them. Also tags
/// it as the prober's own.
pub(crate) fn bind(socket: &socket2::Socket, net: &NetOptions, peer: IpAddr) -> io::Result<()> {
    probity_os::own_traffic::tag(socket);
    if !net.source_interface.is_empty() {
        probity_os::bind_interface(socket, &net.source_interface, peer)?;
    }
    if let Ok(source) = net.source_address.parse::<IpAddr>() {
        if source.is_ipv4() != peer.is_ipv4() {
            return Err(io::Error::new(
                io::ErrorKind::InvalidInput,
                format!("{peer} cannot be reached from {source}"),
            ));
        }
        socket.bind(&SocketAddr::new(source, 0).into())?;
    }
    Ok(())
}

/// Alternates between the address families. IPv6 comes first unless the probe prefers IPv4.
fn interleave(addresses: Vec<SocketAddr>, family: AddressFamily) -> Vec<SocketAddr> {
    if let [_] = addresses.as_slice() {
        return addresses;
    }
    let v4_first = family == AddressFamily::PreferV4;
    let (first, second): (Vec<_>, Vec<_>) =
        addresses.into_iter().partition(|ip| ip.is_ipv4() == v4_first);
    let longest = first.len().max(second.len());
    (0..longest).flat_map(|i| [first.get(i), second.get(i)]).flatten().copied().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_families_alternate() {
        let ips = |texts: &[&str]| -> Vec<SocketAddr> {
            texts.iter().map(|t| SocketAddr::new(t.parse().expect("an address"), 0)).collect()
        };
        let found = ips(&["1.1.1.1", "1.1.1.2", "::1", "1.1.1.3"]);
        assert_eq!(
            interleave(found.clone(), AddressFamily::Any),
            ips(&["::1", "1.1.1.1", "1.1.1.2", "1.1.1.3"])
        );
        assert_eq!(
            interleave(found, AddressFamily::PreferV4),
            ips(&["1.1.1.1", "::1", "1.1.1.2", "1.1.1.3"])
        );
    }

    #[test]
    fn address_needs_a_host_and_a_port() {
        assert_eq!(host_port("[::1]:80").ok(), Some(("[::1]", 80)));
        assert!(["x", ":80", "x:", "x:99999"].iter().all(|a| host_port(a).is_err()));
    }
}
