//! Closes the gaps that corrected steps of the clocks have left in the history.
//!
//! Segments never change, so a reader moves the times before such a gap across it. The whole
//! history then has the present difference to calendar time, as a ledger has. Outages move exactly,
//! and buckets move to the nearest bucket.

use std::ops::Range;

use probity_proto::calendar_time::CalendarTime;
use probity_proto::v1::{ClockEra, HistorySegmentRecord};

use super::tier::Tier;

/// Moves the stored times of one tier. Without eras, it moves nothing.
#[derive(Debug)]
pub(super) struct Shift {
    pub(super) tier: Tier,
    pub(super) eras: Vec<ClockEra>,
    pub(super) now: i64,
}

impl Shift {
    /// How far a stored time moves.
    pub(super) fn distance_us(&self, at_us: i64) -> i64 {
        let era = self.eras.iter().rfind(|era| era.after_us < at_us);
        CalendarTime(&self.eras).ahead_us() - era.map_or(0, |era| era.ahead_us)
    }

    /// The new number of a stored bucket. Rounding never moves it into the future.
    pub(super) fn bucket(&self, index: i64) -> i64 {
        let by = self.tier.buckets_in(self.distance_us(index.saturating_mul(self.tier.width_us)));
        index.saturating_add(by).min(index.max(self.now / self.tier.width_us))
    }

    /// A time that includes the starts of all moved buckets of a segment.
    pub(super) fn segment_us(&self, segment: &HistorySegmentRecord) -> Range<i64> {
        let margin_us = if self.eras.is_empty() { 0 } else { self.tier.width_us };
        let moved = |at_us: i64, by_us: i64| at_us.saturating_add(self.distance_us(at_us) + by_us);
        moved(segment.from_us, -margin_us)..moved(segment.until_us, margin_us)
    }

    /// Whether a stored bucket begins in a gap, and so in a time that never was.
    pub(super) fn is_in_gap(&self, index: i64) -> bool {
        let at_us = index.saturating_mul(self.tier.width_us);
        let mut begun = self.eras.iter().rev().filter(|era| era.after_us < at_us);
        let Some(era) = begun.next().filter(|era| era.after_us != 0) else { return false };
        at_us - era.after_us < era.ahead_us - begun.next().map_or(0, |before| before.ahead_us)
    }
}
