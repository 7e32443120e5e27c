//! Combines the series and the buckets of each zone into bars and latencies.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use probity_api::{Check, History, RecentRun, RunOrigin, RunOutcome, Series};

use super::bands::{Band, Extent};
use super::pings::Pings;
use super::source::{MARGIN_S, Source};
use crate::ui::charts::{Level, Tally, seconds};
use crate::ui::shell::Site;

/// What the chart shows of one zone.
pub(super) struct Lane<'a> {
    /// Empty on one host, and for probers without a zone.
    pub(super) zone: &'a str,
    /// The bars in the order of drawing, so that a short outage stays visible.
    pub(super) bars: Vec<(Range<f64>, Level)>,
    /// One value for each cell. For a ping, it is the median round trip.
    pub(super) latencies: Vec<Option<f64>>,
    pub(super) pings: Pings,
}

/// A step of the history, without the runs that the series also has.
struct Bucket {
    time: Range<f64>,
    good: u64,
    bad: u64,
    latency: Option<f64>,
    /// Whether an outage says when the bad runs took place.
    has_outage: bool,
}

#[derive(Default)]
struct Results<'a> {
    /// The runs with their times, oldest first.
    runs: Vec<(f64, &'a RecentRun)>,
    /// From this time on, `runs` is complete.
    complete_from: Option<f64>,
    buckets: Vec<Bucket>,
}

/// The lanes, sorted by zone. `edges` divides the axis into cells.
pub(super) fn collect_lanes<'a>(
    site: &Site,
    source: &Source<'a>,
    edges: &[f64],
    bands: &[Band<'_>],
) -> Vec<Lane<'a>> {
    let mut zones = BTreeMap::<&'a str, Results<'a>>::new();
    for of_zone in source.checks.iter().flat_map(Check::zone_runs) {
        let zone = if site.is_one_host { "" } else { of_zone.zone.as_str() };
        zones.entry(zone).or_default().add_runs(&of_zone.runs);
    }
    for series in &source.history.zones {
        zones.entry(series.zone.as_str()).or_default().add_buckets(source.history, series, bands);
    }
    let mut lanes = Vec::new();
    for (zone, results) in zones {
        let cells = edges.windows(2).map(|cell| results.tally(source, &(cell[0]..cell[1]), bands));
        // The median of a bucket must not continue the line through an outage.
        let is_out = |cell: &Tally| cell.level() == Level::Bad && source.checks.len() == 1;
        let cells = Vec::from_iter(cells);
        let series = source.history.zones.iter().find(|series| series.zone == zone);
        let mut pings = series.map(|series| Pings::of(source, series, edges)).unwrap_or_default();
        // The runs of earlier releases have no packets.
        let first_ping = pings.cells.iter().position(|packets| packets.sent > 0);
        let mut latencies = Vec::new();
        for (index, cell) in cells.into_iter().enumerate() {
            let packets = pings
                .cells
                .get_mut(index)
                .filter(|_| first_ping.is_some_and(|first| first <= index));
            latencies.push(match packets {
                Some(packets) if is_out(&cell) => {
                    packets.p5_seconds = None;
                    packets.p95_seconds = None;
                    None
                }
                Some(packets) => packets.p50_seconds,
                None if is_out(&cell) => None,
                None => cell.latency(),
            });
        }
        lanes.push(Lane { zone, bars: results.bars(source, edges, bands), latencies, pings });
    }
    lanes
}

impl<'a> Results<'a> {
    fn add_runs(&mut self, runs: &'a [RecentRun]) {
        let mut probers = BTreeSet::new();
        for run in runs.iter().filter(|run| run.origin != RunOrigin::Repeats) {
            let at = seconds(run.at);
            if probers.insert(&run.prober) {
                self.complete_from = Some(self.complete_from.unwrap_or(at).max(at));
            }
            self.runs.push((at, run));
        }
        self.runs.sort_by(|a, b| a.0.total_cmp(&b.0));
    }

    fn runs_in(&self, time: &Range<f64>) -> &[(f64, &'a RecentRun)] {
        let index = |edge: f64| self.runs.partition_point(|(at, _)| *at < edge);
        &self.runs[index(time.start)..index(time.end)]
    }

    /// Call this after `add_runs`.
    fn add_buckets(&mut self, history: &History, series: &Series, bands: &[Band<'_>]) {
        let step_s = history.step_seconds as f64;
        for (step, (good, bad)) in series.good.iter().zip(&series.bad).enumerate() {
            let start = seconds(history.from) + step as f64 * step_s;
            let time = start..start + step_s;
            let runs = self.runs_in(&time);
            let known = |outcome: RunOutcome| {
                let scheduled = runs.iter().filter(|(_, run)| run.origin == RunOrigin::Scheduled);
                scheduled.filter(|(_, run)| run.outcome == outcome).count() as u64
            };
            let excused = series.excused.get(step).copied().unwrap_or(0);
            let bucket = Bucket {
                good: good.saturating_sub(known(RunOutcome::Good)),
                bad: (*bad + excused).saturating_sub(known(RunOutcome::Bad)),
                latency: series.p50_seconds.get(step).copied().flatten(),
                has_outage: bands.iter().any(|band| band.overlaps(&time)),
                time,
            };
            self.buckets.push(bucket);
        }
    }

    fn is_complete_at(&self, at: f64) -> bool {
        self.complete_from.is_some_and(|from| from <= at + 2.0 * MARGIN_S)
    }

    fn tally(&self, source: &Source<'_>, time: &Range<f64>, bands: &[Band<'_>]) -> Tally {
        let middle = time.start.midpoint(time.end);
        let around = bands.iter().filter(|band| band.has_results_at(source, middle));
        let extent = around.map(|band| band.extent).min();
        let mut tally = Tally::default();
        for (_, run) in self.runs_in(time) {
            tally.add_run(run);
        }
        tally.is_in_outage = extent == Some(Extent::Down);
        let is_paused = source.pauses.iter().any(|pause| pause.contains(&middle));
        if self.is_complete_at(time.start) || time.end <= source.began || is_paused {
            return tally;
        }
        let start = time.start + 2.0 * MARGIN_S;
        for bucket in self.buckets.iter().filter(|b| b.time.start < time.end && start < b.time.end)
        {
            tally.add_good(bucket.good, bucket.latency);
            if extent.is_some() || !bucket.has_outage {
                tally.bad += bucket.bad;
            }
        }
        tally
    }

    /// One bar for each cell. An outage or a pause cuts a cell, unless that is an individual run.
    fn bars(
        &self,
        source: &Source<'_>,
        edges: &[f64],
        bands: &[Band<'_>],
    ) -> Vec<(Range<f64>, Level)> {
        let mut bars = Vec::new();
        for cell in edges.windows(2) {
            let mut cuts = cell.to_vec();
            if cell[1] - cell[0] > 1.5 * source.interval_s || !self.is_complete_at(cell[0]) {
                let inside = cell[0] + MARGIN_S..cell[1] - MARGIN_S;
                let ends = bands.iter().flat_map(|band| [band.from, band.to]);
                let ends = ends.chain(source.pauses.iter().flat_map(|p| [p.start, p.end]));
                cuts.extend(ends.map(|at| at - MARGIN_S).filter(|at| inside.contains(at)));
                cuts.sort_by(f64::total_cmp);
                cuts.dedup();
            }
            for time in cuts.windows(2).map(|part| part[0]..part[1]) {
                let level = self.tally(source, &time, bands).level();
                bars.push((time, level));
            }
        }
        bars.sort_by_key(|(_, level)| *level);
        bars
    }
}
