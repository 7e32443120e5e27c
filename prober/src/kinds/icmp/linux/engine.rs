//! The ICMP socket that all runs of a thread share. Each run sends its own packets. One reader task
//! receives all answers and passes each to the run that it belongs to.
//!
//! Round trips are measured with the kernel's time stamps if possible. The stamp of a sent packet
//! arrives in the socket's error queue, and the stamp of a received packet arrives with that
//! packet. The stamps use the wall clock. If the wall clock was set during a round trip, the engine
//! uses its own readings of the monotonic clock instead.
//!
//! The crate surge-ping is not used here, because it takes its time stamps in the process and not
//! in the kernel. Under load its median error was 1 ms, and it missed answers.

use std::collections::HashMap;
use std::io;
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, AtomicU16, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use nix::sys::socket::MsgFlags;
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::sync::mpsc;
use tokio::task::AbortHandle;

use super::queue::{Queue, ReadResults};
use super::socket::IcmpSocket;
use crate::kinds::icmp::interface::{EVENTS_PER_PACKET, Event, EventKind, PacketOptions, Stamps};
use crate::kinds::icmp::packet;
use crate::kinds::icmp::packet::{Echo, IcmpMessage};

/// How many batches the reader processes before it yields to other tasks of the thread.
const BATCHES_PER_TURN: usize = 16;
/// Maximum number of tries to send one packet. When an ICMP error arrives on a datagram socket, the
/// kernel reports it by failing the next call on that socket. So a send can fail with a stale error
/// about an earlier packet, and succeed on the next try.
const STALE_ERRORS_MAX: usize = 4;
/// How many times a run checks for unread replies before it concludes that the prober has fallen
/// behind. Between the tries, the run pauses so that the background task can read the shared ICMP
/// socket.
const CATCH_UP_TRIES: usize = 4;
const CATCH_UP_PAUSE: Duration = Duration::from_millis(1);
/// How far the wall clock and the monotonic clock may differ over one round trip. A larger
/// difference means that the wall clock was set.
const STAMP_SLACK_NS: i64 = 50_000;
/// A shorter wait before a packet leaves, as for an ARP answer, is not part of its round trip.
const QUEUED_NS_MIN: i64 = 500_000;

#[derive(Debug)]
struct Pending {
    to: IpAddr,
    index: u32,
    sequence: u16,
    sent_at: Instant,
    sent_wall_ns: i64,
    /// When the system call that sent the packet had returned.
    handed_over_ns: Option<i64>,
    transmit_ns: Option<i64>,
    run: mpsc::Sender<Event>,
}

#[derive(Debug)]
struct Table {
    pending: HashMap<u64, Pending>,
    /// Maps a sequence number to the token of the latest packet with that number. A token is a
    /// random id in the packet's payload. Some ICMP errors quote a packet's header but not its
    /// payload, so the token must be looked up here.
    tokens: Vec<u64>,
}

#[derive(Debug)]
struct Shared {
    fd: AsyncFd<IcmpSocket>,
    table: Mutex<Table>,
    sequence: AtomicU16,
    /// How many times the reader has emptied the socket.
    drained: AtomicU64,
    /// Whether the background task is busy passing replies from the socket to their runs. During
    /// that time, a reply may have left the socket but not yet reached its run. So an empty socket
    /// does not prove that all replies were delivered.
    delivering: AtomicBool,
}

/// The shared socket with its reader task. Dropping the engine ends the reader.
#[derive(Debug)]
pub(crate) struct Engine {
    shared: Arc<Shared>,
    reader: AbortHandle,
}

impl Drop for Engine {
    fn drop(&mut self) {
        self.reader.abort();
    }
}

impl Engine {
    /// Opens a socket and starts the reader. Must be called on a tokio runtime.
    #[expect(
        deprecated,
        reason = "the safe constructor is unsound for types that change or close their descriptor, \
            which IcmpSocket cannot"
    )]
    pub(crate) fn start(v6: bool, dont_fragment: bool) -> io::Result<Engine> {
        let fd = AsyncFd::with_interest(
            IcmpSocket::open(v6, dont_fragment)?,
            Interest::READABLE | Interest::WRITABLE | Interest::ERROR,
        )?;
        let table = Mutex::new(Table { pending: HashMap::new(), tokens: vec![0; 1 << 16] });
        let shared = Arc::new(Shared {
            fd,
            table,
            sequence: AtomicU16::new(rand::random()),
            drained: AtomicU64::new(0),
            delivering: AtomicBool::new(false),
        });
        let reader = tokio::spawn(run_reader(shared.clone())).abort_handle();
        Ok(Engine { shared, reader })
    }

    /// Creates a handle through which one run sends pings and receives the replies. `packets` is
    /// the maximum number of pings that the run sends.
    pub(crate) fn session(&self, packets: usize) -> Session {
        let (events, inbox) = mpsc::channel(packets.max(1) * EVENTS_PER_PACKET);
        Session {
            shared: self.shared.clone(),
            tokens: Vec::with_capacity(packets),
            dropped: self.shared.fd.get_ref().dropped(),
            events,
            inbox,
        }
    }
}

