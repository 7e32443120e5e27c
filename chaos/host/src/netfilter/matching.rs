//! Builds the conditions of nftables rules: addresses, ports and kinds of packets.
//!
//! Behind destination NAT, a server has two addresses, such as those of a Kubernetes Service and of
//! its pod. A packet carries only one of them, so the conditions also ask connection tracking.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use probity_scenario::host::{Peer, Protocol, Way};

use super::nft::{Comparison, Expression, Family, Header, Server};

pub(crate) const ICMP: u8 = 1;
pub(crate) const TCP: u8 = 6;
pub(crate) const UDP: u8 = 17;
pub(crate) const ICMP_V6: u8 = 58;

const TCP_FLAGS_AT: u32 = 13;
const TCP_SYN: u8 = 2;
const TCP_RESET: u8 = 4;
const TCP_ACK: u8 = 16;
/// The status bit of a tracked connection whose destination was translated.
const HAS_DESTINATION_NAT: u32 = 1 << 5;
const HAS_SOURCE_NAT: u32 = 1 << 4;

/// The destinations of multicast, and of the broadcast that names no network.
const GROUPS: [(IpAddr, u8); 3] = [
    (IpAddr::V4(Ipv4Addr::new(224, 0, 0, 0)), 4),
    (IpAddr::V4(Ipv4Addr::BROADCAST), 32),
    (IpAddr::V6(Ipv6Addr::new(0xff00, 0, 0, 0, 0, 0, 0, 0)), 8),
];

/// A rule, or the conditions with which one begins.
pub(crate) type Rule = Vec<Expression>;

/// One end of a packet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum End {
    Source,
    Destination,
}

impl End {
    pub(crate) const BOTH: [End; 2] = [End::Source, End::Destination];

    pub(crate) fn of_peer(way: Way) -> End {
        match way {
            Way::In => End::Source,
            Way::Out => End::Destination,
        }
    }

    pub(crate) fn of_host(way: Way) -> End {
        match way {
            Way::In => End::Destination,
            Way::Out => End::Source,
        }
    }

    fn load_port(self) -> Expression {
        Expression::Load(Header::Transport, if self == End::Source { 0 } else { 2 }, 2)
    }
}

/// Appends the same actions to each of these conditions.
pub(crate) fn each_with(conditions: Vec<Rule>, actions: &[Expression]) -> Vec<Rule> {
    conditions.into_iter().map(|rule| [&rule, actions].concat()).collect()
}

pub(crate) fn is(value: &[u8]) -> Expression {
    Expression::Compare(Comparison::Equal, value.to_vec())
}

pub(crate) fn protocol_is(protocol: u8) -> Rule {
    vec![Expression::LoadProtocol, is(&[protocol])]
}

pub(crate) fn port_is(protocol: u8, end: End, port: u16) -> Rule {
    [protocol_is(protocol), vec![end.load_port(), is(&port.to_be_bytes())]].concat()
}

pub(crate) fn mark_is(mark: u32) -> Rule {
    vec![Expression::LoadMark, is(&mark.to_ne_bytes())]
}

pub(crate) fn is_from_prober() -> Rule {
    vec![Expression::LoadPriority, is(&probity_os::own_traffic::PRIORITY.to_ne_bytes())]
}

pub(crate) fn interface_is(way: Way, interface: &str) -> Rule {
    let mut name = interface.as_bytes().to_vec();
    name.resize(16, 0);
    match way {
        Way::In => vec![Expression::LoadInputInterface, is(&name)],
        Way::Out => vec![Expression::LoadOutputInterface, is(&name)],
    }
}

pub(crate) fn lease_is_valid() -> Rule {
    vec![Expression::LoadEtherType, Expression::Alive]
}

fn tcp_flags_are(mask: u8, flags: u8) -> Rule {
    let load = Expression::Load(Header::Transport, TCP_FLAGS_AT, 1);
    [protocol_is(TCP), vec![load, Expression::Mask(vec![mask]), is(&[flags])]].concat()
}

pub(crate) fn opens_connection() -> Rule {
    tcp_flags_are(TCP_SYN | TCP_ACK, TCP_SYN)
}

pub(crate) fn follows_handshake() -> Rule {
    tcp_flags_are(TCP_SYN, 0)
}

pub(crate) fn resets_connection() -> Rule {
    tcp_flags_are(TCP_RESET, TCP_RESET)
}

fn icmp_type_is(protocol: u8, kind: u8) -> Rule {
    [protocol_is(protocol), vec![Expression::Load(Header::Transport, 0, 1), is(&[kind])]].concat()
}

pub(crate) fn echo_requests() -> Vec<Rule> {
    vec![icmp_type_is(ICMP, 8), icmp_type_is(ICMP_V6, 128)]
}

pub(crate) fn echo_replies() -> Vec<Rule> {
    vec![icmp_type_is(ICMP, 0), icmp_type_is(ICMP_V6, 129)]
}

