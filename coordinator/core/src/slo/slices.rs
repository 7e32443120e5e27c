//! Time slices of a probe. The runs of each slice are counted, and a finished slice becomes good or
//! bad time in a fed ledger. A late run judges its slice again.

use probity_proto::reason::Class;
use probity_proto::units::HOUR_US;
use probity_proto::v1::*;

use super::buckets::{ceil, floor, index_of, scaled, step_us};
use super::{feed, find};
use crate::checks::assign::{self, SlotSpan};
use crate::state::State;

/// A slice is judged this long after its end, when its last runs are usually reported.
const REPORT_US: i64 = 15 * 1_000_000;

pub(super) fn slice_of(state: &State, key: &str) -> Option<(u64, Option<u32>)> {
    let ledger = state.ledgers.get(key)?;
    let (_, spec) = find(state, &ledger.namespace, &ledger.slo)?;
    let is_judged = spec.method() == BudgetingMethod::Timeslices;
    let target_ppm = spec.objectives.first().filter(|_| is_judged).map(|o| o.slice_target_ppm);
    Some((super::slice_us(spec).filter(|_| !spec.probe.is_empty())?, target_ppm))
}

/// Changes the number of good or bad runs in the slices of `span`. `change` gets the number so far,
/// and the number of the span's runs in the slice.
pub(super) fn count(
    state: &mut State,
    key: &str,
    span: &SlotSpan<'_>,
    class: Class,
    change: fn(u64, u64) -> u64,
) {
    let Some((slice_us, _)) = slice_of(state, key).filter(|_| class != Class::Missed) else {
        return;
    };
    let oldest_us = state.now() - assign::SPOOL_AGE_US;
    let Some(feed) = state.ledgers.get_mut(key).and_then(|l| l.feed.as_mut()) else { return };
    let (schedule, end) = (assign::schedule(span.assignment), span.first_n + span.count);
    let mut n = span.first_n.max(schedule.first_at_or_after(oldest_us));
    let first_us = floor(schedule.due(n), slice_us);
    while n < end {
        let index = index_of(schedule.due(n), slice_us);
        let next = schedule.first_at_or_after(((index + 1) * slice_us) as i64).clamp(n + 1, end);
        let position = feed.slices.partition_point(|slice| slice.index < index);
        if feed.slices.get(position).is_none_or(|slice| slice.index != index) {
            feed.slices.insert(position, SliceRuns { index, ..SliceRuns::default() });
        }
        let slice = &mut feed.slices[position];
        let counted = if class == Class::Good { &mut slice.good } else { &mut slice.bad };
        *counted = change(*counted, next - n);
        n = next;
    }
    let last_us = ceil(schedule.due(end.saturating_sub(1)) + 1, slice_us.max(HOUR_US));
    let until_us = last_us.min(feed.read_until_us);
    judge(state, key, first_us, until_us);
}

/// Judges the slices that have ended since the last call.
pub(crate) fn close(state: &mut State, key: &str) {
    let Some((slice_us, _)) = slice_of(state, key) else { return };
    let Some(feed) = state.ledgers.get(key).and_then(|l| l.feed.as_ref()) else { return };
    let Some(first) = feed.slices.first() else { return };
    let from_us = feed.read_until_us.max((first.index * slice_us) as i64);
    let until_us = floor(state.now() - REPORT_US, slice_us);
    if from_us >= until_us {
        return;
    }
    // No run was reported for the slices that are older than the kept ones.
    judge(state, key, from_us, until_us.min(from_us + 3 * assign::SPOOL_AGE_US));
    let oldest = index_of(floor(until_us - assign::SPOOL_AGE_US, HOUR_US), slice_us);
    if let Some(feed) = state.ledgers.get_mut(key).and_then(|l| l.feed.as_mut()) {
        feed.slices.retain(|slice| slice.index >= oldest);
    }
}

/// Makes the points from the hour of `from_us` until `until_us` anew.
fn judge(state: &mut State, key: &str, from_us: i64, until_us: i64) {
    let Some((slice_us, target_ppm)) = slice_of(state, key).filter(|_| from_us < until_us) else {
        return;
    };
    let Some(ledger) = state.ledgers.get(key) else { return };
    let (from_us, step_us) = (floor(from_us, HOUR_US), step_us(ledger));
    let slices = ledger.feed.as_ref().map_or(&[][..], |feed| &feed.slices);
    let point = |at_us: i64| {
        let position = slices.binary_search_by_key(&index_of(at_us, slice_us), |s| s.index).ok()?;
        let SliceRuns { good, bad, .. } = slices[position];
        let runs = Some(good + bad).filter(|runs| *runs > 0)?;
        let bad_us = match target_ppm {
            Some(target_ppm) if scaled(1_000_000, good, runs) >= target_ppm.into() => 0,
            Some(_) => step_us,
            None => scaled(step_us, bad, runs),
        };
        Some(CountPoint {
            good: step_us - bad_us,
            bad: bad_us,
            covered_us: step_us,
            ..CountPoint::default()
        })
    };
    let times = (from_us..until_us).step_by(step_us as usize);
    let points: Vec<CountPoint> = times.map(|at_us| point(at_us).unwrap_or_default()).collect();
    feed::replace(state, key, from_us, step_us, &points);
}
