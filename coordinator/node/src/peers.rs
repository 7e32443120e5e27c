//! The queues to the other members: a bounded one for each lane. `peer_line.rs` empties them.
//!
//! Messages that cannot be delivered are dropped, and raft sends them again.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};

use probity_proto::v1::PeerMessage;
use probity_replica::Lane;
use probity_rpc::tls::TlsFiles;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::peer_connections::Connections;
use crate::peer_line::Line;
use crate::{Event, peer_runtime};

/// Capacity of the queue of one lane, in messages.
const QUEUE: usize = 4_096;

/// The outgoing messages for one member, and its address.
#[derive(Debug)]
struct Queues {
    control: mpsc::Sender<PeerMessage>,
    data: mpsc::Sender<PeerMessage>,
    address: watch::Sender<String>,
}

/// The queues to the other members.
#[derive(Debug, Clone)]
pub struct Peers {
    connections: Connections,
    queues: Arc<Mutex<HashMap<u64, Queues>>>,
    tls: Option<TlsFiles>,
    messages: mpsc::Sender<Event>,
    tasks: TaskTracker,
    stop: CancellationToken,
    runtime: tokio::runtime::Handle,
    own_id: u64,
}

impl Peers {
    pub(crate) fn new(
        own_id: u64,
        connections: Connections,
        tls: Option<TlsFiles>,
        messages: mpsc::Sender<Event>,
        tasks: TaskTracker,
        stop: CancellationToken,
    ) -> Peers {
        Peers {
            connections,
            queues: Arc::default(),
            tls,
            messages,
            tasks,
            stop,
            runtime: peer_runtime::handle(),
            own_id,
        }
    }

    /// Sets the address of a member, and starts its stream when the member is new.
    pub fn set_address(&self, id: u64, address: &str) {
        if id == self.own_id || address.is_empty() {
            return;
        }
        let Ok(mut queues) = self.queues.lock() else { return };
        if let Some(known) = queues.get(&id) {
            known.address.send_replace(address.to_owned());
            return;
        }
        let (control, control_rx) = mpsc::channel(QUEUE);
        let (data, data_rx) = mpsc::channel(QUEUE);
        let (address, address_rx) = watch::channel(address.to_owned());
        queues.insert(id, Queues { control, data, address });
        let line = Line {
            id,
            address: address_rx,
            connections: self.connections.clone(),
            tls: self.tls.clone(),
            events: self.messages.clone(),
            stretch: watch::Sender::default(),
        };
        let task = line.run(control_rx, data_rx);
        let stop = self.stop.clone();
        self.tasks.spawn_on(
            async move {
                tokio::select! {
                    () = stop.cancelled() => {}
                    () = task => {}
                }
            },
            &self.runtime,
        );
    }

    /// Adds a message to the send queue for its recipient. If the queue is full, the message is
    /// dropped. This is safe, because Raft resends lost messages later.
    pub fn send(&self, message: PeerMessage) {
        let Ok(queues) = self.queues.lock() else { return };
        if let Some(queues) = queues.get(&message.to) {
            let queue = match Lane::of(&message) {
                Lane::Control => &queues.control,
                Lane::Data => &queues.data,
            };
            let _ = queue.try_send(message);
        }
    }
}
