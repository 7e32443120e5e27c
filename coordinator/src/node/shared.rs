//! The data of a member that its tasks and the replica's thread share.

use std::collections::BTreeMap;
use std::sync::Mutex;

use probity_core::Revisions;
use tokio::sync::{Semaphore, watch};

use super::clock::ClusterClock;
use super::commit_trace::ApplyTimes;
use super::fleet_memory::FleetMemory;
use super::halt_latch::HaltLatch;
use super::own_resources::OwnResources;
use super::query_times::QueryTimes;
use super::warnings::Warnings;
use super::{
    agenda, history_files, last_page, late_sends, leader_signs, overdue, peer_connections, pulse,
    span_exports,
};
use crate::config::links::LinkConfig;

/// The data that all `Node` handles share with the replica's thread. They access this data
/// directly, without sending a request.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) clock: ClusterClock,
    pub(crate) fleet: FleetMemory,
    pub(crate) pulse: pulse::Pulse,
    pub(crate) peer_connections: peer_connections::Connections,
    pub(crate) history_files: history_files::HistoryFiles,
    /// The halts (requests to end all faults) that are already in effect on this member, but are
    /// not committed yet.
    pub(crate) halt_latch: HaltLatch,
    /// Limits the probers' uncommitted rows to `REPORTED_BYTES`. A report holds one permit for
    /// each of its bytes until it is committed.
    pub(crate) reported: Semaphore,
    /// Why this member cannot join the cluster that it was started for. `None` if no such problem
    /// is known.
    pub(crate) stranger: Mutex<Option<String>>,
    /// The problem that keeps a member from working in the cluster, such as a full disk. The key is
    /// the member's id. The leader fills this map by asking the inactive members.
    pub(crate) conditions: Mutex<BTreeMap<u64, String>>,
    pub(crate) warnings: Warnings,
    pub(crate) own_resources: OwnResources,
    pub(crate) span_exports: span_exports::SpanExports,
    pub(crate) leader_signs: leader_signs::LeaderSigns,
    pub(crate) late_sends: late_sends::LateSends,
    pub(crate) last_page: last_page::LastPage,
    pub(crate) overdue: watch::Sender<Option<overdue::Overdue>>,
    /// Times each "look" (a read of the state on the replica's thread), and counts the slow ones.
    pub(crate) looks: QueryTimes,
    /// The current revision (version number) of each table in the state. A task compares these
    /// numbers over time to see which tables have changed.
    pub(crate) revisions: Mutex<Revisions>,
    pub(crate) agenda: watch::Sender<agenda::Agenda>,
    /// When commands were applied, for traces.
    pub(crate) apply_times: ApplyTimes,
    /// See `Live::own_traces`.
    pub(crate) own_traces: Option<LinkConfig>,
    /// Whether this member is applying a large change, which can take many seconds.
    pub(crate) applying: watch::Sender<bool>,
}
