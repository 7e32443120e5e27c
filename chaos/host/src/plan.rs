//! Plans a fault before the host is touched: checks its parameters against this host, and finds all
//! problems at once.

use std::collections::BTreeSet;
use std::net::IpAddr;

use probity_proto::units::format_duration;
use probity_proto::v1::UndoClass;
use probity_scenario::host::{
    Container, Effect, Fault, Names, Parsed, Peer, Problem, Protocol, Traffic, kind, parse_peer,
};
use probity_scenario::{Claim, similar_kinds, undo_class, undo_word};
use serde::{Deserialize, Serialize};

use crate::interface::{HostFiles, Wish};
use crate::lookup::container::in_network_of;
use crate::lookup::host::Host;
use crate::lookup::resolve::{addresses_of, names_in};
use crate::netfilter::firewall::Firewall;
use crate::netfilter::nft::QueueForm;
use crate::netfilter::rules::{DHCP_PORTS, DNS_PORT, Surroundings};
use crate::netfilter::treatment::Treatment;

/// The maximum duration of a fault. A person who needs more time can start another fault.
pub(crate) const LENGTH_MAX_US: u64 = 3_600_000_000;
/// Limit for a fault's ports times the host's addresses. Each pair needs rules of its own.
const OWN_ENDS_MAX: usize = 256;

/// A fault that can be injected into this host.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Plan {
    /// Identifies the fault on this host.
    pub id: String,
    /// The kind of fault.
    pub kind: String,
    /// The fault with all its parameters.
    pub fault: Fault,
    /// The duration of the fault.
    pub length_us: u64,
    /// The container or pod that the fault disturbs.
    pub container: Option<Container>,
    /// Whether the pod was chosen by labels, which the container runtime does not keep up to date.
    #[serde(default)]
    pub has_pod_labels: bool,
    /// The parts of `to` that are names.
    #[serde(default)]
    pub(crate) names: Vec<String>,
    pub(crate) label: String,
    pub(crate) files: HostFiles,
    pub(crate) surroundings: Surroundings,
    /// How the fault's nftables rules pass packets to a queue in user space. There are two ways,
    /// and not every kernel supports both. `None` if the fault does not need a queue.
    pub(crate) queue_form: Option<QueueForm>,
}

impl Plan {
    /// Makes a plan, or returns all reasons why the fault is impossible.
    pub fn make(wish: &Wish, host: &Host) -> Result<Plan, Vec<Problem>> {
        let mut problems = Vec::new();
        if !host.is_root {
            problems.push(Problem::new("", "faults on this host need root: run it with sudo"));
        }
        if wish.length_us == 0 || wish.length_us > LENGTH_MAX_US {
            let message = format!(
                "the duration must be more than 0s and at most {}",
                format_duration(LENGTH_MAX_US)
            );
            problems.push(Problem::new("for", message));
        }
        let coordinators = resolve_exempt(&wish.coordinators, &mut problems);
        let protected = resolve_exempt(&wish.protected_peers, &mut problems);
        let mut surroundings = Surroundings { coordinators, protected, ..Surroundings::default() };
        let Some(kind) = kind(&wish.kind) else {
            problems.push(Problem::new("", explain_unknown_kind(&wish.kind)));
            return Err(problems);
        };
        if (kind.undo as i32) < wish.undo as i32 {
            let word = undo_word(kind.undo);
            let message = format!("{} is {word}: accept that with --undo {word}", wish.kind);
            problems.push(Problem::new("undo", message));
        }
        let Parsed { mut fault, container, problems: found } =
            kind.parse(&wish.parameters, Some(&wish.files));
        problems.extend(found);
        if let Fault::Network { effect, traffic } = &mut fault {
            let mut network = host.clone();
            if container.is_some() {
                network = in_network_of(container.as_ref(), Host::look)
                    .map_err(|e| vec![Problem::new("container", e.to_string())])?;
            }
            adopt_network(&mut surroundings, traffic, &network);
            if let Effect::Dns { names, .. } = effect {
                let peers = wish.coordinators.iter().chain(&wish.protected_peers);
                names.exempt =
                    peers.chain(&wish.resolved_names).map(|name| host_of(name)).collect();
                // A prober's self-check queries the DNS root, whose name is empty.
                names.exempt.push(String::new());
                let is_local = |ip: &IpAddr| ip.is_loopback() || host.addresses.contains(ip);
                surroundings.has_local_resolver =
                    container.is_none() && host.name_servers.first().is_some_and(is_local);
            } else if container.is_none() && !wish.coordinators.is_empty() {
                surroundings.name_servers = host.name_servers.iter().map(name_server).collect();
            }
            problems.extend(interface_problem(traffic, &network));
            problems.extend(control_path_problems(traffic, &surroundings));
            problems.extend(own_port_problems(traffic, &surroundings));
        }
        if !problems.is_empty() {
            return Err(problems);
        }
        Ok(Plan {
            id: new_id(),
            kind: wish.kind.clone(),
            fault,
            length_us: wish.length_us,
            container,
            has_pod_labels: wish.parameters.get("pod").is_some_and(|pod| pod.contains('=')),
            names: names_in(wish.parameters.get("to").map_or("", String::as_str)),
            label: wish.label.clone(),
            files: wish.files.clone(),
            surroundings,
            queue_form: None,
        })
    }

