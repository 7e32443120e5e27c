//! The figures of pings, and their texts.

use probity_proto::packets::loss_text;
use probity_proto::times::measured;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The packets of the planned ping runs in some time, both good and bad ones. To combine several
/// times or zones, add the counts. The percentiles are accurate to within 4 % in a bucket of the
/// history, and are averaged over buckets, weighted by their replies.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Packets {
    /// The echo requests.
    pub sent: u64,
    /// Those that got a reply.
    pub received: u64,
    /// The 5th percentile of the round trips. `null` without a reply.
    pub p5_seconds: Option<f64>,
    /// The median round trip.
    pub p50_seconds: Option<f64>,
    /// The 95th percentile of the round trips.
    pub p95_seconds: Option<f64>,
    /// The mean difference between consecutive round trips. `null` if no run had two replies.
    pub jitter_seconds: Option<f64>,
    /// The number of these differences.
    pub jitter_pairs: u64,
}

impl Packets {
    /// Combines several times. The counts add up, and each duration is weighted by its count.
    pub fn total(parts: &[Packets]) -> Packets {
        let mean = |read: fn(&Packets) -> (Option<f64>, u64)| {
            let known =
                parts.iter().map(read).filter_map(|(value, count)| Some((value?, count as f64)));
            let weight: f64 = known.clone().map(|(_, count)| count).sum();
            (weight > 0.0).then(|| known.map(|(value, count)| value * count).sum::<f64>() / weight)
        };
        Packets {
            sent: parts.iter().map(|part| part.sent).sum(),
            received: parts.iter().map(|part| part.received).sum(),
            p5_seconds: mean(|part| (part.p5_seconds, part.received)),
            p50_seconds: mean(|part| (part.p50_seconds, part.received)),
            p95_seconds: mean(|part| (part.p95_seconds, part.received)),
            jitter_seconds: mean(|part| (part.jitter_seconds, part.jitter_pairs)),
            jitter_pairs: parts.iter().map(|part| part.jitter_pairs).sum(),
        }
    }

    /// The number of packets without a reply.
    pub fn lost(&self) -> u64 {
        self.sent.saturating_sub(self.received)
    }

    /// The lost share, from 0 to 1. `None` if no packet was sent.
    pub fn loss(&self) -> Option<f64> {
        (self.sent > 0).then(|| self.lost() as f64 / self.sent as f64)
    }

    /// The loss for a column: `5.2 %`. `None` if no packet was sent.
    pub fn loss_percent(&self) -> Option<String> {
        (self.sent > 0).then(|| loss_text(self.lost(), self.sent))
    }

    /// `5.2 % loss`. `None` if no packet was lost.
    pub fn loss_words(&self) -> Option<String> {
        (self.lost() > 0).then(|| format!("{} loss", loss_text(self.lost(), self.sent)))
    }

    /// The median round trip: `7.9 ms`. `None` without a reply.
    pub fn round_trip_words(&self) -> Option<String> {
        self.p50_seconds.map(measured)
    }

    /// The range of 90 % of the round trips: `7.4 ms to 9.1 ms`. `None` without a reply.
    pub fn spread_words(&self) -> Option<String> {
        Some(format!("{} to {}", measured(self.p5_seconds?), measured(self.p95_seconds?)))
    }

    /// The jitter: `1.2 ms`.
    pub fn jitter_words(&self) -> Option<String> {
        self.jitter_seconds.map(measured)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn total_weighs_each_part_by_its_packets() {
        let part = |sent, received, p50_seconds| Packets {
            sent,
            received,
            p50_seconds,
            ..Packets::default()
        };

        let total =
            Packets::total(&[part(90, 90, Some(1.0)), part(100, 10, Some(2.0)), part(10, 0, None)]);

        assert_eq!((total.loss(), total.p50_seconds), (Some(0.5), Some(1.1)));
        assert_eq!(total.jitter_seconds, None);
    }

    #[test]
    fn loss_is_named_only_if_packets_were_lost() {
        let of = |sent, received| Packets { sent, received, ..Packets::default() };

        assert_eq!(of(1_000, 948).loss_words().as_deref(), Some("5.2 % loss"));
        assert_eq!(of(20, 20).loss_words(), None);
        assert_eq!(of(20, 20).loss_percent().as_deref(), Some("0 %"));
        assert_eq!(of(0, 0).loss_percent(), None);
    }
}
