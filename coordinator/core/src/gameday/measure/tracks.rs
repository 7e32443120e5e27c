//! Reads from the runs of one prober when its target failed.
//!
//! Failures that keep coming are one outage, whatever works between them: a dead backend behind a
//! balancer fails only each third run. With one run a second:
//!
//! | Runs (x is bad) | Fails | May fail |
//! |---|---|---|
//! | `..xxx....x...` | 3 s and 1 s | the same |
//! | `....x..x...x......` | 8 s | 6 s longer at each end |
//! | one bad run each 20 s | 1 s each time | all the time |

use std::collections::BTreeSet;
use std::ops::Range;

use probity_proto::v1::RunStreak;

/// Failures have ceased after this many good runs in a row.
const RECOVERY_RUNS: u64 = 10;
/// A slow probe needs only the runs of this time, but at least `RECOVERY_RUNS_MIN`.
const RECOVERY_US_MAX: u64 = 30_000_000;
const RECOVERY_RUNS_MIN: u64 = 3;
/// This many failures with good runs between them are not strays.
const RECURRING: usize = 3;
/// Failures that recur within this many recovery periods may be one outage with a small share.
const SPARSE_RECOVERIES: i64 = 6;

/// For how long runs at this pace must be good to show that failures have ceased.
pub(in crate::gameday) fn recovery_us(step_us: u64) -> u64 {
    (RECOVERY_US_MAX / step_us.max(1)).clamp(RECOVERY_RUNS_MIN, RECOVERY_RUNS) * step_us
}

/// Whether runs at this pace are so far apart that a single bad one can stand for a real outage.
pub(in crate::gameday) fn is_sparse(step_us: u64) -> bool {
    step_us > RECOVERY_US_MAX / RECOVERY_RUNS
}

/// Times that do not overlap, in their order.
#[derive(Debug, Default)]
pub(in crate::gameday) struct Times(pub(in crate::gameday) Vec<Range<i64>>);

impl Times {
    pub(in crate::gameday) fn of(ranges: impl IntoIterator<Item = Range<i64>>) -> Times {
        let mut all = Vec::from_iter(ranges);
        all.sort_by_key(|range| range.start);
        all.dedup_by(|next, kept| {
            let touches = next.start <= kept.end;
            if touches {
                kept.end = kept.end.max(next.end);
            }
            touches
        });
        Times(all)
    }

    pub(in crate::gameday) fn contain(&self, at_us: i64) -> bool {
        let index = self.0.partition_point(|range| range.end <= at_us);
        self.0.get(index).is_some_and(|range| range.start <= at_us)
    }
}

/// What one prober has seen of one target. Each run stands for the time until the next one.
#[derive(Debug)]
pub(in crate::gameday) struct Track<'a> {
    pub(in crate::gameday) prober: &'a str,
    pub(in crate::gameday) good: Times,
    pub(in crate::gameday) failing: Times,
    /// When the target may have failed, by failures that the runs have missed.
    pub(in crate::gameday) suspect: Times,
    /// When a run waited long for its answer.
    pub(in crate::gameday) waiting: Times,
    pub(in crate::gameday) step_us: u64,
    /// How much later than its time a good run can have got its answer.
    pub(in crate::gameday) late_us: u64,
    /// Whether the prober stands inside the fault, while another one does not.
    pub(in crate::gameday) is_inside: bool,
    /// Whether the target has failed for this prober since before the step.
    pub(in crate::gameday) has_failed_before: bool,
}

