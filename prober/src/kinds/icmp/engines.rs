//! The ICMP sockets that all runs share.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use super::system::{Engine, may_ping, permission_hint};

/// All ICMP sockets of the prober. Each socket is opened on first use, and serves many runs.
///
/// The kernel lets only one thread at a time send on a raw socket. So there is one set of sockets
/// per processor, and the threads are spread over these sets.
#[derive(Debug)]
pub(crate) struct Sockets {
    of_threads: Vec<Engines>,
}

/// The four ICMP sockets that one thread uses: IPv4 and IPv6, each with and without the
/// don't-fragment bit. An `Engine` is a socket together with the task that reads it.
type Engines = [Mutex<Option<Opened>>; 4];

/// A socket is replaced at most this often, however many targets are down.
const LIFETIME_MIN: Duration = Duration::from_secs(5);

#[derive(Debug)]
struct Opened {
    engine: Arc<Engine>,
    at: Instant,
    /// Whether a run on this socket got no reply.
    has_failed: bool,
}

impl Default for Sockets {
    fn default() -> Sockets {
        let threads = std::thread::available_parallelism().map_or(1, usize::from);
        Sockets { of_threads: (0..threads).map(|_| Engines::default()).collect() }
    }
}

/// The number of threads that have sent a ping.
static THREADS: AtomicUsize = AtomicUsize::new(0);

thread_local! {
    /// The index of this thread among those that have sent a ping. It selects the thread's sockets.
    static THREAD: usize = THREADS.fetch_add(1, Ordering::Relaxed);
}

impl Sockets {
    /// Returns a hint that tells the user how to allow pings. Empty if this process may already
    /// ping.
    pub(crate) fn hint() -> String {
        if may_ping() { String::new() } else { permission_hint() }
    }

    pub(super) fn get(&self, v6: bool, dont_fragment: bool) -> Option<Arc<Engine>> {
        let of_thread = &self.of_threads[THREAD.with(|number| number % self.of_threads.len())];
        let slot = &of_thread[usize::from(v6) + 2 * usize::from(dont_fragment)];
        let mut slot = slot.lock().unwrap_or_else(PoisonError::into_inner);
        if slot.as_ref().is_none_or(|old| old.has_failed && old.at.elapsed() >= LIFETIME_MIN) {
            match Engine::start(v6, dont_fragment).map(Arc::new) {
                Ok(engine) => {
                    *slot = Some(Opened { engine, at: Instant::now(), has_failed: false })
                }
                Err(e) => tracing::debug!(v6, "could not open an ICMP socket: {e}"),
            }
        }
        slot.as_ref().map(|opened| opened.engine.clone())
    }

    /// Gives later runs a new socket, and so a new identifier. A firewall can keep the dead session
    /// of an identifier for as long as its packets arrive.
    pub(super) fn retire(&self, engine: &Arc<Engine>) {
        for slot in self.of_threads.iter().flatten() {
            if let Some(opened) = &mut *slot.lock().unwrap_or_else(PoisonError::into_inner) {
                opened.has_failed |= Arc::ptr_eq(&opened.engine, engine);
            }
        }
    }
}
