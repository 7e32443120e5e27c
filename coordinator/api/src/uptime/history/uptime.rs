//! Adds up the watched time and the downtime of a probe's checks, for each step of a history.
//!
//! The targets of a probe share its time: while one of four fails, a quarter of the time is
//! downtime. Releases before 0.5.0 stored only counts of runs. There, each bucket is down by its
//! share of bad runs, so a time with more runs still has no more weight.

use std::collections::{BTreeMap, BTreeSet};

use probity_api::{DownPeriod, History, Series};
use probity_core::history::{Counts, DownSpan, Piece, TimeCell};
use probity_core::{State, account, checks};
use probity_proto::v1::{CheckRecord, Reason};

use super::outages::{OUTAGES_MAX, Outages, join_parts};
use super::period::Steps;
use super::targets::{Lifetimes, Targets};

/// Further zones get no times of their own. An answer has fewer.
const ZONES_MAX: usize = 32;
/// A single bad run is an outage if it stands for longer than this.
const BLIP_MS_MAX: f64 = 60_000.0;

/// What an estimate must know about a probe.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Timing {
    interval_ms: i64,
    created_ms: i64,
    now_ms: i64,
    /// The share of a job's bad runs that are silences. Each lasts an interval, however often the
    /// job reports otherwise.
    silent_share: f64,
}

impl Timing {
    pub(super) fn of(state: &State, check: Option<&CheckRecord>) -> Timing {
        let mut timing = Timing { now_ms: state.now() / 1_000, ..Timing::default() };
        let Some(check) = check else { return timing };
        timing.interval_ms = (check.interval_us / 1_000) as i64;
        timing.created_ms = check.created_at_us / 1_000;
        if checks::push_spec(check).is_some() {
            let runs = account::of_check(state, &check.check, state.now());
            let silences = runs.bad_by_reason.get(&(Reason::JobSilent as u32));
            timing.silent_share = silences.map_or(0.0, |n| *n as f64 / runs.bad.max(1) as f64);
        }
        timing
    }
}

/// The sums of several checks, or of several labels of one zone.
#[derive(Debug, Clone, Copy, Default)]
struct Bucket {
    runs: Counts,
    watched_ms: f64,
    down_ms: f64,
    /// The largest of the parts in `watched_ms`.
    longest_ms: f64,
    /// Only in the lane of all zones.
    maintenance_ms: f64,
}

impl Bucket {
    fn results(&self) -> f64 {
        (self.runs.good.max(0) + self.runs.bad.max(0)) as f64
    }

    /// The share of the planned runs that have a result.
    fn coverage(&self) -> f64 {
        let others = (self.runs.missed + self.runs.excused).max(0) as f64;
        self.results() / (self.results() + others).max(1.0)
    }

    /// In the bucket of an upgrade, the bad runs can be older than the first recorded time.
    fn is_recorded(&self) -> bool {
        self.maintenance_ms > 0.0
            || self.watched_ms > 0.0 && (self.down_ms > 0.0 || self.runs.bad <= 0)
    }
}

/// The times of one bucket, for the probe as a whole.
#[derive(Debug, Clone, Copy, Default)]
struct Time {
    watched_ms: f64,
    down_ms: f64,
    maintenance_ms: f64,
}

#[derive(Debug, Default)]
struct Lane {
    buckets: Vec<Bucket>,
    /// The labels that have added times. The zone of `up` has three.
    labels: BTreeSet<String>,
}

impl Lane {
    fn bucket(&mut self, steps: Steps, index: i64) -> Option<&mut Bucket> {
        self.buckets.resize(steps.count * steps.buckets_per_step(), Bucket::default());
        self.buckets.get_mut((index - steps.from_us / steps.tier.width_us) as usize)
    }

    fn add_times(&mut self, steps: Steps, cells: &[TimeCell]) {
        for cell in cells {
            let Some(bucket) = self.bucket(steps, cell.index) else { continue };
            bucket.watched_ms += cell.watched_ms as f64;
            bucket.down_ms += cell.down_ms as f64;
            bucket.longest_ms = bucket.longest_ms.max(cell.watched_ms as f64);
        }
    }
}

/// The uptime of one probe, while its history is read.
#[derive(Debug)]
pub(super) struct Uptime {
    steps: Steps,
    timing: Timing,
    pub(super) targets: Targets,
    total: Lane,
    zones: BTreeMap<String, Lane>,
    outages: Outages,
}

