//! Opens connections and sends packets on behalf of a fault, for example to duplicate a packet.
//! This traffic carries a firewall mark, which tells the packet filter to skip it. Without the
//! mark, the fault would intercept its own traffic.

use std::io;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};

use nix::sys::socket::{getsockopt, setsockopt, sockopt};
use socket2::{Domain, Socket, Type};
use tokio::net::{TcpSocket, TcpStream};

use super::packet::destination;

/// The mark of the worker's own packets: "prob" in ASCII.
pub(crate) const MARK: u32 = 0x7072_6f62;
/// The mark of the connections that test the path to a proxy. No fault disturbs them.
pub(crate) const TRIAL_MARK: u32 = 0x6000_10b7;
/// The mark with which the worker hands a packet back to the kernel for rejection.
pub(crate) const REJECT_MARK: u32 = 0x6000_10b8;

/// The mark of the connections that are redirected to this fault's proxy. Its lower 24 bits are the
/// id of the fault.
pub(crate) fn connection_mark(fault_id: &str) -> u32 {
    MARK & 0xff00_0000 | u32::from_str_radix(fault_id, 16).unwrap_or(0)
}

/// Sends copies of whole IP packets, with their original source addresses.
#[derive(Debug, Default)]
pub(crate) struct CopySender {
    /// One raw socket for IPv4 and one for IPv6. Each is opened on first use.
    sockets: [Option<Socket>; 2],
}

impl CopySender {
    pub(crate) fn send(&mut self, packet: &[u8]) -> io::Result<()> {
        let to = SocketAddr::new(destination(packet).ok_or(io::ErrorKind::InvalidData)?, 0);
        let socket = match &mut self.sockets[usize::from(to.is_ipv6())] {
            Some(socket) => socket,
            missing => {
                let whole_packets = Some(nix::libc::IPPROTO_RAW.into());
                let socket =
                    Socket::new(Domain::for_address(to), Type::RAW.nonblocking(), whole_packets)?;
                socket.set_mark(MARK)?;
                missing.insert(socket)
            }
        };
        socket.send_to(packet, &to.into()).map(drop)
    }
}

/// The address that a client connected to, before the packet filter redirected it.
pub(crate) fn original_destination(client: &TcpStream) -> io::Result<SocketAddr> {
    if client.local_addr()?.is_ipv4() {
        let address = getsockopt(client, sockopt::OriginalDst)?;
        let ip = u32::from_be(address.sin_addr.s_addr);
        return Ok(SocketAddr::new(IpAddr::V4(ip.into()), u16::from_be(address.sin_port)));
    }
    let address = getsockopt(client, sockopt::Ip6tOriginalDst)?;
    let ip = Ipv6Addr::from(address.sin6_addr.s6_addr);
    Ok(SocketAddr::new(IpAddr::V6(ip), u16::from_be(address.sin6_port)))
}

/// Connects to a server. The socket is marked, so that the packet filter does not redirect it.
pub(crate) async fn connect(server: SocketAddr) -> io::Result<TcpStream> {
    let socket = if server.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
    setsockopt(&socket, sockopt::Mark, &MARK)?;
    socket.connect(server).await
}
