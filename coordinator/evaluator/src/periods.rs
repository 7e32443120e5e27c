//! Makes the periods in which a check failed from its runs. Whatever states the start, the length
//! or the runs of a failure reads them here (rule R21).
//!
//! A period is the union of the failures of all zones, so it continues when a failure moves. Good
//! runs end it, but a pause between scattered errors does not:
//!
//! | Runs (`x` bad, `_` missing) | Periods |
//! |---|---|
//! | `.xxxxx___xx..` | one: no run was good |
//! | `.xxxxx.xxxx..` | one: a recovery takes two good runs |
//! | `.xxxxx...x...` | two |
//! | `.x...xx.....x` | one, scattered: up to five good runs may lie between short failures |
//!
//! A period has no counts of its own. [`Streak::runs_in`] counts the time that a text names, so a
//! count and its time cannot disagree.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use crate::failure;
pub use crate::failure::{Extent, Failure, GAP_US_MAX, difference, intersection, overlap, union};
pub use crate::streak::{Streak, standing};

/// This many good runs of a prober are a recovery from a failure that lasted.
const RECOVERY_RUNS: u64 = 2;
/// Scattered errors can pause for this many runs of a prober.
const PAUSE_RUNS_MAX: u64 = 5;
/// They count as going on while a prober has had at most this many good runs since the last one.
const GOING_ON_RUNS_MAX: u64 = 3;
/// A period has an error rate if a prober has this many separate failures in it.
const SCATTERED_FAILURES: usize = 3;
/// If the failing probers fall silent, good runs of any other end their failure after this long.
const OVERDUE_US: i64 = 2 * 60 * 1_000_000;
/// Longer intervals count as this, so that no sum of times overflows.
const INTERVAL_US_MAX: u64 = 1 << 50;

/// A time in which runs failed, from the first bad one until a recovery.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Period {
    /// The first bad run.
    pub start_us: i64,
    /// The last bad run.
    pub last_bad_us: i64,
    /// The good run that ended the period. `None` while it lasts.
    pub good_us: Option<i64>,
    /// Whether that run followed at once. If runs are missing before it, the period may be longer.
    pub is_end_seen: bool,
    /// The interval of the runs.
    pub interval_us: i64,
    /// Whether good and bad runs alternated at its end.
    pub is_scattered: bool,
    /// Whether the runs are those of a job, which stays failed until it runs again.
    pub is_job: bool,
}

impl Period {
    /// The good run that ended the period, but at most one interval after the last bad one. If the
    /// end was not seen, a probe may have recovered right after its last bad run.
    pub fn end_us(&self) -> i64 {
        let good_us = self.good_us.filter(|_| self.is_end_seen || self.is_job);
        good_us.map_or(self.last_bad_us, |us| us.min(self.last_bad_us + self.interval_us))
    }

    /// Joins the periods, of any checks, that overlap or follow each other without a good run.
    pub fn union(mut periods: Vec<Period>) -> Vec<Period> {
        periods.sort_by_key(|period| period.start_us);
        let mut joined: Vec<Period> = Vec::new();
        for next in periods {
            let continues = |last: &Period| {
                next.start_us <= last.end_us() + last.interval_us
                    || last.good_us.is_some_and(|good_us| next.start_us < good_us)
            };
            match joined.last_mut() {
                Some(last) if continues(last) => {
                    let end = |period: &Period| (period.end_us(), period.good_us);
                    *last = Period {
                        start_us: last.start_us,
                        last_bad_us: last.last_bad_us.max(next.last_bad_us),
                        ..std::cmp::max_by_key(*last, next, end)
                    };
                }
                Some(_) | None => joined.push(next),
            }
        }
        joined
    }
}

/// A period in which most bad runs were scattered among good ones.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Errors {
    /// From the first bad run until the next good one after the last, or until the results end.
    pub time_us: Range<i64>,
    /// The error rate in the zones that had bad runs.
    pub percent: u64,
    /// The times in which the failure of a prober lasted.
    pub lasting_us: Vec<Range<i64>>,
    /// Whether the last bad run is among the latest runs.
    pub is_ongoing: bool,
}

/// The error rate of runs that are neither all good nor all bad.
pub fn error_percent(bad_runs: u64, good_runs: u64) -> u64 {
    let runs = (bad_runs + good_runs).max(1);
    ((100 * bad_runs + runs / 2) / runs).clamp(1, 99)
}

