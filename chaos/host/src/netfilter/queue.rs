//! Lets packets wait in a queue of the kernel. The kernel keeps the packets, and two threads decide
//! when they pass: one receives the kernel's message about each packet, the other lets packets pass
//! on time.
//!
//! When this process dies, the kernel drops the packets in the queue and lets later ones pass.

use std::collections::VecDeque;
use std::io::{self, Error, ErrorKind};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::{Duration, Instant};

use super::marked::{CopySender, REJECT_MARK};
use super::netlink::{Attributes, Netfilter, QUEUE, Request, attribute, messages};
use super::treatment::{Decision, Treatment};

const PACKET: u16 = 0;
const VERDICT: u16 = 1;
const CONFIGURE: u16 = 2;
/// The message type that accepts or drops a packet together with all earlier ones.
const VERDICTS: u16 = 3;

const DROP: u32 = 0;
const ACCEPT: u32 = 1;
/// The packet passes the chain that has queued it once more.
const REPEAT: u32 = 4;

const BIND: u8 = 1;
const COPY_PACKET: u8 = 2;
/// The queue flag that lets packets pass without waiting when the queue is full.
const PASS_WHEN_FULL: u32 = 1;
/// The queue flag that keeps the kernel from splitting large packets before they enter the queue.
const KEEP_LARGE: u32 = 4;

/// The maximum number of packets in a queue. Further packets pass without waiting. With 64 kB per
/// packet, a full queue could take 1.3 GB of kernel memory, but TCP's windows keep the real use far
/// below that.
const PACKETS_MAX: u32 = 20_000;
/// Size of the socket buffer, which holds the kernel's messages until the receiving thread reads.
const BUFFER_BYTES: usize = 16 << 20;

/// The nice value of a queue's threads. They run before all normal programs, so that delays are
/// exact on a busy host.
const PRIORITY: i32 = -20;

/// Limit for one message of the kernel: a whole packet and its metadata.
const NOTE_BYTES_MAX: usize = 1 << 17;

/// The queue numbers to try. Other programs usually take the lowest numbers.
const NUMBERS: std::ops::Range<u16> = 24_000..24_512;

/// A netfilter packet queue. The kernel keeps each packet in the queue until this process decides
/// what happens to the packet.
#[derive(Debug)]
pub(crate) struct Queue {
    netfilter: Arc<Netfilter>,
    pub(crate) number: u16,
    last_id: Arc<AtomicU32>,
    disturbed: Arc<AtomicU64>,
}

/// A delayed packet. It waits in the kernel's queue until the time `pass_at_us`.
struct Waiting {
    id: u32,
    pass_at_us: u64,
}

fn request(message: u16, number: u16, attributes: Attributes) -> Request {
    Request { subsystem: QUEUE, message, flags: 0, family: 0, resource: number, attributes }
}

fn verdict(message: u16, number: u16, id: u32, verdict: u32) -> Request {
    let both = [verdict.to_be_bytes(), id.to_be_bytes()].concat();
    request(message, number, Attributes::default().bytes(2, &both))
}

fn bind(netfilter: &mut Netfilter, number: u16, treatment: &Treatment) -> io::Result<()> {
    let command = Attributes::default().bytes(1, &[BIND, 0, 0, 0]);
    netfilter.request(&request(CONFIGURE, number, command))?;
    let copy = [&treatment.needed_bytes().to_be_bytes()[..], &[COPY_PACKET]].concat();
    let keep_large = if treatment.replaces_packets() { 0 } else { KEEP_LARGE };
    let stops_all = matches!(treatment, Treatment::Drop | Treatment::Reject(_));
    let when_full = if stops_all { 0 } else { PASS_WHEN_FULL };
    let settings = Attributes::default()
        .bytes(2, &copy)
        .number(3, PACKETS_MAX)
        .number(4, PASS_WHEN_FULL | KEEP_LARGE)
        .number(5, when_full | keep_large);
    netfilter.request(&request(CONFIGURE, number, settings))
}

