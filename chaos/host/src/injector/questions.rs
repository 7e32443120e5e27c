//! The first two lines on a connection to the injector: the client's question, and the answer.

use std::collections::BTreeMap;

use probity_scenario::host::Problem;
use serde::{Deserialize, Serialize};

use crate::plan::{Plan, Wish};

/// The first line that a client writes.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Question {
    /// Asks the injector to validate and plan this fault, without injecting it yet. The client must
    /// confirm the plan by sending `Order::Renew`, and only then does the injector inject the
    /// fault. A client that has given up waiting never confirms, so a slow injector cannot inject
    /// an unwanted fault.
    Plan(Box<Wish>),
    /// What does this host support and allow?
    Offer,
    /// Is anything left of the fault with this label?
    IsLeft(String),
}

/// The injector's answer to a client's `Question`. It is the first line that the injector sends on
/// a connection.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Answer {
    Planned(Box<Plan>),
    Offer(Offer),
    IsLeft(bool),
    Refused(Vec<Problem>),
}

/// The injector's answer when a client asks which faults it can request on this host.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Offer {
    /// Maps each kind of fault to the technique that injects it, such as "nftables" or "ptrace". An
    /// error says why the injector refuses that kind.
    pub mechanisms: BTreeMap<String, Result<String, String>>,
    /// The maximum duration of a fault on this host.
    pub duration_max_us: u64,
    /// The pods of the host, or why they cannot be listed.
    pub pods: Result<Vec<OfferedPod>, String>,
}

/// A Kubernetes pod on the injector's host. The injector lists these pods in its `Offer`, so that a
/// client knows which pods it could disturb.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct OfferedPod {
    /// Its namespace in Kubernetes.
    pub namespace: String,
    /// Its name.
    pub name: String,
    /// Its labels.
    pub labels: BTreeMap<String, String>,
    /// Whether it uses the network of the host.
    pub host_network: bool,
}
