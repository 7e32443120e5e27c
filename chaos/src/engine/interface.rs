//! The types that a prober exchanges with its fault engine: configuration, orders and events.

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use probity_proto::commands::AllowedCommand;
use probity_proto::v1::{FaultSpec, FaultState, UndoClass};
use tokio::sync::oneshot;

use crate::proxy::ProxyConfig;

/// The configuration of an engine.
#[derive(Debug, Clone, Default)]
pub struct EngineConfig {
    /// The directory of the journal.
    pub journal_dir: PathBuf,
    /// The fault proxies to run.
    pub proxies: Vec<ProxyConfig>,
    /// The kinds of fault that the owner of the host allows, such as `proxy.reset` or `proxy.*`. An
    /// empty list allows none.
    pub allow: Vec<String>,
    /// The commands that the owner of the host allows.
    pub commands: Vec<AllowedCommand>,
    /// The secrets in this directory are hidden in the output of checks and load.
    pub secrets_dir: Option<PathBuf>,
    /// The lifetime of a toxic that was added through Toxiproxy's API. Each change to the toxic
    /// restarts its timer.
    pub toxic_age_max: Duration,
    /// The path of the injector's socket. The engine connects to this socket to request host
    /// faults.
    pub injector: PathBuf,
    /// HOST:PORT of the coordinators and collectors that no fault may cut off (rule R8).
    pub control_path: ControlPath,
}

/// Lists the peers of a prober when a fault starts, because members come and go.
#[derive(Clone)]
pub struct ControlPath(Arc<dyn Fn() -> Vec<String> + Send + Sync>);

impl ControlPath {
    /// `list` returns HOST:PORT of each peer.
    pub fn new(list: impl Fn() -> Vec<String> + Send + Sync + 'static) -> ControlPath {
        ControlPath(Arc::new(list))
    }

    pub(crate) fn peers(&self) -> Vec<String> {
        self.0()
    }
}

impl Default for ControlPath {
    fn default() -> ControlPath {
        ControlPath::new(Vec::new)
    }
}

impl fmt::Debug for ControlPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.peers().fmt(f)
    }
}

/// An order to inject a fault.
#[derive(Debug, Clone)]
pub struct FaultOrder {
    /// The id of the fault. An id is never reused.
    pub fault_id: String,
    /// The kind of the fault and its parameters.
    pub spec: FaultSpec,
    /// The fault ends after this time unless the lease is renewed.
    pub lease: Duration,
    /// The fault ends after this time, even if the lease is renewed.
    pub not_after: Duration,
}

/// A change of a fault's state.
#[derive(Debug, Clone, PartialEq)]
pub struct FaultEvent {
    /// The id of the fault.
    pub fault_id: String,
    /// The new state.
    pub state: FaultState,
    /// An explanation for people.
    pub detail: String,
    /// How reliably the fault is undone.
    pub undo: UndoClass,
    /// An upper bound for the time since the change. The end of a fault is reported late: after its
    /// undo is verified, and sometimes only after the prober has restarted.
    pub ago: Duration,
    /// At the end of `network.watch`: the servers that it has found.
    pub contacts: Vec<probity_proto::v1::Contact>,
    /// Whether the fault has met only the prober's own traffic.
    pub met_only_prober: bool,
    /// At the end of a check or a load: its exit code and its last lines.
    pub helper_end: Option<probity_proto::v1::HelperEnd>,
}

#[derive(Debug)]
pub(super) enum Order {
    Start(FaultOrder),
    Renew(String, Duration),
    End(String, String),
    EndAll(String),
    Shutdown(oneshot::Sender<()>),
}
