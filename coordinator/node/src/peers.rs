//! The queues and streams to the other members. Each member has a bounded queue.
//!
//! Messages that cannot be delivered are dropped, and raft sends them again.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use probity_proto::v1::PeerMessage;
use probity_rpc::MESSAGE_BYTES_MAX;
use probity_rpc::client::channel;
use probity_rpc::tls::TlsFiles;
use probity_rpc::v1::peer_client::PeerClient;
use tokio::sync::{mpsc, watch};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::peer_connections::Connections;
use crate::{Event, peer_runtime};

/// Capacity of the queue for one member, in messages.
const QUEUE: usize = 4_096;
/// How many messages the gRPC stream to another member can buffer. Further messages wait in that
/// member's send queue.
const IN_STREAM: usize = 256;

/// How often to check whether the TLS files changed.
const TLS_CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// A pair: the queue of outgoing messages for one cluster member, and that member's network
/// address.
type Queue = (mpsc::Sender<PeerMessage>, watch::Sender<String>);

/// The queues to the other members.
#[derive(Debug, Clone)]
pub struct Peers {
    connections: Connections,
    queues: Arc<Mutex<HashMap<u64, Queue>>>,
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
        if let Some((_, known)) = queues.get(&id) {
            known.send_replace(address.to_owned());
            return;
        }
        let (tx, rx) = mpsc::channel(QUEUE);
        let (address_tx, address_rx) = watch::channel(address.to_owned());
        queues.insert(id, (tx, address_tx));
        let (connections, tls) = (self.connections.clone(), self.tls.clone());
        let task = deliver(id, address_rx, rx, connections, tls, self.messages.clone());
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
        if let Some((queue, _)) = queues.get(&message.to) {
            let _ = queue.try_send(message);
        }
    }
}

async fn deliver(
    id: u64,
    address: watch::Receiver<String>,
    mut queue: mpsc::Receiver<PeerMessage>,
    connections: Connections,
    tls: Option<TlsFiles>,
    messages: mpsc::Sender<Event>,
) {
    loop {
        // Connects only when there is a message. A removed member gets none, so its address is not
        // dialled.
        let Some(first) = queue.recv().await else { return };
        let to = address.borrow().clone();
        if let Ok(channel) = channel(&to, tls.as_ref()) {
            connections.insert(id, channel.clone());
            let mut client = PeerClient::new(channel)
                .max_decoding_message_size(MESSAGE_BYTES_MAX)
                .max_encoding_message_size(MESSAGE_BYTES_MAX);
            let (tx, rx) = mpsc::channel(IN_STREAM);
            let _ = tx.try_send(first);
            let call = client.deliver(ReceiverStream::new(rx));
            tokio::pin!(call);
            let stamp = tls.as_ref().map(TlsFiles::stamp);
            let mut tls_check = tokio::time::interval(TLS_CHECK_INTERVAL);
            loop {
                tokio::select! {
                    _ = &mut call => break,
                    // Reconnects with a renewed certificate before the old one expires.
                    _ = tls_check.tick() => if tls.as_ref().map(TlsFiles::stamp) != stamp { break },
                    message = queue.recv() => match message {
                        Some(message) => {
                            tokio::select! {
                                _ = &mut call => break,
                                sent = tx.send(message) => if sent.is_err() { break },
                            }
                        }
                        None => return,
                    },
                }
            }
        }
        connections.remove(id);
        let _ = messages.try_send(Event::Unreachable(id));
        // The queued messages are outdated by now.
        while queue.try_recv().is_ok() {}
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}
