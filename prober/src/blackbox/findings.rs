//! What the metrics of a probe need besides the run's result. A procedure notes it as early as it
//! can, because a time-out ends the procedure at any moment.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::run::RunResult;

/// The findings of one probe.
#[derive(Debug, Clone, Default)]
pub(super) struct Findings {
    pub(super) address: Address,
    /// The kind of rule that failed the probe, or that fails it if the run ends now.
    pub(super) failed_rule: Option<Rule>,
    /// The kind of rule that waits for the body of an HTTP answer.
    pub(super) body_rule: Option<Rule>,
    /// Whether the last HTTP answer has chunks, so that its `Content-Length` does not count.
    pub(super) is_chunked: bool,
    /// Whether a connection was ready for its dialogue.
    pub(super) is_connected: bool,
    /// The labels of `probe_expect_info`.
    pub(super) labels: BTreeMap<String, String>,
    /// The HTTP redirects, including one that was not followed.
    pub(super) redirects: u32,
    /// The body length to report in place of the one that the run has counted.
    pub(super) body_bytes: Option<u64>,
}

/// The address that the metrics `probe_ip_*` describe.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Address {
    /// The run's peer.
    #[default]
    Peer,
    /// The target's address, where the peer is a proxy or the host of a redirect.
    Target(IpAddr),
    /// Only a proxy has looked up the target, or the target has no host.
    Unknown,
}

/// A kind of rule that has a metric `probe_failed_due_to_*`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Rule {
    Regex,
    Bytes,
    Cel,
}

/// Holds the findings while a run lasts.
#[derive(Debug, Default)]
pub(super) struct Notes(Mutex<Findings>);

impl Notes {
    pub(super) fn get(&self) -> MutexGuard<'_, Findings> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn into_findings(self) -> Findings {
        self.0.into_inner().unwrap_or_else(PoisonError::into_inner)
    }
}

pub(super) fn fact<'r>(result: &'r RunResult, name: &str) -> Option<&'r str> {
    result.facts.iter().find(|(n, _)| *n == name).map(|(_, value)| value.as_str())
}

/// The address in the `peer` of a run, which can have a port and a zone.
pub(super) fn peer_address(peer: &str) -> Option<IpAddr> {
    let with_port = peer.parse::<std::net::SocketAddr>().map(|address| address.ip());
    with_port.ok().or_else(|| peer.split('%').next()?.parse().ok())
}
