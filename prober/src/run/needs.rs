//! What a run needed from the network of its host. `selfcheck/per_run` uses this to tell a failure
//! of the target from a failure of the host.

use std::net::SocketAddr;

/// What a run needed from the network of its host.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Needs {
    /// What the run needed when it ended.
    pub(crate) last: Need,
    /// Whether the resolver of this host has found a name for the run.
    pub(crate) has_resolved: bool,
}

/// What one step of a run needs.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) enum Need {
    /// Nothing, or the prober cannot tell.
    #[default]
    Unknown,
    /// An answer from a name server of `/etc/resolv.conf`.
    HostResolver,
    /// A way to one of these addresses: those of the target, of its proxy, or of the probe's own
    /// name servers.
    AnyOf(Vec<SocketAddr>),
}
