//! One direction of a connection. It moves data directly, or when its toxics say so.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::{Buf, Bytes};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::net::tcp::{ReadHalf, WriteHalf};

use super::buffer::CHUNK_BYTES;
use super::chain::{Chain, Cut, Departure, Event, NEVER};
use super::dice::Dice;
use super::link::Link;
use super::relay::{Relay, poll_read};
use super::toxic::{Stream, Toxic};

/// How much data toxics hold back in one direction. The product of rate and delay must fit: 4 MiB
/// are 40 MB/s with a delay of 100 ms.
const HELD_BYTES_MAX: usize = 4 << 20;
/// How much data toxics hold back in all connections of a proxy. Beyond it, each direction can only
/// hold one piece.
const HELD_BYTES_TOTAL_MAX: usize = 256 << 20;
/// How many pieces wait in one direction before it reads again.
const PIECES_MAX: usize = 64 * 1024;

/// Data that toxics hold back, in order of departure.
#[derive(Debug)]
struct Queue {
    departures: VecDeque<Departure>,
    bytes: usize,
    link: Arc<Link>,
}

impl Queue {
    fn has_room(&self) -> bool {
        let total = self.link.held_bytes.load(Ordering::Relaxed);
        let bytes_max = if total < HELD_BYTES_TOTAL_MAX { HELD_BYTES_MAX } else { CHUNK_BYTES };
        self.bytes < bytes_max && self.departures.len() < PIECES_MAX
    }

    fn add_bytes(&mut self, bytes: usize) {
        self.bytes += bytes;
        self.link.held_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    fn remove_bytes(&mut self, bytes: usize) {
        self.bytes -= bytes;
        self.link.held_bytes.fetch_sub(bytes, Ordering::Relaxed);
    }

    /// Counts the departures from a place on.
    fn count_from(&mut self, first: usize) {
        let added = self.departures.range(first..).map(Departure::bytes).sum();
        self.add_bytes(added);
    }
}

impl Drop for Queue {
    fn drop(&mut self) {
        self.remove_bytes(self.bytes);
    }
}

/// One direction of a connection.
#[derive(Debug)]
pub(super) struct Direction {
    stream: Stream,
    dice: Dice,
    chain: Chain,
    queue: Queue,
    relay: Relay,
    /// The sender has closed its direction.
    has_ended: bool,
    /// The receiver knows that the sender has closed its direction.
    is_finished: bool,
    /// The connection is counted as disturbed. Both directions share this.
    is_counted: Arc<AtomicBool>,
}

impl Direction {
    pub(super) fn new(
        stream: Stream,
        link: Arc<Link>,
        connection: u64,
        is_counted: Arc<AtomicBool>,
    ) -> Direction {
        Direction {
            stream,
            dice: Dice { seed: link.seed, connection },
            chain: Chain::default(),
            queue: Queue { departures: VecDeque::new(), bytes: 0, link },
            relay: Relay::default(),
            has_ended: false,
            is_finished: false,
            is_counted,
        }
    }

    /// Changes the toxics. An error says how the connection must end.
    pub(super) fn change_toxics(&mut self, toxics: &[Toxic]) -> Result<(), Cut> {
        let now_us = self.queue.link.now_us();
        let queue = &mut self.queue;
        queue.remove_bytes(queue.bytes);
        if !self.chain.change(toxics, self.stream, self.dice, now_us, &mut queue.departures) {
            return Err(Cut::Close);
        }
        queue.count_from(0);
        if !self.chain.is_empty() {
            let rest = self.relay.take_rest().map_err(|_| Cut::Reset)?;
            if !rest.is_empty() {
                self.push(Event::Data(rest));
            }
        }
        if self.chain.discards_all() {
            self.queue.link.count_connection(&self.is_counted);
        }
        Ok(())
    }

    pub(super) fn discards_all(&self) -> bool {
        self.chain.discards_all()
    }

    /// When a toxic ends the connection, and how.
    pub(super) fn cut(&self) -> Option<(u64, Cut)> {
        self.chain.cut()
    }

    /// Reads the data that a new client has sent already, unless toxics must see it.
    pub(super) fn read_first(&mut self, from: &TcpStream) -> io::Result<&[u8]> {
        if !self.chain.is_empty() {
            return Ok(&[]);
        }
        self.relay.read_first(from, self.queue.link.counter(self.stream))
    }