/// Whether most probers of a zone have bad runs among these, and one has them again and again.
fn keeps_recurring(streaks: &[&Streak], zone: usize) -> bool {
    let mut probers: BTreeMap<usize, Vec<bool>> = BTreeMap::new();
    for streak in streaks.iter().filter(|streak| streak.zone == zone) {
        probers.entry(streak.prober).or_default().push(streak.is_bad);
    }
    let count = |are_bad: &[bool]| are_bad.chunk_by(|a, b| a == b).filter(|same| same[0]).count();
    let failures = Vec::from_iter(probers.values().map(|are_bad| count(are_bad)));
    failures.iter().any(|count| *count >= SCATTERED_FAILURES)
        && 2 * failures.iter().filter(|count| **count > 0).count() > failures.len()
}

/// The runs of one check, and the failures among them.
#[derive(Debug, Clone)]
pub struct RunHistory {
    streaks: Vec<Streak>,
    failures: Vec<Failure>,
    interval_us: i64,
    former_zones: Vec<usize>,
}

impl RunHistory {
    /// Finds the failures among the runs of a check with this interval.
    pub fn of(streaks: Vec<Streak>, interval_us: u64) -> RunHistory {
        let interval_us = interval_us.min(INTERVAL_US_MAX) as i64;
        let failures = failure::find(&streaks, interval_us);
        RunHistory { streaks, failures, interval_us, former_zones: Vec::new() }
    }

    /// Says that a zone no longer runs the check, so that any later good run ends its failure.
    pub fn add_former_zone(&mut self, zone: usize) {
        self.former_zones.push(zone);
    }

    /// The runs of all probers.
    pub fn streaks(&self) -> &[Streak] {
        &self.streaks
    }

    /// The failures of all zones. Those of one zone are in order.
    pub fn failures(&self) -> &[Failure] {
        &self.failures
    }

    /// Leaves out the failures that only a minority of a zone's probers keeps seeing.
    pub fn without_lone_probers(mut self) -> RunHistory {
        self.failures.retain(|failure| failure.extent != Extent::Prober);
        self
    }

    /// The times in which at least this many zones failed as a whole, oldest first.
    pub fn outages_of_zones(&self, zones: usize) -> Vec<Range<i64>> {
        let whole = self.failures.iter().filter(|failure| failure.is_of_zone());
        overlap(whole.map(|failure| (failure.time_us.clone(), 1)), zones as i64)
    }

    /// When the failure began that goes on at `at_us`. Failures that began before `earliest_us`
    /// are problems of their own, and do not date it.
    pub fn start_of(&self, at_us: i64, earliest_us: i64) -> i64 {
        let recent = self.failures.iter().filter(|failure| failure.time_us.start >= earliest_us);
        let times = union(recent.map(|failure| failure.time_us.clone()));
        let start_us = self.reach_back(&times, at_us);
        self.start_of_errors(start_us, earliest_us).unwrap_or(start_us)
    }

    /// The start of the recurring errors to which a short failure at `at_us` belongs.
    fn start_of_errors(&self, at_us: i64, earliest_us: i64) -> Option<i64> {
        if self.lasts_from(at_us) {
            return None;
        }
        let mut recent = self.clone();
        recent.failures.retain(|failure| failure.time_us.start >= earliest_us);
        let has_it = |period: &Period| (period.start_us..=period.last_bad_us).contains(&at_us);
        let period = recent.periods().into_iter().find(has_it)?;
        recent.recurring_streaks(&period).map(|_| period.start_us)
    }

    /// Whether a failure that lasts begins within an interval from `at_us` on.
    fn lasts_from(&self, at_us: i64) -> bool {
        let first = at_us..at_us + self.interval_us;
        self.streaks.iter().any(|s| first.contains(&s.first_us) && s.is_lasting(self.interval_us))
    }

    /// Like [`RunHistory::start_of`], for the time in which at least this many zones failed.
    pub fn start_of_outage(&self, at_us: i64, zones: usize) -> i64 {
        self.reach_back(&self.outages_of_zones(zones), at_us)
    }

    /// Only good runs separate two failures. Each zone sees a change at its own moment, so a
    /// failure can move with one good run between.
    fn reach_back(&self, times: &[Range<i64>], at_us: i64) -> i64 {
        let has_zones = self.failures.iter().any(|failure| failure.zone != self.failures[0].zone);
        let mut start_us = at_us;
        for time in times.iter().rev() {
            let pause = time.end..start_us;
            let length_us = pause.end - pause.start;
            let has_moved = has_zones && length_us < self.interval_us;
            let needed = if has_moved { RECOVERY_RUNS } else { 1 };
            if pause.is_empty() || length_us <= GAP_US_MAX && self.good_runs(&pause) < needed {
                start_us = start_us.min(time.start);
            }
        }
        start_us
    }

    /// Whether a failure lies within an interval of `at_us`.
    pub fn fails_near(&self, at_us: i64) -> bool {
        let mut times = self.failures.iter().map(|failure| &failure.time_us);
        times.any(|time| time.start <= at_us + self.interval_us && at_us < time.end)
    }

