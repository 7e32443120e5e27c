//! Opens ICMP sockets, filters what they receive, and sends packets.
//!
//! Raw sockets need a permission. Without it, the module uses the unprivileged datagram sockets of
//! Linux (`net.ipv4.ping_group_range`), which report ICMP errors through their error queue.

use std::io::{self, IoSlice};
use std::net::{IpAddr, SocketAddr};
use std::os::fd::{AsFd, AsRawFd, OwnedFd, RawFd};

use nix::sys::socket::sockopt::{self, Timestamping};
use nix::sys::socket::{
    ControlMessage, MsgFlags, SetSockOpt, SockaddrStorage, TimestampingFlag, sendmsg, setsockopt,
};
use nix::{libc, setsockopt_impl, sockopt_impl};
use socket2::{Domain, Protocol, SockFilter, Socket, Type};

use crate::kinds::icmp::interface::PacketOptions;
use crate::net::receive_queue;

/// Tells the user how to allow this process to ping. A pod has its own setting, which
/// `sysctl` on its node does not change.
pub(crate) fn permission_hint() -> String {
    let group = nix::unistd::getegid();
    if std::env::var_os("KUBERNETES_SERVICE_HOST").is_some() {
        return format!(
            "allow ping: add {{name: net.ipv4.ping_group_range, value: \"{group} {group}\"}} to \
             the pod's securityContext.sysctls"
        );
    }
    "allow ping: sudo sysctl net.ipv4.ping_group_range=\"0 2147483647\"".to_owned()
}

/// The size that the prober requests for the socket's receive buffer. A large buffer keeps replies
/// from being lost while the prober gets no processor time.
///
/// A packet takes 768 bytes, including overhead. So 16 MiB last about 140 ms at 150,000 packets/s.
/// The real buffer can last twice as long, because Linux doubles the size that it grants.
const RECEIVE_BUFFER_BYTES: usize = 16 << 20;
/// A request that waits in a queue of this host occupies the send buffer, which all targets share.
const SEND_BUFFER_BYTES: usize = 4 << 20;

sockopt_impl!(
    /// The socket option for path MTU discovery over IPv4. The value `IP_PMTUDISC_PROBE` sets the
    /// don't-fragment bit and ignores the known MTU of the path. So a packet that is too large
    /// still leaves this host, and the router that drops it reports the error.
    Ipv4Discover,
    SetOnly,
    libc::IPPROTO_IP,
    libc::IP_MTU_DISCOVER,
    i32
);
sockopt_impl!(
    /// The socket option for path MTU discovery over IPv6. It works like `Ipv4Discover`.
    Ipv6Discover,
    SetOnly,
    libc::IPPROTO_IPV6,
    libc::IPV6_MTU_DISCOVER,
    i32
);

/// The default time to live.
const TTL: u8 = 64;

/// An open ICMP socket.
#[derive(Debug)]
pub(crate) struct IcmpSocket {
    fd: OwnedFd,
    /// Whether this is an IPv6 socket.
    pub(crate) v6: bool,
    /// Whether this is a raw socket. A raw socket receives IPv4 packets with their IP header. It
    /// receives ICMP errors as ordinary messages, not through the error queue.
    pub(crate) raw: bool,
    /// The identifier in the echo requests. For a datagram socket, the kernel chooses it.
    pub(crate) id: u16,
}

impl AsRawFd for IcmpSocket {
    fn as_raw_fd(&self) -> RawFd {
        self.fd.as_raw_fd()
    }
}