impl Uptime {
    pub(super) fn new(steps: Steps, timing: Timing, targets: Targets) -> Uptime {
        let outages = Outages::new(targets.len());
        Uptime { steps, timing, targets, total: Lane::default(), zones: BTreeMap::new(), outages }
    }

    /// Adds a piece of the target with this key. `pools` renames stored zones.
    pub(super) fn add(&mut self, target: &str, piece: Piece<'_>, pools: &BTreeMap<String, String>) {
        match piece {
            Piece::Runs(label, cells) => {
                let zone = find_lane(&mut self.zones, label, pools);
                for lane in zone.into_iter().chain([&mut self.total]) {
                    for cell in cells {
                        let Some(bucket) = lane.bucket(self.steps, cell.index) else { continue };
                        bucket.runs.add(cell.counts, 1);
                    }
                }
            }
            Piece::Packets(..) => {}
            Piece::Times(times) => {
                self.total.add_times(self.steps, &times.total);
                for cell in &times.maintenance {
                    let Some(bucket) = self.total.bucket(self.steps, cell.index) else { continue };
                    bucket.maintenance_ms += cell.watched_ms as f64;
                }
                for (label, cells) in &times.zones {
                    let Some(lane) = find_lane(&mut self.zones, label, pools) else { continue };
                    lane.labels.insert(label.clone());
                    lane.add_times(self.steps, cells);
                }
                self.targets.add(target, times);
                self.outages.add(target, times);
            }
        }
    }

    /// Adds the times and the outages to a history that has the counts.
    pub(super) fn fill(&self, history: &mut History) {
        let width_ms = self.steps.tier.width_us / 1_000;
        let targets = self.targets.lifetimes(width_ms, self.timing.created_ms);
        let mut total = self.times(&self.total, &targets);
        for (index, down_ms) in &targets.down_ms {
            let place = (index - self.start_ms(0) / width_ms) as usize;
            total.get_mut(place).into_iter().for_each(|time| time.down_ms = *down_ms);
        }
        self.fill_series(&mut history.total, &total);
        for series in &mut history.zones {
            let times = self.zones.get(&series.zone).map(|lane| self.times(lane, &targets));
            self.fill_series(series, &times.unwrap_or_default());
        }
        history.outages = self.outages.list(|span| self.targets_in(span, &total, &targets));
        for outage in &mut history.outages {
            outage.is_ongoing &= !self.targets.is_removed(&outage.target);
        }
        let estimated = self.estimated_outages(&total).into_iter();
        let estimated =
            estimated.map(|span| DownPeriod { is_estimate: true, ..join_parts(&[span], 1.0) });
        history.outages.extend(estimated);
        history.outages.sort_by_key(|outage| outage.start);
    }

    fn fill_series(&self, series: &mut Series, times: &[Time]) {
        let seconds = |of: fn(&Time) -> f64| {
            let steps = times.chunks(self.steps.buckets_per_step());
            let sums = steps.map(|step| step.iter().map(of).sum::<f64>().round() / 1e3);
            sums.chain(std::iter::repeat(0.0)).take(self.steps.count).collect()
        };
        series.watched_seconds = seconds(|time| time.watched_ms);
        series.down_seconds = seconds(|time| time.down_ms);
        if times.iter().any(|time| time.maintenance_ms > 0.0) {
            series.maintenance_seconds = seconds(|time| time.maintenance_ms);
        }
    }

    fn start_ms(&self, place: usize) -> i64 {
        (self.steps.from_us + place as i64 * self.steps.tier.width_us) / 1_000
    }

    /// How many targets were watched when an outage began. The sums of a bucket do not show that if
    /// one was removed in it.
    fn targets_in(&self, span: &DownSpan, total: &[Time], targets: &Lifetimes) -> f64 {
        let width_us = self.steps.tier.width_us;
        if targets.down_ms.contains_key(&(span.from_ms * 1_000 / width_us)) {
            return targets.at(span.from_ms.midpoint(span.until_ms)) as f64;
        }
        let place = ((span.from_ms * 1_000 - self.steps.from_us) / width_us) as usize;
        let found = self.total.buckets.get(place).zip(total.get(place));
        found.map_or(1.0, |(sum, time)| sum.watched_ms / time.watched_ms.max(1.0)).max(1.0)
    }

