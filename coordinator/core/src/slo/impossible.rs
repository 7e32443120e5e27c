//! Remembers that the data of an objective cannot be what its queries claim. The budget is then
//! uncertain, and the rule `no-data` tells its receivers. Burn alerts go on as usual.

use probity_proto::times::HOUR_US;
use probity_proto::v1::{Feed, LedgerRecord, ObjectiveCounts};

/// The start of the reason that [`of`] gives.
pub(crate) const IMPOSSIBLE: &str = "the counts cannot be right";
/// Only some reads are long enough to show it, and an outage can hide a surplus for a while.
pub(super) const KEPT_US: i64 = HOUR_US;

/// Notes the newest read, which ends at `until_us`.
pub(super) fn note(feed: &mut Feed, counts: &ObjectiveCounts, until_us: i64) {
    if !counts.impossible.is_empty() {
        feed.impossible.clone_from(&counts.impossible);
        feed.impossible_until_us = until_us;
    } else if until_us - feed.impossible_until_us > KEPT_US {
        feed.impossible.clear();
        feed.impossible_until_us = 0;
    }
}

/// Says what was seen.
pub fn of(ledger: &LedgerRecord) -> Option<String> {
    let feed = ledger.feed.as_ref().filter(|feed| !feed.impossible.is_empty())?;
    Some(format!("{IMPOSSIBLE}: {}", feed.impossible))
}
