//! Follows the counts of ratios that earlier releases have stored, until they are read again.
//!
//! The core cannot parse a query. So the upgrade marks each ratio, and the leader's next read says
//! whether its counts were wrong. Hours that the source no longer has stay, and keep their mark
//! until they leave the window.
//!
//! 0.4.0 could drop a surplus of good events, and left no sign of that. So such ratios are read
//! again as a precaution, which makes no budget uncertain.

use probity_proto::units::HOUR_US;
use probity_proto::v1::*;

use super::{buckets, packing};

/// Notes a read of `time`, before its points are stored. No count before `needed_us` matters.
pub(super) fn note(
    ledger: &mut LedgerRecord,
    counts: &ObjectiveCounts,
    time: TimeRange,
    needed_us: i64,
) {
    let Some(feed) = &ledger.feed else { return };
    let mut until_us = feed.recount_until_us;
    let mut lost_us = 0;
    if !counts.was_miscounted && !feed.is_recount_precaution {
        until_us = 0;
    } else if counts.partial.is_empty() && (time.from_us + 1..=time.until_us).contains(&until_us) {
        if !feed.is_recount_precaution {
            lost_us = newest_lost_hour_end_us(ledger, counts).unwrap_or(0);
        }
        until_us = time.from_us;
    }
    let Some(feed) = &mut ledger.feed else { return };
    let if_needed = |at_us: i64| if at_us > needed_us { at_us } else { 0 };
    feed.recount_until_us = if_needed(until_us);
    feed.is_recount_precaution &= feed.recount_until_us != 0;
    feed.miscounted_until_us = if_needed(feed.miscounted_until_us.max(lost_us));
}

/// A ledger keeps an hour for which it has more data than the new points.
fn newest_lost_hour_end_us(ledger: &LedgerRecord, counts: &ObjectiveCounts) -> Option<i64> {
    let first = buckets::index_of(buckets::ceil(counts.from_us, HOUR_US), HOUR_US);
    let hours = packing::since(buckets::with_width(ledger, HOUR_US)?, first);
    let lost = hours.filter_map(|hour| {
        let start_us = hour.index * HOUR_US;
        let place = |at_us: u64| ((at_us - counts.from_us as u64) / counts.step_us) as usize;
        let points = counts.points.get(place(start_us)..place(start_us + HOUR_US))?;
        let covered_us: u64 = points.iter().map(|point| point.covered_us.min(counts.step_us)).sum();
        (covered_us < hour.planned).then_some((start_us + HOUR_US) as i64)
    });
    lost.max()
}
