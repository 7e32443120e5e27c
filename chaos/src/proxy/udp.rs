//! The fault proxy for UDP. Each client address gets a socket of its own to the upstream, so that
//! answers find their way back. One task serves each client.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, HashMap};
use std::future::poll_fn;
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::ready;
use std::time::Duration;

use bytes::Bytes;
use tokio::net::UdpSocket;
use tokio::sync::{mpsc, watch};
use tokio_util::task::TaskTracker;

use super::buffer::with_buffer;
use super::datagrams::DatagramToxics;
use super::dice::Dice;
use super::link::{Link, Toxics};
use super::toxic::Stream;

/// Limit for concurrent clients. Datagrams of further clients are dropped.
const CLIENTS_MAX: usize = 1_024;
/// A client that neither sends nor receives for this long is forgotten, as in most firewalls.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// Limit for the datagrams that are queued for one client's task. Further ones are dropped.
const INBOX: usize = 256;
/// Toxics hold back at most this many datagrams per client. Further ones are dropped.
const HELD_MAX: usize = 4_096;

/// Forwards datagrams until the proxy stops.
pub(super) async fn serve(socket: UdpSocket, link: Arc<Link>, tasks: TaskTracker) {
    let socket = Arc::new(socket);
    let mut toxics = link.toxics.clone();
    let mut clients: HashMap<SocketAddr, mpsc::Sender<Bytes>> = HashMap::new();
    let mut number = 0;
    loop {
        let received = tokio::select! {
            _ = toxics.wait_for(Option::is_none) => return,
            received = receive_from(&socket) => received,
        };
        // An error concerns an earlier datagram, such as one that was too large.
        let Ok((data, address)) = received else { continue };
        let counter = link.counter(Stream::Upstream);
        counter.received.fetch_add(data.len() as u64, Ordering::Relaxed);
        if clients.get(&address).is_none_or(mpsc::Sender::is_closed) {
            clients.retain(|_, client| !client.is_closed());
            if clients.len() >= CLIENTS_MAX {
                continue;
            }
            let (sender, inbox) = mpsc::channel(INBOX);
            let client = Client {
                address,
                socket: socket.clone(),
                toxics: link.toxics.clone(),
                dice: Dice { seed: link.seed, connection: number },
                active: Default::default(),
                held: BinaryHeap::new(),
                held_ever: 0,
                link: link.clone(),
            };
            tasks.spawn(client.run(inbox));
            clients.insert(address, sender);
            number += 1;
        }
        if let Some(client) = clients.get(&address) {
            let _ = client.try_send(data);
        }
    }
}

async fn receive_from(socket: &UdpSocket) -> io::Result<(Bytes, SocketAddr)> {
    poll_fn(|cx| {
        with_buffer(|buffer| {
            let address = ready!(socket.poll_recv_from(cx, buffer))?;
            Ok((Bytes::copy_from_slice(buffer.filled()), address)).into()
        })
    })
    .await
}

async fn receive(socket: &UdpSocket) -> io::Result<Bytes> {
    poll_fn(|cx| {
        with_buffer(|buffer| {
            ready!(socket.poll_recv(cx, buffer))?;
            Ok(Bytes::copy_from_slice(buffer.filled())).into()
        })
    })
    .await
}

/// Connects a socket to the upstream.
async fn connect(upstream: &str) -> io::Result<UdpSocket> {
    let mut addresses = tokio::net::lookup_host(upstream).await?;
    let address = addresses.next().ok_or(io::ErrorKind::NotFound)?;
    let any: SocketAddr = match address {
        SocketAddr::V4(_) => (Ipv4Addr::UNSPECIFIED, 0).into(),
        SocketAddr::V6(_) => (Ipv6Addr::UNSPECIFIED, 0).into(),
    };
    let socket = UdpSocket::bind(any).await?;
    socket.connect(address).await?;
    Ok(socket)
}

/// A delayed datagram: (due time, sequence number, whether it goes to the upstream, data).
/// `Reverse` puts the earliest one at the top of the heap.
type Held = Reverse<(u64, u64, bool, Bytes)>;

