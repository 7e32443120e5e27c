//! Computes how long a probe was down in each hour, for its own page and for the public page.
//!
//! The history only counts runs, so the time is an estimate: at 2 runs per second, 60 bad runs are
//! 30 s. If the probe's incidents explain the bad runs of an hour, their exact length replaces the
//! estimate. So an outage has the same length here as on the page of its incident.

use std::ops::Range;

use jiff::Timestamp;
use probity_api::{History, Series};

use crate::words::duration;

const HOUR_S: f64 = 3_600.0;
/// The rate of runs in an hour is the highest among the hours within this distance.
const NEIGHBOURS: usize = 2;
/// An estimate agrees with an exact length if they differ by at most this share and two intervals.
const TOLERANCE: f64 = 0.1;

/// How long something was down.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct Downtime {
    /// The length.
    pub seconds: f64,
    /// Whether a part of the length is estimated from the number of bad runs.
    pub is_estimate: bool,
    /// The time for which there are runs, good or bad.
    pub watched_seconds: f64,
}

impl Downtime {
    /// The downtime of two periods together.
    pub fn plus(self, other: Downtime) -> Downtime {
        Downtime {
            seconds: self.seconds + other.seconds,
            is_estimate: self.is_estimate || other.is_estimate,
            watched_seconds: self.watched_seconds + other.watched_seconds,
        }
    }

    /// The share of the watched time without downtime.
    pub fn uptime(self) -> f64 {
        1.0 - self.seconds / self.watched_seconds.max(self.seconds)
    }

    /// The length in seconds, rounded down like that of an incident. Any downtime is at least one.
    pub fn whole_seconds(self) -> u64 {
        ((self.seconds + 1e-6) as u64).max(u64::from(self.seconds > 0.0))
    }

    /// The length in words. An estimate of a minute or more has whole minutes: `about 3 min`.
    pub(crate) fn words(self) -> String {
        match (self.is_estimate, self.whole_seconds() as f64) {
            (false, seconds) => duration(seconds),
            (true, seconds @ ..60.0) => format!("about {}", duration(seconds)),
            (true, seconds) => format!("about {}", duration((seconds / 60.0).round() * 60.0)),
        }
    }
}

/// The facts that turn the counts of a probe's history into time.
#[derive(Debug, Clone, Default)]
pub struct Timing {
    /// The time between two runs of one prober.
    pub interval_seconds: f64,
    /// How many targets the probe has.
    pub targets: usize,
    /// How many probers run each target while none of them is silent.
    pub probers: usize,
    /// Whether a job reports the runs. Each then stands for up to one interval.
    pub is_job: bool,
    /// The share of a job's bad runs that are silences, and not reports of a failure.
    pub silent_share: f64,
    /// The time from the creation of the probe until now.
    pub lifetime: Option<Range<Timestamp>>,
    /// The outages that alerts have recorded. They may overlap.
    pub outages: Vec<Range<Timestamp>>,
    /// Those of them in which a target was down, and did not only fail in part.
    pub down: Vec<Range<Timestamp>>,
}

