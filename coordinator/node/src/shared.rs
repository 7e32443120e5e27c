//! The data of a member that its tasks and the replica's thread share.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use probity_core::{GrantsCopy, Revisions, State};
use tokio::sync::{Semaphore, watch};

use crate::clock::ClusterClock;
use crate::commit_trace::ApplyTimes;
use crate::fleet_memory::FleetMemory;
use crate::halt_latch::HaltLatch;
use crate::links::LinkConfig;
use crate::own_resources::OwnResources;
use crate::query_times::QueryTimes;
use crate::warnings::Warnings;
use crate::{
    agenda, history_files, last_page, late_sends, leader_signs, overdue, peer_connections, pulse,
    span_exports,
};

/// The data that all `Node` handles share with the replica's thread. They access this data
/// directly, without sending a request.
#[derive(Debug)]
pub struct Shared {
    /// The source of cluster time.
    pub clock: ClusterClock,
    /// What this member has heard from probers.
    pub fleet: FleetMemory,
    /// The last sign of life of the replica's thread.
    pub pulse: pulse::Pulse,
    /// The open connections to the other members.
    pub peer_connections: peer_connections::Connections,
    /// The closed segments of the history.
    pub history_files: history_files::HistoryFiles,
    /// The halts (requests to end all faults) that are already in effect on this member, but are
    /// not committed yet.
    pub halt_latch: HaltLatch,
    /// Limits the probers' uncommitted rows to `REPORTED_BYTES`. A report holds one permit for
    /// each of its bytes until it is committed.
    pub(crate) reported: Semaphore,
    /// Why this member cannot join the cluster that it was started for. `None` if no such problem
    /// is known.
    pub(crate) stranger: Mutex<Option<String>>,
    /// The problem that keeps a member from working in the cluster, such as a full disk. The key is
    /// the member's id. The leader fills this map by asking the inactive members.
    pub conditions: Mutex<BTreeMap<u64, String>>,
    pub(crate) warnings: Warnings,
    pub(crate) own_resources: OwnResources,
    /// How the members' exports of spans fare.
    pub span_exports: span_exports::SpanExports,
    /// When this member last had a sign of a leader.
    pub leader_signs: leader_signs::LeaderSigns,
    /// The messages that this member may have sent after their resolve.
    pub late_sends: late_sends::LateSends,
    /// The page that this member sends before a full disk ends it.
    pub last_page: last_page::LastPage,
    /// See [`Live::overdue`](crate::Live::overdue).
    pub overdue: watch::Sender<Option<overdue::Overdue>>,
    /// Times each "look" (a read of the state on the replica's thread), and counts the slow ones.
    pub looks: QueryTimes,
    /// The current revision (version number) of each table in the state. A task compares these
    /// numbers over time to see which tables have changed.
    pub(crate) revisions: Mutex<Revisions>,
    /// The work that the state has for the leader's tasks.
    pub agenda: watch::Sender<agenda::Agenda>,
    /// A copy of the grants, so that a member can send a page while its state is busy.
    pub grants: watch::Sender<Arc<GrantsCopy>>,
    /// When commands were applied, for traces.
    pub(crate) apply_times: ApplyTimes,
    /// See `Live::own_traces`.
    pub own_traces: Option<LinkConfig>,
    /// Whether this member is applying a large change, which can take many seconds.
    pub applying: watch::Sender<bool>,
    /// By how much the network stretches the time-outs between members.
    pub stretch: watch::Sender<probity_replica::Stretch>,
}

impl Shared {
    /// Copies the grants if they have changed.
    pub(crate) fn publish_grants(&self, state: &State) {
        if !self.grants.borrow().is_copy_of(state) {
            self.grants.send_replace(Arc::new(GrantsCopy::of(state)));
        }
    }
}
