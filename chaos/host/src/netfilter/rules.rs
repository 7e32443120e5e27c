//! Builds the nftables rules for a network fault.
//!
//! In each direction, a packet passes three chains of rules:
//!
//! 1. The first chain checks that the fault's lease is still valid.
//! 2. `peers_in` or `peers_out` selects packets by address and port.
//! 3. `effect_in` or `effect_out` disturbs the selected packets.
//!
//! The last two chains count packets, so the fault can tell "no traffic matched" from "matched
//! without effect".
//!
//! The host must stay reachable, so ssh, DHCP and IPv6 neighbour discovery are exempt. The host's
//! probers can also still reach their coordinators and OTLP collectors. Their name servers are
//! exempt too, except in DNS faults and in faults in a container.

use probity_scenario::host::{Effect, LOOPBACK, Peer, Protocol, Traffic, Way};
use serde::{Deserialize, Serialize};

use super::marked::MARK;
use super::nft::{
    Chain, Comparison, Expression, Family, Header, Hook, PREFIX, QueueForm, QueueTarget, Table,
};

const ICMP: u8 = 1;
const TCP: u8 = 6;
const UDP: u8 = 17;
const ICMP_V6: u8 = 58;
/// The range of ICMPv6 message types that IPv6 uses to discover routers and neighbours. Both ends
/// are included.
const DISCOVERY: [u8; 2] = [133, 137];
const TCP_FLAGS_AT: u32 = 13;
const TCP_RESET: u8 = 4;
pub(crate) const DHCP_PORTS: [u16; 4] = [67, 68, 546, 547];

const PREROUTING: u32 = 0;
const INPUT: u32 = 1;
const FORWARD: u32 = 2;
const OUTPUT: u32 = 3;
const POSTROUTING: u32 = 4;
/// The hook for outgoing packets in the family `netdev`.
const EGRESS: u32 = 1;
/// A hook priority: after fragments are reassembled, and before connection tracking.
const BEFORE_TRACKING: i32 = -350;
const FILTER: i32 = 0;
const LAST: i32 = 300;
const DESTINATION_NAT: i32 = -100;

/// The facts about this host that are needed to build a fault's nftables rules: the network
/// interfaces, and the traffic that must not be disturbed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Surroundings {
    /// The interfaces that have addresses. Packets to a peer leave through one of them.
    pub(crate) interfaces: Vec<String>,
    /// The TCP ports of ssh.
    pub(crate) ssh_ports: Vec<u16>,
    /// The addresses to which this host's probers send data: coordinators and OTLP collectors.
    pub(crate) coordinators: Vec<Peer>,
    /// The name servers that the probers on this host use.
    pub(crate) name_servers: Vec<Peer>,
    /// The peers that the host's owner has protected in the injector's configuration. No fault may
    /// disturb them.
    pub(crate) protected: Vec<Peer>,
}

/// Identifies a fault's two netfilter queues, one for each direction. The kernel uses these queues
/// to hand packets to Probity, which can then delay or change them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Queues {
    /// The number of the queue for incoming packets. Outgoing packets use the next number.
    pub(crate) first: u16,
    pub(crate) form: QueueForm,
}

impl Queues {
    pub(crate) fn number(self, way: Way) -> u16 {
        match way {
            Way::In => self.first,
            Way::Out => self.first + 1,
        }
    }
}

/// The user-space handler to which the packet filter sends a fault's packets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Handler {
    Queues(Queues),
    /// A local proxy that listens on `port`. The packet filter redirects connections to the proxy,
    /// and tags them with the conntrack mark `mark`. The undo uses the mark to find those
    /// connections.
    Proxy {
        port: u16,
        mark: u32,
    },
}

/// The names of the chains that disturb packets. The chains in `PEER_CHAINS` run first, and select
/// the packets.
pub(crate) const EFFECT_CHAINS: [&str; 2] = ["effect_in", "effect_out"];
pub(crate) const PEER_CHAINS: [&str; 2] = ["peers_in", "peers_out"];

fn peers_chain(way: Way) -> &'static str {
    PEER_CHAINS[way as usize]
}

