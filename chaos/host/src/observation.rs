//! The measured effect of a fault, such as the number of delayed packets. A fault that disturbed
//! nothing has tested nothing.

use std::fmt;
use std::net::SocketAddr;
use std::time::Duration;

use probity_proto::footprint::CONTACTS_MAX;
use probity_proto::v1::Contact;
use serde::{Deserialize, Serialize};

/// What a fault has done so far.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "of", rename_all = "lowercase")]
pub enum Observation {
    /// A fault on the network.
    Packets {
        /// The number of packets to or from the fault's peers.
        matched: u64,
        /// The number of packets that the fault disturbed. These packets also count in `matched`.
        disturbed: u64,
        /// What the fault did to the disturbed packets.
        deed: Deed,
        /// Whether all this traffic was that of a prober on this host.
        #[serde(default, rename = "onlyProbers")]
        only_probers: bool,
        /// The packets that have no tag of a prober. 0 if the fault names the service itself.
        #[serde(default)]
        untagged: u64,
        /// For how long the fault had been active when it counted these packets.
        #[serde(default, rename = "activeMs")]
        active_ms: u64,
    },
    /// The number of requests that an HTTP or TLS fault has matched and disturbed.
    Requests {
        /// The number of requests to the fault's peers; for TLS, the number of connections.
        matched: u64,
        /// The number of requests that the fault disturbed. A TLS fault counts connections instead.
        disturbed: u64,
        /// The connections whose requests the fault cannot see.
        #[serde(default)]
        skipped: Skipped,
        /// Whether all this traffic was that of a prober on this host.
        #[serde(default, rename = "onlyProbers")]
        only_probers: bool,
        /// The packets that have no tag of a prober. 0 if the fault names the service itself.
        #[serde(default)]
        untagged: u64,
        /// For how long the fault had been active when it counted these packets.
        #[serde(default, rename = "activeMs")]
        active_ms: u64,
    },
    /// The number of processes that the fault has paused or killed.
    Processes {
        /// The number of processes that the fault disturbs.
        number: usize,
        /// Whether the fault paused the processes or killed them.
        deed: Deed,
    },
    /// What processes have done after SIGTERM.
    Shutdown {
        /// The number of processes that got the signal.
        asked: usize,
        /// How many of them have ended.
        ended: usize,
    },
    /// How much memory or disk space the fault has used up.
    Space {
        /// The bytes that are used up.
        bytes: u64,
    },
    /// The state of the systemd unit that the fault has stopped.
    Unit {
        /// Whether it is still stopped.
        stopped: bool,
    },
    /// How much processor time the processes have used while the fault throttled them.
    Throttle {
        /// The requested limit, in percent of one processor.
        asked: f64,
        /// The measured use, in percent of one processor.
        measured: f64,
        /// How many times the processes were paused because they had used up their share of
        /// processor time.
        pauses: u64,
    },
    /// How fast the processes have read and written data while the fault limited their disk
    /// traffic.
    Disk {
        /// The bytes per second that were asked for.
        asked: u64,
        /// The bytes per second that the processes have read and written.
        measured: u64,
        /// How many times a thread was paused because it exceeded the rate.
        pauses: u64,
    },
    /// What `network.watch` has found.
    Servers {
        /// The servers that were in use.
        servers: Vec<SeenServer>,
    },
    /// A load on the processors.
    Load {
        /// The requested load, in percent of all processors.
        asked: f64,
        /// The measured load, in percent of all processors.
        measured: f64,
    },
}

/// A server that programs have connected to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SeenServer {
    /// The address that they have dialed.
    pub address: SocketAddr,
    /// Whether it got datagrams.
    pub udp: bool,
    /// Its DNS name.
    pub name: Option<String>,
    /// Whether a fault on this host can use that name.
    pub name_resolves: bool,
}

impl fmt::Display for SeenServer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.address, if self.udp { "/udp" } else { "" })?;
        self.name.as_ref().map_or(Ok(()), |name| write!(f, " ({name})"))
    }
}

/// The connections to the peers of an HTTP or TLS fault that do not go through its proxy.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Skipped {
    /// The connections that were open before the fault began.
    pub open: u64,
    /// The later attempts to connect that did not reach the proxy, such as forwarded ones.
    pub attempts: u64,
}