impl Queue {
    /// Opens an unused queue for each treatment. Their numbers are consecutive.
    pub(crate) fn take(treatments: &[Treatment]) -> io::Result<Vec<Queue>> {
        let mut last_error = Error::new(ErrorKind::AddrInUse, "all packet queues are in use");
        for first in NUMBERS.step_by(treatments.len()) {
            let numbered = (first..).zip(treatments);
            let queues: io::Result<Vec<Queue>> =
                numbered.map(|(number, treatment)| Queue::open(number, treatment)).collect();
            match queues {
                Ok(queues) => {
                    for (queue, treatment) in queues.iter().zip(treatments) {
                        queue.start(treatment.clone());
                    }
                    return Ok(queues);
                }
                // Another process uses one of these queues.
                Err(error)
                    if [ErrorKind::ResourceBusy, ErrorKind::PermissionDenied]
                        .contains(&error.kind()) =>
                {
                    last_error = error;
                }
                Err(error) => return Err(error),
            }
        }
        Err(last_error)
    }

    fn open(number: u16, treatment: &Treatment) -> io::Result<Queue> {
        let mut netfilter = Netfilter::open()?;
        bind(&mut netfilter, number, treatment)?;
        netfilter.set_buffer(BUFFER_BYTES)?;
        Ok(Queue {
            netfilter: Arc::new(netfilter),
            number,
            last_id: Arc::default(),
            disturbed: Arc::default(),
        })
    }

    /// Starts the queue's two threads: one receives the kernel's message about each packet, and the
    /// other lets packets pass on time.
    fn start(&self, treatment: Treatment) {
        let start = Instant::now();
        let keeps_order = treatment.keeps_order();
        let (waiting, inbox) = channel();
        let receiver = PacketReceiver {
            netfilter: Arc::clone(&self.netfilter),
            number: self.number,
            start,
            treatment,
            last_id: Arc::clone(&self.last_id),
            disturbed: Arc::clone(&self.disturbed),
            waiting,
            copies: CopySender::default(),
        };
        std::thread::spawn(move || receiver.run());
        let (netfilter, number) = (Arc::clone(&self.netfilter), self.number);
        std::thread::spawn(move || {
            let_packets_pass(&netfilter, number, start, keeps_order, &inbox)
        });
    }

    /// The number of packets that were delayed, dropped, replaced or duplicated.
    pub(crate) fn disturbed(&self) -> u64 {
        self.disturbed.load(Ordering::Relaxed)
    }

    /// Releases all waiting packets at once. End the fault's lease first, so that the kernel stops
    /// adding packets to the queue. Otherwise, later packets would stay queued, and be dropped when
    /// the fault is undone.
    pub(crate) fn release(&self) {
        let id = self.last_id.load(Ordering::Relaxed);
        // The kernel answers with an error if no packet waits.
        let _ = self.netfilter.notify(&verdict(VERDICTS, self.number, id, ACCEPT));
    }
}

fn us_since(start: Instant) -> u64 {
    start.elapsed().as_micros() as u64
}

/// Raises the priority of this thread. If that is not allowed, delays are less exact.
pub(crate) fn run_first() {
    let _ = rustix::process::setpriority_process(None, PRIORITY);
}

/// A packet as the kernel describes it.
struct Packet<'b> {
    id: u32,
    /// The bytes that the kernel has copied: the start of the packet, or all of it.
    bytes: &'b [u8],
    length: u64,
}

fn packet_of(attributes: &[u8]) -> Option<Packet<'_>> {
    let number = |bytes: &[u8]| bytes.first_chunk::<4>().map(|bytes| u32::from_be_bytes(*bytes));
    let id = number(attribute(attributes, 1)?)?;
    let bytes = attribute(attributes, 10).unwrap_or_default();
    // A packet that was copied whole has no separate length.
    let length = attribute(attributes, 13).and_then(number).map(u64::from);
    Some(Packet { id, bytes, length: length.unwrap_or(bytes.len() as u64) })
}