impl Timing {
    /// Returns the downtime for each step of `hours`, or `None` for an hour without runs.
    pub fn downtimes(&self, hours: &History) -> Vec<Option<Downtime>> {
        let (runs, outages) = (&hours.total, Timing::merged(&self.outages));
        let down = Timing::merged(&self.down);
        let targets = self.targets.saturating_sub(hours.targets_left_out);
        let planned = (targets * self.probers) as f64 / self.interval_seconds.max(1e-3);
        let of_hour = |hour: usize| {
            let from_s = hours.from.as_second() as f64 + hour as f64 * HOUR_S;
            let mut until_s = from_s + HOUR_S;
            let (estimate, watched_seconds, least, most) = if self.is_job {
                until_s = from_s + self.hours_covered(runs, hour) * HOUR_S;
                let lived = self.lived_seconds(from_s..until_s);
                let (down, watched) = self.of_job(runs, hour, lived, self.silent_share);
                // This hour can have fewer or more silences than the job usually has.
                let least = self.of_job(runs, hour, lived, 0.0).0;
                (down, watched, least, count(&runs.bad, hour) * self.interval_seconds)
            } else {
                let rate = runs_per_second(runs, hour, planned);
                let down = count(&runs.bad, hour) / rate;
                (down, ran(runs, hour) / rate, down, down)
            };
            let overlap = |o: &Range<f64>| o.end.min(until_s) - o.start.max(from_s);
            let exact: f64 = outages.iter().map(|outage| overlap(outage).max(0.0)).sum();
            let tolerance = TOLERANCE * exact + 2.0 * self.interval_seconds;
            // An outage has fewer bad runs while a prober is away.
            let is_whole = self.targets == 1 && count(&runs.excused, hour) == 0.0;
            let down = down.iter().filter(|_| is_whole).map(|outage| overlap(outage).max(0.0));
            let most = most.max(down.sum());
            let agrees = (least - tolerance..=most + tolerance).contains(&exact);
            let is_exact = exact > 0.0 && agrees;
            let seconds = if is_exact { exact } else { estimate };
            let watched_seconds = watched_seconds.max(seconds);
            Downtime { seconds, is_estimate: !is_exact && estimate > 0.0, watched_seconds }
        };
        (0..runs.good.len()).map(|hour| (ran(runs, hour) > 0.0).then(|| of_hour(hour))).collect()
    }

    /// How much time the newest `known` steps of `hours` cover, in words. The newest hour is not
    /// over, and the probe may have been created during the oldest.
    pub(crate) fn span_of_data(&self, hours: &History, known: usize) -> String {
        let until_s = hours.from.as_second() as f64 + hours.total.good.len() as f64 * HOUR_S;
        let from_s = until_s - known as f64 * HOUR_S;
        let lived = |hour| {
            let from_s = from_s + hour as f64 * HOUR_S;
            self.lived_seconds(from_s..from_s + HOUR_S)
        };
        match (0..known).map(lived).sum::<f64>() {
            seconds if known == 1 || seconds < HOUR_S => format!("less than {}", duration(HOUR_S)),
            seconds => duration((seconds / 60.0).floor() * 60.0),
        }
    }

    /// For how many hours the runs of a job in `hour` stand. Those of a rare job also stand for the
    /// hours without runs that follow.
    fn hours_covered(&self, runs: &Series, hour: usize) -> f64 {
        if self.interval_seconds < HOUR_S {
            return 1.0;
        }
        let next = (hour + 1..runs.good.len()).find(|next| ran(runs, *next) > 0.0);
        next.map_or(f64::INFINITY, |next| (next - hour) as f64)
    }

    /// Estimates the downtime and the watched time of a job whose runs in `hour` fill at most
    /// `seconds`. A silence stands for one interval. The reports share the remaining time, because
    /// a job may report more often than it has to.
    fn of_job(&self, runs: &Series, hour: usize, seconds: f64, silent_share: f64) -> (f64, f64) {
        let (all, bad) = (ran(runs, hour), count(&runs.bad, hour));
        // The only run of a daily job stands for its day, even if that has just begun.
        let is_newest = self.hours_covered(runs, hour).is_infinite();
        let seconds = if is_newest && all == 1.0 { self.interval_seconds } else { seconds };
        let silences = bad * silent_share;
        let silent = (silences * self.interval_seconds).min(seconds);
        let reports = all - silences;
        let each = ((seconds - silent) / reports.max(1.0)).min(self.interval_seconds);
        (silent + (bad - silences) * each, silent + reports * each)
    }

    /// For how long the probe existed in a period.
    fn lived_seconds(&self, period: Range<f64>) -> f64 {
        let within = |at: Timestamp| (at.as_second() as f64).clamp(period.start, period.end);
        let lived = self.lifetime.as_ref().map(|life| within(life.end) - within(life.start));
        // Older runs are those of a deleted probe with the same name.
        lived.filter(|seconds| *seconds > 0.0).unwrap_or(period.end - period.start)
    }