fn effect_chain(way: Way) -> &'static str {
    EFFECT_CHAINS[way as usize]
}

fn is(value: &[u8]) -> Expression {
    Expression::Compare(Comparison::Equal, value.to_vec())
}

fn protocol_is(protocol: u8) -> [Expression; 2] {
    [Expression::LoadProtocol, is(&[protocol])]
}

/// Returns nftables expressions that test whether a packet's address is in the network of `peer`.
/// They test the source address for `Way::In`, and the destination address for `Way::Out`.
fn address_matches(peer: &Peer, way: Way, family: Family) -> Vec<Expression> {
    let (version, source, destination, length) = match (peer.address.is_ipv4(), family) {
        (true, Family::Inet) => (vec![2], 12, 16, 4),
        (true, Family::Netdev) => (vec![0x08, 0x00], 12, 16, 4),
        (false, Family::Inet) => (vec![10], 8, 24, 16),
        (false, Family::Netdev) => (vec![0x86, 0xdd], 8, 24, 16),
    };
    // `nft` prints addresses readably only after the family's usual check of the IP version.
    let load_version = match family {
        Family::Inet => Expression::LoadFamily,
        Family::Netdev => Expression::LoadEtherType,
    };
    let offset = if way == Way::In { source } else { destination };
    let mut rule = vec![load_version, is(&version)];
    if peer.prefix > 0 {
        rule.push(Expression::Load(Header::Network, offset, length));
        if usize::from(peer.prefix) < length as usize * 8 {
            rule.push(Expression::Mask(peer.mask()));
        }
        rule.push(is(&peer.network()));
    }
    rule
}

/// Builds the rules that match the packets of a peer. If the peer has a port, each selected
/// protocol (TCP, UDP) needs its own rule.
fn peer_matches(peer: &Peer, protocol: Protocol, way: Way, family: Family) -> Vec<Vec<Expression>> {
    let protocols: &[u8] = match (protocol, peer.port) {
        (Protocol::Tcp, _) => &[TCP],
        (Protocol::Udp, _) => &[UDP],
        (Protocol::Any, Some(_)) => &[TCP, UDP],
        (Protocol::Any, None) => return vec![address_matches(peer, way, family)],
    };
    let with_protocol = |number: &u8| {
        let mut rule = address_matches(peer, way, family);
        rule.extend(protocol_is(*number));
        if let Some(port) = peer.port {
            let offset = if way == Way::In { 0 } else { 2 };
            rule.push(Expression::Load(Header::Transport, offset, 2));
            rule.push(is(&port.to_be_bytes()));
        }
        rule
    };
    protocols.iter().map(with_protocol).collect()
}

/// Builds the rules that match the packets that this fault must not disturb.
fn exempt(
    effect: &Effect,
    traffic: &Traffic,
    surroundings: &Surroundings,
    way: Way,
    family: Family,
) -> Vec<Vec<Expression>> {
    let mut rules: Vec<Vec<Expression>> = Vec::new();
    let coordinators = surroundings.coordinators.iter().map(|peer| (peer, Protocol::Tcp));
    let name_servers = surroundings.name_servers.iter().map(|peer| (peer, Protocol::Any));
    for (server, protocol) in coordinators.chain(name_servers) {
        // The server can run on this host, so it can be either end of a packet.
        for end in [Way::In, Way::Out] {
            rules.extend(peer_matches(server, protocol, end, family));
        }
    }
    for protected in &surroundings.protected {
        rules.extend(peer_matches(protected, Protocol::Any, way, family));
    }
    // DNS faults need no further exemptions: they match only answers of name servers. Loopback must
    // not be exempt, because a name server can run there.
    if matches!(effect, Effect::Dns { .. }) {
        return rules;
    }
    let names_loopback =
        traffic.peers.iter().any(|p| LOOPBACK.iter().any(|net| net.contains(p.address)));
    if !names_loopback {
        rules.extend(LOOPBACK.iter().map(|net| address_matches(net, way, family)));
    }
    let mut ports: Vec<(u8, u16)> =
        surroundings.ssh_ports.iter().map(|port| (TCP, *port)).collect();
    ports.extend(DHCP_PORTS.map(|port| (UDP, port)));
    for (protocol, port) in ports {
        for offset in [0, 2] {
            let mut rule = protocol_is(protocol).to_vec();
            rule.push(Expression::Load(Header::Transport, offset, 2));
            rule.push(is(&port.to_be_bytes()));
            rules.push(rule);
        }
    }
    let mut discovery = protocol_is(ICMP_V6).to_vec();
    discovery.push(Expression::Load(Header::Transport, 0, 1));
    discovery.push(Expression::Compare(Comparison::AtLeast, vec![DISCOVERY[0]]));
    discovery.push(Expression::Compare(Comparison::AtMost, vec![DISCOVERY[1]]));
    rules.push(discovery);
    rules
}

