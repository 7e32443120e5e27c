//! The line to one other member: a connection for each [`Lane`], control and data.
//!
//! The two connections open and close together. Otherwise a leader that can send no entries would
//! keep its followers from electing another. An empty call each second shows that the member is
//! there, and measures the round trip. It does not pass the member's replica or its disk.

use std::time::{Duration, Instant};

use probity_proto::v1::PeerMessage;
use probity_replica::{Lane, Stretch};
use probity_rpc::MESSAGE_BYTES_MAX;
use probity_rpc::client::patient_channel;
use probity_rpc::tls::TlsFiles;
use probity_rpc::v1::DeliverReply;
use probity_rpc::v1::peer_client::PeerClient;
use probity_server::beat;
use tokio::sync::{mpsc, watch};
use tokio::time::{sleep, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;

use crate::peer_connections::Connections;
use crate::{Event, packing};

/// How many messages a gRPC stream can buffer. Further messages wait in the queue of its lane.
const IN_STREAM: usize = 256;
/// How often to check whether the TLS files changed.
const TLS_CHECK_INTERVAL: Duration = Duration::from_secs(5);
const CALL_EVERY: Duration = Duration::from_secs(1);
const CALL_TIMEOUT: Duration = Duration::from_secs(2);
/// The first call takes four round trips, whose length is not known yet.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
const RECONNECT_AFTER: Duration = Duration::from_millis(200);
/// The silence after which a follower is sure to start an election.
const ELECTION_SILENCE: Duration = Duration::from_millis(1_500);
/// The round trip is the shortest of this many calls. A busy moment does not change it.
const SAMPLES: usize = 4;

type Queue = mpsc::Receiver<PeerMessage>;

/// What the task of one line needs.
pub(crate) struct Line {
    pub(crate) id: u64,
    pub(crate) address: watch::Receiver<String>,
    pub(crate) connections: Connections,
    pub(crate) tls: Option<TlsFiles>,
    pub(crate) events: mpsc::Sender<Event>,
    pub(crate) stretch: watch::Sender<Stretch>,
}

impl Line {
    /// Delivers the messages of both queues, and connects again after each failure.
    pub(crate) async fn run(self, mut control: Queue, mut data: Queue) {
        loop {
            // Connects only when there is a message. A removed member gets none, so its address is
            // not dialled.
            let first = tokio::select! {
                Some(first) = control.recv() => first,
                Some(first) = data.recv() => first,
                else => return,
            };
            let pause = self.deliver(first, &mut control, &mut data).await;
            self.connections.remove(self.id);
            let _ = self.events.try_send(Event::Unreachable(self.id));
            // The queued messages are outdated by now.
            while control.try_recv().is_ok() || data.try_recv().is_ok() {}
            sleep(pause.unwrap_or(RECONNECT_AFTER)).await;
        }
    }

    /// Runs until a connection fails. Returns a long pause if only the data could not pass.
    async fn deliver(
        &self,
        first: PeerMessage,
        control: &mut Queue,
        data: &mut Queue,
    ) -> Option<Duration> {
        let address = self.address.borrow().clone();
        let stamp = self.tls.as_ref().map(TlsFiles::stamp);
        let for_control = patient_channel(&address, self.tls.as_ref()).ok()?;
        let for_data = patient_channel(&address, self.tls.as_ref()).ok()?;
        let replies =
            tokio::join!(call(&for_control, CONNECT_TIMEOUT), call(&for_data, CONNECT_TIMEOUT));
        let takes_packed = replies.0.and(replies.1)?.takes_packed;
        self.connections.insert(self.id, for_control.clone());
        // Reconnects with a renewed certificate before the old one expires.
        let renewed = async {
            while self.tls.as_ref().map(TlsFiles::stamp) == stamp {
                beat::wait(TLS_CHECK_INTERVAL).await;
            }
        };
        let packs = || takes_packed && self.stretch().is_wide();
        let (first_control, first_data) = match Lane::of(&first) {
            Lane::Control => (Some(first), None),
            Lane::Data => (None, Some(first)),
        };
        let mut heartbeats = std::pin::pin!(stream(&for_control, first_control, control, || false));
        tokio::select! {
            () = &mut heartbeats => return None,
            () = self.measure(&for_control) => return None,
            () = renewed => return None,
            () = stream(&for_data, first_data, data, packs) => {}
        }
        // A path that loses only large packets would otherwise keep a leader that commits nothing.
        let has_survived = timeout(RECONNECT_AFTER, heartbeats).await.is_err();
        has_survived.then_some(self.stretch().time(ELECTION_SILENCE))
    }

    fn stretch(&self) -> Stretch {
        *self.stretch.borrow()
    }

    /// Tells the replica the round trip, until a call fails.
    async fn measure(&self, channel: &Channel) {
        let mut samples_us = [u64::MAX; SAMPLES];
        for turn in 0.. {
            let began = Instant::now();
            if call(channel, self.stretch().time(CALL_TIMEOUT)).await.is_none() {
                return;
            }
            samples_us[turn % SAMPLES] = began.elapsed().as_micros() as u64;
            let stretch = Stretch::for_round_trip(samples_us.into_iter().fold(u64::MAX, u64::min));
            let before = self.stretch.send_replace(stretch);
            if turn == 0 || before.max(stretch).is_wide() {
                let _ = self.events.send(Event::Measured(self.id, stretch)).await;
            }
            if turn >= SAMPLES {
                beat::wait(CALL_EVERY).await;
            }
        }
    }
}

/// Delivers no message, which each release answers at once.
async fn call(channel: &Channel, limit: Duration) -> Option<DeliverReply> {
    let mut client = PeerClient::new(channel.clone());
    Some(timeout(limit, client.deliver(tokio_stream::empty())).await.ok()?.ok()?.into_inner())
}

/// Sends the messages of one lane, until its stream ends.
async fn stream(
    channel: &Channel,
    first: Option<PeerMessage>,
    queue: &mut Queue,
    packs: impl Fn() -> bool,
) {
    let mut client = PeerClient::new(channel.clone()).max_encoding_message_size(MESSAGE_BYTES_MAX);
    let (tx, rx) = mpsc::channel(IN_STREAM);
    let feed = async {
        if let Some(first) = first {
            tx.send(first).await.ok()?;
        }
        while let Some(mut message) = queue.recv().await {
            if packs() {
                message = packing::pack(message).await.ok()?;
            }
            tx.send(message).await.ok()?;
        }
        Some(())
    };
    tokio::select! {
        _ = client.deliver(ReceiverStream::new(rx)) => {}
        _ = feed => {}
    }
}
