//! What all connections of a proxy share: its toxics, its counters and its limits.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};

use tokio::sync::watch;
use tokio::time::Instant;

use super::chain::NEVER;
use super::toxic::{Stream, Toxic};

/// The toxics of a proxy. `None`: the proxy has stopped, and its connections close.
pub(super) type Toxics = Option<Arc<[Toxic]>>;

/// How many bytes a proxy has moved in one direction. The counts are updated while connections are
/// still open.
#[derive(Debug, Default)]
pub(super) struct Counter {
    pub(super) received: AtomicU64,
    pub(super) sent: AtomicU64,
}

/// The bytes that a proxy has moved in one direction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Traffic {
    /// Bytes from the sender.
    pub received: u64,
    /// Bytes to the receiver.
    pub sent: u64,
}

/// The state that all connections of one proxy share: the upstream's address, the toxics and the
/// traffic counters.
#[derive(Debug)]
pub(super) struct Link {
    pub(super) upstream: String,
    pub(super) seed: u64,
    pub(super) toxics: watch::Receiver<Toxics>,
    /// The number of connections or datagrams that the current toxics were applied to.
    pub(super) disturbed: AtomicU64,
    /// Bytes that toxics hold back, in all connections together.
    pub(super) held_bytes: AtomicUsize,
    counters: [Counter; 2],
    start: Instant,
}

impl Link {
    pub(super) fn new(upstream: String, seed: u64, toxics: watch::Receiver<Toxics>) -> Link {
        Link {
            upstream,
            seed,
            toxics,
            disturbed: AtomicU64::default(),
            held_bytes: AtomicUsize::default(),
            counters: Default::default(),
            start: Instant::now(),
        }
    }

    pub(super) fn counter(&self, stream: Stream) -> &Counter {
        &self.counters[stream as usize]
    }

    pub(super) fn traffic(&self, stream: Stream) -> Traffic {
        let counter = self.counter(stream);
        Traffic {
            received: counter.received.load(Ordering::Relaxed),
            sent: counter.sent.load(Ordering::Relaxed),
        }
    }

    /// Counts a connection as disturbed, unless its flag `is_counted` is already set. The two
    /// directions of a connection share this flag, so the connection counts only once. Changing the
    /// toxics clears the flag.
    pub(super) fn count_connection(&self, is_counted: &AtomicBool) {
        if !is_counted.swap(true, Ordering::Relaxed) {
            self.disturbed.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// The time since the proxy started.
    pub(super) fn now_us(&self) -> u64 {
        u64::try_from(self.start.elapsed().as_micros()).unwrap_or(u64::MAX)
    }

    /// Whether the time `at_us` has been reached. Times count from the start of the proxy. Two
    /// values give a result without reading the clock: 0 gives `true`, and [`NEVER`] gives `false`.
    pub(super) fn has_reached(&self, at_us: u64) -> bool {
        at_us == 0 || (at_us != NEVER && at_us <= self.now_us())
    }

    /// Waits until `at_us`, counted from the start of the proxy.
    pub(super) async fn sleep_until(&self, at_us: u64) {
        // The runtime's timers would round a time that has just passed up to the next millisecond.
        if self.has_reached(at_us) {
            return;
        }
        match self.start.checked_add(std::time::Duration::from_micros(at_us)) {
            Some(at) if at_us != NEVER => tokio::time::sleep_until(at).await,
            _ => std::future::pending().await,
        }
    }
}
