//! Cluster time, computed from the clocks of this host.
//!
//! This module only reads the host's clocks. [`probity_replica::ClusterClock`] does the
//! computation.

use std::sync::Mutex;
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use probity_replica::HostTime;

/// The cluster clock of this member.
#[derive(Debug)]
pub struct ClusterClock {
    start: Instant,
    inner: Mutex<probity_replica::ClusterClock>,
}

/// The host's wall clock, in microseconds since 1970.
pub fn wall_us() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_micros() as i64
}

impl ClusterClock {
    pub(crate) fn new() -> ClusterClock {
        ClusterClock {
            start: Instant::now(),
            inner: Mutex::new(probity_replica::ClusterClock::new(wall_us(), 0)),
        }
    }

    fn mono_us(&self) -> u64 {
        self.start.elapsed().as_micros() as u64
    }

    /// Reads this host's monotonic clock and wall clock, and returns both readings.
    pub fn host_time(&self) -> HostTime {
        HostTime { mono_us: self.mono_us(), wall_us: wall_us() }
    }

    /// Replaces this clock with a copy of the driver's cluster clock.
    pub(crate) fn set(&self, clock: probity_replica::ClusterClock) {
        if let Ok(mut inner) = self.inner.lock() {
            *inner = clock;
        }
    }

    /// The present cluster time.
    pub fn now_us(&self) -> i64 {
        self.inner.lock().map_or_else(|_| wall_us(), |inner| inner.now_us(self.mono_us()))
    }
}