    /// When the last zone began to fail as a whole, within an interval after `time_us` but not
    /// together with its start.
    pub fn latest_onset_us(&self, time_us: Range<i64>) -> Option<i64> {
        let later = time_us.start + self.interval_us..time_us.end + self.interval_us;
        let of_zones = self.failures.chunk_by(|a, b| a.zone == b.zone).flat_map(|own| {
            union(own.iter().filter(|f| f.is_of_zone()).map(|failure| failure.time_us.clone()))
        });
        of_zones.map(|time| time.start).filter(|start_us| later.contains(start_us)).max()
    }

    /// The time of the latest run.
    pub fn latest_run_us(&self) -> Option<i64> {
        self.streaks.iter().map(|streak| streak.last_us).max()
    }

    /// Leaves out the failures before `start_us`.
    pub fn since(mut self, start_us: i64) -> RunHistory {
        self.failures.retain(|failure| failure.time_us.end > start_us);
        for failure in &mut self.failures {
            failure.time_us.start = failure.time_us.start.max(start_us);
        }
        self
    }

    /// Leaves out the single errors that begin after `at_us`, and after the last failure of a zone.
    pub fn without_errors_after(mut self, at_us: i64) -> RunHistory {
        let whole = self.failures.iter().filter(|failure| failure.is_of_zone());
        let last_us = whole.map(|failure| failure.time_us.end - 1).fold(at_us, i64::max);
        self.failures.retain(|failure| failure.time_us.start <= last_us);
        self
    }

    /// Leaves out the failures that begin in the last two intervals of the time in which an outage
    /// was recovering, and go on. Their runs were still on their way when the outage was found to
    /// be over, so they belong to the next one.
    pub fn without_next_outage(mut self, recovering_us: &Range<i64>) -> RunHistory {
        let late_us = recovering_us.start.max(recovering_us.end - 2 * self.interval_us);
        let mut before = None;
        self.failures.retain(|failure| {
            let Range { start, end } = failure.time_us;
            let continues = before.replace((failure.zone, end)) == Some((failure.zone, start));
            continues || !failure.is_open || start <= late_us
        });
        self
    }

    fn of_failing_zones(&self) -> impl Iterator<Item = &Streak> + Clone {
        let zones = BTreeSet::from_iter(self.failures.iter().map(|failure| failure.zone));
        self.streaks.iter().filter(move |streak| zones.contains(&streak.zone))
    }

    /// Whether a failure has no later result, and the results of other zones do not replace it.
    pub fn is_ongoing(&self, failure: &Failure) -> bool {
        let end_us = failure.time_us.end;
        let overdue_us = if self.former_zones.contains(&failure.zone) { -1 } else { OVERDUE_US };
        let has_worked = |s: &Streak| !s.is_bad && s.last_us - s.first_us.max(end_us) > overdue_us;
        failure.is_open && !self.streaks.iter().any(has_worked)
    }

    /// Whether the errors of a period are scattered, and the last one is among the latest runs.
    pub fn keeps_failing(&self, period: &Period) -> bool {
        period.is_scattered && self.good_runs(&(period.last_bad_us..i64::MAX)) <= GOING_ON_RUNS_MAX
    }

    /// The most good runs that one prober of a failing zone had in a time.
    fn good_runs(&self, time_us: &Range<i64>) -> u64 {
        self.most_of_one_prober(|streak| if streak.is_bad { 0 } else { streak.runs_in(time_us) })
    }

    fn most_of_one_prober(&self, count: impl Fn(&Streak) -> u64) -> u64 {
        let mut sums = vec![0; self.streaks.iter().map(|s| s.prober + 1).max().unwrap_or(0)];
        for streak in self.of_failing_zones() {
            sums[streak.prober] += count(streak);
        }
        sums.into_iter().max().unwrap_or(0)
    }

    /// The periods, oldest first.
    pub fn periods(&self) -> Vec<Period> {
        let times = union(self.failures.iter().map(|failure| failure.time_us.clone()));
        let lasting =
            Vec::from_iter(self.streaks.iter().filter(|s| s.is_lasting(self.interval_us)));
        let lasts_until = |streak: &Streak, at_us: i64| {
            streak.last_us < at_us && at_us <= streak.last_us + 2 * self.interval_us
        };
        let is_pause = |before: &Range<i64>, after: &Range<i64>| {
            let good = self.good_runs(&(before.end..after.start));
            good < RECOVERY_RUNS
                || good <= PAUSE_RUNS_MAX
                    && !lasting.iter().any(|streak| lasts_until(streak, before.end))
                    && !self.lasts_from(after.start)
        };
        let mut periods = Vec::new();
        for parts in times.chunk_by(is_pause) {
            let time_us = parts[0].start..parts[parts.len() - 1].end;
            let mut period = self.period(&time_us);
            // A prober that still fails after the period is not what ended there.
            let still_fails = |streak: &Streak| {
                let mut own = self.streaks.iter().filter(|s| s.prober == streak.prober);
                period.good_us.is_some() && own.all(|s| s.is_bad || s.first_us < streak.first_us)
            };
            let mut ended = lasting.iter().filter(|streak| !still_fails(streak));
            period.is_scattered &= !ended.any(|streak| lasts_until(streak, time_us.end));
            periods.push(period);
        }
        periods
    }

