//! The packets of ping runs. All figures are integer counts that add up, so a loss or a jitter is
//! computed once, from the sums of the time that a reader asks for.

use std::ops::Range;

use crate::percent;
use crate::v1::probe_alert::Condition;
use crate::v1::{PacketCounts, PacketMeasure, ProbeAlert, ReportRow, RunPackets};

/// The capability of a prober that reports packets. Alerts on them would never fire without it.
pub const CAPABILITY: &str = "probe/packets";
/// The `icmp` options of a probe that `add` writes for a host or a mesh.
pub const USUAL_OPTIONS: &str =
    "icmp: {count: 20, maxLoss: 99%} # a run is bad only without any reply";
/// Maximum number of entries in the `packets` of a row.
pub const ROW_ENTRIES_MAX: usize = 256;

impl PacketCounts {
    /// Adds `other`, multiplied by `times`.
    pub fn add(&mut self, mut other: PacketCounts, times: i64) {
        for (sum, part) in self.fields().into_iter().zip(other.fields()) {
            *sum = sum.saturating_add(part.saturating_mul(times));
        }
    }

    /// All counts, in the order of the schema.
    pub fn fields(&mut self) -> [&mut i64; 4] {
        [&mut self.sent, &mut self.received, &mut self.jitter_sum_us, &mut self.jitter_pairs]
    }

    /// The number of packets without a reply.
    pub fn lost(&self) -> u64 {
        self.sent.saturating_sub(self.received).max(0).cast_unsigned()
    }

    /// The mean difference between consecutive round trips. `None` if no run had two replies.
    pub fn jitter_us(&self) -> Option<u64> {
        (self.jitter_pairs > 0)
            .then(|| (self.jitter_sum_us / self.jitter_pairs).max(0).cast_unsigned())
    }
}

impl RunPackets {
    /// Measures one series of `sent` packets. `round_trips_ns` are those of the answered packets,
    /// in the order in which they were sent.
    pub fn measure(sent: usize, round_trips_ns: &[u64]) -> RunPackets {
        let differences = round_trips_ns.array_windows().map(|[a, b]| a.abs_diff(*b));
        let counts = PacketCounts {
            sent: sent as i64,
            received: round_trips_ns.len() as i64,
            jitter_sum_us: (differences.sum::<u64>() / 1_000).cast_signed(),
            jitter_pairs: round_trips_ns.len().saturating_sub(1) as i64,
        };
        let mut packets = RunPackets {
            counts: Some(counts),
            round_trip_sum_us: round_trips_ns.iter().sum::<u64>() / 1_000,
            ..RunPackets::default()
        };
        for ns in round_trips_ns {
            // The history reads the bucket of 1 µs as "not measured".
            packets.round_trips.get_or_insert_default().add_duration((ns / 1_000).max(2));
        }
        packets
    }

    /// Adds the packets of `other`.
    pub fn add_all(&mut self, other: &RunPackets) {
        self.counts.get_or_insert_default().add(other.counts.unwrap_or_default(), 1);
        self.round_trip_sum_us = self.round_trip_sum_us.saturating_add(other.round_trip_sum_us);
        if let Some(round_trips) = &other.round_trips {
            self.round_trips.get_or_insert_default().add_all(round_trips);
        }
    }
}

impl ProbeAlert {
    /// Whether the rule has `lossAbove`.
    pub fn is_about_loss(&self) -> bool {
        matches!(self.condition, Some(Condition::Packets(r)) if r.measure() == PacketMeasure::Loss)
    }
}

impl ReportRow {
    /// The packets of the runs in `slots`.
    pub fn packets_of(&self, slots: Range<u64>) -> impl Iterator<Item = &RunPackets> {
        let first = self.packets.partition_point(|run| run.n < slots.start);
        self.packets[first..].iter().take_while(move |run| run.n < slots.end)
    }
}

/// The alert rule that goes with [`USUAL_OPTIONS`]. `window` is a duration such as `10m`.
pub fn usual_loss_alert(window: &str) -> String {
    format!("{{lossAbove: 2%, for: {window}, severity: ticket}}")
}

/// The loss as a percentage: `5.2 %`, `0.04 %`. Only no loss is `0 %`, and only total loss `100 %`.
pub fn loss_text(lost: u64, sent: u64) -> String {
    let ppm = (u128::from(lost.min(sent)) * 1_000_000).div_ceil(u128::from(sent.max(1))) as i64;
    let decimals = match ppm {
        ..100 => 4,
        100..1_000 => 3,
        1_000..10_000 => 2,
        _ => 1,
    };
    format!("{} %", percent::number(ppm, decimals))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn jitter_of_two_series_has_no_difference_between_them() {
        let mut both = RunPackets::measure(4, &[1_000_000, 3_000_000, 2_000_000]);

        both.add_all(&RunPackets::measure(2, &[90_000_000, 96_000_000]));

        let counts = both.counts.expect("counts");
        assert_eq!((counts.sent, counts.lost(), counts.jitter_us()), (6, 1, Some(3_000)));
        assert_eq!(both.round_trip_sum_us, 192_000);
        assert_eq!(both.round_trips.expect("round trips").count, [1; 5]);
    }

    #[test]
    fn small_loss_is_not_rounded_to_zero() {
        for (lost, sent, text) in [
            (0, 100, "0 %"),
            (52, 1_000, "5.2 %"),
            (1, 400, "0.25 %"),
            (4, 10_000, "0.04 %"),
            (1, 50_000_000, "0.0001 %"),
            (9_999, 10_000, "99.9 %"),
            (20, 20, "100 %"),
        ] {
            assert_eq!(loss_text(lost, sent), text);
        }
    }
}
