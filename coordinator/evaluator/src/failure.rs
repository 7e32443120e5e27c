//! Finds the times in which the probers of each zone failed, and how far they agreed.

use std::ops::Range;

use crate::streak::{Streak, standing};

/// An outage continues across a time without results, such as a restart, of at most this length.
pub const GAP_US_MAX: i64 = 3_600 * 1_000_000;

/// How much of a zone fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Extent {
    /// A minority of its probers keeps failing, which points at their own paths.
    Prober,
    /// Single runs fail.
    Errors,
    /// Most of its probers have a confirmed failure.
    Zone,
    /// It has no results between two parts of such a failure.
    NoData,
}

/// A time in which one zone failed to one extent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// The position of the zone.
    pub zone: usize,
    /// From the first bad run until the next good one, or until the results end.
    pub time_us: Range<i64>,
    /// How much of the zone failed.
    pub extent: Extent,
    /// Whether the zone has no later result.
    pub is_open: bool,
}

impl Failure {
    /// Whether the zone failed as a whole.
    pub fn is_of_zone(&self) -> bool {
        matches!(self.extent, Extent::Zone | Extent::NoData)
    }
}

/// The failures of all zones. Those of one zone are in order, and do not overlap.
pub(crate) fn find(streaks: &[Streak], interval_us: i64) -> Vec<Failure> {
    let mut failures = Vec::new();
    if !streaks.iter().any(|streak| streak.is_bad) {
        return failures;
    }
    let mut all = Vec::from_iter(streaks.iter().zip(standing(streaks)));
    all.sort_by_key(|(streak, _)| (streak.zone, streak.prober));
    for own in all.chunk_by_mut(|a, b| a.0.zone == b.0.zone) {
        let horizon_us = own.iter().map(|(_, time)| time.end).max().unwrap_or(0);
        // The next runs of the other probers are on their way.
        for of_prober in own.chunk_by_mut(|a, b| a.0.prober == b.0.prober) {
            let Some((_, latest)) = of_prober.last_mut() else { continue };
            if horizon_us - latest.end <= 2 * interval_us {
                latest.end = horizon_us;
            }
        }
        failures.extend(of_zone(own, interval_us));
    }
    failures
}

/// The probers of a zone that have a result at one moment.
#[derive(Debug, Default)]
struct Probers {
    all: i64,
    bad: i64,
    confirmed: i64,
    /// Those whose failure does not last.
    brief: i64,
}

impl Probers {
    fn add(&mut self, streak: &Streak, step: i64, interval_us: i64) {
        self.all += step;
        if streak.is_bad {
            self.bad += step;
            self.confirmed += step * i64::from(streak.is_confirmed);
            self.brief += step * i64::from(!streak.is_lasting(interval_us));
        }
    }

    /// After a restart or an edit, one bad run is enough to continue the failure of the zone.
    fn extent(&self, before: Option<Extent>) -> Option<Extent> {
        let failing = if before == Some(Extent::Zone) { self.bad } else { self.confirmed };
        if 2 * failing > self.all {
            return Some(Extent::Zone);
        }
        if self.brief > 0 {
            return Some(Extent::Errors);
        }
        (self.bad > 0).then_some(Extent::Prober)
    }
}

fn of_zone(streaks: &[(&Streak, Range<i64>)], interval_us: i64) -> Vec<Failure> {
    let edges = streaks.iter().flat_map(|(s, time)| [(time.start, 1, *s), (time.end, -1, *s)]);
    let mut edges = Vec::from_iter(edges);
    edges.sort_by_key(|(at_us, ..)| *at_us);
    let mut failures: Vec<Failure> = Vec::new();
    let mut probers = Probers::default();
    // The extent and the end of the latest time with results.
    let mut before = None;
    let mut known_us = i64::MIN;
    for pair in edges.windows(2) {
        let (start_us, step, streak) = pair[0];
        let end_us = pair[1].0;
        probers.add(streak, step, interval_us);
        if start_us == end_us || probers.all == 0 {
            continue;
        }
        if start_us.saturating_sub(known_us) > GAP_US_MAX {
            before = None;
        }
        let extent = probers.extent(before);
        if before == Some(Extent::Zone) && extent == before && known_us < start_us {
            append(&mut failures, streak.zone, known_us..start_us, Extent::NoData);
        }
        if let Some(extent) = extent {
            append(&mut failures, streak.zone, start_us..end_us, extent);
        }
        before = extent;
        known_us = end_us;
    }
    if let Some(last) = failures.last_mut() {
        last.is_open = last.time_us.end == known_us;
    }
    failures
}

fn append(failures: &mut Vec<Failure>, zone: usize, time_us: Range<i64>, extent: Extent) {
    match failures.last_mut() {
        Some(last) if last.extent == extent && last.time_us.end == time_us.start => {
            last.time_us.end = time_us.end;
        }
        Some(_) | None => failures.push(Failure { zone, time_us, extent, is_open: false }),
    }
}

/// The times in which the weights of the spans add up to at least `needed`, oldest first.
pub fn overlap(spans: impl IntoIterator<Item = (Range<i64>, i64)>, needed: i64) -> Vec<Range<i64>> {
    let edges = spans.into_iter().flat_map(|(time, w)| [(time.start, w), (time.end, -w)]);
    let mut edges = Vec::from_iter(edges);
    edges.sort_unstable();
    let mut times: Vec<Range<i64>> = Vec::new();
    let mut sum = 0;
    for pair in edges.windows(2) {
        sum += pair[0].1;
        if sum < needed || pair[0].0 == pair[1].0 {
            continue;
        }
        match times.last_mut() {
            Some(last) if last.end == pair[0].0 => last.end = pair[1].0,
            Some(_) | None => times.push(pair[0].0..pair[1].0),
        }
    }
    times
}

/// The times that at least one span covers, oldest first.
pub fn union(spans: impl IntoIterator<Item = Range<i64>>) -> Vec<Range<i64>> {
    overlap(spans.into_iter().map(|time| (time, 1)), 1)
}

/// The times that both lists cover. The spans of each list must not overlap.
pub fn intersection(first: &[Range<i64>], second: &[Range<i64>]) -> Vec<Range<i64>> {
    overlap(first.iter().chain(second).map(|time| (time.clone(), 1)), 2)
}

/// The times of `whole` that `holes` does not cover. The spans of each list must not overlap.
pub fn difference(whole: &[Range<i64>], holes: &[Range<i64>]) -> Vec<Range<i64>> {
    let holes = holes.iter().map(|time| (time.clone(), -1));
    overlap(whole.iter().map(|time| (time.clone(), 1)).chain(holes), 1)
}
