//! Collects the outages on the chart. The history has all past ones, but lags behind the runs.
//! The evaluator knows only the latest ones, but immediately.

use std::ops::Range;

use probity_api::{FailingPeriod, HealthState, History};

use super::source::Source;
use crate::ui::charts::seconds;

/// Only the longest outages get a band. The failed runs of the others still colour their bars.
const BANDS_MAX: usize = 100;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Extent {
    Down,
    /// Only some zones failed.
    Partial,
}

/// An outage of one target.
#[derive(Debug, Clone, Copy)]
pub(super) struct Band<'a> {
    target: &'a str,
    pub(super) extent: Extent,
    pub(super) from: f64,
    /// Infinite while the outage lasts.
    pub(super) to: f64,
}

impl Band<'_> {
    pub(super) fn overlaps(&self, time: &Range<f64>) -> bool {
        self.from < time.end && time.start < self.to
    }

    /// Whether a time lies in this outage, and outside its gaps.
    pub(super) fn has_results_at(&self, source: &Source<'_>, at: f64) -> bool {
        (self.from..self.to).contains(&at)
            && !self.gaps(source.history).any(|gap| gap.contains(&at))
    }

    /// The time without results, which is not downtime.
    pub(super) fn gaps_seconds(&self, history: &History) -> f64 {
        let inside = |gap: Range<f64>| (gap.end.min(self.to) - gap.start.max(self.from)).max(0.0);
        self.gaps(history).map(inside).sum()
    }

    /// Whether results are missing where the outage ended.
    pub(super) fn has_unseen_end(&self, history: &History) -> bool {
        let mut own = history.outages.iter().filter(|outage| outage.target == self.target);
        own.any(|outage| {
            (outage.end_unseen || outage.is_ongoing)
                && (self.from..=self.to).contains(&seconds(outage.end))
        })
    }

    fn gaps(&self, history: &History) -> impl Iterator<Item = Range<f64>> {
        let own = history.outages.iter().filter(|outage| outage.target == self.target);
        own.flat_map(|outage| &outage.gaps).map(|gap| seconds(gap.start)..seconds(gap.end))
    }
}

/// The outages in a time, longest first.
pub(super) fn collect_bands<'a>(source: &Source<'a>, time: &Range<f64>) -> Vec<Band<'a>> {
    let mut parts = recorded(source);
    parts.extend(evaluated(source));
    parts.retain(|band| band.overlaps(time));
    parts.sort_by(|a, b| a.from.total_cmp(&b.from));
    parts.sort_by_key(|band| (band.target, band.extent));
    let mut bands: Vec<Band<'a>> = Vec::new();
    for part in parts {
        if let Some(last) = bands.last_mut()
            && (last.target, last.extent) == (part.target, part.extent)
            && part.from <= last.to
        {
            last.to = last.to.max(part.to);
        } else {
            bands.push(part);
        }
    }
    bands.sort_by(|a, b| (b.to - b.from).total_cmp(&(a.to - a.from)));
    bands.truncate(BANDS_MAX);
    // Zones notice the same outage up to one interval apart.
    let whole = Vec::from_iter(bands.iter().filter(|band| band.extent == Extent::Down).copied());
    bands.retain(|band| {
        let covers = |down: &Band<'_>| {
            down.target == band.target
                && down.from - source.interval_s <= band.from
                && band.to <= down.to + source.interval_s
        };
        band.extent == Extent::Down || !whole.iter().any(covers)
    });
    bands
}

fn recorded<'a>(source: &Source<'a>) -> Vec<Band<'a>> {
    let mut bands = Vec::new();
    for outage in source.history.outages.iter().filter(|outage| !outage.is_estimate) {
        let down_s = outage.own_down_seconds();
        let up_s = outage.watched_seconds() - down_s;
        let is_whole = up_s <= down_s.min(2.0 * source.interval_s);
        let extent = if is_whole { Extent::Down } else { Extent::Partial };
        // The band includes the gaps, as the periods of the evaluator do.
        let [from, to] = [outage.start, outage.end].map(seconds);
        bands.push(Band { target: &outage.target, extent, from, to });
    }
    bands
}

fn evaluated<'a>(source: &Source<'a>) -> Vec<Band<'a>> {
    let mut bands = Vec::new();
    for check in source.checks {
        let target = check.target_key().unwrap_or_default();
        // A vote outlasts its runs. The history then has the outage, up to its last result.
        let is_outdated = matches!(
            check.health.observed(),
            HealthState::NoData | HealthState::Paused | HealthState::Recovering
        );
        let mut add = |extent: Extent, period: &FailingPeriod| {
            if is_outdated && period.end.is_none() {
                return;
            }
            let to = period.end.map_or(f64::INFINITY, seconds);
            bands.push(Band { target, extent, from: seconds(period.start), to });
        };
        for period in check.failing_periods() {
            add(Extent::Down, period);
        }
        for period in check.zone_runs().iter().flat_map(|zone| &zone.failing_periods) {
            add(Extent::Partial, period);
        }
        // This start survives an edit. After a recurrence, it is that of the first part.
        if let Some(outage) = check.outage.as_ref().filter(|outage| outage.relapses == 0) {
            add(Extent::Down, &FailingPeriod { start: outage.started_at, end: None });
        }
    }
    bands
}
