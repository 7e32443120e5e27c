//! One hop of the network path in the result of a run. `kinds/icmp/` traces the path.

use std::net::IpAddr;

/// A router on the path, or the target.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Hop {
    /// The position of the hop on the path. The first hop is 1.
    pub ttl: u32,
    /// The hosts that answered. There are several if packets take different paths.
    pub hosts: Vec<IpAddr>,
    /// Number of packets sent.
    pub sent: u32,
    /// Number of answers received.
    pub received: u32,
    /// The shortest round trip.
    pub rtt_min_ns: u64,
    /// The mean round trip.
    pub rtt_mean_ns: u64,
    /// The longest round trip.
    pub rtt_max_ns: u64,
    /// The ICMP error that this hop reported. Empty if the hop reported none. Errors that are
    /// normal in a trace, such as "TTL exceeded", are left out.
    pub error: String,
    /// Whether this hop is the target.
    pub target: bool,
}