struct Client {
    address: SocketAddr,
    socket: Arc<UdpSocket>,
    link: Arc<Link>,
    toxics: watch::Receiver<Toxics>,
    dice: Dice,
    active: [DatagramToxics; 2],
    held: BinaryHeap<Held>,
    /// The total number of datagrams that toxics have held back so far. The next held datagram gets
    /// this value as its sequence number.
    held_ever: u64,
}

impl Client {
    /// Forwards the datagrams of a client until it is idle.
    async fn run(mut self, mut inbox: mpsc::Receiver<Bytes>) {
        let connected = tokio::select! {
            connected = connect(&self.link.upstream) => connected,
            _ = self.toxics.wait_for(Option::is_none) => return,
        };
        let Ok(upstream) = connected else { return };
        if !self.change_toxics() {
            return;
        }
        let mut idle_at_us = self.idle_at_us();
        loop {
            let next_us = self.held.peek().map_or(idle_at_us, |Reverse((due_us, ..))| *due_us);
            tokio::select! {
                data = inbox.recv() => match data {
                    Some(data) => self.take(&upstream, Stream::Upstream, data).await,
                    None => return,
                },
                data = receive(&upstream) => {
                    // An error means that an earlier datagram found no receiver.
                    let Ok(data) = data else { continue };
                    let counter = self.link.counter(Stream::Downstream);
                    counter.received.fetch_add(data.len() as u64, Ordering::Relaxed);
                    self.take(&upstream, Stream::Downstream, data).await;
                }
                changed = self.toxics.changed() => {
                    if changed.is_err() || !self.change_toxics() {
                        return;
                    }
                    // A fault that ended must not delay anything any more.
                    self.send_due(&upstream, u64::MAX).await;
                    continue;
                }
                () = self.link.sleep_until(next_us) => {
                    if self.held.is_empty() {
                        return;
                    }
                    self.send_due(&upstream, self.link.now_us()).await;
                }
            }
            idle_at_us = self.idle_at_us();
        }
    }

    fn idle_at_us(&self) -> u64 {
        self.link.now_us() + IDLE_TIMEOUT.as_micros() as u64
    }

    /// Applies the current toxics. Returns false if the proxy has stopped.
    fn change_toxics(&mut self) -> bool {
        let Some(toxics) = self.toxics.borrow_and_update().clone() else { return false };
        self.active = [Stream::Upstream, Stream::Downstream]
            .map(|stream| DatagramToxics::new(&toxics, stream, self.dice));
        true
    }

    /// Applies the toxics to a datagram, which is then sent, delayed, duplicated or dropped.
    async fn take(&mut self, upstream: &UdpSocket, stream: Stream, data: Bytes) {
        let toxics = &mut self.active[stream as usize];
        if toxics.is_empty() {
            return self.send(upstream, stream, &data).await;
        }
        let (now_us, delays_us) = (self.link.now_us(), toxics.delays_us());
        if delays_us != [0] {
            self.link.disturbed.fetch_add(1, Ordering::Relaxed);
        }
        for delay_us in delays_us {
            if delay_us == 0 {
                self.send(upstream, stream, &data).await;
            } else if self.held.len() < HELD_MAX {
                let due_us = now_us.saturating_add(delay_us);
                let is_up = stream == Stream::Upstream;
                self.held.push(Reverse((due_us, self.held_ever, is_up, data.clone())));
                self.held_ever += 1;
            }
        }
    }

    async fn send_due(&mut self, upstream: &UdpSocket, until_us: u64) {
        while let Some(Reverse((due_us, ..))) = self.held.peek()
            && *due_us <= until_us
            && let Some(Reverse((_, _, is_up, data))) = self.held.pop()
        {
            let stream = if is_up { Stream::Upstream } else { Stream::Downstream };
            self.send(upstream, stream, &data).await;
        }
    }

    async fn send(&self, upstream: &UdpSocket, stream: Stream, data: &[u8]) {
        let sent = match stream {
            Stream::Upstream => upstream.send(data).await,
            Stream::Downstream => self.socket.send_to(data, self.address).await,
        };
        // A datagram that cannot be sent is lost, as in any network.
        let sent = sent.unwrap_or(0) as u64;
        self.link.counter(stream).sent.fetch_add(sent, Ordering::Relaxed);
    }
}