    /// For how long any of these probes had an outage in the hour that begins at `from_s`.
    pub fn any_down_seconds(probes: &[&Timing], from_s: f64) -> f64 {
        let outages: Vec<_> = probes.iter().flat_map(|probe| probe.outages.clone()).collect();
        let overlap = |o: Range<f64>| (o.end.min(from_s + HOUR_S) - o.start.max(from_s)).max(0.0);
        Timing::merged(&outages).into_iter().map(overlap).sum()
    }

    /// The outages in seconds since 1970, without overlaps.
    fn merged(outages: &[Range<Timestamp>]) -> Vec<Range<f64>> {
        let seconds = |at: Timestamp| at.as_microsecond() as f64 / 1e6;
        let mut sorted = outages.to_vec();
        sorted.sort_by_key(|outage| outage.start);
        let mut merged: Vec<Range<f64>> = Vec::new();
        for outage in sorted.iter().map(|outage| seconds(outage.start)..seconds(outage.end)) {
            match merged.last_mut() {
                Some(last) if outage.start <= last.end => last.end = last.end.max(outage.end),
                _ => merged.push(outage),
            }
        }
        merged
    }
}

fn count(counts: &[u64], hour: usize) -> f64 {
    counts.get(hour).map_or(0.0, |count| *count as f64)
}

fn ran(runs: &Series, hour: usize) -> f64 {
    count(&runs.good, hour) + count(&runs.bad, hour) + count(&runs.excused, hour)
}