impl IcmpSocket {
    pub(crate) fn open(v6: bool, dont_fragment: bool) -> io::Result<IcmpSocket> {
        let (domain, protocol) =
            if v6 { (Domain::IPV6, Protocol::ICMPV6) } else { (Domain::IPV4, Protocol::ICMPV4) };
        let (socket, raw) = match Socket::new(domain, Type::RAW, Some(protocol)) {
            Ok(socket) => (socket, true),
            Err(_) => (Socket::new(domain, Type::DGRAM, Some(protocol))?, false),
        };
        socket.set_nonblocking(true)?;
        probity_os::own_traffic::tag(&socket);
        let id = if raw {
            let id = rand::random();
            socket.attach_filter(&if v6 { filter_v6(id) } else { filter_v4(id) })?;
            id
        } else {
            let any: SocketAddr = if v6 {
                (std::net::Ipv6Addr::UNSPECIFIED, 0).into()
            } else {
                ([0, 0, 0, 0], 0).into()
            };
            socket.bind(&any.into())?;
            socket.local_addr()?.as_socket().map_or(0, |a| a.port())
        };
        let socket = IcmpSocket { fd: socket.into(), v6, raw, id };
        socket.prepare(dont_fragment)?;
        Ok(socket)
    }

    fn prepare(&self, dont_fragment: bool) -> io::Result<()> {
        if self.set(sockopt::RcvBufForce, &RECEIVE_BUFFER_BYTES).is_err() {
            self.set(sockopt::RcvBuf, &RECEIVE_BUFFER_BYTES)?;
        }
        if self.set(sockopt::SndBufForce, &SEND_BUFFER_BYTES).is_err() {
            self.set(sockopt::SndBuf, &SEND_BUFFER_BYTES)?;
        }
        self.set(sockopt::ReceiveTimestampns, &true)?;
        // Ask for send timestamps. They arrive in the error queue together with the sent packet,
        // whose token tells which request it is.
        self.set(
            Timestamping,
            &(TimestampingFlag::SOF_TIMESTAMPING_TX_SOFTWARE
                | TimestampingFlag::SOF_TIMESTAMPING_SOFTWARE),
        )?;
        if self.v6 {
            self.set(sockopt::Ipv6Ttl, &TTL.into())?
        } else {
            self.set(sockopt::Ipv4Ttl, &TTL.into())?
        }
        if self.v6 {
            self.set(sockopt::Ipv6RecvHopLimit, &true)?;
        } else if !self.raw {
            self.set(sockopt::Ipv4RecvTtl, &true)?;
        }
        if !self.raw {
            if self.v6 {
                self.set(sockopt::Ipv6RecvErr, &true)?
            } else {
                self.set(sockopt::Ipv4RecvErr, &true)?
            }
        }
        if dont_fragment {
            if self.v6 {
                self.set(Ipv6Discover, &libc::IPV6_PMTUDISC_PROBE)?
            } else {
                self.set(Ipv4Discover, &libc::IP_PMTUDISC_PROBE)?
            }
        }
        Ok(())
    }

    fn set<O: SetSockOpt>(&self, option: O, value: &O::Val) -> io::Result<()> {
        Ok(setsockopt(&self.fd.as_fd(), option, value)?)
    }

    /// The number of packets that the kernel dropped because this process did not read them in
    /// time, or 0 if the kernel does not report it.
    pub(crate) fn dropped(&self) -> u32 {
        receive_queue::read(&self.fd).dropped
    }

    /// The bytes of memory that unread packets occupy, or 0 if the kernel does not report it.
    pub(crate) fn unread(&self) -> u32 {
        receive_queue::unread_bytes(&self.fd)
    }

    /// Sends one packet without blocking.
    pub(crate) fn send(&self, bytes: &[u8], to: IpAddr, sending: &PacketOptions) -> io::Result<()> {
        let mut to = SocketAddr::new(to, 0);
        if let SocketAddr::V6(v6) = &mut to {
            // The kernel reads the zone only for a link-local address, which needs one.
            v6.set_scope_id(sending.interface);
        }
        let to = SockaddrStorage::from(to);
        let bytes = [IoSlice::new(bytes)];
        let (ttl, tos, class) = (i32::from(sending.ttl), sending.tos, i32::from(sending.tos));
        if matches!(sending, PacketOptions { ttl: TTL, tos: 0, source: None, interface: 0, .. }) {
            sendmsg(self.as_raw_fd(), &bytes, &[], MsgFlags::MSG_DONTWAIT, Some(&to))?;
            return Ok(());
        }
        let pinned = sending.source.is_some() || sending.interface != 0;
        let (info_v4, info_v6) = (packet_info_v4(sending), packet_info_v6(sending));
        let mut control = if self.v6 {
            vec![ControlMessage::Ipv6HopLimit(&ttl)]
        } else {
            vec![ControlMessage::Ipv4Ttl(&ttl)]
        };
        if tos != 0 {
            control.push(if self.v6 {
                ControlMessage::Ipv6TClass(&class)
            } else {
                ControlMessage::Ipv4Tos(&tos)
            });
        }
        if pinned {
            control.push(if self.v6 {
                ControlMessage::Ipv6PacketInfo(&info_v6)
            } else {
                ControlMessage::Ipv4PacketInfo(&info_v4)
            });
        }
        sendmsg(self.as_raw_fd(), &bytes, &control, MsgFlags::MSG_DONTWAIT, Some(&to))?;
        Ok(())
    }
}

