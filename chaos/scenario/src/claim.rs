//! Detects conflicts between faults. A fault claims each object that it cannot share, such as a
//! process that it pauses. Two faults conflict if they claim the same object. A network delay
//! claims nothing, so two delays can run together, and their times add up.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::host::{Container, Effect, Fault, Peer, Target};
use crate::process::Process;

/// An object that only one fault at a time can disturb.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Claim {
    /// The fault proxy with this name.
    Proxy(String),
    /// A process. Only one tracer at a time can pause it.
    Process(Target),
    /// The unit of systemd with this name.
    Unit(String),
    /// The connections to one peer. HTTP and TLS faults each start their own proxy, but the kernel
    /// can redirect a connection to only one proxy.
    Connections {
        /// The network that the connections belong to. For a container's network, this is a process
        /// in that network namespace. For the host's network, it is `None`.
        sandbox: Option<Process>,
        /// The peer.
        peer: Peer,
    },
}

impl Claim {
    /// Returns the objects that a host fault cannot share with another fault, such as the processes
    /// that it pauses.
    pub fn of(fault: &Fault, container: Option<&Container>) -> Vec<Claim> {
        match fault {
            Fault::Network { effect: Effect::Proxy(_), traffic } => {
                let sandbox = container.map(|container| container.sandbox);
                traffic
                    .peers
                    .iter()
                    .map(|peer| Claim::Connections { sandbox, peer: *peer })
                    .collect()
            }
            Fault::Pause { processes }
            | Fault::Throttle { processes, .. }
            | Fault::SlowDisk { processes, .. } => {
                processes.iter().cloned().map(Claim::Process).collect()
            }
            Fault::StopUnit { unit } => vec![Claim::Unit(unit.clone())],
            Fault::Network { .. }
            | Fault::Kill { .. }
            | Fault::Fill { .. }
            | Fault::Load { .. } => Vec::new(),
        }
    }

    fn overlaps(&self, other: &Claim) -> bool {
        if let Claim::Connections { sandbox, peer } = self
            && let Claim::Connections { sandbox: other_sandbox, peer: other_peer } = other
        {
            return sandbox == other_sandbox
                && (peer.covers(other_peer) || other_peer.covers(peer));
        }
        self == other
    }
}

impl fmt::Display for Claim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Claim::Proxy(name) => write!(f, "fault proxy {name:?}"),
            Claim::Process(target) => write!(f, "{} ({})", target.name, target.process.pid),
            Claim::Unit(name) => write!(f, "{name}"),
            Claim::Connections { peer, .. } => write!(f, "the connections to {peer}"),
        }
    }
}

/// Returns an error if a `wanted` claim overlaps one of the claims `held` by the active fault `id`.
pub fn check_conflict(wanted: &[Claim], id: &str, held: &[Claim]) -> Result<(), String> {
    match held.iter().find(|held| wanted.iter().any(|wanted| wanted.overlaps(held))) {
        Some(claim) => Err(format!("fault {id} already disturbs {claim}: end that fault first")),
        None => Ok(()),
    }
}
