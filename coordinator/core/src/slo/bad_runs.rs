//! Finds outages in a stream of runs: their first and last bad run, and the good runs after them.
//!
//! The time buckets of a ledger are too coarse for this. Probers report at different moments, so
//! runs arrive out of order, and each one is counted by the time of its slot. Missed runs change
//! nothing: an outage neither grows nor ends while the probers are down (rule R15).

use probity_proto::bugs::{self, Bug};
use probity_proto::reason::Class;
use probity_proto::slots::Schedule;
use probity_proto::v1::BadRuns;

use crate::checks::assign::{self, SlotSpan};

/// How many outages a list keeps. Scattered bad runs are an outage each, and an alert joins them.
const OUTAGES_KEPT: usize = 8;
/// An outage is over only after good runs for this many intervals.
const RECOVERY_INTERVALS: i64 = 2;
/// If only some runs fail, a few good runs in a row prove nothing. So an outage is over only after
/// this many times its usual number of good runs per bad run. Chance does that in 1 of 150 cases.
const RECOVERY_FACTOR: u64 = 5;
/// The same factor for beginning another outage in an episode. Scattered failures can go on for
/// thousands of runs, and chance must not cut them into pieces.
const RECURRENCE_FACTOR: u64 = 15;
/// How many past outages an episode keeps.
const EPISODE_OUTAGES_KEPT: usize = 32;

/// The time in which each prober makes a run while the results change.
pub(crate) fn round_us(outage: &BadRuns) -> i64 {
    (if outage.pace_us == 0 { outage.interval_us } else { outage.pace_us }) as i64
}

fn recovery_us(outage: &BadRuns) -> i64 {
    round_us(outage).saturating_mul(RECOVERY_INTERVALS)
}

/// Planned runs are missing from a longer time without results.
fn gap_us(outage: &BadRuns) -> i64 {
    (outage.interval_us as i64).saturating_mul(RECOVERY_INTERVALS)
}

/// Whether enough good runs have followed the last bad run to say that the outage is over.
pub(crate) fn is_over(outage: &BadRuns) -> bool {
    has_recovered(outage, RECOVERY_FACTOR)
}

/// Whether the newest runs are good, although they are still too few to end the outage.
pub(crate) fn seems_over(outage: &BadRuns) -> bool {
    let is_full_round = outage.newest_good_us - outage.last_us >= round_us(outage);
    outage.good_after > 0
        && (outage.good_between == 0 || is_full_round && is_beyond_chance(outage, RECOVERY_FACTOR))
}

fn has_recovered(outage: &BadRuns, factor: u64) -> bool {
    outage.newest_good_us - outage.last_us >= recovery_us(outage)
        && is_beyond_chance(outage, factor)
}

fn is_beyond_chance(outage: &BadRuns, factor: u64) -> bool {
    outage.good_after.saturating_mul(outage.bad.max(1))
        >= outage.good_between.saturating_mul(factor)
}

/// Whether a quarter or more of the runs within an outage were good.
pub(crate) fn is_partial(outage: &BadRuns) -> bool {
    outage.good_between > 0 && outage.good_between.saturating_mul(3) >= outage.bad
}

/// Whether runs are missing between the last bad run and the first good one.
pub(crate) fn ends_in_gap(outage: &BadRuns) -> bool {
    outage.good_after > 0 && outage.first_good_us - outage.last_us > gap_us(outage)
}

/// Whether an outage has gone on long enough to tell the share of bad runs by itself.
pub(crate) fn is_sustained(outage: &BadRuns) -> bool {
    outage.last_us - outage.first_us >= recovery_us(outage)
}

/// Whether the newest run of an outage is so old that newer ones must be missing.
pub(crate) fn is_stale(outage: &BadRuns, timeout_us: u64, now: i64) -> bool {
    /// The time that a prober gets to report a run.
    const REPORT_US: i64 = 30 * 1_000_000;
    now - outage.last_us.max(outage.newest_good_us) > gap_us(outage) + timeout_us as i64 + REPORT_US
}

