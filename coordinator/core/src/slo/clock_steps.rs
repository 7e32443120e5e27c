//! Adapts the ledgers to a new difference between log time and calendar time.
//!
//! A ledger has one difference for its whole window: the present one. So everything in it whose
//! date was right moves by the step. That holds for the edges of periods, for the counts from a
//! source of metrics, and for the runs before a wrong step forward, which so count again.

use probity_proto::times::MINUTE_US;
use probity_proto::units::HOUR_US;
use probity_proto::v1::*;

use super::{buckets, ledger, packing, periods, slices};
use crate::state::State;
use crate::table::{Key, Record};

/// The difference has grown by `back_us`. `corrected` is the gap in the log that this takes back.
pub(crate) fn follow(state: &mut State, back_us: i64, corrected: Option<LogGap>) {
    let now = state.now();
    let ahead_us = state.calendar().ahead_us();
    for key in state.ledgers.iter().map(Record::key).collect::<Vec<Key>>() {
        let has_slices = slices::slice_of(state, &key).is_some();
        ledger::update(state, &key, |ledger| {
            packing::unpack(ledger);
            if ledger.feed.is_some() && !has_slices {
                move_points(ledger, back_us);
            } else if let Some(gap) = corrected {
                move_runs(ledger, gap, back_us.min(ahead_us - gap.ahead_us));
            }
            move_periods(ledger, now, back_us);
            ledger.judge_at_us = ledger.judge_at_us.min(now);
        });
        periods::advance(state, &key);
    }
}

/// Moves the counts from a source to the nearest buckets. The leader then reads the past again,
/// which makes them exact as far as the source remembers.
fn move_points(ledger: &mut LedgerRecord, by_us: i64) {
    for series in ledger.series.iter_mut().chain(&mut ledger.excluded) {
        let width_us = series.width_us.max(1) as i64;
        let by = by_us.saturating_add(width_us / 2).div_euclid(width_us);
        series.buckets.iter_mut().for_each(|b| b.index = b.index.saturating_add_signed(by));
    }
    let Some(feed) = &mut ledger.feed else { return };
    // A time that still runs is measured again with the next points.
    let ended = feed.excluded.iter_mut().filter(|time| time.until_us < feed.read_until_us);
    for time in ended.chain(&mut feed.bad_times) {
        time.from_us = time.from_us.saturating_add(by_us);
        time.until_us = time.until_us.saturating_add(by_us);
    }
    if by_us.abs() >= MINUTE_US {
        feed.read_from_us = buckets::floor(feed.read_until_us, HOUR_US);
    }
}

/// Moves the budget's counts from before `gap` across it, by whole hours.
fn move_runs(ledger: &mut LedgerRecord, gap: LogGap, by_us: i64) {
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
fn move_periods(ledger: &mut LedgerRecord, now: i64, by_us: i64) {
    let oldest_us = ledger.created_at_us.saturating_sub_unsigned(ledger.window_us);
    ledger.periods.retain_mut(|period| {
        period.start_us = period.start_us.saturating_add(by_us);
        period.end_us = period.end_us.saturating_add(by_us);
        period.totals.is_some() || period.start_us <= now && period.end_us > oldest_us
    });
}