fn packet_info_v4(sending: &PacketOptions) -> libc::in_pktinfo {
    let source = match sending.source {
        Some(IpAddr::V4(source)) => u32::from_ne_bytes(source.octets()),
        _ => 0,
    };
    let none = libc::in_addr { s_addr: 0 };
    libc::in_pktinfo {
        ipi_ifindex: sending.interface as i32,
        ipi_spec_dst: libc::in_addr { s_addr: source },
        ipi_addr: none,
    }
}

fn packet_info_v6(sending: &PacketOptions) -> libc::in6_pktinfo {
    let source = match sending.source {
        Some(IpAddr::V6(source)) => source.octets(),
        _ => [0; 16],
    };
    libc::in6_pktinfo {
        ipi6_addr: libc::in6_addr { s6_addr: source },
        ipi6_ifindex: sending.interface,
    }
}

// Classic BPF (Linux: Documentation/networking/filter.rst). The filters drop packets of other
// processes in the kernel, so that they do not wake this one.
const LOAD_BYTE: u16 = 0x30;
const LOAD_BYTE_X: u16 = 0x50;
const LOAD_HALF: u16 = 0x28;
const LOAD_HALF_X: u16 = 0x48;
const X_FROM_IP_HEADER: u16 = 0xb1;
const IF_EQUAL: u16 = 0x15;
const RETURN: u16 = 0x06;
const WHOLE: u32 = u32::MAX;

/// A socket filter for IPv4 that accepts ICMP errors, and echo replies with the identifier `id`.
/// The prober, not the filter, matches the errors to its requests.
fn filter_v4(id: u16) -> [SockFilter; 10] {
    [
        SockFilter::new(X_FROM_IP_HEADER, 0, 0, 0),
        SockFilter::new(LOAD_BYTE_X, 0, 0, 0),
        SockFilter::new(IF_EQUAL, 0, 2, 0),
        SockFilter::new(LOAD_HALF_X, 0, 0, 4),
        SockFilter::new(IF_EQUAL, 3, 4, id.into()),
        SockFilter::new(IF_EQUAL, 2, 0, 3),
        SockFilter::new(IF_EQUAL, 1, 0, 11),
        SockFilter::new(IF_EQUAL, 0, 1, 12),
        SockFilter::new(RETURN, 0, 0, WHOLE),
        SockFilter::new(RETURN, 0, 0, 0),
    ]
}

/// Like `filter_v4`, but for an ICMPv6 socket, which receives packets without their IP header.
fn filter_v6(id: u16) -> [SockFilter; 10] {
    [
        SockFilter::new(LOAD_BYTE, 0, 0, 0),
        SockFilter::new(IF_EQUAL, 0, 2, 129),
        SockFilter::new(LOAD_HALF, 0, 0, 4),
        SockFilter::new(IF_EQUAL, 4, 5, id.into()),
        SockFilter::new(IF_EQUAL, 3, 0, 1),
        SockFilter::new(IF_EQUAL, 2, 0, 2),
        SockFilter::new(IF_EQUAL, 1, 0, 3),
        SockFilter::new(IF_EQUAL, 0, 1, 4),
        SockFilter::new(RETURN, 0, 0, WHOLE),
        SockFilter::new(RETURN, 0, 0, 0),
    ]
}