/// Slots of one assignment, with the times of the first and the last.
#[derive(Clone, Copy)]
struct Runs {
    schedule: Schedule,
    interval_us: u64,
    /// For an extra run, or else 0.
    pace_us: u64,
    count: u64,
    first_us: i64,
    last_us: i64,
}

impl Runs {
    fn of(span: &SlotSpan<'_>) -> Option<Runs> {
        let (schedule, slots) = span.as_slots();
        Some(Runs {
            schedule,
            interval_us: span.assignment.interval_us,
            pace_us: if span.is_extra() { assign::pace_us(span.assignment) } else { 0 },
            count: span.count,
            first_us: schedule.due(slots.start),
            last_us: schedule.due(slots.last()?),
        })
    }

    /// The slots from `from_us` until before `until_us`.
    fn within(self, from_us: i64, until_us: i64) -> Option<Runs> {
        let first_n = self.schedule.first_at_or_after(from_us.max(self.first_us));
        let end_n = self.schedule.first_at_or_after(until_us.min(self.last_us + 1));
        let count = end_n.checked_sub(first_n).filter(|count| *count > 0)?;
        let (first_us, last_us) = (self.schedule.due(first_n), self.schedule.due(end_n - 1));
        Some(Runs { count, first_us, last_us, ..self })
    }
}

fn count_good(outage: &mut BadRuns, runs: Runs) {
    outage.good_between += runs.within(outage.first_us, outage.last_us + 1).map_or(0, |r| r.count);
    let Some(after) = runs.within(outage.last_us + 1, i64::MAX) else { return };
    if outage.good_after == 0 || after.first_us < outage.first_good_us {
        outage.first_good_us = after.first_us;
    }
    outage.good_after += after.count;
    outage.newest_good_us = outage.newest_good_us.max(after.last_us);
    outage.interval_us = runs.interval_us;
    outage.pace_us = outage.pace_us.max(runs.pace_us).min(runs.interval_us);
}

fn count_bad(outage: &mut BadRuns, runs: Runs) {
    outage.bad += runs.count;
    outage.first_us = outage.first_us.min(runs.first_us);
    outage.last_us = outage.last_us.max(runs.last_us);
    outage.interval_us = runs.interval_us;
    outage.pace_us = outage.pace_us.max(runs.pace_us).min(runs.interval_us);
    if outage.good_after == 0 || outage.last_us < outage.first_good_us {
        return;
    }
    // The good runs that are older than this bad run lie within the outage now. Their single times
    // are not kept, so they are taken as evenly spread.
    let later_us = (outage.newest_good_us - outage.last_us).max(0) as u128;
    let all_us = (outage.newest_good_us - outage.first_good_us).max(1) as u128;
    let later = (u128::from(outage.good_after) * later_us).div_ceil(all_us) as u64;
    outage.good_between += outage.good_after.saturating_sub(later);
    outage.good_after = later;
    if later == 0 {
        (outage.first_good_us, outage.newest_good_us) = (0, 0);
    } else {
        outage.first_good_us = outage.newest_good_us.min(outage.last_us + round_us(outage));
    }
}

/// Counts the runs of `span` in a list of outages, which is sorted by their start. Bad runs begin a
/// new outage if the one before them is over.
pub(crate) fn count_in_list(outages: &mut Vec<BadRuns>, span: &SlotSpan<'_>, class: Class) {
    if outages.is_empty() && class != Class::Bad {
        return;
    }
    let Some(runs) = Runs::of(span) else { return };
    count(outages, runs, class, RECOVERY_FACTOR);
    outages.drain(..outages.len().saturating_sub(OUTAGES_KEPT));
}

