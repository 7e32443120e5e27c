//! Remembers which steps of a ledger come from partial answers, until the leader reads them again.
//!
//! Their errors are real, so they can fire an alert. They may lack errors, so they resolve none,
//! and the budget is uncertain.

use probity_proto::v1::*;

/// Notes a read of `time`, before its points are stored. `why` is empty if it was complete.
pub(super) fn note(feed: &mut Feed, time: TimeRange, why: &str) {
    if why.is_empty() {
        return clear(feed, time);
    }
    let mut new = time;
    if time.from_us >= feed.read_from_us {
        // A partial answer takes nothing from the steps that have data already.
        new.from_us = time.from_us.max(feed.data_until_us);
    }
    if new.from_us >= new.until_us {
        return;
    }
    let known = feed.partial_time.get_or_insert(new);
    known.from_us = known.from_us.min(new.from_us);
    known.until_us = known.until_us.max(new.until_us);
    why.clone_into(&mut feed.partial);
}

/// Takes `time` from the ends of the partial time.
pub(super) fn clear(feed: &mut Feed, time: TimeRange) {
    let Some(known) = &mut feed.partial_time else { return };
    if time.until_us >= known.until_us {
        known.until_us = known.until_us.min(time.from_us);
    } else if time.from_us <= known.from_us {
        known.from_us = known.from_us.max(time.until_us);
    }
    if known.from_us >= known.until_us {
        feed.partial_time = None;
        feed.partial.clear();
    }
}

/// Whether the newest `window_us` of a ledger may lack events.
pub(crate) fn touches(ledger: &LedgerRecord, window_us: u64) -> bool {
    let Some(feed) = &ledger.feed else { return false };
    feed.partial_time.is_some_and(|time| time.until_us > feed.data_until_us - window_us as i64)
}

/// Why the newest answer of a ledger's source was partial.
pub(crate) fn of_newest(ledger: &LedgerRecord) -> Option<String> {
    let feed = ledger.feed.as_ref()?;
    let is_newest = feed.partial_time?.until_us >= feed.read_until_us;
    is_newest.then(|| format!("the answers are partial: {}", feed.partial))
}
