//! Chooses where a fault takes its packets. A hook is a point on a packet's way through the kernel,
//! and a priority orders the chains of one hook. In each direction, a packet must pass at most one
//! entrance of a fault, or it would be disturbed twice.

use probity_scenario::host::{Effect, Protocol, Traffic, Way};

use super::matching::{
    Rule, TCP, UDP, each_with, echo_replies, echo_requests, interface_is, opens_connection,
    protocol_is,
};
use super::nft::{Family, Hook};

pub(crate) const PREROUTING: u32 = 0;
pub(crate) const INPUT: u32 = 1;
pub(crate) const FORWARD: u32 = 2;
pub(crate) const OUTPUT: u32 = 3;
pub(crate) const POSTROUTING: u32 = 4;
/// The hook for outgoing packets in the family `netdev`. Linux has it since 5.16.
const EGRESS: u32 = 1;

/// A priority after fragments are reassembled, and before connection tracking.
pub(crate) const BEFORE_TRACKING: i32 = -350;
const BEFORE_NAT: i32 = -110;
pub(crate) const AFTER_NAT: i32 = -90;
const FILTER: i32 = 0;
pub(crate) const LAST: i32 = 300;

pub(crate) fn hook(number: u32, priority: i32) -> Hook {
    Hook { number, priority, devices: Vec::new(), is_nat: false }
}

/// The hook that redirects connections. It precedes the host's own NAT, because only the first
/// translation of a connection counts.
pub(crate) fn redirect_hook() -> Hook {
    Hook { is_nat: true, ..hook(OUTPUT, BEFORE_NAT) }
}

pub(crate) fn egress_hook(devices: &[String]) -> Hook {
    Hook { devices: devices.to_vec(), ..hook(EGRESS, FILTER) }
}

/// How a fault drops outgoing packets. A plain drop before the egress hook would give a UDP sender
/// the error "operation not permitted", which a real loss does not.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Dropping<'d> {
    /// Packets are chosen and dropped in the egress hook of these interfaces.
    AtEgress(&'d [String]),
    /// Packets are chosen and marked earlier, because the egress hook cannot ask connection
    /// tracking. The egress hook of these interfaces drops the marked packets.
    ByMark(&'d [String]),
    /// The kernel has no egress hook, so the worker drops datagrams from a queue.
    InQueue,
}

/// A place at which packets enter the chains of a fault.
#[derive(Debug)]
pub(crate) struct Entrance {
    pub(crate) name: &'static str,
    pub(crate) family: Family,
    pub(crate) way: Way,
    pub(crate) hook: Hook,
    /// A packet enters if it meets one of these conditions, and none in `except`.
    pub(crate) only: Vec<Rule>,
    pub(crate) except: Vec<Rule>,
}

fn entrance(name: &'static str, way: Way, hook: Hook) -> Entrance {
    Entrance { name, family: Family::Inet, way, hook, only: vec![Rule::new()], except: Vec::new() }
}

pub(crate) fn entrances(
    effect: &Effect,
    traffic: &Traffic,
    has_nat: bool,
    dropping: Option<Dropping<'_>>,
) -> Vec<Entrance> {
    let of_way = |way: &Way| match way {
        Way::In => incoming(effect, traffic, has_nat),
        Way::Out => outgoing(effect, traffic, has_nat, dropping),
    };
    let mut entrances = traffic.direction.parts().iter().flat_map(of_way).collect();
    let has_pings = traffic.protocol == Protocol::Any
        && traffic.ports.is_empty()
        && traffic.peers.iter().any(|peer| peer.port.is_none());
    if has_pings && matches!(effect, Effect::Latency { .. } | Effect::Reorder { .. }) {
        delay_echo_requests(&mut entrances, traffic);
    }
    entrances
}

fn incoming(effect: &Effect, traffic: &Traffic, has_nat: bool) -> Vec<Entrance> {
    let at = |name, number, priority| entrance(name, Way::In, hook(number, priority));
    // Only the hooks for input and output know the socket of a packet.
    if traffic.cgroup.is_some() {
        return vec![at("input", INPUT, FILTER)];
    }
    // These hooks come after routing, because the kernel needs the route to send a reset.
    if *effect == Effect::Reject {
        return vec![at("input", INPUT, FILTER), at("forward_in", FORWARD, FILTER)];
    }
    let untracked = at("prerouting", PREROUTING, BEFORE_TRACKING);
    if !has_nat {
        return vec![untracked];
    }
    // A copy of a packet is translated too, so it must be made before the translation.
    let priority = if matches!(effect, Effect::Duplicate { .. }) { BEFORE_NAT } else { AFTER_NAT };
    let tracked = at("tracked", PREROUTING, priority);
    if effect.drops_packets() {
        return vec![tracked];
    }
    // If the first pings of a series waited after tracking, each would begin the same connection.
    // Some kernels then drop all but one.
    let with_ports = vec![protocol_is(TCP), protocol_is(UDP)];
    vec![
        Entrance { except: with_ports.clone(), ..untracked },
        Entrance { only: with_ports, ..tracked },
    ]
}

fn outgoing(
    effect: &Effect,
    traffic: &Traffic,
    has_nat: bool,
    dropping: Option<Dropping<'_>>,
) -> Vec<Entrance> {
    let at = |name, number, priority| entrance(name, Way::Out, hook(number, priority));
    if matches!(effect, Effect::Proxy(_)) {
        // If tracking begins with the fault, an open connection looks new too. A redirect would
        // reset it.
        let only = vec![opens_connection()];
        return vec![Entrance { only, ..entrance("output", Way::Out, redirect_hook()) }];
    }
    if traffic.cgroup.is_some() {
        return vec![at("output", OUTPUT, if has_nat { AFTER_NAT } else { BEFORE_TRACKING })];
    }
    if *effect == Effect::Reject {
        return vec![at("output", OUTPUT, FILTER), at("forward_out", FORWARD, FILTER)];
    }
    vec![match dropping {
        Some(Dropping::AtEgress(devices)) => {
            let egress = entrance("egress", Way::Out, egress_hook(devices));
            Entrance { family: Family::Netdev, ..egress }
        }
        // This chain follows those of other faults, which know their own packets by a mark.
        Some(Dropping::ByMark(_) | Dropping::InQueue) => at("postrouting", POSTROUTING, LAST + 1),
        None => at("postrouting", POSTROUTING, LAST),
    }]
}

/// Delays the requests of this host's pings instead of their replies. The kernel stamps a packet
/// with its time of arrival before any hook, and ping believes that stamp.
fn delay_echo_requests(entrances: &mut Vec<Entrance>, traffic: &Traffic) {
    for entrance in entrances.iter_mut() {
        entrance.except.extend(echo_replies());
        entrance.except.extend(each_with(echo_requests(), &interface_is(Way::In, "lo")));
    }
    let own = entrance("own_pings", Way::Out, hook(OUTPUT, BEFORE_TRACKING));
    entrances.push(Entrance { only: echo_requests(), ..own });
    if traffic.cgroup.is_none() {
        // A forwarded reply gets a new stamp at its destination.
        let forwarded = entrance("forwarded_pings", Way::In, hook(FORWARD, FILTER));
        entrances.push(Entrance { only: echo_replies(), ..forwarded });
    }
}