fn count(outages: &mut Vec<BadRuns>, runs: Runs, class: Class, recovery_factor: u64) {
    match class {
        Class::Good => {
            let mut until_us = i64::MAX;
            for outage in outages.iter_mut().rev() {
                let Some(part) = runs.within(runs.first_us, until_us) else { return };
                count_good(outage, part);
                until_us = outage.first_us;
            }
        }
        Class::Bad => {
            let earlier = outages.iter().rposition(|o| o.first_us - recovery_us(o) <= runs.last_us);
            let goes_on = |o: &&mut BadRuns| {
                !has_recovered(o, recovery_factor) || runs.first_us - o.last_us < recovery_us(o)
            };
            if let Some(outage) = earlier.map(|place| &mut outages[place]).filter(goes_on) {
                return count_bad(outage, runs);
            }
            let mut new = BadRuns { first_us: runs.first_us, ..BadRuns::default() };
            if bugs::is_active(Bug::OutageStartsWithBucket) {
                new.first_us -= new.first_us % 25_000_000;
            }
            count_bad(&mut new, runs);
            outages.insert(earlier.map_or(0, |place| place + 1), new);
        }
        Class::Missed => {}
    }
}

/// Counts the runs of `span` in a series of outages. Bad runs after a recovery begin
/// another outage, so that the good time between them counts for neither.
pub(crate) fn count_with_recurrences(
    outages: &mut Vec<BadRuns>,
    newest: &mut BadRuns,
    span: &SlotSpan<'_>,
    class: Class,
) {
    let Some(runs) = Runs::of(span).filter(|_| class != Class::Missed) else { return };
    let first = outages.first().unwrap_or(newest);
    if runs.last_us < first.first_us - recovery_us(first) {
        return;
    }
    outages.push(*newest);
    count(outages, runs, class, RECURRENCE_FACTOR);
    *newest = outages.pop().unwrap_or(*newest);
    limit(outages);
}

/// Counts the runs of `span` in `period`. The first bad run begins it.
pub(crate) fn count_in_period(period: &mut Option<BadRuns>, span: &SlotSpan<'_>, class: Class) {
    let Some(runs) = Runs::of(span) else { return };
    let new = BadRuns { first_us: runs.first_us, ..BadRuns::default() };
    match (class, period) {
        (Class::Bad, period) => count_bad(period.get_or_insert(new), runs),
        (Class::Good, Some(period)) => count_good(period, runs),
        (Class::Good | Class::Missed, _) => {}
    }
}

/// Limits the past outages of an episode. The first one and the largest ones stay.
pub(crate) fn limit(outages: &mut Vec<BadRuns>) {
    while outages.len() > EPISODE_OUTAGES_KEPT {
        outages.remove((1..outages.len()).min_by_key(|at| outages[*at].bad).unwrap_or(0));
    }
}

/// Subtracts bad runs whose prober turned out to be sick. An outage of only such runs is removed.
pub(crate) fn take_back(outages: &mut Vec<BadRuns>, span: &SlotSpan<'_>) {
    let Some(runs) = Runs::of(span) else { return };
    for outage in outages.iter_mut() {
        let taken = runs.within(outage.first_us, outage.last_us + 1).map_or(0, |r| r.count);
        outage.bad = outage.bad.saturating_sub(taken);
    }
    outages.retain(|outage| outage.bad > 0);
}

/// Returns the outage that explains the `bad` runs of a recent window: the newest one, joined with
/// as many earlier ones as it takes to hold half of these runs. That is for scattered failures: an
/// outage in which most runs failed is one of its own, and so are the blips around it.
pub(crate) fn explaining(outages: &[BadRuns], bad: u64) -> Option<BadRuns> {
    let (newest, earlier) = outages.split_last()?;
    let is_own = |outage: &BadRuns| is_sustained(outage) && outage.bad > outage.good_between;
    let mut joined = *newest;
    for outage in earlier.iter().rev() {
        if joined.bad.saturating_mul(2) > bad {
            break;
        }
        if is_own(newest) || is_own(outage) {
            return Some(*newest);
        }
        joined.first_us = joined.first_us.min(outage.first_us);
        joined.bad += outage.bad;
        joined.good_between += outage.good_between + outage.good_after;
    }
    Some(joined)
}