/// One run's handle to the shared ICMP socket. The run sends its pings and receives the replies
/// through this handle. Once the handle goes out of scope, late replies are discarded.
#[derive(Debug)]
pub(crate) struct Session {
    shared: Arc<Shared>,
    tokens: Vec<u64>,
    dropped: u32,
    events: mpsc::Sender<Event>,
    /// Receives the answers and errors.
    pub(crate) inbox: mpsc::Receiver<Event>,
}

impl Session {
    /// Sends the next packet.
    pub(crate) async fn send(
        &mut self,
        to: IpAddr,
        payload_bytes: usize,
        sending: &PacketOptions,
    ) -> io::Result<()> {
        let socket = self.shared.fd.get_ref();
        let echo = sending.echo(socket.id, self.shared.sequence.fetch_add(1, Ordering::Relaxed));
        let bytes = packet::request(socket.v6, echo, payload_bytes);
        let index = self.tokens.len() as u32;
        self.tokens.push(echo.token);
        let mut tries = STALE_ERRORS_MAX;
        self.shared
            .fd
            .async_io(Interest::WRITABLE, |socket| {
                loop {
                    self.shared.register(to, index, echo, &self.events);
                    match socket.send(&bytes, to, sending) {
                        // The error of an earlier packet, perhaps of another run.
                        Err(e)
                            if !socket.raw
                                && e.kind() != io::ErrorKind::WouldBlock
                                && tries > 1 =>
                        {
                            tries -= 1
                        }
                        sent => return sent,
                    }
                }
            })
            .await?;
        if let Some(pending) = self.shared.table().pending.get_mut(&echo.token) {
            pending.handed_over_ns = Some(wall_clock_ns());
        }
        Ok(())
    }

    /// Whether the prober may be to blame for missing replies, because it reads the socket too
    /// slowly. Returns `true` in two cases:
    ///
    /// - The kernel has dropped incoming messages since the run began.
    /// - The background task that reads the socket still has a backlog after a short wait.
    ///
    /// The wait lasts a few milliseconds, and never goes past `until`.
    pub(crate) async fn reader_is_behind(&self, until: tokio::time::Instant) -> bool {
        let before = self.shared.drained.load(Ordering::Acquire);
        for _ in 0..CATCH_UP_TRIES {
            let socket = self.shared.fd.get_ref();
            if socket.dropped() != self.dropped {
                return true;
            }
            // Check the queue before the flag: the reader may still be delivering what it took.
            let nothing_left =
                socket.unread() == 0 && !self.shared.delivering.load(Ordering::Acquire);
            // Wait until the reader has emptied the socket twice. Its first pass may have begun
            // before this call, but the second has read everything that arrived before this call.
            if nothing_left || self.shared.drained.load(Ordering::Acquire) >= before + 2 {
                return false;
            }
            // Do not wait past `until`: the attempt would time out and blame the target.
            let next = tokio::time::Instant::now() + CATCH_UP_PAUSE;
            if next >= until {
                return true;
            }
            tokio::time::sleep_until(next).await;
        }
        true
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        let mut table = self.shared.table();
        for token in &self.tokens {
            table.pending.remove(token);
        }
    }
}

impl Shared {
    fn table(&self) -> MutexGuard<'_, Table> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn register(&self, to: IpAddr, index: u32, echo: Echo, run: &mpsc::Sender<Event>) {
        let mut table = self.table();
        table.tokens[usize::from(echo.sequence)] = echo.token;
        let (sent_at, sent_wall_ns) = (Instant::now(), wall_clock_ns());
        let pending = Pending {
            to,
            index,
            sequence: echo.sequence,
            sent_at,
            sent_wall_ns,
            handed_over_ns: None,
            transmit_ns: None,
            run: run.clone(),
        };
        table.pending.insert(echo.token, pending);
    }
}

fn wall_clock_ns() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |d| d.as_nanos() as i64)
}

/// The reader task. It runs until the engine is dropped.
async fn run_reader(shared: Arc<Shared>) {
    let mut incoming = Queue::new(MsgFlags::empty());
    let mut errors = Queue::new(MsgFlags::MSG_ERRQUEUE);
    let mut results = ReadResults::default();
    loop {
        let Ok(mut ready) = shared.fd.ready(Interest::READABLE | Interest::ERROR).await else {
            return;
        };
        // Cleared before reading, so that a message that arrives later makes the socket ready
        // again.
        ready.clear_ready();
        drop(ready);
        while drain(&shared, &mut incoming, &mut errors, &mut results) {
            tokio::task::yield_now().await;
        }
    }
}

