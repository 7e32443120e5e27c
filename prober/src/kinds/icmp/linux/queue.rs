//! Reads what the kernel has queued for an ICMP socket: messages, and the time stamps of sent
//! packets.

use std::io::IoSliceMut;
use std::net::IpAddr;
use std::os::fd::AsRawFd;

use nix::errno::Errno;
use nix::sys::socket::{ControlMessageOwned, MsgFlags, MultiHeaders, SockaddrStorage, recvmmsg};
use nix::sys::time::TimeSpec;
use probity_server::panics;

use super::socket::IcmpSocket;
use crate::kinds::icmp::packet;
use crate::kinds::icmp::packet::IcmpMessage;
use crate::run::TARGET;

/// Maximum number of messages that one system call reads.
const BATCH_MAX: usize = 32;
/// The largest message: a payload of 9,000 bytes with its headers.
const MESSAGE_BYTES_MAX: usize = 9_216;
/// Size of the buffer for the metadata that the kernel attaches to a packet (control messages). It
/// has room for two time stamps (`SO_TIMESTAMPNS` and `SO_TIMESTAMPING`), the TTL, and an ICMP
/// error with its sender.
const CONTROL_BYTES: usize = 256;

/// A received message.
pub(super) struct Message {
    pub(super) heard: IcmpMessage,
    pub(super) from: IpAddr,
    pub(super) ttl: Option<u8>,
    pub(super) stamp_ns: Option<i64>,
}

/// The results of reading a socket's receive queue and its error queue.
#[derive(Default)]
pub(super) struct ReadResults {
    pub(super) messages: Vec<Message>,
    pub(super) transmitted: Vec<(u64, i64)>,
}

/// Buffers for reading a batch of messages from an ICMP socket. A socket has a receive queue and an
/// error queue, and `flags` selects which one is read.
pub(super) struct Queue {
    flags: MsgFlags,
    buffers: Vec<Vec<u8>>,
}

impl Queue {
    pub(super) fn new(flags: MsgFlags) -> Queue {
        Queue {
            flags: flags | MsgFlags::MSG_DONTWAIT,
            buffers: vec![vec![0; MESSAGE_BYTES_MAX]; BATCH_MAX],
        }
    }

    /// Reads one batch. Returns the number of messages, and whether more may be waiting.
    pub(super) fn read(&mut self, socket: &IcmpSocket, results: &mut ReadResults) -> (usize, bool) {
        // Create new headers for each call. In a used header, the kernel has reduced the space for
        // control messages.
        let mut headers = MultiHeaders::<SockaddrStorage>::preallocate(
            BATCH_MAX,
            Some(Vec::with_capacity(CONTROL_BYTES)),
        );
        let mut slices: Vec<[IoSliceMut<'_>; 1]> =
            self.buffers.iter_mut().map(|b| [IoSliceMut::new(b)]).collect();
        match recvmmsg(socket.as_raw_fd(), &mut headers, slices.iter_mut(), self.flags, None) {
            Ok(received) => {
                let mut n = 0;
                for message in received {
                    n += 1;
                    let Some(bytes) = message.iovs().next() else { continue };
                    let from = message.address.as_ref().and_then(ip_address);
                    let control = message.cmsgs().into_iter().flatten();
                    // All pings share this reader, so a panic must lose only one packet.
                    let _ = panics::contain_call(TARGET, || {
                        if self.flags.contains(MsgFlags::MSG_ERRQUEUE) {
                            parse_error_queue(socket, bytes, from, control, results);
                        } else {
                            parse_incoming(socket, bytes, from, control, results);
                        }
                    });
                }
                (n, n == BATCH_MAX || !socket.raw)
            }
            Err(Errno::EAGAIN) => (0, false),
            // The call returned the error of an earlier packet. The matching ICMP message is in the
            // error queue.
            Err(_) => (0, !socket.raw),
        }
    }
}

fn ip_address(storage: &SockaddrStorage) -> Option<IpAddr> {
    let v4 = storage.as_sockaddr_in().map(|a| IpAddr::from(a.ip()));
    v4.or_else(|| storage.as_sockaddr_in6().map(|a| IpAddr::from(a.ip())))
}

fn parse_incoming(
    socket: &IcmpSocket,
    bytes: &[u8],
    from: Option<IpAddr>,
    control: impl Iterator<Item = ControlMessageOwned>,
    results: &mut ReadResults,
) {
    let (mut ttl, mut stamp) = (None, None);
    for message in control {
        match message {
            ControlMessageOwned::ScmTimestampns(time) => stamp = Some(stamp_ns(time)),
            ControlMessageOwned::ScmTimestampsns(times) => {
                stamp = stamp.or(Some(stamp_ns(times.system)))
            }
            ControlMessageOwned::Ipv4Ttl(n) | ControlMessageOwned::Ipv6HopLimit(n) => {
                ttl = u8::try_from(n).ok()
            }
            _ => {}
        }
    }
    let heard = match (socket.v6, socket.raw) {
        (true, _) => packet::parse_v6(bytes),
        (false, false) => packet::parse_v4(bytes, false),
        (false, true) => packet::inside_v4(bytes).and_then(|(message, left)| {
            ttl = Some(left);
            packet::parse_v4(message, true)
        }),
    };
    if let (Some(heard), Some(from)) = (heard, from) {
        results.messages.push(Message { heard, from, ttl, stamp_ns: stamp });
    }
}

/// Parses one message from the socket's error queue, and adds it to `results`. The kernel puts two
/// kinds of message in this queue:
///
/// - The time at which a packet was sent.
/// - An ICMP error that a sent packet caused. These errors are used only on datagram sockets.
///
/// In both cases, `bytes` holds the sent packet.
fn parse_error_queue(
    socket: &IcmpSocket,
    bytes: &[u8],
    to: Option<IpAddr>,
    control: impl Iterator<Item = ControlMessageOwned>,
    results: &mut ReadResults,
) {
    let mut stamp = None;
    for message in control {
        let (error, from): (_, Option<IpAddr>) = match message {
            ControlMessageOwned::ScmTimestampsns(times) => {
                stamp = Some(stamp_ns(times.system)).filter(|ns| *ns != 0);
                continue;
            }
            ControlMessageOwned::Ipv4RecvErr(error, from) => {
                (error, from.map(|a| u32::from_be(a.sin_addr.s_addr)).map(|a| IpAddr::V4(a.into())))
            }
            ControlMessageOwned::Ipv6RecvErr(error, from) => {
                (error, from.map(|a| IpAddr::V6(a.sin6_addr.s6_addr.into())))
            }
            _ => continue,
        };
        let (icmp_error, request) = match error.ee_origin {
            2 => (packet::icmp_error_v4(error.ee_type, error.ee_code, error.ee_info), 8),
            3 => (packet::icmp_error_v6(error.ee_type, error.ee_code, error.ee_info), 128),
            _ => (None, 0),
        };
        if let (Some(icmp_error), Some(from), Some(to), false) = (icmp_error, from, to, socket.raw)
            && let Some(heard) = packet::error(icmp_error, to, request, bytes)
        {
            results.messages.push(Message { heard, from, ttl: None, stamp_ns: None });
        }
    }
    if let (Some(stamp), Some(token)) = (stamp, packet::token_at_end(bytes)) {
        results.transmitted.push((token, stamp));
    }
}

fn stamp_ns(stamp: TimeSpec) -> i64 {
    stamp.tv_sec() * 1_000_000_000 + stamp.tv_nsec()
}