fn has_status(bit: u32) -> Rule {
    let bit = bit.to_ne_bytes();
    vec![Expression::LoadConnectionStatus, Expression::Mask(bit.to_vec()), is(&bit)]
}

pub(crate) fn translated_packets() -> Vec<Rule> {
    vec![has_status(HAS_SOURCE_NAT), has_status(HAS_DESTINATION_NAT)]
}

/// Tests that this end of the packet is the server of a connection with destination NAT.
fn is_translated_server(end: End) -> Rule {
    let direction = vec![Expression::LoadIsReply, is(&[u8::from(end == End::Source)])];
    [has_status(HAS_DESTINATION_NAT), direction].concat()
}

/// Builds the conditions on addresses and ports for the chains of one table. Each method returns
/// alternatives: a packet matches if it meets one of them.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Matcher {
    pub(crate) family: Family,
    /// Whether to ask connection tracking. Such a rule turns tracking on for the whole network
    /// namespace, so only hosts that already translate addresses get one.
    pub(crate) has_nat: bool,
}

impl Matcher {
    /// The places to read an address from. `None` is the packet itself.
    fn places(self) -> &'static [Option<Server>] {
        if self.has_nat && self.family == Family::Inet {
            return &[None, Some(Server::Dialed), Some(Server::Actual)];
        }
        &[None]
    }

    /// Matches the packets that have this port at one end.
    pub(crate) fn port(self, protocol: u8, end: End, port: u16) -> Vec<Rule> {
        let at = |place| [precondition(place, end), port_at(place, protocol, end, port)].concat();
        self.places().iter().copied().map(at).collect()
    }

    /// Matches the packets that have one of these peers at one end.
    pub(crate) fn peers(self, peers: &[Peer], protocol: Protocol, end: End) -> Vec<Rule> {
        let mut rules = Vec::new();
        for place in self.places().iter().copied() {
            for peer in peers {
                let address = [precondition(place, end), self.address(place, peer, end)].concat();
                let transport = |number| match peer.port {
                    Some(port) => port_at(place, number, end, port),
                    None => protocol_is(number),
                };
                let transports = match (protocol, peer.port) {
                    (Protocol::Tcp, _) => vec![transport(TCP)],
                    (Protocol::Udp, _) => vec![transport(UDP)],
                    (Protocol::Any, Some(_)) => vec![transport(TCP), transport(UDP)],
                    (Protocol::Any, None) => vec![Rule::new()],
                };
                rules.extend(transports.into_iter().map(|rest| [address.clone(), rest].concat()));
            }
        }
        rules
    }

    /// Matches the multicast and broadcast that is sent from within one of these networks.
    pub(crate) fn to_groups_in(self, peers: &[Peer], protocol: Protocol) -> Vec<Rule> {
        let plain = Matcher { has_nat: false, ..self };
        let mut rules = Vec::new();
        for network in peers.iter().filter(|peer| peer.prefix > 0 && !peer.is_host()) {
            let groups = GROUPS
                .into_iter()
                .filter(|(group, _)| group.is_ipv4() == network.address.is_ipv4());
            let groups = Vec::from_iter(groups.map(|(address, prefix)| Peer {
                address,
                prefix,
                port: network.port,
            }));
            let sender = plain.address(None, network, End::Source);
            rules.extend(each_with(plain.peers(&groups, protocol, End::Destination), &sender));
        }
        rules
    }

    fn address(self, place: Option<Server>, peer: &Peer, end: End) -> Rule {
        let is_ipv4 = peer.address.is_ipv4();
        // `nft` prints addresses readably only after the family's usual check of the IP version.
        let mut rule = match (self.family, is_ipv4) {
            (Family::Inet, true) => vec![Expression::LoadFamily, is(&[2])],
            (Family::Inet, false) => vec![Expression::LoadFamily, is(&[10])],
            (Family::Netdev, true) => vec![Expression::LoadEtherType, is(&[0x08, 0x00])],
            (Family::Netdev, false) => vec![Expression::LoadEtherType, is(&[0x86, 0xdd])],
        };
        if peer.prefix == 0 {
            return rule;
        }
        let (source_at, length) = if is_ipv4 { (12, 4) } else { (8, 16) };
        rule.push(match (place, end) {
            (Some(server), _) => Expression::LoadServerAddress { server, is_ipv4 },
            (None, End::Source) => Expression::Load(Header::Network, source_at, length),
            (None, End::Destination) => {
                Expression::Load(Header::Network, source_at + length, length)
            }
        });
        if u32::from(peer.prefix) < length * 8 {
            rule.push(Expression::Mask(peer.mask()));
        }
        rule.push(is(&peer.network()));
        rule
    }
}

fn precondition(place: Option<Server>, end: End) -> Rule {
    if place.is_some() { is_translated_server(end) } else { Rule::new() }
}

fn port_at(place: Option<Server>, protocol: u8, end: End, port: u16) -> Rule {
    let Some(server) = place else { return port_is(protocol, end, port) };
    let port = vec![Expression::LoadServerPort(server), is(&port.to_be_bytes())];
    [protocol_is(protocol), port].concat()
}