    fn times(&self, lane: &Lane, targets: &Lifetimes) -> Vec<Time> {
        let mut times = Vec::with_capacity(lane.buckets.len());
        // The estimated result of a rare probe also stands for the next buckets.
        let mut held_until_ms = 0;
        let mut bad_share = 0.0;
        for (place, bucket) in lane.buckets.iter().enumerate() {
            let start_ms = self.start_ms(place);
            let end_ms = self.start_ms(place + 1).min(self.timing.now_ms);
            let has_maintenance =
                self.total.buckets.get(place).is_some_and(|all| all.maintenance_ms > 0.0);
            let watched_ms = if has_maintenance || bucket.is_recorded() {
                held_until_ms = 0;
                bad_share = bucket.down_ms / bucket.watched_ms.max(1.0);
                let parts = targets.most_in(start_ms..end_ms) * lane.labels.len().max(1);
                bucket.longest_ms.max(bucket.watched_ms / parts as f64)
            } else if bucket.results() > 0.0 {
                let watched_ms = self.estimate_watched_ms(place, end_ms);
                let bad = bucket.runs.bad.max(0) as f64;
                let silent_ms = bad * self.timing.silent_share * self.timing.interval_ms as f64;
                held_until_ms = start_ms + self.timing.interval_ms;
                bad_share = (bad / bucket.results()).max(silent_ms / watched_ms).min(1.0);
                watched_ms
            } else {
                (held_until_ms.min(end_ms) - start_ms).max(0) as f64
            };
            let sharing = if has_maintenance { targets.most_in(start_ms..end_ms) } else { 1 };
            let maintenance_ms = bucket.maintenance_ms / sharing as f64;
            times.push(Time { watched_ms, down_ms: watched_ms * bad_share, maintenance_ms });
        }
        times
    }

    /// The time for which the probe existed in a bucket, without that in which no zone had results.
    fn estimate_watched_ms(&self, place: usize, end_ms: i64) -> f64 {
        let mut start_ms = self.start_ms(place);
        // Older runs are those of a deleted probe with the same name.
        if self.timing.created_ms < end_ms {
            start_ms = start_ms.max(self.timing.created_ms);
        }
        let zones = self.zones.values().filter_map(|lane| lane.buckets.get(place));
        ((end_ms - start_ms) as f64 * zones.map(Bucket::coverage).fold(0.0, f64::max)).max(1.0)
    }

    fn estimated_outages(&self, total: &[Time]) -> Vec<DownSpan> {
        let mut spans = Vec::new();
        for (place, (bucket, time)) in self.total.buckets.iter().zip(total).enumerate() {
            if !bucket.is_recorded() && (bucket.runs.bad > 1 || time.down_ms > BLIP_MS_MAX) {
                let from_ms = self.start_ms(place);
                let until_ms = self.start_ms(place + 1).min(self.timing.now_ms).max(from_ms);
                let span = DownSpan { from_ms, until_ms, down_ms: time.down_ms.round() as i64 };
                span.add_to(&mut spans, OUTAGES_MAX);
            }
        }
        spans
    }
}

fn find_lane<'a>(
    zones: &'a mut BTreeMap<String, Lane>,
    label: &str,
    pools: &BTreeMap<String, String>,
) -> Option<&'a mut Lane> {
    let zone = pools.get(label).map_or(label, String::as_str);
    if zones.len() >= ZONES_MAX {
        return zones.get_mut(zone);
    }
    Some(zones.entry(zone.to_owned()).or_default())
}

#[cfg(test)]
mod tests {
    use probity_core::history::{Cell, Tier, Times};

    use super::*;

    const HOUR_MS: i64 = 3_600_000;

