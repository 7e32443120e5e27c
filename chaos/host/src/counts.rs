//! Counts the requests and connections that pass the proxy of a fault on HTTP or TLS.

use std::sync::atomic::{AtomicU64, Ordering};

/// How many requests or connections the proxy has seen, and how many it has disturbed.
#[derive(Debug, Default)]
pub(crate) struct Counts {
    matched: AtomicU64,
    disturbed: AtomicU64,
}

impl Counts {
    pub(crate) fn count(&self, is_disturbed: bool) {
        self.matched.fetch_add(1, Ordering::Relaxed);
        self.disturbed.fetch_add(u64::from(is_disturbed), Ordering::Relaxed);
    }

    /// Takes back one count of `disturbed`, because the fault had no effect on that client.
    pub(crate) fn was_without_effect(&self) {
        self.disturbed.fetch_sub(1, Ordering::Relaxed);
    }

    /// All requests or connections, and the disturbed ones.
    pub(crate) fn read(&self) -> (u64, u64) {
        (self.matched.load(Ordering::Relaxed), self.disturbed.load(Ordering::Relaxed))
    }
}
