//! Decides which buckets a ledger keeps.
//!
//! Planned and missed slots are counted only in these buckets. So a ledger catches up with a pause
//! of a year as quickly as with one of its own window.

use std::ops::Range;

use probity_proto::slots::Schedule;
use probity_proto::units::HOUR_US;
use probity_proto::v1::*;

use super::buckets::{QUARTER_US, floor, index_of};
use crate::state::{State, log_gap};

/// What one ledger keeps at one time.
pub(super) struct Retention {
    now: i64,
    /// The start of a gap in the log, while the budget's counts from before it must stay.
    held_us: Option<i64>,
    /// The hours in which an open period begins or ends. Their quarters stay, so that the counts of
    /// the period are exact.
    split_hours: Vec<u64>,
}

impl Retention {
    pub(super) fn of(state: &State, ledger: &LedgerRecord, now: i64) -> Retention {
        let open = || ledger.periods.iter().filter(|period| period.totals.is_none());
        let edges = open().flat_map(|period| [period.start_us, period.end_us]);
        let edges = edges.filter(|edge| floor(*edge, HOUR_US) != *edge);
        // A period that ended in the gap needs its counts until its totals are stored.
        let is_needed = |gap: &LogGap| {
            log_gap::doubted(state).is_some()
                || open().any(|period| (gap.from_us..gap.until_us).contains(&period.end_us))
        };
        Retention {
            now,
            held_us: state.meta().log_gap.filter(is_needed).map(|gap| gap.from_us),
            split_hours: edges.map(|edge| index_of(edge, HOUR_US)).collect(),
        }
    }

    /// The numbers of the buckets that a series keeps. The ranges ascend, and do not overlap.
    fn buckets(&self, series: &BucketSeries) -> Vec<Range<u64>> {
        let oldest = |at_us| index_of(at_us, series.width_us).saturating_sub(series.keep.into());
        let mut kept = Vec::new();
        if series.width_us == QUARTER_US {
            kept.extend(self.split_hours.iter().map(|hour| 4 * hour..4 * hour + 4));
        }
        if let Some(held_us) = self.held_us
            && [HOUR_US, QUARTER_US].contains(&series.width_us)
        {
            kept.push(oldest(held_us)..index_of(held_us, series.width_us) + 1);
        }
        kept.push(oldest(self.now)..u64::MAX);
        crate::maintenance::merged(kept)
    }

    /// The parts of `slots` whose buckets the series keeps.
    pub(super) fn slots(
        &self,
        series: &BucketSeries,
        schedule: Schedule,
        slots: &Range<u64>,
    ) -> Vec<Range<u64>> {
        let first_of = |index: u64| match i64::try_from(index.saturating_mul(series.width_us)) {
            Ok(at_us) => schedule.first_at_or_after(at_us).clamp(slots.start, slots.end),
            Err(_) => slots.end,
        };
        self.buckets(series)
            .into_iter()
            .map(|kept| first_of(kept.start)..first_of(kept.end))
            .collect()
    }

    /// Removes all other buckets.
    pub(super) fn trim(&self, ledger: &mut LedgerRecord) {
        for series in ledger.series.iter_mut().chain(&mut ledger.excluded) {
            let mut dropped_from = 0;
            for kept in self.buckets(series) {
                let position = |index| series.buckets.partition_point(|b| b.index < index);
                let dropped = position(dropped_from)..position(kept.start);
                series.buckets.drain(dropped);
                dropped_from = kept.end;
            }
        }
    }
}