    /// A plan that only tests whether this host supports a kind of fault. It disturbs nothing.
    pub(crate) fn for_attempt(kind: &str, fault: Fault) -> Plan {
        Plan {
            id: new_id(),
            kind: kind.to_owned(),
            fault,
            length_us: 0,
            container: None,
            has_pod_labels: false,
            names: Vec::new(),
            label: String::new(),
            files: HostFiles::default(),
            surroundings: Surroundings::default(),
            queue_form: None,
        }
    }

    /// How reliably the fault is undone.
    pub fn undo(&self) -> UndoClass {
        undo_class(&self.kind)
    }

    /// What the fault does, in one sentence.
    pub fn text(&self) -> String {
        let mut fault = self.fault.to_string();
        let spared = self.spared();
        if !spared.is_empty() {
            fault = format!("{fault}; spares {}", Vec::from_iter(spared).join(", "));
        }
        fault.extend(self.fault.describe_multicast().map(|what| format!("; {what}")));
        let Some(container) = &self.container else { return fault };
        let successors = if container.successors.is_some() { " and its successors" } else { "" };
        format!("in {}{successors}: {fault}", container.name)
    }

    /// The names and peers that the fault covers, but must leave alone.
    fn spared(&self) -> BTreeSet<String> {
        let Fault::Network { effect, traffic } = &self.fault else { return BTreeSet::new() };
        if let Effect::Dns { names, .. } = effect {
            let all = Names { exempt: Vec::new(), ..names.clone() };
            let is_name = |name: &&String| !name.is_empty() && name.parse::<IpAddr>().is_err();
            let exempt = names.exempt.iter().filter(is_name);
            return exempt.filter(|name| all.contain(name)).cloned().collect();
        }
        let Surroundings { coordinators, name_servers, protected, .. } = &self.surroundings;
        let is_covered = |exempt: &&Peer| traffic.peers.iter().any(|peer| peer.covers(exempt));
        let exempt = coordinators.iter().chain(name_servers).chain(protected);
        exempt.filter(is_covered).map(Peer::to_string).collect()
    }

    /// The objects on the host that this fault claims, such as the processes that it pauses. No
    /// other fault can claim them while this fault lasts.
    pub(crate) fn claims(&self) -> Vec<Claim> {
        Claim::of(&self.fault, self.container.as_ref())
    }

    /// Whether the fault's packets must pass through a queue to user space.
    pub(crate) fn needs_queue(&self) -> bool {
        match &self.fault {
            Fault::Network { effect, .. } => {
                Treatment::of(effect).is_some() && !effect.drops_packets()
            }
            Fault::Pause { .. }
            | Fault::Kill { .. }
            | Fault::Throttle { .. }
            | Fault::SlowDisk { .. }
            | Fault::StopUnit { .. }
            | Fault::Fill { .. }
            | Fault::Load { .. } => false,
        }
    }
}

/// Copies what the rules must know about the network in which the fault is injected.
pub(crate) fn adopt_network(surroundings: &mut Surroundings, traffic: &Traffic, network: &Host) {
    surroundings.interfaces = network.used_interfaces();
    surroundings.ssh_ports.extend(&network.ssh_ports);
    surroundings.ssh_ports.sort_unstable();
    surroundings.ssh_ports.dedup();
    surroundings.has_nat = network.firewall == Firewall::Translates;
    if !traffic.ports.is_empty() {
        surroundings.addresses = network.addresses.iter().copied().collect();
    }
}

/// A random id of 24 bits. Two faults get the same id with a chance of 1 in 16 million.
fn new_id() -> String {
    format!("{:06x}", rand::random::<u32>() >> 8)
}

/// The host part of `HOST:PORT`, in lower case and without a trailing dot.
fn host_of(address: &str) -> String {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    host.trim_end_matches('.').to_ascii_lowercase()
}

