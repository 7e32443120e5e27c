//! Sends one packet of a path trace over UDP or TCP. If a host rejects the packet, the kernel
//! reports that host in the socket's error queue. Unlike ICMP sockets, UDP and TCP sockets need no
//! privileges.

use std::io::{self, IoSliceMut};
use std::net::{IpAddr, SocketAddr};
use std::os::fd::{AsFd, AsRawFd};
use std::time::Instant;

use nix::sys::socket::{
    ControlMessageOwned, MsgFlags, SockaddrStorage, recvmsg, setsockopt, sockopt,
};
use probity_proto::v1::NetOptions;
use socket2::{Domain, Protocol, Socket, Type};
use tokio::net::{TcpSocket, UdpSocket};

use crate::kinds::icmp::hop::HopReply;
use crate::kinds::icmp::packet::{self, IcmpError};
use crate::net::{bind, with_port};

/// The size of the buffer for the control messages of `recvmsg`. The buffer must hold one ICMP
/// error and the address of the host that sent the error.
const CONTROL_BYTES: usize = 256;

fn open(
    net: &NetOptions,
    to: IpAddr,
    ty: Type,
    protocol: Protocol,
    ttl: u32,
) -> io::Result<Socket> {
    let domain = if to.is_ipv4() { Domain::IPV4 } else { Domain::IPV6 };
    let socket = Socket::new(domain, ty, Some(protocol))?;
    socket.set_nonblocking(true)?;
    bind(&socket, net, to)?;
    if to.is_ipv4() {
        socket.set_ttl_v4(ttl)?;
        setsockopt(&socket.as_fd(), sockopt::Ipv4RecvErr, &true)?;
    } else {
        socket.set_unicast_hops_v6(ttl)?;
        setsockopt(&socket.as_fd(), sockopt::Ipv6RecvErr, &true)?;
    }
    Ok(socket)
}

/// Sends a datagram to a port that is probably unused. The target then answers with an ICMP error.
pub(in crate::kinds::icmp) async fn udp(
    net: &NetOptions,
    address: SocketAddr,
    port: u16,
    ttl: u32,
) -> io::Result<Option<HopReply>> {
    let to = address.ip();
    let socket = UdpSocket::from_std(open(net, to, Type::DGRAM, Protocol::UDP, ttl)?.into())?;
    socket.connect(with_port(address, port)).await?;
    let sent = Instant::now();
    socket.send(b"probity trace").await?;
    let answered = socket.recv(&mut [0; 64]).await;
    let rtt = sent.elapsed();
    match answered {
        Ok(_) => Ok(Some(HopReply { from: to, rtt, target: true, said: String::new() })),
        // If the queue has no ICMP error, the failure comes from this host.
        Err(e) => take_icmp_error(&socket)?.map_or(Err(e), |(icmp_error, from)| {
            Ok(Some(HopReply::error(icmp_error, from, to, rtt)))
        }),
    }
}

/// Tests one hop of a traceroute by trying to open a TCP connection. `ttl` limits how many hops the
/// packet may travel.
///
/// Returns which host answered, and how quickly. A router answers with an ICMP error. The target
/// answers by accepting or refusing the connection.
pub(in crate::kinds::icmp) async fn tcp(
    net: &NetOptions,
    address: SocketAddr,
    port: u16,
    ttl: u32,
) -> io::Result<Option<HopReply>> {
    let to = address.ip();
    let socket = open(net, to, Type::STREAM, Protocol::TCP, ttl)?;
    // A second handle for the error queue, because connecting consumes the socket.
    let error_queue = socket.try_clone()?;
    let sent = Instant::now();
    let connected =
        TcpSocket::from_std_stream(socket.into()).connect(with_port(address, port)).await;
    let rtt = sent.elapsed();
    match connected {
        Ok(_) => Ok(Some(HopReply { from: to, rtt, target: true, said: String::new() })),
        Err(e) if e.kind() == io::ErrorKind::ConnectionRefused => {
            let by_router = take_icmp_error(&error_queue)?
                .map(|(icmp_error, from)| HopReply::error(icmp_error, from, to, rtt));
            Ok(by_router.or(Some(HopReply { from: to, rtt, target: true, said: String::new() })))
        }
        Err(e) => take_icmp_error(&error_queue)?.map_or(Err(e), |(icmp_error, from)| {
            Ok(Some(HopReply::error(icmp_error, from, to, rtt)))
        }),
    }
}

/// Takes one ICMP error from the socket's error queue, without waiting. Returns the error and the
/// address of the host that sent it.
fn take_icmp_error(socket: &impl AsRawFd) -> io::Result<Option<(IcmpError, IpAddr)>> {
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
    Ok(message.cmsgs().into_iter().flatten().find_map(|control| match control {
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
    }))
}
