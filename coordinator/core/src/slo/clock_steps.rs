//! Adapts the ledgers to a new difference between log time and calendar time.
//!
//! Periods are dates, so their edges move. A wrong step forward has also pushed the counts out of
//! each rolling window. When a long one is corrected, they move across its gap, and count again.

use probity_proto::calendar_time::CalendarTime;
use probity_proto::times::DAY_US;
use probity_proto::units::HOUR_US;
use probity_proto::v1::*;

use super::{buckets, ledger, periods};
use crate::state::State;
use crate::table::{Key, Record};

/// `before` was valid until now. `corrected` is the gap in the log that the step takes back.
pub(crate) fn follow(state: &mut State, before: CalendarTime<'_>, corrected: Option<LogGap>) {
    let eras = state.meta().clock_eras.clone();
    let after = CalendarTime(&eras);
    let back_us = after.ahead_us() - before.ahead_us();
    let now = state.now();
    for key in state.ledgers.iter().map(Record::key).collect::<Vec<Key>>() {
        ledger::update(state, &key, |ledger| {
            match corrected {
                Some(gap) if back_us > DAY_US => {
                    move_counts(ledger, gap, back_us);
                    move_periods(ledger, now, |at_us| {
                        before.date_us(at_us).saturating_add(after.ahead_us())
                    });
                }
                Some(_) | None => {
                    move_periods(ledger, now, |at_us| after.log_us(before.date_us(at_us)))
                }
            }
            // The source was asked for the wrong times, so the leader reads its past again.
            if let Some(feed) = &mut ledger.feed
                && feed.slices.is_empty()
                && back_us.unsigned_abs() >= HOUR_US
            {
                feed.read_from_us = buckets::floor(feed.read_until_us, HOUR_US);
            }
            ledger.judge_at_us = ledger.judge_at_us.min(now);
        });
        periods::advance(state, &key);
    }
}

/// Moves the budget's counts from before `gap` towards the present, by whole hours.
fn move_counts(ledger: &mut LedgerRecord, gap: LogGap, by_us: i64) {
    let by_us = buckets::floor(by_us.min(gap.until_us - gap.from_us), HOUR_US);
    let hourly = ledger.series.iter_mut().filter(|series| series.width_us == HOUR_US);
    for series in hourly.chain(&mut ledger.excluded) {
        let last = buckets::index_of(gap.from_us, series.width_us);
        let by = buckets::index_of(by_us, series.width_us);
        let earlier: Vec<Bucket> = series.buckets.extract_if(.., |b| b.index <= last).collect();
        for old in earlier {
            let new = buckets::at(series, old.index + by);
            *new = buckets::zip(*new, old, u64::saturating_add);
        }
    }
}

/// Moves all edges, and drops the open periods that only the wrong clock has seen.
fn move_periods(ledger: &mut LedgerRecord, now: i64, moved: impl Fn(i64) -> i64) {
    let oldest_us = ledger.created_at_us.saturating_sub_unsigned(ledger.window_us);
    ledger.periods.retain_mut(|period| {
        period.start_us = moved(period.start_us);
        period.end_us = moved(period.end_us);
        period.totals.is_some() || period.start_us <= now && period.end_us > oldest_us
    });
}
