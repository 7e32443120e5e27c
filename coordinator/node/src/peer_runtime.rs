//! A dedicated thread for the traffic between members.
//!
//! Thousands of client requests can occupy all workers of the main runtime. Raft's heartbeats would
//! be late, and the members would elect a new leader, again and again. A separate thread gets its
//! own share of processor time from the operating system.

use std::sync::OnceLock;

use tokio::runtime::{Builder, Handle, Runtime};

/// The runtime of the dedicated thread. `None` if the thread could not be started.
static THREAD: OnceLock<Option<Runtime>> = OnceLock::new();

fn start() -> Option<Runtime> {
    let built =
        Builder::new_multi_thread().worker_threads(1).thread_name("members").enable_all().build();
    built
        .inspect_err(|error| {
            tracing::warn!(%error, "could not start a thread for traffic between members: \
                heavy request load may delay Raft");
        })
        .ok()
}

/// The runtime for connections to and from other members.
pub fn handle() -> Handle {
    match THREAD.get_or_init(start) {
        Some(thread) => thread.handle().clone(),
        None => Handle::current(),
    }
}