/// Receives the kernel's message about each packet, and decides what to do with the packet.
struct PacketReceiver {
    netfilter: Arc<Netfilter>,
    number: u16,
    start: Instant,
    treatment: Treatment,
    last_id: Arc<AtomicU32>,
    disturbed: Arc<AtomicU64>,
    waiting: Sender<Waiting>,
    copies: CopySender,
}

impl PacketReceiver {
    fn run(mut self) {
        run_first();
        let mut buffer = vec![0; NOTE_BYTES_MAX];
        let netfilter = Arc::clone(&self.netfilter);
        // Runs until the `Queue` is dropped. The other thread ends with this one. If either stayed,
        // it would keep the network namespace alive.
        while Arc::strong_count(&self.last_id) > 1 {
            // An error means that no packet arrived in time, or that the buffer was full. If it was
            // full, the kernel has let the excess packets pass.
            let length = netfilter.receive(&mut buffer).unwrap_or(0);
            for message in messages(&buffer[..length]) {
                if message.message_of(QUEUE) == Some(PACKET)
                    && let Some(packet) = packet_of(message.attributes())
                {
                    self.treat(&packet);
                }
            }
        }
    }

    fn treat(&mut self, packet: &Packet<'_>) {
        let id = packet.id;
        self.last_id.store(id, Ordering::Relaxed);
        let now_us = us_since(self.start);
        let decision = self.treatment.decide(now_us, packet.bytes, packet.length, rand::random());
        let mut is_disturbed = decision != Decision::Pass;
        let answer = match decision {
            Decision::PassAt(pass_at_us) => {
                // Sending cannot fail: `let_packets_pass` runs as long as this thread.
                let _ = self.waiting.send(Waiting { id, pass_at_us });
                None
            }
            Decision::Pass | Decision::Count => Some(verdict(VERDICT, self.number, id, ACCEPT)),
            Decision::Duplicate => {
                is_disturbed = self.copies.send(packet.bytes).is_ok();
                Some(verdict(VERDICT, self.number, id, ACCEPT))
            }
            Decision::Drop => Some(verdict(VERDICT, self.number, id, DROP)),
            Decision::Reject => {
                // The rule that rejects the packet counts it.
                is_disturbed = false;
                let mut request = verdict(VERDICT, self.number, id, REPEAT);
                request.attributes = request.attributes.number(3, REJECT_MARK);
                Some(request)
            }
            Decision::Replace(new) => {
                let mut request = verdict(VERDICT, self.number, id, ACCEPT);
                request.attributes = request.attributes.bytes(10, &new);
                Some(request)
            }
        };
        self.disturbed.fetch_add(u64::from(is_disturbed), Ordering::Relaxed);
        if let Some(request) = answer {
            let _ = self.netfilter.notify(&request);
        }
    }
}

fn let_packets_pass(
    netfilter: &Netfilter,
    number: u16,
    start: Instant,
    keeps_order: bool,
    inbox: &Receiver<Waiting>,
) {
    run_first();
    // The kernel may wake this thread up to 50 us late by default.
    let _ = nix::sys::prctl::set_timerslack(1);
    let mut queue: VecDeque<Waiting> = VecDeque::new();
    loop {
        let now_us = us_since(start);
        let due = queue.iter().take_while(|packet| packet.pass_at_us <= now_us).count();
        if !keeps_order {
            for packet in queue.drain(..due) {
                let _ = netfilter.notify(&verdict(VERDICT, number, packet.id, ACCEPT));
            }
        } else if let Some(last) = queue.drain(..due).next_back() {
            let _ = netfilter.notify(&verdict(VERDICTS, number, last.id, ACCEPT));
        }
        let next = match queue.front() {
            Some(first) => {
                let wait_us = first.pass_at_us.saturating_sub(us_since(start));
                inbox.recv_timeout(Duration::from_micros(wait_us))
            }
            None => inbox.recv().map_err(|_| RecvTimeoutError::Disconnected),
        };
        match next {
            Ok(packet) if keeps_order => queue.push_back(packet),
            Ok(packet) => {
                let place = queue.partition_point(|other| other.pass_at_us <= packet.pass_at_us);
                queue.insert(place, packet);
            }
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => return,
        }
    }
}