/// Rules that exempt TCP resets and ICMP. The kernel sends these in answer to rejected packets. The
/// answers pass through the same hooks, and must not be rejected too.
fn own_answers() -> Vec<Vec<Expression>> {
    let mut reset = protocol_is(TCP).to_vec();
    reset.push(Expression::Load(Header::Transport, TCP_FLAGS_AT, 1));
    reset.push(Expression::Mask(vec![TCP_RESET]));
    reset.push(is(&[TCP_RESET]));
    let mut rules = vec![reset, protocol_is(ICMP).to_vec(), protocol_is(ICMP_V6).to_vec()];
    rules.iter_mut().for_each(|rule| rule.push(Expression::Return));
    rules
}

/// Builds the nftables rules that apply `effect` to a packet, for example by dropping it. Earlier
/// rules have already selected which packets to disturb.
fn effect_rules(effect: &Effect, handler: Option<Handler>, way: Way) -> Vec<Vec<Expression>> {
    match effect {
        Effect::Latency { .. }
        | Effect::Bandwidth { .. }
        | Effect::Reorder { .. }
        | Effect::Corrupt { .. }
        | Effect::Duplicate { .. }
        | Effect::Dns { .. } => {
            let mut rule = vec![Expression::Count];
            if let Some(Handler::Queues(queues)) = handler {
                let target = QueueTarget { number: queues.number(way), form: queues.form };
                rule.push(Expression::Queue(target));
            }
            vec![rule]
        }
        Effect::Proxy(_) => {
            let mut rule = vec![Expression::Count];
            if let Some(Handler::Proxy { port, mark }) = handler {
                let mark = Expression::LoadConnectionMark(mark);
                rule.extend([mark, Expression::MarkConnection]);
                rule.extend([Expression::LoadPort(port), Expression::Redirect]);
            }
            vec![rule]
        }
        Effect::Loss { ppm } => vec![vec![
            Expression::LoadRandom(1_000_000),
            Expression::ToBigEndian,
            Expression::Compare(Comparison::Less, ppm.to_be_bytes().to_vec()),
            Expression::Count,
            Expression::Drop,
        ]],
        Effect::Partition => vec![vec![Expression::Count, Expression::Drop]],
        Effect::Reject => {
            let mut reset = protocol_is(TCP).to_vec();
            reset.extend([Expression::Count, Expression::RejectWithReset]);
            let mut rules = own_answers();
            rules.extend([reset, vec![Expression::Count, Expression::RejectWithIcmp]]);
            rules
        }
    }
}

/// Chooses the netfilter hooks for a fault. A hook is a point where the kernel lets rules see
/// packets. Each entry is (family, chain name, hook number, priority).
fn hooks(
    effect: &Effect,
    traffic: &Traffic,
    way: Way,
) -> &'static [(Family, &'static str, u32, i32)] {
    match (effect, way) {
        (Effect::Proxy(_), _) => &[(Family::Inet, "output", OUTPUT, DESTINATION_NAT)],
        // Only these hooks know the socket of a packet.
        (_, Way::In) if traffic.cgroup.is_some() => &[(Family::Inet, "input", INPUT, FILTER)],
        (_, Way::Out) if traffic.cgroup.is_some() => {
            &[(Family::Inet, "output", OUTPUT, BEFORE_TRACKING)]
        }
        // These hooks come after routing, because the kernel needs the route to send a reset.
        (Effect::Reject, Way::In) => {
            &[(Family::Inet, "input", INPUT, FILTER), (Family::Inet, "forward_in", FORWARD, FILTER)]
        }
        (Effect::Reject, Way::Out) => &[
            (Family::Inet, "output", OUTPUT, FILTER),
            (Family::Inet, "forward_out", FORWARD, FILTER),
        ],
        (_, Way::In) => &[(Family::Inet, "prerouting", PREROUTING, BEFORE_TRACKING)],
        // A drop in an earlier hook would give a UDP sender the error "operation not permitted".
        (Effect::Loss { .. } | Effect::Partition, Way::Out) => {
            &[(Family::Netdev, "egress", EGRESS, FILTER)]
        }
        // The remaining effects need a queue, which the egress hook does not support.
        (_, Way::Out) => &[(Family::Inet, "postrouting", POSTROUTING, LAST)],
    }
}