impl fmt::Display for Skipped {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.open {
            0 => {}
            1 => write!(f, "; skipped 1 connection that was already open")?,
            open => write!(f, "; skipped {open} connections that were already open")?,
        }
        match self.attempts {
            0 => Ok(()),
            1 => write!(f, "; 1 attempt to connect did not reach the proxy"),
            attempts => write!(f, "; {attempts} attempts to connect did not reach the proxy"),
        }
    }
}

/// The action that a fault takes on a packet or a process, such as delaying the packet.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Deed {
    /// The packet is delayed.
    Delayed,
    /// The packet is dropped.
    Lost,
    /// The packet is answered with an error.
    Rejected,
    /// The packet waits until the rate limit allows it to pass.
    Paced,
    /// The fault corrupts the packet. All DNS faults also report this value, even if they only
    /// delay or drop an answer.
    Changed,
    /// The packet arrives twice.
    Duplicated,
    /// The process is paused.
    Paused,
    /// The process is killed.
    Killed,
}

/// Whether a fault had an effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EffectSeen {
    /// The fault disturbed something.
    Seen,
    /// No traffic or process matched the fault.
    NothingMatched,
    /// The fault was active, but had no measurable effect. For example, some packets matched a loss
    /// fault, but by chance none was dropped.
    WithoutEffect,
}

impl Deed {
    fn word(self) -> &'static str {
        match self {
            Deed::Delayed => "delayed",
            Deed::Lost => "lost",
            Deed::Rejected => "rejected",
            Deed::Paced => "paced",
            Deed::Changed => "changed",
            Deed::Duplicated => "duplicated",
            Deed::Paused => "paused",
            Deed::Killed => "killed",
        }
    }
}

impl EffectSeen {
    /// The effect as text for the user, such as "no traffic matched".
    pub fn word(self) -> &'static str {
        match self {
            EffectSeen::Seen => "seen",
            EffectSeen::NothingMatched => "no traffic matched",
            EffectSeen::WithoutEffect => "matched without effect",
        }
    }
}

impl Observation {
    /// Adds the packet or request counts of `earlier` to this observation. A fault can move to a
    /// new pod when its pod is replaced, and the totals must include the old pod.
    pub(crate) fn add(&mut self, earlier: Observation) {
        use Observation::{Packets, Requests, Servers};
        if let (Servers { servers }, Servers { servers: before }) = (&mut *self, &earlier) {
            servers.retain(|server| !before.contains(server));
            servers.extend_from_slice(before);
            servers.truncate(CONTACTS_MAX);
        }
        let (Packets { matched, disturbed, .. } | Requests { matched, disturbed, .. }) = earlier
        else {
            return;
        };
        let (matched_before, disturbed_before) = (matched, disturbed);
        if let Packets { matched, disturbed, active_ms, .. }
        | Requests { matched, disturbed, active_ms, .. } = self
        {
            *active_ms += earlier.active_for().as_millis() as u64;
            *matched += matched_before;
            *disturbed += disturbed_before;
        }
        if let (Requests { skipped, .. }, Requests { skipped: before, .. }) = (self, earlier) {
            skipped.open += before.open;
            skipped.attempts += before.attempts;
        }
    }

    /// The servers that the fault has found, for the report to the coordinators.
    pub fn contacts(&self) -> Vec<Contact> {
        let Observation::Servers { servers } = self else { return Vec::new() };
        let contact = |server: &SeenServer| Contact {
            address: server.address.to_string(),
            udp: server.udp,
            name: server.name.clone().unwrap_or_default(),
            name_resolves: server.name_resolves,
        };
        servers.iter().map(contact).collect()
    }

    /// Whether the fault has met only the traffic of a prober on this host.
    pub fn met_only_probers(&self) -> bool {
        use Observation::{Packets, Requests};
        matches!(self, Packets { only_probers: true, .. } | Requests { only_probers: true, .. })
    }

    /// The packets that have no tag of a prober.
    pub fn untagged(&self) -> u64 {
        use Observation::{Packets, Requests};
        let (Packets { untagged, .. } | Requests { untagged, .. }) = self else { return 0 };
        *untagged
    }

