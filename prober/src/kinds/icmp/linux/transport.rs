//! Sends the packets of a path trace over UDP or TCP. If a host rejects a packet, the kernel
//! reports that host in the socket's error queue. Unlike ICMP sockets, UDP and TCP sockets need no
//! privileges.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::io::{self, IoSliceMut};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::fd::{AsFd, AsRawFd};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr as UnixAddr, UnixDatagram};
use std::time::{Duration, Instant};

use nix::sys::socket::{
    ControlMessageOwned, MsgFlags, SockaddrStorage, recvmsg, setsockopt, sockopt,
};
use nix::{libc, setsockopt_impl, sockopt_impl};
use probity_proto::v1::{NetOptions, TraceProtocol};
use socket2::{Domain, Protocol, Socket, Type};
use tokio::net::{TcpSocket, UdpSocket};

use crate::kinds::icmp::hop::HopReply;
use crate::kinds::icmp::packet::{self, IcmpError};
use crate::net::bind;

/// The size of the buffer for the control messages of `recvmsg`. The buffer must hold one ICMP
/// error and the address of the host that sent the error.
const CONTROL_BYTES: usize = 256;
/// The source ports are above those that Linux gives to other connections.
const FIRST_PORT: u64 = 61_000;
const PORTS: u64 = 4_096;
/// The pause between two tries to bind a port that is still busy.
const BIND_PAUSE: Duration = Duration::from_millis(2);

sockopt_impl!(
    /// Whether the kernel gives the socket a random flow label, by which routers choose its path.
    AutoFlowLabel,
    SetOnly,
    libc::IPPROTO_IPV6,
    libc::IPV6_AUTOFLOWLABEL,
    i32
);

/// The two ends of a trace's packets.
pub(in crate::kinds::icmp) struct Ports<'a> {
    net: &'a NetOptions,
    from: SocketAddr,
    to: SocketAddr,
    /// Each packet has a new socket. This name keeps other traces from the port in between.
    _reservation: UnixDatagram,
}

impl<'a> Ports<'a> {
    /// Prefers the source port of earlier traces to this address, so that they take one path.
    pub(in crate::kinds::icmp) fn reserve(net: &'a NetOptions, to: SocketAddr) -> io::Result<Self> {
        let any: IpAddr =
            if to.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
        let source = net.source_address.parse().unwrap_or(any);
        let preferred = BuildHasherDefault::<DefaultHasher>::new().hash_one(to) % PORTS;
        for step in 0..PORTS {
            let from = SocketAddr::new(source, (FIRST_PORT + (preferred + step) % PORTS) as u16);
            let name = UnixAddr::from_abstract_name(format!("probity-trace-{}", from.port()))?;
            let reserved = UnixDatagram::bind_addr(&name).and_then(|reservation| {
                let ports = Ports { net, from, to, _reservation: reservation };
                // Another program may use the port.
                ports.open(Type::DGRAM, Protocol::UDP, 1)?;
                ports.open(Type::STREAM, Protocol::TCP, 1)?;
                Ok(ports)
            });
            match reserved {
                Err(e) if e.kind() == io::ErrorKind::AddrInUse => {}
                reserved => return reserved,
            }
        }
        Err(io::ErrorKind::AddrInUse.into())
    }

    fn open(&self, ty: Type, protocol: Protocol, ttl: u32) -> io::Result<Socket> {
        let socket = Socket::new(Domain::for_address(self.to), ty, Some(protocol))?;
        socket.set_nonblocking(true)?;
        let unbound = NetOptions { source_address: String::new(), ..self.net.clone() };
        bind(&socket, &unbound, self.to.ip())?;
        socket.bind(&self.from.into())?;
        if self.to.is_ipv4() {
            socket.set_ttl_v4(ttl)?;
            setsockopt(&socket.as_fd(), sockopt::Ipv4RecvErr, &true)?;
        } else {
            socket.set_unicast_hops_v6(ttl)?;
            setsockopt(&socket.as_fd(), sockopt::Ipv6RecvErr, &true)?;
            setsockopt(&socket.as_fd(), AutoFlowLabel, &0)?;
        }
        Ok(socket)
    }

    /// Opens the socket of the next packet. A program that the prober is starting holds a copy of
    /// the previous socket until its `exec`, so this waits for the port.
    pub(in crate::kinds::icmp) async fn open_next(
        &self,
        protocol: TraceProtocol,
        ttl: u32,
        until: tokio::time::Instant,
    ) -> io::Result<Socket> {
        loop {
            let opened = match protocol {
                TraceProtocol::Tcp => self.open(Type::STREAM, Protocol::TCP, ttl),
                TraceProtocol::Udp | TraceProtocol::Icmp => {
                    self.open(Type::DGRAM, Protocol::UDP, ttl)
                }
            };
            let is_busy = opened.as_ref().is_err_and(|e| e.kind() == io::ErrorKind::AddrInUse);
            if !is_busy || tokio::time::Instant::now() >= until {
                return opened;
            }
            tokio::time::sleep(BIND_PAUSE).await;
        }
    }