    fn four_hours(
        timing: Timing,
        current: &[(&str, i64)],
        pieces: &[(&str, Piece<'_>)],
    ) -> History {
        let targets = Targets::new(current.iter().map(|(key, ms)| ((*key).to_owned(), *ms)));
        let steps = Steps { tier: Tier::HOURS, from_us: 0, step_us: HOUR_MS * 1_000, count: 4 };
        let mut uptime = Uptime::new(steps, Timing { now_ms: 4 * HOUR_MS, ..timing }, targets);
        pieces.iter().for_each(|(key, piece)| uptime.add(key, *piece, &BTreeMap::new()));
        let mut history = History::default();
        uptime.fill(&mut history);
        history
    }

    #[test]
    fn counts_of_an_older_release_give_an_uptime_by_time() {
        let often = Timing { interval_ms: 30_000, ..Timing::default() };
        let rare = Timing { interval_ms: 2 * HOUR_MS, ..often };
        let job = Timing { silent_share: 1.0, ..often };
        let young = Timing { created_ms: HOUR_MS / 2, ..often };
        for (case, timing, hours, down_seconds, uptime) in [
            ("more runs later", often, &[[0, 120, 0], [3_600, 0, 0]][..], 3_600.0, 0.5),
            ("probers were off", often, &[[10, 10, 100]], 300.0, 0.5),
            ("a rare probe", rare, &[[0, 1, 0], [0, 0, 0], [1, 0, 0]], 7_200.0, 0.5),
            ("a job that reports often", job, &[[2_700, 30, 0]], 900.0, 0.75),
            ("only bad runs", young, &[[0, 60, 0]], 1_800.0, 0.0),
        ] {
            let cell = |(index, &[good, bad, missed]): (i64, &[i64; 3])| Cell {
                index,
                counts: Counts { good, bad, missed, excused: 0 },
                ..Cell::default()
            };
            let cells: Vec<Cell> = (0..).zip(hours).map(cell).collect();

            let history = four_hours(timing, &[("", 0)], &[("", Piece::Runs("eu", &cells))]);

            assert_eq!(history.total.uptime(4), Some(uptime), "{case}");
            let outages = history.outages.iter().map(|o| (o.down_seconds, o.is_estimate));
            assert_eq!(Vec::from_iter(outages), [(down_seconds, true)], "{case}");
        }
    }

    #[test]
    fn bad_runs_in_maintenance_are_not_estimated_as_downtime() {
        let minutes = |n: i64| vec![TimeCell { index: 0, watched_ms: n * 60_000, down_ms: 0 }];
        let times = Times { total: minutes(50), maintenance: minutes(10), ..Times::default() };
        let counts = Counts { good: 100, bad: 20, ..Counts::default() };
        let cells = [Cell { counts, ..Cell::default() }];

        let pieces = [("", Piece::Times(&times)), ("", Piece::Runs("eu", &cells))];
        let history = four_hours(Timing::default(), &[("", 0)], &pieces);

        assert_eq!(history.total.uptime(4), Some(1.0));
        assert_eq!(history.total.maintenance_seconds, [600.0, 0.0, 0.0, 0.0]);
        assert!(history.outages.is_empty(), "{:?}", history.outages);
    }

    #[test]
    fn targets_share_the_time_of_their_probe() {
        let hour = |down_ms| vec![TimeCell { index: 0, watched_ms: HOUR_MS, down_ms }];
        let outages = vec![DownSpan { from_ms: 1_000, until_ms: 601_000, down_ms: 600_000 }];
        let failed = Times { total: hour(600_000), outages, ..Times::default() };
        let worked = Times { total: hour(0), ..Times::default() };

        let pieces = [("a", Piece::Times(&failed)), ("b", Piece::Times(&worked))];
        let history = four_hours(Timing::default(), &[("a", 0), ("b", 0), ("c", HOUR_MS)], &pieces);

        assert_eq!(history.total.watched_seconds, [3_600.0, 0.0, 0.0, 0.0]);
        assert_eq!(history.total.down_seconds[0], 300.0);
        assert_eq!(history.outages[0].down_seconds, 300.0);
        assert_eq!(history.outages[0].own_down_seconds(), 600.0);
        assert!(!history.outages[0].is_whole());
    }

    #[test]
    fn removed_target_shares_the_time_until_its_removal() {
        let cell = |index, minutes: [i64; 2]| {
            let [watched_ms, down_ms] = minutes.map(|minutes| minutes * 60_000);
            TimeCell { index, watched_ms, down_ms }
        };
        let span = |from_minute: i64| {
            let from_ms = from_minute * 60_000;
            DownSpan { from_ms, until_ms: from_ms + 600_000, down_ms: 600_000 }
        };
        let total = vec![cell(0, [60, 0]), cell(1, [20, 10])];
        let removed =
            Times { total, outages: vec![span(70)], is_ongoing: true, ..Times::default() };
        let total = vec![cell(0, [60, 0]), cell(1, [60, 10]), cell(2, [60, 0])];
        let kept = Times { total, outages: vec![span(100)], ..Times::default() };

        let pieces = [("old", Piece::Times(&removed)), ("new", Piece::Times(&kept))];
        let history = four_hours(Timing::default(), &[("new", 0)], &pieces);

        assert_eq!(history.total.watched_seconds, [3_600.0, 3_600.0, 3_600.0, 0.0]);
        assert_eq!(history.total.down_seconds, [0.0, 900.0, 0.0, 0.0]);
        let outages = history.outages.iter().map(|o| (o.target.as_str(), o.down_seconds));
        assert_eq!(Vec::from_iter(outages), [("old", 300.0), ("new", 600.0)]);
        assert!(!history.outages[0].is_ongoing);
    }
}