    /// Notes that the receiver got some bytes of [`Direction::read_first`].
    pub(super) fn mark_sent(&mut self, bytes: usize) {
        self.relay.mark_sent(bytes, self.queue.link.counter(self.stream));
    }

    /// Moves data until the sender closes its direction. An error says how the connection must end.
    /// The caller can stop this at any time, and continue later.
    pub(super) async fn run(
        &mut self,
        from: &mut ReadHalf<'_>,
        to: &mut WriteHalf<'_>,
    ) -> Result<(), Cut> {
        while !self.is_finished {
            let is_direct = self.chain.is_empty() && self.queue.departures.is_empty();
            let moved = if is_direct {
                let counter = self.queue.link.counter(self.stream);
                let relayed = self.relay.run(from, to, counter).await;
                self.is_finished = relayed.is_ok();
                relayed
            } else {
                self.send_due(to).await?;
                self.wait(from, to).await
            };
            // The other side learns of a broken connection by a reset, as without the proxy.
            moved.map_err(|_| Cut::Reset)?;
        }
        Ok(())
    }

    /// Sends everything whose time has come, as far as the receiver accepts it.
    async fn send_due(&mut self, to: &mut WriteHalf<'_>) -> Result<(), Cut> {
        let now_us = self.queue.link.now_us();
        if let Some((at_us, cut)) = self.chain.cut()
            && at_us <= now_us
        {
            self.queue.link.count_connection(&self.is_counted);
            return Err(cut);
        }
        while let Some(first) = self.queue.departures.front_mut()
            && first.due_us <= now_us
        {
            match &mut first.event {
                Event::Data(data) => {
                    let sent = match to.as_ref().try_write(data) {
                        Ok(sent) => sent,
                        Err(e) if e.kind() == io::ErrorKind::WouldBlock => return Ok(()),
                        Err(_) => return Err(Cut::Reset),
                    };
                    data.advance(sent);
                    let is_sent = data.is_empty();
                    let counter = self.queue.link.counter(self.stream);
                    counter.sent.fetch_add(sent as u64, Ordering::Relaxed);
                    self.queue.remove_bytes(sent);
                    if !is_sent {
                        continue;
                    }
                }
                Event::End => {
                    self.is_finished = true;
                    to.shutdown().await.map_err(|_| Cut::Reset)?;
                }
                Event::Close => return Err(Cut::Close),
            }
            self.queue.departures.pop_front();
        }
        Ok(())
    }

    /// Waits until there is something to send or to receive, and receives it.
    async fn wait(&mut self, from: &mut ReadHalf<'_>, to: &WriteHalf<'_>) -> io::Result<()> {
        if self.is_finished {
            return Ok(());
        }
        let link = self.queue.link.clone();
        let now_us = link.now_us();
        let due_us = self.queue.departures.front().map_or(NEVER, |first| first.due_us);
        let is_blocked = due_us <= now_us;
        let can_receive = !self.has_ended && self.queue.has_room();
        let receives_now = can_receive && self.chain.accepts_at_us <= now_us;
        let mut wake_us = self.chain.cut().map_or(NEVER, |(at_us, _)| at_us);
        if !is_blocked {
            wake_us = wake_us.min(due_us);
        }
        if can_receive && !receives_now {
            wake_us = wake_us.min(self.chain.accepts_at_us);
        }
        let read = poll_fn(|cx| poll_read(cx, from, |_, data| Bytes::copy_from_slice(data)));
        tokio::select! {
            data = read, if receives_now => {
                let data = data?;
                if data.is_empty() {
                    self.has_ended = true;
                    self.push(Event::End);
                } else {
                    let counter = link.counter(self.stream);
                    counter.received.fetch_add(data.len() as u64, Ordering::Relaxed);
                    self.push(Event::Data(data));
                }
            }
            ready = to.writable(), if is_blocked => ready?,
            () = link.sleep_until(wake_us) => {}
        }
        Ok(())
    }

    fn push(&mut self, event: Event) {
        let link = self.queue.link.clone();
        if !self.chain.is_empty() {
            link.count_connection(&self.is_counted);
        }
        let before = self.queue.departures.len();
        self.chain.push(link.now_us(), event, &mut self.queue.departures);
        self.queue.count_from(before);
    }
}
