//! One direction of a connection. Without toxics, it forwards data at once. With toxics, the data
//! waits in a queue until it is due.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::{Buf, Bytes};

use super::buffer::CHUNK_BYTES;
use super::chain::{Chain, Cut, Departure, Event, NEVER};
use super::dice::Dice;
use super::endpoint::Endpoint;
use super::link::Link;
use super::relay::Relay;
use super::toxic::{Stream, Toxic};

/// Limit for the bytes that toxics hold back in one direction. It also limits throughput: with a
/// delay of 100 ms, 4 MiB allow 40 MB/s.
const HELD_BYTES_MAX: usize = 4 << 20;
/// Limit for the bytes that toxics hold back in all connections of a proxy. Each direction of a
/// connection keeps its held bytes in a queue. At this limit, the proxy reads more data only for
/// queues that hold less than [`CHUNK_BYTES`].
const HELD_BYTES_TOTAL_MAX: usize = 256 << 20;
/// Limit for the pieces of data that are queued for one direction of a connection. At this limit,
/// the proxy stops reading from the sender. The queue can exceed the limit, because a toxic can
/// split one read into many pieces.
const PIECES_MAX: usize = 64 * 1024;
/// The maximum number of writes that a direction makes before other connections get their turn.
const TURN_WRITES_MAX: usize = 64;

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

    /// Adds the size of newly queued data to the byte counts of this queue and of the whole proxy.
    /// `first` is the index of the first new queue entry.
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
    /// Whether the sender has finished sending, and toxics no longer delay any data or the close
    /// signal. The proxy can then tell the receiver that the stream has ended.
    is_finished: bool,
    /// Whether the connection has been counted as disturbed since the toxics last changed. Both
    /// directions share this flag.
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

    /// Replaces the toxics of this direction. Returns `Err` if the connection cannot continue, for
    /// example because an old toxic has already discarded part of the stream. The error says
    /// whether to close or reset the connection.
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

    /// The earliest time at which a timeout or reset toxic will end the connection, and how: by a
    /// close or a reset.
    pub(super) fn cut(&self) -> Option<(u64, Cut)> {
        self.chain.cut()
    }

    pub(super) fn is_finished(&self) -> bool {
        self.is_finished
    }

    /// Whether the proxy can forward data at once: this direction has no toxics, and no delayed
    /// data is still waiting.
    fn is_direct(&self) -> bool {
        self.chain.is_empty() && self.queue.departures.is_empty()
    }

    /// Reads and buffers any data that a new client has already sent. The proxy can then forward
    /// this data as soon as it connects to the upstream. Does nothing if this direction has toxics,
    /// because the data must not bypass them.
    pub(super) fn read_first(&mut self, from: &mut Endpoint) -> io::Result<()> {
        if !self.is_direct() {
            return Ok(());
        }
        self.relay.read_first(from, self.queue.link.counter(self.stream))
    }

    /// Returns the client's first bytes, which [`Direction::read_first`] has buffered. The caller
    /// sends them while it connects to the upstream. Bytes that were already sent are left out.
    ///
    /// The result is empty if this direction has toxics, because the data must not bypass them.
    pub(super) fn unsent(&self) -> &[u8] {
        self.relay.unsent()
    }

    /// Records that the first `bytes` bytes of [`Direction::unsent`] have been sent.
    pub(super) fn mark_sent(&mut self, bytes: usize) {
        self.relay.mark_sent(bytes, self.queue.link.counter(self.stream));
    }

    /// Moves some data from `from` to `to`. An error says how the connection must end. If one
    /// socket fails, the other socket is reset. So the remaining peer sees a broken connection, as
    /// it would without the proxy.
    pub(super) fn advance(&mut self, from: &mut Endpoint, to: &mut Endpoint) -> Result<(), Cut> {
        if self.is_finished {
            return Ok(());
        }
        if self.is_direct() {
            let counter = self.queue.link.counter(self.stream);
            self.is_finished = self.relay.advance(from, to, counter).map_err(|_| Cut::Reset)?;
            return Ok(());
        }
        self.send_due(to)?;
        if !self.is_direct() && self.queue.link.has_reached(self.receives_at_us(from)) {
            self.receive(from).map_err(|_| Cut::Reset)?;
            self.send_due(to)?;
        }
        Ok(())
    }

    /// The time at which to call [`Direction::advance`], even if no socket event arrives. 0 means
    /// at once.
    pub(super) fn wake_us(&self, from: &Endpoint, to: &Endpoint) -> u64 {
        if self.is_finished {
            return NEVER;
        }
        if self.is_direct() {
            return if self.relay.has_work(from, to) { 0 } else { NEVER };
        }
        let can_leave = |first: &&Departure| to.can_write() || first.bytes() == 0;
        let sends_at_us = self.queue.departures.front().filter(can_leave).map(|first| first.due_us);
        let cut_at_us = self.chain.cut().map(|(at_us, _)| at_us);
        sends_at_us.into_iter().chain(cut_at_us).fold(self.receives_at_us(from), u64::min)
    }

    /// Returns when the proxy may next read from the socket `from`. Returns `NEVER` if the socket
    /// has nothing to read, or if the queue of delayed data is full.
    fn receives_at_us(&self, from: &Endpoint) -> u64 {
        let can_receive = from.can_read() && !self.has_ended && self.queue.has_room();
        if can_receive { self.chain.accepts_at_us } else { NEVER }
    }

    /// Sends the queued data that is due. Stops when the receiver accepts no more, or after
    /// `TURN_WRITES_MAX` writes.
    fn send_due(&mut self, to: &mut Endpoint) -> Result<(), Cut> {
        let now_us = self.queue.link.now_us();
        if let Some((at_us, cut)) = self.chain.cut()
            && at_us <= now_us
        {
            self.queue.link.count_connection(&self.is_counted);
            return Err(cut);
        }
        for _ in 0..TURN_WRITES_MAX {
            let first = self.queue.departures.front_mut();
            let Some(first) = first.filter(|first| first.due_us <= now_us) else { break };
            match &mut first.event {
                Event::Data(data) => {
                    let sent = to.write(data).map_err(|_| Cut::Reset)?;
                    data.advance(sent);
                    let is_sent = data.is_empty();
                    let counter = self.queue.link.counter(self.stream);
                    counter.sent.fetch_add(sent as u64, Ordering::Relaxed);
                    self.queue.remove_bytes(sent);
                    if !is_sent {
                        break;
                    }
                }
                Event::End => self.is_finished = true,
                Event::Close => return Err(Cut::Close),
            }
            self.queue.departures.pop_front();
        }
        Ok(())
    }

    /// Reads once from the sender, and passes the data, or the end of the stream, to the toxics.
    fn receive(&mut self, from: &mut Endpoint) -> io::Result<()> {
        let Some(data) = from.read(Bytes::copy_from_slice)? else { return Ok(()) };
        if data.is_empty() {
            self.has_ended = true;
            self.push(Event::End);
        } else {
            let counter = self.queue.link.counter(self.stream);
            counter.received.fetch_add(data.len() as u64, Ordering::Relaxed);
            self.push(Event::Data(data));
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
