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
    fn loss_is_named_only_if_packets_were_lost() {
        let of = |sent, received| Packets { sent, received, ..Packets::default() };

        assert_eq!(of(1_000, 948).loss_words().as_deref(), Some("5.2 % loss"));
        assert_eq!(of(20, 20).loss_words(), None);
        assert_eq!(of(20, 20).loss_percent().as_deref(), Some("0 %"));
        assert_eq!(of(0, 0).loss_percent(), None);
    }
}
