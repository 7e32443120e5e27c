//! The two resolutions of the history, with their limits.

use probity_proto::times::{DAY_US, HOUR_US, MINUTE_US};
use probity_proto::v1::HistoryTier;

/// A resolution of the history.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Tier {
    /// The value that identifies the tier in stored records.
    pub id: HistoryTier,
    /// The width of a bucket.
    pub width_us: i64,
    /// How long a bucket is kept.
    pub kept_us: i64,
    /// The longest time that one report counts, or one query reads.
    pub span_us_max: i64,
    /// The disk space limit for the segments of this tier. The oldest segments are removed first.
    pub disk_bytes_max: u64,
    /// How often closed buckets move into segments.
    pub(super) sweep_us: i64,
}

impl Tier {
    /// Buckets of 5 minutes, kept for 2 days.
    pub const MINUTES: Tier = Tier {
        id: HistoryTier::Minutes,
        width_us: 5 * MINUTE_US,
        kept_us: 2 * DAY_US,
        span_us_max: 2 * DAY_US,
        disk_bytes_max: 250 << 20,
        sweep_us: HOUR_US,
    };
    /// Buckets of an hour, kept for 800 days: the same month of two years ago is still whole.
    pub const HOURS: Tier = Tier {
        id: HistoryTier::Hours,
        width_us: HOUR_US,
        kept_us: 800 * DAY_US,
        span_us_max: 90 * DAY_US,
        disk_bytes_max: 750 << 20,
        sweep_us: DAY_US,
    };
    /// All tiers, in the order of their ids.
    pub const ALL: [Tier; 2] = [Tier::MINUTES, Tier::HOURS];

    /// The number of buckets that is nearest to a length of time.
    pub fn buckets_in(self, length_us: i64) -> i64 {
        length_us.saturating_add(self.width_us / 2).div_euclid(self.width_us)
    }

    /// Returns the name of the tier, for use in table keys. It is the whole key in
    /// `history_sweeps`, and the key prefix in `history_segments`.
    pub(super) fn key(self) -> &'static str {
        self.id.as_str_name()
    }
}
