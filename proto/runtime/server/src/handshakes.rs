//! Performs TLS handshakes on threads of their own.
//!
//! A handshake takes up to a few milliseconds of processor time. If hundreds of clients connect at
//! once, their handshakes would occupy all workers of the runtime. Heartbeats between the members
//! of a cluster would be late, and the members would elect a new leader. With separate threads, the
//! operating system divides the processor between handshakes and all other work.

use std::sync::OnceLock;

use tokio::runtime::{Builder, Handle, Runtime};

/// The runtime for handshakes, or `None` if its threads could not be started.
static THREADS: OnceLock<Option<Runtime>> = OnceLock::new();

/// Starts the runtime for handshakes, with half as many threads as there are processors.
fn start() -> Option<Runtime> {
    let processors = std::thread::available_parallelism().map_or(1, |n| n.get());
    Builder::new_multi_thread()
        .worker_threads(processors.div_ceil(2))
        .thread_name("handshakes")
        .enable_time()
        .build()
        .inspect_err(|error| {
            tracing::warn!(%error, "could not start threads for TLS handshakes: many new \
                connections may delay other work");
        })
        .ok()
}

/// Runs the handshake of a new connection.
pub(crate) fn spawn(handshake: impl Future<Output = ()> + Send + 'static) {
    match THREADS.get_or_init(start) {
        Some(threads) => threads.spawn(handshake),
        None => Handle::current().spawn(handshake),
    };
}
