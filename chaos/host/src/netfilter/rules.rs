//! Builds the nftables rules for a network fault.
//!
//! In each direction, a packet passes three chains of rules:
//!
//! 1. The first chain checks that the fault's lease is still valid.
//! 2. `peers_in` or `peers_out` selects packets by address and port. For a fault on the host's own
//!    ports, `ports_in` or `ports_out` narrows this selection.
//! 3. `effect_in` or `effect_out` disturbs the selected packets.
//!
//! The last two chains count packets, so the fault can tell "no traffic matched" from "matched
//! without effect".
//!
//! The host must stay reachable, so ssh, DHCP and IPv6 neighbour discovery are exempt. The host's
//! probers can also still reach their coordinators and OTLP collectors. Their name servers are
//! exempt too, except in DNS faults and in faults in a container.

use std::net::IpAddr;

use probity_scenario::host::{DnsEffect, Effect, LOOPBACK, Peer, Protocol, Traffic, Way};
use serde::{Deserialize, Serialize};

use super::hooks::{
    BEFORE_TRACKING, Dropping, Entrance, INPUT, LAST, OUTPUT, POSTROUTING, egress_hook, entrances,
    hook,
};
use super::marked::{MARK, REJECT_MARK, TRIAL_MARK, connection_mark};
use super::matching::{
    End, ICMP, ICMP_V6, Matcher, Rule, TCP, UDP, each_with, echo_requests, follows_handshake,
    interface_is, is, lease_is_valid, mark_is, opens_connection, port_is, protocol_is,
    resets_connection, translated_packets,
};
use super::nft::{
    Chain, Comparison, Expression, Family, Header, PREFIX, QueueForm, QueueTarget, Table,
};

/// The range of ICMPv6 message types that IPv6 uses to discover routers and neighbours. Both ends
/// are included.
const DISCOVERY: [u8; 2] = [133, 137];
pub(crate) const DHCP_PORTS: [u16; 4] = [67, 68, 546, 547];
pub(crate) const DNS_PORT: u16 = 53;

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
    /// The host's own addresses. Empty unless the fault names ports of the host.
    #[serde(default)]
    pub(crate) addresses: Vec<IpAddr>,
    /// Whether the host translates addresses.
    #[serde(default)]
    pub(crate) has_nat: bool,
    /// Of a DNS fault: whether the prober asks a resolver on this host.
    #[serde(default)]
    pub(crate) has_local_resolver: bool,
}

impl Surroundings {
    /// These ports at each address of the host.
    pub(crate) fn own_ends(&self, ports: &[u16]) -> Vec<Peer> {
        let others = self.addresses.iter().filter(|address| !address.is_loopback());
        let addresses = others.map(|address| Peer::host(*address, None)).chain(LOOPBACK);
        let with_ports = |own| ports.iter().map(move |port| Peer { port: Some(*port), ..own });
        addresses.flat_map(with_ports).collect()
    }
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

const PEERS: [&str; 2] = ["peers_in", "peers_out"];
const PORTS: [&str; 2] = ["ports_in", "ports_out"];
const EFFECTS: [&str; 2] = ["effect_in", "effect_out"];
const MARKED: &str = "marked";
/// The chains that count the selected packets.
pub(crate) const PEER_CHAINS: &[&str] = &[PEERS[0], PEERS[1], PORTS[0], PORTS[1]];
/// The chains that count the disturbed packets.
pub(crate) const EFFECT_CHAINS: &[&str] = &[EFFECTS[0], EFFECTS[1], MARKED];
/// The chain that counts the connection attempts that have passed the firewall to the proxy.
pub(crate) const ARRIVED: &str = "arrived";
/// The chain that counts the connection attempts that go to a peer without being redirected.
pub(crate) const BYPASSED: &str = "bypassed";

/// The actions that tag a connection with `mark`, and redirect it to a local port.
pub(crate) fn redirect_to(port: u16, mark: u32) -> Rule {
    let (mark, port) = (Expression::LoadNumber(mark), Expression::LoadPort(port));
    vec![mark, Expression::MarkConnection, port, Expression::Redirect]
}

/// With the actions `hand_over`, the worker resets both ends of open connections.
fn reject_rules(hand_over: &[Expression]) -> Vec<Rule> {
    let with_reset = [Expression::Count, Expression::RejectWithReset];
    let with_icmp = [Expression::Count, Expression::RejectWithIcmp];
    // The kernel's answers to rejected packets pass the same hooks, and must not be rejected too.
    let answers = vec![resets_connection(), protocol_is(ICMP), protocol_is(ICMP_V6)];
    [
        each_with(echo_requests(), &with_icmp),
        each_with(answers, &[Expression::Return]),
        each_with(vec![[protocol_is(TCP), mark_is(REJECT_MARK)].concat()], &with_reset),
        each_with(vec![follows_handshake()], hand_over),
        each_with(vec![protocol_is(TCP)], &with_reset),
        vec![with_icmp.to_vec()],
    ]
    .concat()
}

/// All that the rules of one fault depend on.
#[derive(Debug)]
pub(crate) struct Rules<'f> {
    pub(crate) id: &'f str,
    pub(crate) effect: &'f Effect,
    pub(crate) traffic: &'f Traffic,
    pub(crate) surroundings: &'f Surroundings,
    pub(crate) handler: Option<Handler>,
}