    /// For how long the fault had been active when it counted its packets. An injector of an
    /// earlier release leaves this at zero.
    pub fn active_for(&self) -> Duration {
        use Observation::{Packets, Requests};
        let (Packets { active_ms, .. } | Requests { active_ms, .. }) = self else {
            return Duration::ZERO;
        };
        Duration::from_millis(*active_ms)
    }

    /// Whether the fault had an effect.
    pub fn effect(&self) -> EffectSeen {
        match self {
            Observation::Servers { servers } if servers.is_empty() => EffectSeen::NothingMatched,
            Observation::Servers { .. } => EffectSeen::Seen,
            Observation::Requests { matched: 0, skipped, .. } if *skipped != Skipped::default() => {
                EffectSeen::WithoutEffect
            }
            Observation::Packets { matched: 0, .. } | Observation::Requests { matched: 0, .. } => {
                EffectSeen::NothingMatched
            }
            Observation::Packets { disturbed: 0, .. }
            | Observation::Requests { disturbed: 0, .. } => EffectSeen::WithoutEffect,
            Observation::Packets { .. } | Observation::Requests { .. } => EffectSeen::Seen,
            Observation::Processes { number: 0, .. } => EffectSeen::NothingMatched,
            Observation::Processes { .. } => EffectSeen::Seen,
            Observation::Shutdown { ended: 0, .. } => EffectSeen::WithoutEffect,
            Observation::Shutdown { .. } => EffectSeen::Seen,
            Observation::Disk { measured: 0, .. } => EffectSeen::NothingMatched,
            Observation::Disk { pauses: 0, .. } => EffectSeen::WithoutEffect,
            Observation::Disk { .. } => EffectSeen::Seen,
            Observation::Space { bytes: 0 } => EffectSeen::WithoutEffect,
            Observation::Space { .. } => EffectSeen::Seen,
            Observation::Unit { stopped: true } => EffectSeen::Seen,
            Observation::Unit { stopped: false } => EffectSeen::WithoutEffect,
            Observation::Throttle { pauses: 0, .. } => EffectSeen::WithoutEffect,
            Observation::Throttle { .. } => EffectSeen::Seen,
            // A smaller load would be shown as 0.0 %.
            Observation::Load { measured, .. } if *measured >= 0.05 => EffectSeen::Seen,
            Observation::Load { .. } => EffectSeen::WithoutEffect,
        }
    }
}

impl fmt::Display for Observation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let whose = if self.met_only_probers() { ", all of them the prober's own" } else { "" };
        match self {
            Observation::Servers { servers } => {
                const NAMED_MAX: usize = 10;
                write!(f, "servers in use: {}", servers.len())?;
                servers.iter().take(NAMED_MAX).try_for_each(|server| write!(f, ", {server}"))
            }
            Observation::Packets { matched: 0, .. } => write!(f, "0 packets matched"),
            Observation::Packets { matched, disturbed, deed, .. } => {
                write!(f, "{disturbed} of {matched} packets {}{whose}", deed.word())
            }
            Observation::Requests { matched: 0, skipped, .. } => {
                write!(f, "0 requests matched{skipped}")
            }
            Observation::Requests { matched, disturbed, skipped, .. } => {
                write!(f, "{disturbed} of {matched} requests affected{whose}{skipped}")
            }
            Observation::Processes { number: 1, deed } => write!(f, "1 process {}", deed.word()),
            Observation::Processes { number, deed } => {
                write!(f, "{number} processes {}", deed.word())
            }
            Observation::Shutdown { asked, ended } => {
                write!(f, "{ended} of {asked} processes ended after SIGTERM")
            }
            Observation::Space { bytes } => write!(f, "{} MiB used up", bytes >> 20),
            Observation::Unit { stopped: true } => write!(f, "the unit is stopped"),
            Observation::Unit { stopped: false } => write!(f, "something has started the unit"),
            Observation::Throttle { asked, measured, .. } => {
                write!(f, "at most {asked:.1} % of one processor, measured {measured:.1} %")
            }
            Observation::Disk { asked, measured, .. } => {
                write!(f, "at most {} kB/s, measured {} kB/s", asked / 1_000, measured / 1_000)
            }
            Observation::Load { asked, measured } => {
                write!(f, "asked {asked:.1} % of all processors, measured {measured:.1} %")
            }
        }
    }
}
