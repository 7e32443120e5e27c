//! Consecutive runs of one prober that are all good, or all bad. This is the form in which the
//! history stores runs, and the input of the builder in `periods`.

use std::ops::Range;

/// A failure lasts from this many runs on, or from one fewer at the full interval.
const LASTING_RUNS: u64 = 5;

/// Consecutive runs of one prober with one outcome.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Streak {
    /// The position of the prober. Its streaks are in order, and do not overlap.
    pub prober: usize,
    /// The position of its zone.
    pub zone: usize,
    /// Whether the runs failed, or were too slow.
    pub is_bad: bool,
    /// Whether bad runs are enough for the reader's threshold, such as two in a row.
    pub is_confirmed: bool,
    /// Whether the prober's previous streak has the same outcome, so that nothing changes here.
    pub continues: bool,
    /// The time of the first run.
    pub first_us: i64,
    /// The time of the last run.
    pub last_us: i64,
    /// Until when the last result stands: for one interval, or until the next result.
    pub until_us: i64,
    /// The number of runs. They count as evenly spaced.
    pub runs: u64,
}

impl Streak {
    /// Whether these are too many bad runs for scattered errors.
    pub(crate) fn is_lasting(&self, interval_us: i64) -> bool {
        let is_long = self.last_us - self.first_us >= (LASTING_RUNS as i64 - 2) * interval_us;
        self.is_bad && (self.runs >= LASTING_RUNS || is_long)
    }

    /// How many of the runs came before `at_us`.
    fn runs_before(&self, at_us: i64) -> u64 {
        if at_us <= self.first_us {
            return 0;
        }
        if at_us > self.last_us {
            return self.runs;
        }
        let gaps = u128::from(self.runs.saturating_sub(1));
        let passed_us = u128::from(at_us.abs_diff(self.first_us));
        (passed_us * gaps).div_ceil(self.last_us.abs_diff(self.first_us).into()) as u64
    }

    fn time_of_run_us(&self, position: u64) -> i64 {
        let length_us = u128::from(self.last_us.abs_diff(self.first_us));
        let gaps = u128::from(self.runs.saturating_sub(1).max(1));
        self.first_us + (length_us * u128::from(position) / gaps) as i64
    }

    /// How many of the runs lie in a time.
    pub fn runs_in(&self, time_us: &Range<i64>) -> u64 {
        self.runs_before(time_us.end).saturating_sub(self.runs_before(time_us.start))
    }

    /// The time of the first run at or after `at_us`.
    pub(crate) fn first_run_from(&self, at_us: i64) -> Option<i64> {
        let position = self.runs_before(at_us);
        (position < self.runs).then(|| self.time_of_run_us(position))
    }

    /// The part with the runs before `at_us`.
    pub fn before(&self, at_us: i64) -> Option<Streak> {
        let runs = self.runs_before(at_us);
        if runs == self.runs {
            return (self.first_us < at_us).then_some(*self);
        }
        let last_us = self.time_of_run_us(runs.checked_sub(1)?);
        Some(Streak { runs, last_us, until_us: self.time_of_run_us(runs), ..*self })
    }
}

/// The time for which each streak stands. The first prober that saw a change dates it for all:
/// the others had no run in between, so they know nothing else.
pub fn standing(streaks: &[Streak]) -> Vec<Range<i64>> {
    let mut changes = Vec::from_iter(streaks.iter().filter(|streak| !streak.continues));
    changes.sort_by_key(|streak| streak.first_us);
    let mut times = Vec::from_iter(streaks.iter().map(|s| s.first_us..s.until_us));
    let mut latest = vec![None; streaks.iter().map(|s| s.prober + 1).max().unwrap_or(0)];
    for (position, next) in streaks.iter().enumerate() {
        let Some(before) = latest[next.prober].replace(position) else { continue };
        if next.continues || streaks[before].until_us != next.first_us {
            continue;
        }
        let later = changes.partition_point(|s| s.first_us <= streaks[before].last_us);
        let mut earlier = changes[later..].iter().take_while(|s| s.first_us < next.first_us);
        let alike = earlier.find(|s| s.is_bad == next.is_bad && s.until_us > next.first_us);
        let change_us = alike.map_or(next.first_us, |streak| streak.first_us);
        times[before].end = change_us;
        times[position].start = change_us;
    }
    times
}