/// Builds the first nftables rule that a packet meets. While the fault's lease is valid, this rule
/// sends packets on to the chain that matches the fault's peers.
///
/// If the fault names an interface or a cgroup, the packet must match that too. The `netdev` family
/// needs no interface test, because its chains see only the named interface.
fn entrance(traffic: &Traffic, family: Family, way: Way) -> Vec<Expression> {
    let mut rule = vec![Expression::LoadEtherType, Expression::Alive];
    if let (Family::Inet, Some(interface)) = (family, &traffic.interface) {
        let mut name = interface.as_bytes().to_vec();
        name.resize(16, 0);
        rule.push(match way {
            Way::In => Expression::LoadInputInterface,
            Way::Out => Expression::LoadOutputInterface,
        });
        rule.push(is(&name));
    }
    if let Some(cgroup) = &traffic.cgroup {
        rule.push(Expression::LoadCgroup(cgroup.path.matches('/').count() as u32));
        rule.push(is(&cgroup.id.to_ne_bytes()));
    }
    rule.push(Expression::Jump(peers_chain(way)));
    rule
}

/// Builds the nftables tables that implement a network fault.
pub(crate) fn tables(
    id: &str,
    effect: &Effect,
    traffic: &Traffic,
    surroundings: &Surroundings,
    handler: Option<Handler>,
) -> Vec<Table> {
    let mut tables: Vec<Table> = Vec::new();
    for way in traffic.direction.parts() {
        let way = *way;
        let hooks = hooks(effect, traffic, way);
        let family = hooks[0].0;
        if tables.iter().all(|table| table.family != family) {
            tables.push(Table { family, name: format!("{PREFIX}{id}"), chains: Vec::new() });
        }
        let table = tables.iter_mut().find(|table| table.family == family).expect("just added");
        let mut found: Vec<Vec<Expression>> = exempt(effect, traffic, surroundings, way, family);
        if matches!(effect, Effect::Proxy(_) | Effect::Duplicate { .. }) {
            // Without this exemption, the worker's own packets would come back to it.
            found.push(vec![Expression::LoadMark, is(&MARK.to_ne_bytes())]);
        }
        found.iter_mut().for_each(|rule| rule.push(Expression::Return));
        for peer in &traffic.peers {
            for mut rule in peer_matches(peer, traffic.protocol, way, family) {
                // A packet that matches several peers is disturbed once.
                rule.extend([Expression::Count, Expression::Goto(effect_chain(way))]);
                found.push(rule);
            }
        }
        table.chains.push(Chain {
            name: effect_chain(way),
            hook: None,
            rules: effect_rules(effect, handler, way),
        });
        table.chains.push(Chain { name: peers_chain(way), hook: None, rules: found });
        for (_, name, number, priority) in hooks {
            let devices = match (family, &traffic.interface) {
                (Family::Inet, _) => Vec::new(),
                (Family::Netdev, Some(interface)) => vec![interface.clone()],
                (Family::Netdev, None) => surroundings.interfaces.clone(),
            };
            let is_nat = matches!(effect, Effect::Proxy(_));
            let hook = Some(Hook { number: *number, priority: *priority, devices, is_nat });
            table.chains.push(Chain { name, hook, rules: vec![entrance(traffic, family, way)] });
        }
    }
    tables
}
