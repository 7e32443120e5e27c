//! The first two lines on a connection to the injector: the client's question, and the answer.

use std::collections::BTreeMap;

use probity_scenario::host::Problem;
use serde::{Deserialize, Serialize};

use crate::plan::{Plan, Wish};

/// The first line that a client writes.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Question {
    /// Asks for a plan of this fault. The injector injects the fault only when the client sends its
    /// first lease renewal. So an injector that was stuck cannot inject a fault after its client
    /// has given up.
    Plan(Box<Wish>),
    /// What does this host support and allow?
    Offer,
    /// Is anything left of the fault with this label?
    IsLeft(String),
}

/// The first line that the injector writes.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Answer {
    Planned(Box<Plan>),
    Offer(Offer),
    IsLeft(bool),
    Refused(Vec<Problem>),
}

/// What a host supports and allows.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Offer {
    /// For each kind of fault: its mechanism, or why the injector refuses it.
    pub mechanisms: BTreeMap<String, Result<String, String>>,
    /// The maximum duration of a fault on this host.
    pub duration_max_us: u64,
    /// The pods of the host, or why they cannot be listed.
    pub pods: Result<Vec<OfferedPod>, String>,
}

/// A pod that runs on the host.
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