impl<'a> Track<'a> {
    /// `streaks` are those of one prober, in their order. No outage is joined across the undo.
    pub(in crate::gameday) fn of(
        streaks: &[&'a RunStreak],
        start_us: i64,
        undo_us: i64,
    ) -> Track<'a> {
        let first = streaks[0];
        let current = streaks.iter().filter(|streak| streak.until_us > start_us);
        let step_us = current.clone().map(|s| s.step_us).max().unwrap_or(first.step_us);
        let times = |is_it: fn(&RunStreak) -> bool| {
            current.clone().filter(move |s| is_it(s)).map(|s| s.from_us..s.until_us)
        };
        let mut good = Vec::from_iter(times(|s| !s.is_bad && !s.is_wait));
        // The run before the first is older than the game day, which has begun with the probe up.
        if first.from_us <= start_us + step_us as i64 {
            good.push(i64::MIN..first.from_us);
        }
        let Times(bad) = Times::of(times(|s| s.is_bad));
        let recovery_us = recovery_us(step_us) as i64;
        let chains = |gap_us: i64| {
            let all = bad.chunk_by(move |a, b| {
                b.start - a.end < gap_us && (a.end <= undo_us) == (b.start < undo_us)
            });
            all.filter(|chain| chain.len() >= RECURRING)
        };
        let widened = |chain: &[Range<i64>]| {
            let gaps = chain.windows(2).map(|pair| pair[1].start - pair[0].end);
            let margin_us = 2 * gaps.max().unwrap_or(0).min(recovery_us);
            let Range { start, end } = whole(chain);
            let latest_us =
                if chain[chain.len() - 1].start < undo_us { undo_us.max(end) } else { i64::MAX };
            start - margin_us..(end + margin_us).min(latest_us)
        };
        Track {
            prober: &first.prober,
            good: Times::of(good),
            failing: Times::of(chains(recovery_us).map(whole).chain(bad.iter().cloned())),
            suspect: Times::of(chains(SPARSE_RECOVERIES * recovery_us).map(widened)),
            waiting: Times::of(times(|s| s.is_wait)),
            step_us,
            late_us: current.clone().map(|s| s.late_us).max().unwrap_or(0),
            is_inside: false,
            has_failed_before: bad
                .first()
                .is_some_and(|b| b.start + 2 * step_us as i64 <= start_us),
        }
    }

    /// Whether runs failed at this time, or waited while none got an answer.
    pub(in crate::gameday) fn lacks_answer(&self, at_us: i64) -> bool {
        self.failing.contain(at_us) || self.waiting.contain(at_us) && !self.good.contain(at_us)
    }

    /// Whether a run stands for this time, whatever its outcome.
    pub(in crate::gameday) fn has_run(&self, at_us: i64) -> bool {
        self.good.contain(at_us) || self.lacks_answer(at_us)
    }

    /// The times at which anything changes.
    fn edges(&self) -> impl Iterator<Item = i64> {
        let all = [&self.good, &self.failing, &self.suspect, &self.waiting];
        all.into_iter().flat_map(|times| &times.0).flat_map(|range| [range.start, range.end])
    }
}

/// Divides `time` so that nothing changes for these probers between two of the results.
pub(in crate::gameday) fn edges<'a>(
    all: impl Iterator<Item = &'a Track<'a>>,
    time: &Range<i64>,
) -> Vec<i64> {
    let edges = all.flat_map(Track::edges).filter(|at_us| time.contains(at_us));
    BTreeSet::from_iter(edges.chain([time.start, time.end])).into_iter().collect()
}

/// The times between these edges in which a condition holds.
pub(in crate::gameday) fn when(edges: &[i64], holds: impl Fn(i64) -> bool) -> Vec<Range<i64>> {
    Times::of(edges.windows(2).filter(|pair| holds(pair[0])).map(|pair| pair[0]..pair[1])).0
}

/// The share of bad runs during `time`, weighted by the time that each run stands for.
pub(in crate::gameday) fn error_rate_ppm(all: &[Track<'_>], time: &Range<i64>) -> u64 {
    let (mut good_us, mut bad_us) = (0, 0);
    for track in all {
        for pair in edges([track].into_iter(), time).windows(2) {
            let length_us = u128::from(pair[1].abs_diff(pair[0]));
            if track.good.contain(pair[0]) {
                good_us += length_us;
            } else if track.failing.contain(pair[0]) {
                bad_us += length_us;
            }
        }
    }
    (bad_us * 1_000_000 / (good_us + bad_us).max(1)) as u64
}

fn whole(chain: &[Range<i64>]) -> Range<i64> {
    chain[0].start..chain[chain.len() - 1].end
}
