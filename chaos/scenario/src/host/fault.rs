//! The data types that describe a fault: what it does, and to which traffic. `Display` describes a
//! fault in one sentence.

use std::fmt;
use std::net::IpAddr;

use probity_proto::times;
use probity_proto::units::decimal;
use serde::{Deserialize, Serialize};

use super::objects::{Cgroup, Space, Target};
use super::peer::Peer;
use super::proxied::Proxied;

/// The direction of packets, as this host sees it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Direction {
    /// From the peer to this host.
    In,
    /// From this host to the peer.
    Out,
    /// In and out.
    #[default]
    Both,
}

impl Direction {
    /// Splits this value into single directions. For example, `Both` gives `[Way::In, Way::Out]`,
    /// and `In` gives `[Way::In]`.
    pub fn parts(self) -> &'static [Way] {
        match self {
            Direction::In => &[Way::In],
            Direction::Out => &[Way::Out],
            Direction::Both => &[Way::In, Way::Out],
        }
    }
}

/// A single direction of packets. Unlike `Direction`, it cannot be both.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Way {
    /// From the peer.
    In,
    /// To the peer.
    Out,
}

/// The protocol above IP.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Protocol {
    /// TCP only.
    Tcp,
    /// UDP only.
    Udp,
    /// All protocols.
    #[default]
    Any,
}

/// The packets that a fault disturbs.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Traffic {
    /// The hosts or networks at the other end of the traffic. With `ports`, empty means all.
    pub peers: Vec<Peer>,
    /// Only packets of these ports of the host itself. Empty means all.
    #[serde(default)]
    pub ports: Vec<u16>,
    /// Packets with one of these ports at either end pass.
    #[serde(default)]
    pub spared_ports: Vec<u16>,
    /// The direction of the packets.
    pub direction: Direction,
    /// The protocol of the packets.
    pub protocol: Protocol,
    /// If set, the fault disturbs only packets that pass through this interface.
    pub interface: Option<String>,
    /// Only packets of the processes in this cgroup.
    pub cgroup: Option<Cgroup>,
}

/// The domain names whose DNS answers a fault disturbs.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Names {
    /// Lower-case names such as `db.example.com`, or `*.example.com` for all its subdomains.
    pub patterns: Vec<String>,
    /// Names that are never disturbed.
    pub exempt: Vec<String>,
}

/// How a fault changes a DNS answer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum DnsEffect {
    /// The name does not exist.
    NoSuchName,
    /// The name server has failed.
    ServerFailure,
    /// The answer is lost.
    NoAnswer,
    /// The answer is delayed.
    Delay {
        /// The length of the delay.
        delay_us: u64,
    },
    /// The answer gives this address for the name. The name gets no address of the other IP
    /// version.
    Address(IpAddr),
}

impl Names {
    /// Whether the domain name `name` matches one of the patterns and is not exempt.
    pub fn contain(&self, name: &str) -> bool {
        let matches = |pattern: &String| match pattern.strip_prefix('*') {
            Some(rest) => name.ends_with(rest),
            None => name == pattern,
        };
        self.patterns.iter().any(matches) && !self.exempt.iter().any(|exempt| exempt == name)
    }
}

/// What happens to the packets.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Effect {
    /// The packets are delayed.
    Latency {
        /// The average delay.
        delay_us: u64,
        /// The delay varies by at most this much in either direction.
        jitter_us: u64,
    },
    /// A random fraction of the packets is dropped.
    Loss {
        /// Dropped packets per million.
        ppm: u32,
    },
    /// All packets are dropped.
    Partition,
    /// All packets are answered with an error.
    Reject,
    /// The packets are delayed so that they do not exceed a rate limit.
    Bandwidth {
        /// The rate in each direction.
        bytes_per_s: u64,
    },
    /// A random fraction of the packets is delayed, so that later packets overtake them.
    Reorder {
        /// Delayed packets per million.
        ppm: u32,
        /// How long each delayed packet waits.
        delay_us: u64,
    },
    /// A random fraction of the packets is corrupted.
    Corrupt {
        /// Changed packets per million.
        ppm: u32,
    },
    /// A random fraction of the packets arrives twice.
    Duplicate {
        /// Duplicated packets per million.
        ppm: u32,
    },
    /// Connections are redirected to a proxy, which injects an HTTP or TLS fault.
    Proxy(Proxied),
    /// The packets pass, and the servers that they go to are listed.
    Watch,
    /// DNS answers for some names are changed.
    Dns {
        /// The domain names whose answers are changed.
        names: Names,
        /// What happens to the answers.
        effect: DnsEffect,
    },
}

