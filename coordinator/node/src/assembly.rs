//! Connects an opened replica with its handle, its thread and the senders to the other members.
//! The channels between these parts are private to this crate.

use std::path::Path;
use std::sync::Arc;

use probity_core::{GrantsCopy, State};
use probity_otel::Otel;
use probity_replica::{Fatal, Replica};
use probity_rpc::tls::TlsFiles;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::agenda::Agenda;
use crate::clock::ClusterClock;
use crate::commit_trace::ApplyTimes;
use crate::disk::SyncTimes;
use crate::driver::{Channels, ReplicaThread};
use crate::fleet_memory::FleetMemory;
use crate::history_files::HistoryFiles;
use crate::links::LinkConfig;
use crate::span_exports::SpanExports;
use crate::{Leadership, MESSAGES, Node, Peers, REPORTED_BYTES, REQUESTS, Shared};

/// The part of a coordinator's configuration that this crate needs.
pub struct Settings<'a> {
    /// The directory of the store and the history.
    pub data_dir: &'a Path,
    /// Exports the traces of commits.
    pub otel: &'a Otel,
    /// Makes the links to these traces.
    pub links: &'a LinkConfig,
    /// The certificates for calls to other members. `None` means plain text.
    pub tls: Option<TlsFiles>,
}

/// The parts of a running member.
pub struct Parts {
    /// The handle for proposals and reads.
    pub node: Node,
    /// Sends Raft's messages.
    pub peers: Peers,
    /// Ends with the thread of the replica.
    pub driver: JoinHandle<Result<(), Fatal>>,
}

/// Starts the replica's thread, and the senders in `tasks`. They run until `stop` is cancelled.
pub fn assemble(
    mut replica: Replica,
    sync_times: SyncTimes,
    settings: Settings<'_>,
    tasks: TaskTracker,
    stop: CancellationToken,
) -> Parts {
    let apply_times = ApplyTimes::follow(&mut replica, settings.otel);
    let member = (replica.identity().id, replica.state());
    let (node, channels) = connect(member, apply_times, settings, tasks, stop.clone());
    replica.keep_history(node.shared.history_files.clone());
    let peers = channels.peers.clone();
    let thread = ReplicaThread::new(replica, sync_times, node.clone(), channels);
    Parts { node, peers, driver: spawn_driver(thread, stop) }
}

/// Creates the handle of the member with this id and state, and the other ends of its channels.
pub(crate) fn connect(
    (id, state): (u64, &State),
    apply_times: ApplyTimes,
    settings: Settings<'_>,
    tasks: TaskTracker,
    stop: CancellationToken,
) -> (Node, Channels) {
    let (requests_tx, requests) = mpsc::channel(REQUESTS);
    let (messages_tx, messages) = mpsc::channel(MESSAGES);
    let (applied, applied_rx) = watch::channel(0);
    let (leadership, leadership_rx) = watch::channel(Leadership::default());
    let shared = Arc::new(Shared {
        clock: ClusterClock::new(),
        fleet: FleetMemory::default(),
        pulse: Default::default(),
        history_files: HistoryFiles::new(settings.data_dir),
        halt_latch: Default::default(),
        reported: tokio::sync::Semaphore::new(REPORTED_BYTES as usize),
        stranger: Default::default(),
        conditions: Default::default(),
        warnings: Default::default(),
        own_resources: Default::default(),
        span_exports: SpanExports::new(settings.otel),
        leader_signs: Default::default(),
        late_sends: Default::default(),
        last_page: Default::default(),
        overdue: Default::default(),
        looks: Default::default(),
        revisions: std::sync::Mutex::new(state.revisions()),
        agenda: watch::Sender::new(Agenda::of(state)),
        grants: watch::Sender::new(Arc::new(GrantsCopy::of(state))),
        apply_times,
        own_traces: settings.otel.enabled().then(|| settings.links.clone()),
        applying: watch::Sender::new(false),
        peer_connections: Default::default(),
        stretch: Default::default(),
    });
    let node = Node {
        requests: requests_tx,
        messages: messages_tx.clone(),
        applied: applied_rx,
        leadership: leadership_rx,
        shared,
    };
    let connections = node.shared.peer_connections.clone();
    let peers = Peers::new(id, connections, settings.tls, messages_tx, tasks, stop);
    (node, Channels { requests, messages, applied, leadership, peers })
}

/// Starts a thread that runs this coordinator's replica of the cluster state, on a single-threaded
/// runtime. The replica needs its own thread because calls to the redb database are blocking.
fn spawn_driver(thread: ReplicaThread, stop: CancellationToken) -> JoinHandle<Result<(), Fatal>> {
    tokio::task::spawn_blocking(move || {
        match tokio::runtime::Builder::new_current_thread().enable_time().build() {
            Ok(runtime) => runtime.block_on(thread.run(stop)),
            Err(e) => {
                tracing::error!(error = %e, "cannot start the driver's runtime");
                Ok(())
            }
        }
    })
}
