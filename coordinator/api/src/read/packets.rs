//! Converts the packet sums of the core into the figures of the API.

use probity_api::Packets;
use probity_core::history::PacketSums;

/// The figures of some pings.
pub(crate) fn figures(sums: &PacketSums) -> Packets {
    let seconds = |us: u64| us as f64 / 1e6;
    let [p5_seconds, p50_seconds, p95_seconds] =
        sums.round_trips_us().map_or([None; 3], |all| all.map(|us| Some(seconds(us))));
    Packets {
        sent: sums.counts.sent.max(0).cast_unsigned(),
        received: sums.counts.received.max(0).cast_unsigned(),
        p5_seconds,
        p50_seconds,
        p95_seconds,
        jitter_seconds: sums.counts.jitter_us().map(seconds),
        jitter_pairs: sums.counts.jitter_pairs.max(0).cast_unsigned(),
    }
}
