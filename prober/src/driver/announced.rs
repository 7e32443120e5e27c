//! What a prober announces about its host. Capabilities change rarely, so they are in the hello,
//! which the coordinators store. Pods change often, so they are in heartbeats.

use probity_chaos::Announcement;
use probity_proto::v1::*;
use tokio::sync::watch;

use crate::connection::own_address::Coordinators;
use crate::kinds::icmp;

/// The capabilities and pods that the prober has announced on the current stream.
pub(super) struct Announced {
    newest: watch::Receiver<Announcement>,
    of_runner: watch::Receiver<Vec<Capability>>,
    capabilities: Vec<Capability>,
    pods: Vec<Pod>,
    /// A hint that tells the user how to allow pings. Empty if this process may already ping.
    pub(super) ping_hint: String,
    /// Their route decides the address at which other zones ping this host.
    pub(super) coordinators: Coordinators,
}

impl Announced {
    pub(super) async fn new(
        newest: watch::Receiver<Announcement>,
        of_runner: watch::Receiver<Vec<Capability>>,
        coordinators: &[String],
    ) -> Announced {
        let coordinators = Coordinators::resolve(coordinators).await;
        let ping_hint = icmp::Sockets::hint();
        Announced {
            newest,
            of_runner,
            capabilities: Vec::new(),
            pods: Vec::new(),
            ping_hint,
            coordinators,
        }
    }

    /// Prepares for a new stream to the leader. Returns the capabilities for the stream's first
    /// message, the hello.
    ///
    /// A hello makes the leader forget which pods run on this host. So the next heartbeat lists the
    /// pods again.
    pub(super) fn start_stream(&mut self) -> Vec<Capability> {
        self.capabilities.clone_from(&self.newest.borrow().capabilities);
        self.capabilities.extend_from_slice(&self.of_runner.borrow());
        self.pods.clear();
        self.capabilities.clone()
    }

    /// Whether the capabilities have changed since the last hello.
    pub(super) fn needs_hello(&self) -> bool {
        let of_runner = self.of_runner.borrow();
        self.newest.borrow().capabilities.iter().chain(of_runner.iter()).ne(&self.capabilities)
    }

    /// Returns the pods if they have changed since they were last sent on this stream.
    pub(super) fn take_changed_pods(&mut self) -> Option<PodList> {
        let newest = self.newest.borrow();
        if newest.pods == self.pods {
            return None;
        }
        self.pods.clone_from(&newest.pods);
        Some(PodList { pods: self.pods.clone() })
    }
}