impl Effect {
    /// Whether the effect is a loss of packets, in part or in full.
    pub fn drops_packets(&self) -> bool {
        matches!(self, Effect::Loss { .. } | Effect::Partition)
    }
}

/// The signal with which `process.kill` ends a process.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum KillSignal {
    /// SIGKILL, which is a crash.
    #[default]
    Kill,
    /// SIGTERM, which asks for a clean shutdown.
    Term,
}

/// A fault on this host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Fault {
    /// A fault on the traffic with some peers.
    Network {
        /// What happens to the packets.
        effect: Effect,
        /// Which packets.
        traffic: Traffic,
    },
    /// Processes are paused.
    Pause {
        /// The processes to pause.
        processes: Vec<Target>,
    },
    /// Processes are killed.
    Kill {
        /// The processes to kill.
        processes: Vec<Target>,
        /// The signal that they get.
        #[serde(default)]
        signal: KillSignal,
    },
    /// Processes get only a part of one processor.
    Throttle {
        /// The processes to throttle.
        processes: Vec<Target>,
        /// Their combined limit, in millionths of one processor.
        ppm: u32,
    },
    /// Processes read and write disks at a limited rate.
    SlowDisk {
        /// The processes whose disk I/O is limited.
        processes: Vec<Target>,
        /// The combined rate limit for all the processes.
        bytes_per_s: u64,
    },
    /// A unit of systemd is stopped.
    StopUnit {
        /// The unit's full name, such as `nginx.service`.
        unit: String,
    },
    /// Memory or disk space is used up.
    Fill {
        /// The memory or file system to fill.
        space: Space,
        /// How many bytes are used up.
        bytes: u64,
    },
    /// The processors are kept busy, so other programs get less processor time.
    Load {
        /// The share of the total processor capacity that the fault uses, in millionths.
        ppm: u32,
    },
}

impl fmt::Display for Traffic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let protocol = match self.protocol {
            Protocol::Tcp => "TCP ",
            Protocol::Udp => "UDP ",
            Protocol::Any => "",
        };
        let direction = match self.direction {
            Direction::In => "from",
            Direction::Out => "to",
            Direction::Both => "to and from",
        };
        let peers: Vec<String> = self.peers.iter().map(Peer::to_string).collect();
        let peers = if peers.is_empty() { "all clients".to_owned() } else { peers.join(", ") };
        write!(f, "{protocol}packets {direction} {peers}")?;
        if !self.ports.is_empty() {
            let ports: Vec<String> = self.ports.iter().map(u16::to_string).collect();
            write!(f, " at local port {}", ports.join(", "))?;
        }
        if !self.spared_ports.is_empty() {
            let ports: Vec<String> = self.spared_ports.iter().map(u16::to_string).collect();
            write!(f, " (except port {})", ports.join(", "))?;
        }
        match &self.interface {
            Some(interface) => write!(f, " through {interface}"),
            None => Ok(()),
        }
    }
}

impl fmt::Display for Effect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Effect::Latency { delay_us, jitter_us: 0 } => {
                write!(f, "wait {}", times::exact(*delay_us))
            }
            Effect::Latency { delay_us, jitter_us } => {
                let [from, to] = [delay_us - jitter_us, delay_us + jitter_us];
                write!(f, "wait {} to {}", times::exact(from), times::exact(to))
            }
            Effect::Loss { ppm } => {
                write!(f, "are lost with a chance of {} %", decimal(u64::from(*ppm), 10_000))
            }
            Effect::Reorder { ppm, delay_us } => {
                let percent = decimal(u64::from(*ppm), 10_000);
                write!(f, "wait {} with a chance of {percent} %", times::exact(*delay_us))
            }
            Effect::Corrupt { ppm } => {
                let percent = decimal(u64::from(*ppm), 10_000);
                write!(f, "have wrong data with a chance of {percent} %")
            }
            Effect::Duplicate { ppm } => {
                write!(f, "arrive twice with a chance of {} %", decimal(u64::from(*ppm), 10_000))
            }
            Effect::Watch => write!(f, "are watched"),
            Effect::Partition => write!(f, "are lost"),
            Effect::Proxy(proxied) => write!(f, "{proxied}"),
            Effect::Reject => write!(f, "are rejected with a TCP reset or ICMP"),
            Effect::Bandwidth { bytes_per_s } => {
                let kbit = decimal(bytes_per_s * 8, 1_000);
                write!(f, "pass at {kbit} kbit/s in each direction")
            }
            Effect::Dns { names, effect } => {
                write!(f, "about {}: ", names.patterns.join(", "))?;
                match effect {
                    DnsEffect::NoSuchName => write!(f, "no such name"),
                    DnsEffect::ServerFailure => write!(f, "server failure"),
                    DnsEffect::NoAnswer => write!(f, "they are lost"),
                    DnsEffect::Delay { delay_us } => {
                        write!(f, "they wait {}", times::exact(*delay_us))
                    }
                    DnsEffect::Address(address) => write!(f, "the address is {address}"),
                }
            }
        }
    }
}