fn name_server(address: &IpAddr) -> Peer {
    Peer::host(*address, Some(DNS_PORT))
}

fn explain_unknown_kind(name: &str) -> String {
    if name.starts_with("proxy.") {
        return format!("{name} is not a fault on a host: use a game day, or `probity proxy`");
    }
    format!("unknown fault {name:?}: expected one of {}", similar_kinds(name))
}

/// Resolves the names of the peers that no fault may disturb.
fn resolve_exempt(names: &[String], problems: &mut Vec<Problem>) -> Vec<Peer> {
    let mut peers = Vec::new();
    for name in names {
        match parse_peer(name, addresses_of) {
            Ok(found) => peers.extend(found),
            Err(message) => {
                let message = format!("cannot exempt a peer from the fault: {message}");
                problems.push(Problem::new("", message));
            }
        }
    }
    peers
}

fn interface_problem(traffic: &Traffic, host: &Host) -> Option<Problem> {
    let wanted = traffic.interface.as_ref()?;
    if host.interfaces.contains_key(wanted) {
        return None;
    }
    let known: Vec<&str> = host.interfaces.keys().map(String::as_str).collect();
    let message = format!("this host has no interface {wanted:?}; it has {}", known.join(", "));
    Some(Problem::new("interface", message))
}

/// Returns a problem for each forbidden peer in `traffic`. A peer is an address or network, with an
/// optional port. A fault must not name:
///
/// - the ports of ssh and DHCP
/// - the coordinators, OTLP collectors and name servers in `surroundings`
/// - peers that the host's owner has protected
///
/// A fault may name a whole network that contains a coordinator, for example. The packet filter
/// then leaves the coordinator's traffic alone.
pub(crate) fn control_path_problems(
    traffic: &Traffic,
    surroundings: &Surroundings,
) -> Vec<Problem> {
    let mut problems = Vec::new();
    for peer in &traffic.peers {
        let Some(port) = peer.port else { continue };
        if surroundings.ssh_ports.contains(&port) {
            let message = format!(
                "{peer} is ssh, which faults leave alone so that users can reach the host: \
                 choose another port"
            );
            problems.push(Problem::new("to", message));
        }
        if DHCP_PORTS.contains(&port) && traffic.protocol != Protocol::Tcp {
            let message = format!("{peer} is DHCP, which the host needs to keep its address");
            problems.push(Problem::new("to", message));
        }
        if surroundings.name_servers.contains(peer) {
            let message =
                format!("{peer} is a name server of the prober: use the faults dns.* with to");
            problems.push(Problem::new("to", message));
        }
        let is_coordinator = |c: &&Peer| c.port == Some(port) && c.address == peer.address;
        if let Some(coordinator) = surroundings.coordinators.iter().find(is_coordinator) {
            let message = format!(
                "{coordinator} is a coordinator or collector, which the prober needs: choose \
                 another peer"
            );
            problems.push(Problem::new("to", message));
        }
    }
    let is_protected = |peer: &&Peer| surroundings.protected.iter().any(|p| p.covers(peer));
    for peer in traffic.peers.iter().filter(is_protected) {
        let message = format!("the owner of this host protects {peer}: choose another peer");
        problems.push(Problem::new("to", message));
    }
    problems
}