    /// The periods that have an error rate, oldest first.
    pub fn errors(&self) -> Vec<Errors> {
        if self.streaks.iter().filter(|streak| streak.is_bad).count() < SCATTERED_FAILURES {
            return Vec::new();
        }
        self.periods().iter().filter_map(|period| self.errors_in(period)).collect()
    }

    fn failures_in(&self, period: &Period) -> impl Iterator<Item = &Failure> {
        let starts_us = period.start_us..=period.end_us();
        self.failures.iter().filter(move |failure| starts_us.contains(&failure.time_us.start))
    }

    /// The runs of the failing zones in a period, if the errors of one of them keep recurring.
    fn recurring_streaks(&self, period: &Period) -> Option<Vec<&Streak>> {
        let zones = BTreeSet::from_iter(self.failures_in(period).map(|failure| failure.zone));
        let runs_us = period.start_us..period.last_bad_us + 1;
        let own = self.streaks.iter().filter(|streak| zones.contains(&streak.zone));
        let own = Vec::from_iter(own.filter(|streak| streak.runs_in(&runs_us) > 0));
        zones.iter().any(|zone| keeps_recurring(&own, *zone)).then_some(own)
    }

    fn errors_in(&self, period: &Period) -> Option<Errors> {
        let own = self.recurring_streaks(period)?;
        let runs_us = period.start_us..period.last_bad_us + 1;
        let runs = |is_counted: &dyn Fn(&Streak) -> bool| -> u64 {
            own.iter().filter(|streak| is_counted(streak)).map(|s| s.runs_in(&runs_us)).sum()
        };
        let bad_runs = runs(&|streak| streak.is_bad);
        if 2 * runs(&|streak| streak.is_lasting(self.interval_us)) >= bad_runs {
            return None;
        }
        let lasting = own.iter().filter(|streak| streak.is_lasting(self.interval_us));
        Some(Errors {
            time_us: period.start_us..self.failures_in(period).map(|f| f.time_us.end).max()?,
            percent: error_percent(bad_runs, runs(&|streak| !streak.is_bad)),
            lasting_us: union(lasting.map(|streak| streak.first_us..streak.until_us)),
            is_ongoing: period.good_us.is_none() || self.keeps_failing(period),
        })
    }

    /// The period of the failures in a time.
    pub fn period(&self, time_us: &Range<i64>) -> Period {
        let bad = self.of_failing_zones().filter(|streak| streak.is_bad);
        let last_bad_us = bad.filter_map(|s| Some(s.before(time_us.end)?.last_us)).max();
        let last_bad_us = last_bad_us.unwrap_or(time_us.start).max(time_us.start);
        let own = || self.failures.iter().filter(|f| time_us.contains(&f.time_us.start));
        let last = own().max_by_key(|failure| failure.time_us.end);
        let good_us = last.and_then(|last| self.good_run_after(last));
        let good_us = good_us.filter(|_| !own().any(|failure| self.is_ongoing(failure)));
        let is_prompt = |good_us: i64| good_us - last_bad_us <= 2 * self.interval_us;
        let begins_failure =
            |s: &Streak| u64::from(s.is_bad && !s.continues && time_us.contains(&s.first_us));
        Period {
            start_us: time_us.start,
            last_bad_us,
            good_us,
            is_end_seen: good_us.is_some_and(is_prompt) && last.is_some_and(|f| !f.is_open),
            interval_us: self.interval_us,
            is_scattered: self.most_of_one_prober(begins_failure) > 1
                && self.good_runs(&(time_us.start..last_bad_us)) > 0,
            is_job: false,
        }
    }

    /// The first good run of a failure's zone after it, or of any zone if that one has none.
    fn good_run_after(&self, failure: &Failure) -> Option<i64> {
        let end_us = failure.time_us.end;
        let good = self.streaks.iter().filter(|s| !s.is_bad);
        let mut own = good.clone().filter(|s| s.zone == failure.zone && !failure.is_open);
        if own.any(|s| (s.first_us - self.interval_us..s.until_us).contains(&end_us)) {
            return Some(end_us);
        }
        let runs = good.filter_map(|s| Some((s.zone != failure.zone, s.first_run_from(end_us)?)));
        runs.min().map(|(_, at_us)| at_us)
    }
}
