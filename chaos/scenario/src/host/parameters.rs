//! Reads the parameters of faults. Each parameter is a name with a text value, as in a scenario's
//! step. The reader collects all problems instead of stopping at the first.

use std::collections::BTreeMap;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use probity_proto::units;
use serde::{Deserialize, Serialize};

use super::fault::{Direction, DnsEffect, Effect, Fault, KillSignal, Names, Protocol, Traffic};
use super::objects::{Cgroup, Container, Lookup, Space, Target, Usage};
use super::peer::{Peer, parse_peer};
use super::pod::PodSelector;

/// Limit for the peers of a fault. Each peer needs a rule, and the kernel checks each packet
/// against all rules.
const PEERS_MAX: usize = 64;
/// Limit for the host's own ports in a fault. Each needs rules for each address of the host.
const PORTS_MAX: usize = 16;
const DNS_PORT: u16 = 53;
/// The minimum length of a container id. `docker ps` shows this many digits, and `crictl ps` one
/// more.
const ID_DIGITS_MIN: usize = 12;
/// The highest value of the parameter `max`, which limits how many processes a fault may select. A
/// higher value would probably cover a whole host, or be a mistake.
pub const PROCESSES_MAX: usize = 100;
/// The longest delay. Longer ones look like a partition: use `network.partition`.
const DELAY_MAX_US: u64 = 60_000_000;

/// A parameter of a kind of fault.
#[derive(Debug, Clone, Copy)]
pub struct Parameter {
    /// The parameter's name in scenarios. As a command-line option, it starts with two dashes:
    /// `--delay`.
    pub name: &'static str,
    /// Its value if it is not given. A parameter without a default is required.
    pub default: Option<&'static str>,
    /// A value to show as an example. For an optional parameter, this is a copy of the default,
    /// even if the default is an empty string.
    pub example: &'static str,
}

/// What is wrong with a fault.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Problem {
    /// The name of the invalid parameter. Empty if the problem is not about one parameter.
    pub parameter: String,
    /// What is wrong, and what would work.
    pub message: String,
}

impl Problem {
    /// A problem of a parameter.
    pub fn new(parameter: &str, message: impl Into<String>) -> Problem {
        Problem { parameter: parameter.to_owned(), message: message.into() }
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.parameter.is_empty() {
            write!(f, "{}", self.message)
        } else {
            write!(f, "--{}: {}", self.parameter, self.message)
        }
    }
}

pub(crate) const fn required(name: &'static str, example: &'static str) -> Parameter {
    Parameter { name, default: None, example }
}

pub(crate) const fn optional(name: &'static str, default: &'static str) -> Parameter {
    Parameter { name, default: Some(default), example: default }
}

/// Parses a host name, or a pattern such as `*.example.com` for all subdomains.
fn parse_name(text: &str) -> Result<String, String> {
    let name = text.trim().trim_end_matches('.').to_ascii_lowercase();
    let rest = name.strip_prefix("*.").unwrap_or(&name);
    let is_valid = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    if name == "*" || !rest.is_empty() && rest.chars().all(is_valid) {
        return Ok(name);
    }
    Err(format!("invalid name {text:?}: expected for example db.example.com, *.example.com or *"))
}

fn parse_ports(text: &str) -> Result<Vec<u16>, String> {
    let parse = |port: &str| match port.trim().parse() {
        Ok(port @ 1..) => Ok(port),
        _ => Err(format!("invalid port {port:?}: expected a number from 1 to 65535")),
    };
    let ports: Vec<u16> = text.split(',').map(parse).collect::<Result<_, _>>()?;
    if ports.len() > PORTS_MAX {
        return Err(format!("{} ports are too many: at most {PORTS_MAX}", ports.len()));
    }
    Ok(ports)
}

fn all_peers(port: Option<u16>) -> Vec<Peer> {
    let families = [Ipv4Addr::UNSPECIFIED.into(), Ipv6Addr::UNSPECIFIED.into()];
    families.map(|address| Peer { address, prefix: 0, port }).to_vec()
}

fn parse_flag(text: &str) -> Result<bool, String> {
    text.parse().map_err(|_| format!("invalid value {text:?}: expected true or false"))
}

fn parse_container_id(id: &str) -> Result<String, String> {
    if id.len() >= ID_DIGITS_MIN && id.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return Ok(id.to_owned());
    }
    Err(format!(
        "invalid id {id:?}: expected at least {ID_DIGITS_MIN} hexadecimal digits, as `docker ps` \
         and `crictl ps` show them"
    ))
}

/// Reads parameters and collects their problems. A value with a problem is replaced by a default,
/// so that the other parameters are still read.
pub(crate) struct Reader<'g> {
    kind: &'static str,
    parameters: Vec<Parameter>,
    given: &'g BTreeMap<String, String>,
    /// Finds pods, processes and similar objects on the host. If this is `None`, the reader checks
    /// only the syntax of the values.
    host: Option<&'g dyn Lookup>,
    pub(crate) container: Option<Container>,
    pub(crate) problems: Vec<Problem>,
}