/// Returns a problem for each port of the host itself that a fault must not name.
fn own_port_problems(traffic: &Traffic, surroundings: &Surroundings) -> Vec<Problem> {
    let mut problems = Vec::new();
    for port in &traffic.ports {
        let own = surroundings.own_ends(&[*port]);
        let is_among = |servers: &[Peer]| {
            servers.iter().any(|s| own.iter().any(|end| end.covers(s) || s.covers(end)))
        };
        let reasons = [
            (surroundings.ssh_ports.contains(port), "ssh, which users need to reach the host"),
            (
                DHCP_PORTS.contains(port) && traffic.protocol != Protocol::Tcp,
                "DHCP, which the host needs to keep its address",
            ),
            (is_among(&surroundings.name_servers), "a name server, which the prober needs"),
            (is_among(&surroundings.coordinators), "a coordinator or collector of the prober"),
            (is_among(&surroundings.protected), "protected by the owner of this host"),
        ];
        for (_, reason) in reasons.iter().filter(|(applies, _)| *applies) {
            problems.push(Problem::new("port", format!("{port} is {reason}: choose another port")));
        }
    }
    let pairs = surroundings.own_ends(&traffic.ports).len();
    if pairs > OWN_ENDS_MAX {
        let message = format!(
            "the ports and the host's addresses make {pairs} pairs: at most {OWN_ENDS_MAX}; choose \
             fewer ports, or a pod or container"
        );
        problems.push(Problem::new("port", message));
    }
    problems
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wish(kind: &str, parameters: &[(&str, &str)], length_us: u64) -> Wish {
        Wish {
            kind: kind.to_owned(),
            parameters: parameters
                .iter()
                .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
                .collect(),
            length_us,
            undo: UndoClass::Supervised,
            coordinators: vec!["10.0.0.1:7601".to_owned()],
            protected_peers: vec!["10.0.1.0/24".to_owned()],
            ..Wish::default()
        }
    }

    fn host() -> Host {
        let interfaces = [("lo", true), ("eth0", true), ("veth1", false)];
        Host {
            is_root: true,
            interfaces: interfaces.iter().map(|(n, used)| ((*n).to_owned(), *used)).collect(),
            ssh_ports: vec![22, 2022],
            name_servers: vec![[10, 0, 0, 53].into()],
            ..Host::default()
        }
    }

    #[test]
    fn all_problems_of_a_plan_are_found_at_once() {
        let to = "10.0.0.1:7601,10.0.0.9:2022,10.0.1.7";
        let wish =
            wish("network.partition", &[("to", to), ("interface", "eth7")], 2 * LENGTH_MAX_US);
        let problems = Plan::make(&wish, &Host { is_root: false, ..host() }).expect_err("refused");
        let problems: Vec<String> = problems.iter().map(Problem::to_string).collect();
        assert_eq!(
            problems,
            [
                "faults on this host need root: run it with sudo",
                "--for: the duration must be more than 0s and at most 1h",
                "--interface: this host has no interface \"eth7\"; it has eth0, lo, veth1",
                "--to: 10.0.0.1:7601 is a coordinator or collector, which the prober needs: choose \
                 another peer",
                "--to: 10.0.0.9:2022 is ssh, which faults leave alone so that users can reach the \
                 host: choose another port",
                "--to: the owner of this host protects 10.0.1.7: choose another peer",
            ]
        );
    }

    #[test]
    fn names_of_protected_peers_are_exempt_from_faults_on_names() {
        let mut wish = wish("dns.nxdomain", &[("name", "*")], 1_000_000);
        wish.protected_peers = vec!["localhost:5432".to_owned()];

        let plan = Plan::make(&wish, &host()).expect("a plan");

        let Fault::Network { effect: Effect::Dns { names, .. }, .. } = plan.fault else {
            panic!("{:?} is not a fault on names", plan.fault)
        };
        assert!(names.exempt.contains(&"localhost".to_owned()), "{names:?}");
    }

    #[test]
    fn own_ports_of_the_control_path_are_refused() {
        for (address, port, expected) in [
            ([10, 0, 0, 2], "2022", Some("2022 is ssh")),
            ([10, 0, 0, 2], "68", Some("68 is DHCP")),
            ([10, 0, 0, 1], "7601", Some("7601 is a coordinator")),
            ([10, 0, 0, 53], "53", Some("53 is a name server")),
            ([10, 0, 1, 7], "6379", Some("6379 is protected")),
            ([10, 0, 0, 2], "53,6379,7601", None),
        ] {
            let host = Host { addresses: [IpAddr::from(address)].into(), ..host() };
            let plan = Plan::make(&wish("network.partition", &[("port", port)], 1_000), &host);
            match (plan, expected) {
                (Ok(_), None) => {}
                (Err(problems), Some(start)) if problems[0].message.starts_with(start) => {}
                (plan, _) => panic!("port {port}: expected {expected:?}, found {plan:?}"),
            }
        }
    }

    #[test]
    fn permanent_fault_must_be_accepted() {
        let wish = wish("process.kill", &[("process", "no-such-program")], 1_000_000);
        let problems = Plan::make(&wish, &host()).expect_err("refused");
        assert_eq!(
            problems[0].to_string(),
            "--undo: process.kill is permanent: accept that with --undo permanent"
        );
    }

    #[test]
    fn networks_that_contain_the_control_path_are_accepted() {
        let wish = wish("network.partition", &[("to", "0.0.0.0/0")], 1_000_000);
        let plan = Plan::make(&wish, &host()).expect("a plan");
        assert_eq!(plan.surroundings.name_servers[0].to_string(), "10.0.0.53:53");
        assert_eq!(plan.surroundings.interfaces, ["eth0", "lo"]);
        assert_eq!(plan.fault.to_string(), "packets to and from 0.0.0.0/0 are lost");
        assert!(plan.text().ends_with("; spares 10.0.0.1:7601, 10.0.0.53:53, 10.0.1.0/24"));
    }
}