    /// Sends a datagram, and waits for its answer. The port is probably unused, so the target
    /// answers with an ICMP error too.
    pub(in crate::kinds::icmp) async fn udp(
        &self,
        socket: Socket,
        ttl: u32,
    ) -> io::Result<HopReply> {
        let socket = UdpSocket::from_std(socket.into())?;
        socket.connect(self.to).await?;
        let payload = format!("probity trace {ttl:02}");
        let sent = Instant::now();
        socket.send(payload.as_bytes()).await?;
        loop {
            let answered = socket.recv(&mut [0; 64]).await;
            let rtt = sent.elapsed();
            let Err(e) = answered else { return Ok(self.reply_of_target(rtt)) };
            // If the queue has no ICMP error, the failure comes from this host.
            let error = take_icmp_error(&socket)?.ok_or(e)?;
            // Another payload is that of an earlier packet, whose answer is late.
            if payload.bytes().zip(&error.quoted).all(|(own, quoted)| own == *quoted) {
                return Ok(HopReply::error(error.kind, error.from, self.to.ip(), rtt));
            }
        }
    }

    /// Tries to open a connection. A router answers with an ICMP error, and the target by accepting
    /// or refusing the connection.
    pub(in crate::kinds::icmp) async fn tcp(&self, socket: Socket) -> io::Result<HopReply> {
        // A reset frees the ports at once for the next packet.
        socket.set_linger(Some(Duration::ZERO))?;
        // A second handle for the error queue, because connecting consumes the socket.
        let error_queue = socket.try_clone()?;
        let sent = Instant::now();
        let connected = TcpSocket::from_std_stream(socket.into()).connect(self.to).await;
        let rtt = sent.elapsed();
        // The kernel queues an ICMP error, and wakes this task, before it fails the connection. So
        // the connection can seem to be open.
        if let Some(error) = take_icmp_error(&error_queue)? {
            return Ok(HopReply::error(error.kind, error.from, self.to.ip(), rtt));
        }
        match connected {
            Err(e) if e.kind() != io::ErrorKind::ConnectionRefused => Err(e),
            Ok(_) | Err(_) => Ok(self.reply_of_target(rtt)),
        }
    }

    fn reply_of_target(&self, rtt: Duration) -> HopReply {
        HopReply { from: self.to.ip(), rtt, target: true, said: String::new() }
    }
}

struct QueuedError {
    kind: IcmpError,
    from: IpAddr,
    /// As much of the packet's payload as the sender of the error has returned.
    quoted: Vec<u8>,
}

/// Takes one ICMP error from the socket's error queue, without waiting.
fn take_icmp_error(socket: &impl AsRawFd) -> io::Result<Option<QueuedError>> {
    let mut buffer = [0; 256];
    let mut slices = [IoSliceMut::new(&mut buffer)];
    let mut control = [0; CONTROL_BYTES];
    let flags = MsgFlags::MSG_ERRQUEUE | MsgFlags::MSG_DONTWAIT;
    let message = match recvmsg::<SockaddrStorage>(
        socket.as_raw_fd(),
        &mut slices,
        Some(&mut control),
        flags,
    ) {
        Ok(message) => message,
        Err(nix::errno::Errno::EAGAIN) => return Ok(None),
        Err(e) => return Err(e.into()),
    };
    let quoted = message.iovs().next().unwrap_or_default().to_vec();
    let error = message.cmsgs().into_iter().flatten().find_map(|control| match control {
        ControlMessageOwned::Ipv4RecvErr(e, Some(from)) => {
            let from = IpAddr::V4(u32::from_be(from.sin_addr.s_addr).into());
            packet::icmp_error_v4(e.ee_type, e.ee_code, e.ee_info)
                .map(|icmp_error| (icmp_error, from))
        }
        ControlMessageOwned::Ipv6RecvErr(e, Some(from)) => {
            packet::icmp_error_v6(e.ee_type, e.ee_code, e.ee_info)
                .map(|icmp_error| (icmp_error, IpAddr::V6(from.sin6_addr.s6_addr.into())))
        }
        _ => None,
    });
    Ok(error.map(|(kind, from)| QueuedError { kind, from, quoted }))
}