impl<'g> Reader<'g> {
    /// Creates a reader, and records a problem for each given parameter that the kind does not
    /// have.
    pub(crate) fn new(
        kind: &'static str,
        parameters: Vec<Parameter>,
        given: &'g BTreeMap<String, String>,
        host: Option<&'g dyn Lookup>,
    ) -> Reader<'g> {
        let known: Vec<&str> = parameters.iter().map(|p| p.name).collect();
        let message = format!("{kind} has no such parameter; it has {}", known.join(", "));
        let is_unknown = |name: &&String| parameters.iter().all(|p| p.name != **name);
        let unknown = given.keys().filter(is_unknown);
        let problems = unknown.map(|name| Problem::new(name, message.clone())).collect();
        Reader { kind, parameters, given, host, container: None, problems }
    }

    pub(crate) fn report(&mut self, name: &str, message: impl Into<String>) {
        self.problems.push(Problem::new(name, message));
    }

    pub(crate) fn text(&mut self, name: &str) -> Option<String> {
        let default = self
            .parameters
            .iter()
            .find(|parameter| parameter.name == name)
            .and_then(|parameter| parameter.default);
        let text = self.given.get(name).map(String::as_str).or(default).map(str::to_owned);
        if text.is_none() {
            self.report(name, format!("{} needs this parameter", self.kind));
        }
        text
    }

    pub(crate) fn parsed<T: Default>(
        &mut self,
        name: &str,
        parse: fn(&str) -> Result<T, String>,
    ) -> T {
        let Some(text) = self.text(name) else { return T::default() };
        parse(&text).unwrap_or_else(|message| {
            self.report(name, message);
            T::default()
        })
    }

    pub(crate) fn delay_us(&mut self, name: &str) -> u64 {
        self.parsed(name, |text| {
            let us = units::parse_duration(text)?;
            if us > DELAY_MAX_US {
                return Err(format!(
                    "{text} is too long: at most 1m; network.partition drops packets"
                ));
            }
            Ok(us)
        })
    }

    pub(crate) fn check_jitter(&mut self, effect: &Effect) {
        if let Effect::Latency { delay_us, jitter_us } = effect
            && self.problems.is_empty()
        {
            if *delay_us == 0 {
                self.report("delay", "0s delays nothing: expected for example 100ms");
            } else if jitter_us > delay_us {
                self.report("jitter", "it is longer than the delay, and packets cannot be early");
            }
        }
    }

    pub(crate) fn percent_ppm(&mut self, name: &str) -> u32 {
        self.parsed(name, |text| {
            let with_sign = if text.ends_with('%') { text.to_owned() } else { format!("{text}%") };
            match units::parse_percent_ppm(&with_sign)? {
                0 => Err("0% has no effect: expected for example 10%".to_owned()),
                ppm => Ok(ppm),
            }
        })
    }

    pub(crate) fn rate(&mut self, name: &str) -> u64 {
        self.parsed(name, |text| {
            // 10Mbit is an eighth of 10MB.
            let bytes = match text.strip_suffix("bit") {
                Some(number) => units::parse_bytes(&format!("{number}B")).map(|bits| bits / 8),
                None => units::parse_bytes(text),
            };
            match bytes {
                Err(_) => Err(format!(
                    "invalid rate {text:?}: expected for example 10Mbit, or 1MiB for bytes per \
                     second"
                )),
                Ok(0) => Err("nothing would pass: expected for example 10Mbit".to_owned()),
                Ok(rate) => Ok(rate),
            }
        })
    }

    pub(crate) fn direction(&mut self) -> Direction {
        self.parsed("direction", |text| match text {
            "in" => Ok(Direction::In),
            "out" => Ok(Direction::Out),
            "both" => Ok(Direction::Both),
            _ => Err(format!("unknown direction {text:?}: expected in, out or both")),
        })
    }

    pub(crate) fn signal(&mut self) -> KillSignal {
        self.parsed("signal", |text| match text.to_ascii_uppercase().as_str() {
            "KILL" | "SIGKILL" | "9" => Ok(KillSignal::Kill),
            "TERM" | "SIGTERM" | "15" => Ok(KillSignal::Term),
            _ => Err(format!("unknown signal {text:?}: expected KILL or TERM")),
        })
    }

    fn protocol(&mut self) -> Protocol {
        self.parsed("protocol", |text| match text {
            "tcp" => Ok(Protocol::Tcp),
            "udp" => Ok(Protocol::Udp),
            "any" => Ok(Protocol::Any),
            _ => Err(format!("unknown protocol {text:?}: expected tcp, udp or any")),
        })
    }

    pub(crate) fn peers(&mut self) -> Vec<Peer> {
        let Some(text) = self.text("to") else { return Vec::new() };
        let mut peers = Vec::new();
        let host = self.host;
        let resolve = |name: &str| match host {
            Some(host) => host.resolve(name),
            None => Ok(vec![Ipv4Addr::UNSPECIFIED.into()]),
        };
        for part in text.split(',') {
            match parse_peer(part, resolve) {
                Ok(found) => peers.extend(found),
                Err(message) => self.report("to", message),
            }
        }
        if peers.len() > PEERS_MAX {
            let message = format!(
                "{} addresses are too many: at most {PEERS_MAX}; a network such as 10.0.0.0/8 \
                 counts as one",
                peers.len()
            );
            self.report("to", message);
        }
        peers
    }

    /// Calls `find` to look up an object on the host, such as a pod. If that fails, records a
    /// problem for the parameter `name` and returns `None`. Also returns `None` if the reader only
    /// checks syntax.
    fn look_up<T>(
        &mut self,
        name: &str,
        find: impl FnOnce(&dyn Lookup) -> Result<T, String>,
    ) -> Option<T> {
        find(self.host?).map_err(|message| self.report(name, message)).ok()
    }

    /// Reads the parameters `container`, `pod` and `follow`. Call it first, because other
    /// parameters, such as `process`, are looked up inside the chosen container or pod.
    pub(crate) fn read_container(&mut self, is_of_network: bool) {
        let follows = self.given.contains_key("follow") && self.parsed("follow", parse_flag);
        if follows && !self.given.contains_key("pod") {
            self.report("follow", "only a pod can be followed: choose a pod");
        }
        self.container = match (self.given.get("container"), self.given.get("pod")) {
            (None, None) => None,
            (Some(_), Some(_)) if is_of_network => {
                self.report("container", "the containers of a pod share its network: remove this");
                None
            }
            (Some(_), None) => {
                let id = self.parsed("container", |id| parse_container_id(id).map(Some));
                id.and_then(|id| self.look_up("container", |host| host.find_container(&id)))
            }
            (only, Some(_)) => {
                let only = only.map(String::as_str);
                if let Some(Err(why)) = only.map(probity_proto::names::Name::check) {
                    self.report("container", why);
                }
                let selector = self.parsed("pod", |text| PodSelector::parse(text).map(Some));
                let pod =
                    selector.and_then(|s| self.look_up("pod", |host| host.find_pod(&s, only)));
                pod.map(|pod| Container { successors: pod.successors.filter(|_| follows), ..pod })
            }
        };
    }

    /// Reads the parameter `process`, and returns the cgroup of the matching processes. A network
    /// fault then disturbs only this cgroup's packets. Returns `None` if the parameter is absent or
    /// invalid, and also if the reader only checks syntax.
    pub(crate) fn cgroup(&mut self) -> Option<Cgroup> {
        let wanted = self.given.get("process")?;
        if self.given.contains_key("pod") || self.given.contains_key("container") {
            self.report("process", "choose either a process, or a pod or container");
            return None;
        }
        self.look_up("process", |host| host.find_cgroup(wanted))
    }

    pub(crate) fn address(&mut self) -> IpAddr {
        let address = self.parsed("address", |text| {
            let address = text.parse().map(Some);
            address.map_err(|_| format!("invalid address {text:?}: expected for example 192.0.2.1"))
        });
        address.unwrap_or(IpAddr::V4(Ipv4Addr::UNSPECIFIED))
    }

    fn name_servers(&mut self) -> Vec<Peer> {
        if !self.given.contains_key("to") {
            return all_peers(Some(DNS_PORT));
        }
        let parse = |text: &str| {
            let server = |part| match parse_peer(part, |_| Ok(Vec::new()))?[..] {
                [peer @ Peer { port: None | Some(DNS_PORT), .. }] => {
                    Ok(Peer { port: Some(DNS_PORT), ..peer })
                }
                _ => Err(format!("invalid name server {part:?}: expected for example 10.0.0.2")),
            };
            if text.split(',').count() > PEERS_MAX {
                return Err(format!("too many name servers: at most {PEERS_MAX}"));
            }
            text.split(',').map(server).collect()
        };
        self.parsed("to", parse)
    }

    pub(crate) fn dns(&mut self, effect: DnsEffect) -> Fault {
        let patterns = self.parsed("name", |text| text.split(',').map(parse_name).collect());
        let traffic = Traffic {
            peers: self.name_servers(),
            ports: Vec::new(),
            spared_ports: Vec::new(),
            direction: Direction::In,
            protocol: Protocol::Udp,
            interface: None,
            cgroup: self.cgroup(),
        };
        let names = Names { patterns, exempt: Vec::new() };
        Fault::Network { effect: Effect::Dns { names, effect }, traffic }
    }

    /// Reads the fault's `path` parameter, and returns a `Space` that names the file system at that
    /// path. If the fault targets a container, the path is inside that container. Otherwise the
    /// path is on the host.
    pub(crate) fn disk(&mut self) -> Space {
        let path = self.text("path").unwrap_or_default().into();
        let root = self.container.as_ref().map(|c| format!("/proc/{}/root", c.main.pid).into());
        Space::Disk { path, root }
    }

    /// The bytes that are missing until the share in `size` is in use.
    fn bytes_to_level(&mut self, space: &Space) -> u64 {
        let ppm = u128::from(self.percent_ppm("size"));
        let container = self.container.clone();
        let measure = |host: &dyn Lookup| {
            let usage = host.usage(space, container.as_ref());
            let usage = usage.map_err(|error| format!("cannot measure the space: {error}"))?;
            let wanted = (u128::from(usage.total_bytes) * ppm / 1_000_000) as u64;
            if ppm > 0 && wanted <= usage.used_bytes {
                let percent = usage.used_bytes * 100 / usage.total_bytes.max(1);
                return Err(format!("{percent}% are in use already: expected a higher level"));
            }
            Ok(wanted.saturating_sub(usage.used_bytes))
        };
        self.look_up("size", measure).unwrap_or(0)
    }

    pub(crate) fn fill(&mut self, space: Space) -> Fault {
        let bytes = if self.given.get("size").is_some_and(|size| size.ends_with('%')) {
            self.bytes_to_level(&space)
        } else {
            self.parsed("size", |text| match units::parse_bytes(text)? {
                0 => Err("0 bytes fill nothing: expected for example 1GiB".to_owned()),
                bytes => Ok(bytes),
            })
        };
        match self
            .host
            .map_or(Ok(u64::MAX), |host| host.usage(&space, None).map(Usage::available_bytes))
        {
            Ok(available) if bytes > available => {
                let mib = available >> 20;
                self.report("size", format!("it is more than the {mib} MiB that are available"));
            }
            Ok(_) => {}
            Err(error) => {
                let parameter = if space == Space::Memory { "size" } else { "path" };
                self.report(parameter, format!("cannot measure the space: {error}"));
            }
        }
        Fault::Fill { space, bytes }
    }

    fn processes_max(&mut self) -> usize {
        self.parsed("max", |text| match text.parse::<usize>() {
            Ok(max @ 1..=PROCESSES_MAX) => Ok(max),
            _ => Err(format!("invalid number {text:?}: expected 1 to {PROCESSES_MAX}")),
        })
    }

    pub(crate) fn processes(&mut self) -> Vec<Target> {
        let max = self.processes_max();
        let Some(wanted) = self.text("process") else { return Vec::new() };
        let container = self.container.clone();
        self.look_up("process", |host| host.find_processes(Some(&wanted), max, container.as_ref()))
            .unwrap_or_default()
    }

    /// Like [`Reader::processes`], but a pod or a container without `process` stands for all of its
    /// processes.
    pub(crate) fn processes_or_container(&mut self) -> Vec<Target> {
        let has = |name| self.given.contains_key(name);
        if has("process") || !has("pod") && !has("container") {
            return self.processes();
        }
        let max = if has("max") { self.processes_max() } else { PROCESSES_MAX };
        let Some(container) = self.container.clone() else { return Vec::new() };
        self.look_up("", |host| host.find_processes(None, max, Some(&container)))
            .unwrap_or_default()
    }

    pub(crate) fn unit(&mut self) -> String {
        let Some(name) = self.text("unit") else { return String::new() };
        self.look_up("unit", |host| host.find_unit(&name)).unwrap_or_default()
    }

    pub(crate) fn network(&mut self, effect: Effect, direction: Direction) -> Fault {
        let has_ports = self.given.contains_key("port");
        let spares = self.given.contains_key("spare");
        let has_peers = self.given.contains_key("to");
        let peers = if has_ports && !has_peers {
            Vec::new()
        } else if !has_peers {
            all_peers(None)
        } else {
            self.peers()
        };
        let traffic = Traffic {
            peers,
            ports: if has_ports { self.parsed("port", parse_ports) } else { Vec::new() },
            spared_ports: if spares { self.parsed("spare", parse_ports) } else { Vec::new() },
            direction,
            protocol: self.protocol(),
            interface: self.text("interface").filter(|name| !name.is_empty()),
            cgroup: self.cgroup(),
        };
        let chosen = traffic.peers.iter().flat_map(|peer| &peer.port).chain(&traffic.ports);
        if let Some(port) = chosen.into_iter().find(|port| traffic.spared_ports.contains(port)) {
            let message =
                format!("port {port} is also chosen for the fault: remove it from one of the two");
            self.report("spare", message);
        }
        Fault::Network { effect, traffic }
    }
}
