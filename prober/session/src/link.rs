//! Judges the stream to a coordinator: whether it still gets anywhere, and how much it can carry.
//!
//! A stream that begins with a backlog is paced. It sends one window of rows at a time, and the
//! window grows while that takes no longer. On a thin uplink, a whole backlog would hold up the
//! heartbeats until the stream breaks, and the next stream would begin with the same rows.

use probity_proto::bugs::{self, Bug};

/// The prober leaves a coordinator that has acknowledged nothing for this long.
const PATIENCE_US: u64 = 15_000_000;
/// The patience doubles with each coordinator that it leaves in a row, up to this many times. A
/// large desired set can need longer on a thin link.
const DOUBLINGS_MAX: u32 = 3;
/// A spool of this size is a backlog.
const BACKLOG_BYTES: u64 = 1_024;
const WINDOW_BYTES_MIN: u64 = 512;
const WINDOW_BYTES_MAX: u64 = 64 << 20;
/// A window that takes less than this may double. Keep-alives allow about four times as long.
const QUICK_US: u64 = 500_000;
/// The rows of a backlog are merged once it has lasted this long on an open stream.
const MERGE_AFTER_US: u64 = 5_000_000;

/// All times are on the prober's monotonic clock.
#[derive(Debug, Default)]
pub(crate) struct Link {
    /// Since when the prober waits for the coordinator. `None`: it has just answered.
    waits_since: Option<u64>,
    /// How many coordinators the prober has left since one last answered.
    left: u32,
    pace: Option<Pace>,
    /// The time of the last call of `gives_up`.
    now: u64,
}

#[derive(Debug, Default)]
struct Pace {
    window: u64,
    /// When the window was filled, until all its rows are acknowledged.
    filled_at: Option<u64>,
    /// How long the previous window took.
    took_us: u64,
    /// Since when rows have been waiting for a window.
    behind_since: Option<u64>,
}

impl Link {
    pub(crate) fn on_connected(&mut self, spooled_bytes: u64) {
        self.waits_since = None;
        self.pace = None;
        if spooled_bytes >= BACKLOG_BYTES && !bugs::is_active(Bug::BacklogAtOnce) {
            self.pace = Some(Pace { window: WINDOW_BYTES_MIN, ..Pace::default() });
        }
    }

    /// The coordinator has acknowledged rows, or has answered while it owes no acknowledgement.
    pub(crate) fn on_progress(&mut self) {
        self.waits_since = None;
        self.left = 0;
    }

    /// Returns true once, when the prober should leave the coordinator.
    pub(crate) fn gives_up(&mut self, now: u64) -> bool {
        self.now = now;
        let waited_us = now.saturating_sub(*self.waits_since.get_or_insert(now));
        if waited_us < PATIENCE_US << self.left || bugs::is_active(Bug::StuckCoordinatorKept) {
            return false;
        }
        self.left = DOUBLINGS_MAX.min(self.left + 1);
        self.waits_since = None;
        true
    }

    /// How many bytes may be sent before all of them are acknowledged.
    pub(crate) fn window(&self) -> u64 {
        self.pace.as_ref().map_or(u64::MAX, |pace| pace.window)
    }

    pub(crate) fn on_sent(&mut self, sent_bytes: u64) {
        if let Some(pace) = self.pace.as_mut().filter(|pace| sent_bytes >= pace.window) {
            pace.filled_at.get_or_insert(self.now);
        }
    }

    /// Adapts the window, now that all sent rows are acknowledged. Returns whether the waiting rows
    /// should be merged.
    pub(crate) fn on_drained(&mut self, spooled_bytes: u64, now: u64) -> bool {
        let Some(pace) = &mut self.pace else { return false };
        let Some(filled_at) = pace.filled_at.take() else { return false };
        let took_us = now.saturating_sub(filled_at);
        // With a slow disk or a long way, a larger window takes just as long.
        let can_grow = took_us < QUICK_US.max(pace.took_us + pace.took_us / 2);
        let window = if can_grow { pace.window * 2 } else { pace.window / 2 };
        pace.window = window.clamp(WINDOW_BYTES_MIN, WINDOW_BYTES_MAX);
        pace.took_us = took_us;
        if spooled_bytes <= pace.window {
            pace.behind_since = None;
            return false;
        }
        pace.behind_since.get_or_insert(now);
        pace.behind_since.take_if(|since| now.saturating_sub(*since) >= MERGE_AFTER_US).is_some()
    }
}
