//! What a leader knows about the speed of each member's disk. `node/slow_disk.rs` acts on it.

use std::collections::BTreeMap;

/// How long a disk sync takes on each cluster member. Each latency is a 99th percentile, in
/// microseconds.
#[derive(Debug, Default)]
pub(crate) struct Disks {
    /// The sync latency of this leader's own disk: the most recently measured 99th percentile.
    pub(crate) own_us: u64,
    /// The tick at which this leader's disk became slow.
    pub(crate) slow_since: Option<u64>,
    /// The latest report from each of the other members, by member id. Each value is a pair: the
    /// member's sync latency in microseconds, and the tick at which the report arrived.
    pub(crate) others: BTreeMap<u64, (u64, u64)>,
}

/// Another member's report of its disk latency is ignored if it is older than this many ticks.
const FRESH_TICKS: u64 = 100;

impl Disks {
    /// Returns how long a disk sync takes on the member `id` (99th percentile, in microseconds).
    /// Returns `None` if that member has not reported a value recently.
    pub(crate) fn commit_us(&self, id: u64, now: u64) -> Option<u64> {
        let (p99_us, at) = self.others.get(&id)?;
        (now.saturating_sub(*at) < FRESH_TICKS).then_some(*p99_us)
    }
}