impl Rules<'_> {
    /// Builds the nftables tables that implement the fault.
    pub(crate) fn tables(&self) -> Vec<Table> {
        let table =
            |family| Table { family, name: format!("{PREFIX}{}", self.id), chains: Vec::new() };
        let (mut inet, mut netdev) = (table(Family::Inet), table(Family::Netdev));
        let has_nat = self.surroundings.has_nat;
        for entrance in entrances(self.effect, self.traffic, has_nat, self.dropping()) {
            let table = if entrance.family == Family::Inet { &mut inet } else { &mut netdev };
            if !table.has_chain(PEERS[entrance.way as usize]) {
                table.chains.extend(self.chains_of(entrance.way, entrance.family));
            }
            table.chains.push(self.entrance_chain(entrance));
        }
        if let Some(Dropping::ByMark(devices)) = self.dropping() {
            let marked = [lease_is_valid(), mark_is(connection_mark(self.id))].concat();
            let rules = each_with(vec![marked], &[Expression::Count, Expression::Drop]);
            netdev.chains.push(Chain { name: MARKED, hook: Some(egress_hook(devices)), rules });
        }
        if let Some(Handler::Proxy { port, .. }) = self.handler {
            inet.chains.extend(self.connection_counters(port));
        }
        if matches!(self.effect, Effect::Dns { effect: DnsEffect::Delay { .. }, .. }) {
            inet.chains.push(self.local_queries_chain());
        }
        [inet, netdev].into_iter().filter(|table| !table.chains.is_empty()).collect()
    }

    pub(super) fn matcher(&self, family: Family) -> Matcher {
        Matcher { family, has_nat: self.surroundings.has_nat }
    }

    /// How outgoing packets are dropped. `None` if the fault drops none, or uses a plain drop.
    fn dropping(&self) -> Option<Dropping<'_>> {
        let goes_out = self.traffic.direction.parts().contains(&Way::Out);
        if !self.effect.drops_packets() || !goes_out || self.traffic.cgroup.is_some() {
            return None;
        }
        if self.handler.is_some() {
            return Some(Dropping::InQueue);
        }
        let routed = &self.surroundings.interfaces;
        let devices = self.traffic.interface.as_ref().map_or(&routed[..], std::slice::from_ref);
        // Only the egress hook sees the packets of a bridge's port.
        if self.surroundings.has_nat && devices.iter().all(|device| routed.contains(device)) {
            return Some(Dropping::ByMark(devices));
        }
        Some(Dropping::AtEgress(devices))
    }

    /// Tests that the lease is valid, and that the packet has the fault's interface and cgroup.
    /// The `netdev` family needs no interface test: its chains see only the named interface.
    pub(super) fn is_in_scope(&self, way: Way, family: Family) -> Rule {
        let mut rule = lease_is_valid();
        if let (Family::Inet, Some(interface)) = (family, &self.traffic.interface) {
            rule.extend(interface_is(way, interface));
        }
        if let Some(cgroup) = &self.traffic.cgroup {
            rule.push(Expression::LoadCgroup(cgroup.path.matches('/').count() as u32));
            rule.push(is(&cgroup.id.to_ne_bytes()));
        }
        rule
    }

    fn entrance_chain(&self, entrance: Entrance) -> Chain {
        let Entrance { name, family, way, hook, only, except } = entrance;
        let mut enter = self.is_in_scope(way, family);
        enter.push(Expression::Jump(PEERS[way as usize]));
        let rules = [each_with(except, &[Expression::Return]), each_with(only, &enter)].concat();
        Chain { name, hook: Some(hook), rules }
    }

    /// Builds the chains that select and disturb the packets of one direction.
    fn chains_of(&self, way: Way, family: Family) -> Vec<Chain> {
        let Traffic { peers, ports, protocol, .. } = self.traffic;
        let matcher = self.matcher(family);
        let chain = |names: [&'static str; 2], rules| Chain {
            name: names[way as usize],
            hook: None,
            rules,
        };
        let mut chains = vec![chain(EFFECTS, self.effect_rules(way))];
        // With `Goto`, a packet that matches several rules is disturbed once.
        let mut next = vec![Expression::Count, Expression::Goto(EFFECTS[way as usize])];
        let mut of_peers = matcher.peers(peers, *protocol, End::of_peer(way));
        if *self.effect == Effect::Partition && way == Way::Out && ports.is_empty() {
            of_peers.extend(matcher.to_groups_in(peers, *protocol));
        }
        if !ports.is_empty() {
            let own = self.surroundings.own_ends(ports);
            let of_ports = matcher.peers(&own, *protocol, End::of_host(way));
            chains.push(chain(PORTS, each_with(of_ports, &next)));
            next = vec![Expression::Goto(PORTS[way as usize])];
            if peers.is_empty() {
                of_peers = vec![Rule::new()];
            }
        }
        chains.push(chain(PEERS, [self.exempt(way, family), each_with(of_peers, &next)].concat()));
        chains
    }

    /// Builds the rules that let those packets pass that this fault must not disturb.
    pub(super) fn exempt(&self, way: Way, family: Family) -> Vec<Rule> {
        let (surroundings, matcher) = (self.surroundings, self.matcher(family));
        let mut rules = vec![mark_is(TRIAL_MARK)];
        // A server can run on this host, so it can be either end of a packet.
        for end in End::BOTH {
            rules.extend(matcher.peers(&surroundings.coordinators, Protocol::Tcp, end));
            rules.extend(matcher.peers(&surroundings.name_servers, Protocol::Any, end));
        }
        rules.extend(matcher.peers(&surroundings.protected, Protocol::Any, End::of_peer(way)));
        if !self.traffic.ports.is_empty() {
            // A port of the host can be translated to a protected peer.
            rules.extend(matcher.peers(&surroundings.protected, Protocol::Any, End::of_host(way)));
        }
        // DNS faults need no further exemptions: they match only answers of name servers. Loopback
        // must not be exempt, because a name server can run there.
        if matches!(self.effect, Effect::Dns { .. }) {
            return each_with(rules, &[Expression::Return]);
        }
        if matches!(self.effect, Effect::Proxy(_) | Effect::Duplicate { .. }) {
            // Without this exemption, the worker's own packets would come back to it.
            rules.push(mark_is(MARK));
        }
        let peers = &self.traffic.peers;
        let has_loopback = |peer: &Peer| LOOPBACK.iter().any(|net| peer.contains(net.address));
        if peers.iter().any(has_loopback) && !peers.iter().any(|peer| peer.address.is_loopback()) {
            rules.extend(matcher.peers(&LOOPBACK, Protocol::Any, End::of_peer(way)));
        }
        for end in End::BOTH {
            let ssh_ports = surroundings.ssh_ports.iter();
            rules.extend(ssh_ports.flat_map(|port| matcher.port(TCP, end, *port)));
            for port in &self.traffic.spared_ports {
                rules.extend([TCP, UDP].map(|number| matcher.port(number, end, *port)).concat());
            }
            rules.extend(DHCP_PORTS.map(|port| port_is(UDP, end, port)));
        }
        let mut discovery = protocol_is(ICMP_V6);
        discovery.push(Expression::Load(Header::Transport, 0, 1));
        discovery.push(Expression::Compare(Comparison::AtLeast, vec![DISCOVERY[0]]));
        discovery.push(Expression::Compare(Comparison::AtMost, vec![DISCOVERY[1]]));
        rules.push(discovery);
        each_with(rules, &[Expression::Return])
    }

    /// The actions that hand a packet to the worker.
    pub(super) fn hand_over(&self, way: Way) -> Rule {
        match self.handler {
            Some(Handler::Queues(queues)) => {
                let target = QueueTarget { number: queues.number(way), form: queues.form };
                vec![Expression::Queue(target)]
            }
            Some(Handler::Proxy { port, mark }) => redirect_to(port, mark),
            None => Rule::new(),
        }
    }

    /// Builds the rules that apply the effect to a packet, for example by dropping it. Earlier
    /// rules have already selected which packets to disturb.
    fn effect_rules(&self, way: Way) -> Vec<Rule> {
        let hand_over = vec![[vec![Expression::Count], self.hand_over(way)].concat()];
        match self.effect {
            // The copy of a translated packet would be tracked as a second connection, which takes
            // the place of the real one.
            Effect::Duplicate { .. } if way == Way::Out && self.surroundings.has_nat => {
                [each_with(translated_packets(), &[Expression::Return]), hand_over].concat()
            }
            Effect::Latency { .. }
            | Effect::Bandwidth { .. }
            | Effect::Reorder { .. }
            | Effect::Corrupt { .. }
            | Effect::Duplicate { .. }
            | Effect::Dns { .. }
            | Effect::Proxy(_) => hand_over,
            Effect::Loss { ppm } => {
                let spare = vec![
                    Expression::LoadRandom(1_000_000),
                    Expression::ToBigEndian,
                    Expression::Compare(Comparison::AtLeast, ppm.to_be_bytes().to_vec()),
                    Expression::Return,
                ];
                [vec![spare], self.drop_rules(way)].concat()
            }
            Effect::Partition => self.drop_rules(way),
            Effect::Reject => reject_rules(&self.hand_over(way)),
            Effect::Watch => Vec::new(),
        }
    }

    fn drop_rules(&self, way: Way) -> Vec<Rule> {
        let plain = vec![Expression::Count, Expression::Drop];
        match self.dropping().filter(|_| way == Way::Out) {
            None | Some(Dropping::AtEgress(_)) => vec![plain],
            Some(Dropping::ByMark(devices)) => {
                let mark = Expression::LoadNumber(connection_mark(self.id));
                let hooked = devices.iter().map(|device| interface_is(way, device)).collect();
                let marked = each_with(hooked, &[mark, Expression::MarkPacket, Expression::Return]);
                [marked, vec![plain]].concat()
            }
            // TCP hides a plain drop from the program.
            Some(Dropping::InQueue) => vec![
                [protocol_is(TCP), plain].concat(),
                [vec![Expression::Count], self.hand_over(way)].concat(),
            ],
        }
    }

    /// Builds the chains that count which connection attempts reach the proxy, and which do not.
    fn connection_counters(&self, proxy_port: u16) -> [Chain; 3] {
        let to_proxy = port_is(TCP, End::Destination, proxy_port);
        let arrived =
            vec![[opens_connection(), to_proxy.clone(), vec![Expression::Count]].concat()];
        let matcher = self.matcher(Family::Inet);
        let to_peers = matcher.peers(&self.traffic.peers, Protocol::Tcp, End::Destination);
        let bypassed = [
            each_with(vec![to_proxy], &[Expression::Return]),
            self.exempt(Way::Out, Family::Inet),
            each_with(to_peers, &[Expression::Count, Expression::Return]),
        ];
        let attempts = [opens_connection(), self.is_in_scope(Way::Out, Family::Inet)].concat();
        let attempts = each_with(vec![attempts], &[Expression::Jump(BYPASSED)]);
        let leaving = match self.traffic.cgroup {
            Some(_) => hook(OUTPUT, LAST),
            None => hook(POSTROUTING, BEFORE_TRACKING),
        };
        [
            Chain { name: ARRIVED, hook: Some(hook(INPUT, LAST)), rules: arrived },
            Chain { name: BYPASSED, hook: None, rules: bypassed.concat() },
            Chain { name: "leaving", hook: Some(leaving), rules: attempts },
        ]
    }

    /// Builds the chain that shows the worker the queries to resolvers on this host.
    fn local_queries_chain(&self) -> Chain {
        let show = [
            interface_is(Way::Out, "lo"),
            port_is(UDP, End::Destination, DNS_PORT),
            self.is_in_scope(Way::Out, Family::Inet),
            // The queue of the answers must know their queries.
            self.hand_over(Way::In),
        ];
        let rules = [self.exempt(Way::Out, Family::Inet), vec![show.concat()]].concat();
        Chain { name: "local_queries", hook: Some(hook(OUTPUT, BEFORE_TRACKING)), rules }
    }
}