fn names(targets: &[Target]) -> String {
    let name = |target: &Target| format!("{} ({})", target.name, target.process.pid);
    targets.iter().map(name).collect::<Vec<_>>().join(", ")
}

impl Fault {
    /// What a partition does to the multicast that the host sends. One such packet goes to a whole
    /// link, so it cannot be kept from a single peer.
    pub fn describe_multicast(&self) -> Option<&'static str> {
        let Fault::Network { effect: Effect::Partition, traffic } = self else { return None };
        let whole =
            Vec::from_iter(traffic.peers.iter().filter(|p| p.port.is_none() && p.prefix > 0));
        if whole.is_empty()
            || !traffic.ports.is_empty()
            || traffic.direction == Direction::In
            || traffic.protocol == Protocol::Tcp
        {
            return None;
        }
        Some(if whole.iter().any(|peer| peer.is_host()) {
            "multicast and broadcast, such as VRRP, still reach single peers: name their network"
        } else {
            "multicast and broadcast stop too if they come from an address in that network"
        })
    }

    /// The processes that the fault names.
    pub fn processes(&self) -> &[Target] {
        match self {
            Fault::Pause { processes }
            | Fault::Kill { processes, .. }
            | Fault::Throttle { processes, .. }
            | Fault::SlowDisk { processes, .. } => processes,
            Fault::Network { .. }
            | Fault::StopUnit { .. }
            | Fault::Fill { .. }
            | Fault::Load { .. } => &[],
        }
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Fault::Network { traffic: Traffic { cgroup: Some(cgroup), .. }, .. } = self {
            write!(f, "in cgroup {}: ", cgroup.path)?;
        }
        match self {
            Fault::Network { effect: effect @ Effect::Dns { .. }, traffic } => {
                let named = traffic.peers.iter().filter(|peer| peer.prefix > 0);
                let servers = String::from_iter(named.map(|peer| format!(" {peer}")));
                write!(f, "answers of name servers{servers} {effect}")
            }
            Fault::Network { effect: Effect::Proxy(proxied), traffic } => {
                let what = match proxied {
                    Proxied::Http(_) => "HTTP requests",
                    Proxied::Tls(_) => "TLS connections",
                };
                let peers: Vec<String> = traffic.peers.iter().map(Peer::to_string).collect();
                write!(f, "{what} to {} {proxied}", peers.join(", "))
            }
            Fault::Network { effect: effect @ Effect::Watch, .. } => {
                write!(f, "outgoing connections {effect}")
            }
            Fault::Network { effect, traffic } => write!(f, "{traffic} {effect}"),
            Fault::Pause { processes } => write!(f, "{} is paused", names(processes)),
            Fault::Kill { processes, signal: KillSignal::Term } => {
                write!(f, "{} gets SIGTERM", names(processes))
            }
            Fault::Kill { processes, signal: KillSignal::Kill } => {
                write!(f, "{} is killed", names(processes))
            }
            Fault::Throttle { processes, ppm } => {
                let percent = decimal(u64::from(*ppm), 10_000);
                write!(f, "{} gets at most {percent} % of one processor", names(processes))
            }
            Fault::SlowDisk { processes, bytes_per_s } => {
                let kb = decimal(*bytes_per_s, 1_000);
                write!(f, "{} reads and writes disks at {kb} kB/s", names(processes))
            }
            Fault::StopUnit { unit } => write!(f, "{unit} is stopped"),
            Fault::Fill { space, bytes } => {
                let mib = *bytes >> 20;
                match space {
                    Space::Memory => write!(f, "{mib} MiB of memory are used up"),
                    Space::Disk { path, .. } => {
                        write!(f, "{mib} MiB of the disk at {} are used up", path.display())
                    }
                }
            }
            Fault::Load { ppm } => {
                write!(f, "{} % of all processors are busy", decimal(u64::from(*ppm), 10_000))
            }
        }
    }
}