/// Returns the rate of runs while the probers worked in this hour.
///
/// An hour has too few runs if it is not over, or if probers were down for a part of it. So the
/// hours around it count too. If these may all be incomplete, so does the `planned` rate of today.
fn runs_per_second(runs: &Series, hour: usize, planned: f64) -> f64 {
    let around = hour.saturating_sub(NEIGHBOURS)..=hour + NEIGHBOURS;
    let may_be_incomplete = around.clone().any(|hour| ran(runs, hour) == 0.0);
    let least = if may_be_incomplete { planned } else { 0.0 };
    around.map(|hour| ran(runs, hour) / HOUR_S).fold(least, f64::max)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The downtime in words, for a probe that two probers run every 5 s. `outages` are in seconds.
    fn total(good: &[u64], bad: &[u64], outages: &[Range<i64>]) -> String {
        let at = |second| Timestamp::from_second(second).expect("a time");
        let outages = outages.iter().map(|outage| at(outage.start)..at(outage.end)).collect();
        let timing =
            Timing { interval_seconds: 5.0, targets: 1, probers: 2, outages, ..Timing::default() };
        let total = Series { good: good.into(), bad: bad.into(), ..Series::default() };
        let hours = timing.downtimes(&History { total, ..History::default() });
        let sum = hours.into_iter().flatten().reduce(Downtime::plus).expect("runs");
        sum.words().replace('\u{a0}', " ")
    }

    #[test]
    fn outage_has_the_length_of_its_incident() {
        assert_eq!(total(&[100], &[62], &[600..755, 610..750]), "2 min 35 s");
        assert_eq!(total(&[100, 50], &[40, 22], &[3_500..3_600, 3_600..3_655]), "2 min 35 s");
    }

    #[test]
    fn outage_does_not_grow_while_the_probers_are_down() {
        for (good, bad) in [(&[20][..], &[62][..]), (&[20, 0, 0, 0], &[62, 0, 0, 0])] {
            assert_eq!(total(good, bad, &[]), "about 3 min", "{good:?}");
        }
    }

    #[test]
    fn incident_with_few_bad_runs_counts_in_part() {
        assert_eq!(total(&[1_296], &[144], &[0..1_800, 1_800..3_600]), "about 6 min");
    }

    #[test]
    fn failed_run_of_a_daily_job_stands_for_a_day() {
        let timing = Timing { interval_seconds: 86_400.0, is_job: true, ..Timing::default() };
        let total = Series { good: vec![1, 0], bad: vec![0, 1], ..Series::default() };
        let hours = timing.downtimes(&History { total, ..History::default() });
        assert_eq!(hours[1].map(Downtime::whole_seconds), Some(86_400));
    }

    #[test]
    fn uptime_of_a_job_does_not_depend_on_how_often_it_reports() {
        let at = |second| Timestamp::from_second(second).expect("a time");
        let timing = Timing {
            interval_seconds: 30.0,
            is_job: true,
            silent_share: 0.5,
            lifetime: Some(at(600)..at(2_100)),
            outages: vec![at(900)..at(1_080)],
            ..Timing::default()
        };
        // Every 30 s; every 10 s with silence in the outage; every 10 s with failures in it.
        for (good, bad) in [(44, 6), (132, 6), (132, 18)] {
            let total = Series { good: vec![good], bad: vec![bad], ..Series::default() };
            let hours = timing.downtimes(&History { total, ..History::default() });
            assert_eq!(hours[0].map(|hour| (hour.uptime() * 1e3).round()), Some(880.0), "{bad}");
        }
    }

    #[test]
    fn silent_job_is_down_for_as_long_however_often_it_reported() {
        // The job must report every 30 s, or every hour. No alert has recorded the silence.
        for (interval_seconds, good, bad, wanted) in [
            (30.0, &[108][..], &[12][..], (360, 3_600)),
            (30.0, &[3_240], &[12], (360, 3_600)),
            (3_600.0, &[1, 1, 0, 1, 1], &[0, 0, 1, 0, 0], (3_600, 18_000)),
            (3_600.0, &[60, 1, 0, 60, 1], &[0, 0, 1, 0, 0], (3_600, 18_000)),
        ] {
            let timing =
                Timing { interval_seconds, is_job: true, silent_share: 1.0, ..Timing::default() };
            let total = Series { good: good.into(), bad: bad.into(), ..Series::default() };
            let hours = timing.downtimes(&History { total, ..History::default() });
            let sum = hours.into_iter().flatten().reduce(Downtime::plus).expect("runs");
            assert_eq!((sum.whole_seconds(), sum.watched_seconds as u64), wanted, "{good:?}");
        }
    }

    #[test]
    fn failure_of_a_daily_job_ends_with_its_next_run() {
        let at = |second| Timestamp::from_second(second).expect("a time");
        let total = Series { good: vec![0, 0, 1], bad: vec![1, 0, 0], ..Series::default() };
        let history = History { total, ..History::default() };
        for (outages, wanted) in [(vec![], 7_200), (vec![at(600)..at(7_500)], 6_900)] {
            let daily = Timing { interval_seconds: 86_400.0, is_job: true, ..Timing::default() };
            let hours = Timing { outages, ..daily }.downtimes(&history);
            let sum = hours.into_iter().flatten().reduce(Downtime::plus);
            assert_eq!(sum.map(Downtime::whole_seconds), Some(wanted));
        }
    }

    #[test]
    fn span_of_data_begins_with_the_probe_and_ends_now() {
        let at = |second| Timestamp::from_second(second).expect("a time");
        let total = Series { good: vec![1, 1], ..Series::default() };
        let history = History { total, ..History::default() };
        for (created_s, wanted) in [(3_300, "less than 1 h"), (1_200, "1 h")] {
            let timing = Timing { lifetime: Some(at(created_s)..at(4_800)), ..Timing::default() };
            assert_eq!(timing.span_of_data(&history, 2).replace('\u{a0}', " "), wanted);
        }
    }

    #[test]
    fn outage_keeps_its_length_while_one_of_two_probers_is_away() {
        let at = |second| Timestamp::from_second(second).expect("a time");
        let (down, outages) = (vec![at(600)..at(720)], vec![at(600)..at(720)]);
        let usual = Timing { interval_seconds: 5.0, targets: 1, probers: 2, ..Timing::default() };
        let total = Series { good: vec![200], bad: vec![24], ..Series::default() };
        let history = History { total, ..History::default() };
        let hours = Timing { down, outages, ..usual }.downtimes(&history);
        assert_eq!(hours[0].map(Downtime::whole_seconds), Some(120));
    }

    #[test]
    fn past_hours_keep_their_rate_when_the_interval_changes() {
        assert_eq!(total(&[60, 60, 50, 60, 60], &[0, 0, 10, 0, 0], &[]), "about 10 min");
    }
}