/// Reads up to `BATCHES_PER_TURN` batches of messages. Returns whether more may be waiting.
fn drain(
    shared: &Shared,
    incoming: &mut Queue,
    errors: &mut Queue,
    results: &mut ReadResults,
) -> bool {
    let mut empty = 0;
    for _ in 0..BATCHES_PER_TURN {
        shared.delivering.store(true, Ordering::Release);
        let (n, more) = incoming.read(shared.fd.get_ref(), results);
        let (now, wall_now_ns) = (Instant::now(), wall_clock_ns());
        // The kernel queues the transmit stamp of a packet before its reply arrives. So the stamps
        // of all replies read above are available now.
        while let (1.., true) = errors.read(shared.fd.get_ref(), results) {}
        deliver(shared, results, now, wall_now_ns);
        shared.delivering.store(false, Ordering::Release);
        empty = if n > 0 { 0 } else { empty + 1 };
        if !more || empty == STALE_ERRORS_MAX {
            shared.drained.fetch_add(1, Ordering::Release);
            return false;
        }
    }
    true
}

fn deliver(shared: &Shared, results: &mut ReadResults, now: Instant, wall_now_ns: i64) {
    let mut table = shared.table();
    for (token, stamp) in results.transmitted.drain(..) {
        if let Some(pending) = table.pending.get_mut(&token) {
            // A packet that left after the system call has waited in a queue of this host, such as
            // that of a fault. Other traffic waits there too, so this time counts.
            let has_waited = pending.handed_over_ns.is_some_and(|ns| stamp - ns > QUEUED_NS_MIN);
            pending.transmit_ns = (!has_waited).then_some(stamp);
        }
    }
    let id = shared.fd.get_ref().id;
    for message in results.messages.drain(..) {
        let (echo, claimed_to) = match message.heard {
            IcmpMessage::Reply(echo) => (Some(echo), message.from),
            IcmpMessage::Error { to, id, sequence, token, .. } => {
                let token = token.unwrap_or(table.tokens[usize::from(sequence)]);
                (Some(Echo { id, sequence, token }), to)
            }
        };
        let Some(echo) = echo.filter(|e| e.id == id) else { continue };
        // The random token identifies the packet. A host that has not seen the packet cannot guess
        // the token. The address and the sequence number must match too.
        let Some(pending) = table
            .pending
            .get(&echo.token)
            .filter(|p| p.to == claimed_to && p.sequence == echo.sequence)
        else {
            continue;
        };
        let (rtt, transmit_by_kernel, receive_by_kernel) =
            round_trip(pending, message.stamp_ns, now, wall_now_ns);
        let what = match message.heard {
            IcmpMessage::Reply(_) => EventKind::Reply {
                rtt,
                stamps: Stamps { transmit_by_kernel, receive_by_kernel, ttl: message.ttl },
            },
            IcmpMessage::Error { icmp_error, .. } => EventKind::IcmpError { icmp_error, rtt },
        };
        // If the channel is full, the run already has more duplicates than it needs.
        let _ = pending.run.try_send(Event { index: pending.index, from: message.from, what });
    }
}

/// Returns the round-trip time of a ping, and two flags. The first flag says whether the send time
/// is a kernel time stamp. The second flag says the same about the receive time.
///
/// Kernel time stamps use the wall clock. If the wall clock was changed during the round trip, this
/// function uses the monotonic clock, and both flags are false.
fn round_trip(
    pending: &Pending,
    stamp_ns: Option<i64>,
    now: Instant,
    wall_now_ns: i64,
) -> (Duration, bool, bool) {
    let monotonic = now.saturating_duration_since(pending.sent_at);
    let monotonic_ns = monotonic.as_nanos() as i64;
    // The rates of the two clocks differ by a few hundred parts per million at most.
    let slack_ns = monotonic_ns / 1_000 + STAMP_SLACK_NS;
    let wall_was_set =
        (wall_now_ns - pending.sent_wall_ns).abs_diff(monotonic_ns) > slack_ns as u64;
    let between =
        stamp_ns.unwrap_or(wall_now_ns) - pending.transmit_ns.unwrap_or(pending.sent_wall_ns);
    if wall_was_set || !(0..=monotonic_ns + slack_ns).contains(&between) {
        return (monotonic, false, false);
    }
    (Duration::from_nanos(between as u64), pending.transmit_ns.is_some(), stamp_ns.is_some())
}
