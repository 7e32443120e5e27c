//! What a ping run and the sockets of its system tell each other.

use std::net::IpAddr;
use std::time::Duration;

use nix::libc::{EINVAL, EMSGSIZE};
use probity_proto::v1::Reason;

use super::packet::{Echo, IcmpError};
use crate::failure::io_reason;
use crate::run::Failure;

/// How many events a run can queue for each packet that it sends. Duplicate replies can fill the
/// queue, and further events are then dropped.
pub(crate) const EVENTS_PER_PACKET: usize = 8;

/// An answer or error for one packet of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Event {
    /// Index of the packet in its run.
    pub(crate) index: u32,
    /// The host that sent the answer or error.
    pub(crate) from: IpAddr,
    /// The answer or error itself.
    pub(crate) what: EventKind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum EventKind {
    Reply { rtt: Duration, stamps: Stamps },
    IcmpError { icmp_error: IcmpError, rtt: Duration },
}

/// Which time stamps of a round trip come from the kernel.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Stamps {
    pub(crate) transmit_by_kernel: bool,
    pub(crate) receive_by_kernel: bool,
    /// The time to live (TTL) in the reply's IP header, or `None` if it is unknown. This is not a
    /// time stamp, but it arrives with the reply too.
    pub(crate) ttl: Option<u8>,
}

/// How one packet is sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct PacketOptions {
    /// Time to live, or hop limit.
    pub(crate) ttl: u8,
    /// Type of service, or traffic class: DSCP and ECN.
    pub(crate) tos: u8,
    /// The source address. `None`: the routes of the host decide.
    pub(crate) source: Option<IpAddr>,
    /// The index of the interface. 0: the routes of the host decide.
    pub(crate) interface: u32,
    /// Whether all packets get one checksum. Some routers read it as a port, to choose a path.
    pub(crate) keeps_flow: bool,
}

impl PacketOptions {
    /// Identifies the next packet.
    pub(super) fn echo(&self, id: u16, sequence: u16) -> Echo {
        let echo = Echo { id, sequence, token: rand::random() };
        if self.keeps_flow { echo.without_effect_on_checksum() } else { echo }
    }
}

pub(super) fn send_failure(error: &std::io::Error, ip: IpAddr, sending: &PacketOptions) -> Failure {
    // EMSGSIZE: the packet is too big for the first link, so there is no ICMP message of a router.
    let reason = match (io_reason(error, Reason::IcmpUnreachable), error.raw_os_error()) {
        (_, Some(EMSGSIZE)) => Reason::IcmpTooBig,
        // EINVAL: the source address does not belong to this host.
        (_, Some(EINVAL)) if sending.source.is_some() => Reason::ProberError,
        (Reason::ConnectUnreachable, _) => Reason::IcmpUnreachable,
        (reason, _) => reason,
    };
    Failure::new(reason, format!("{ip}: {error}"))
}
