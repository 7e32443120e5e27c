//! Counts the requests and connections that pass through the proxy of an HTTP or TLS fault.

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

    /// Subtracts one from `disturbed`, because the fault turned out to have no effect on a client.
    pub(crate) fn was_without_effect(&self) {
        self.disturbed.fetch_sub(1, Ordering::Relaxed);
    }

    /// Returns the number of all requests or connections, and the number of disturbed ones.
    pub(crate) fn read(&self) -> (u64, u64) {
        (self.matched.load(Ordering::Relaxed), self.disturbed.load(Ordering::Relaxed))
    }
}
