//! The input of the chart, and its division into cells of equal length. All times are in seconds
//! since 1970.

use std::ops::Range;

use probity_api::{Check, History, RunOrigin};

use crate::ui::charts::seconds;

/// More cells would be too narrow on a phone.
const CELLS_MAX: f64 = 72.0;
/// A range with fewer runs than this gets empty cells between them.
const CELLS_MIN: f64 = 12.0;
/// The axis of a young probe has room for this many runs.
const YOUNG_RUNS: f64 = 60.0;
/// A cell begins this long before its run, so that rounding cannot move the run out of it.
pub(super) const MARGIN_S: f64 = 1e-4;

/// What the chart draws.
pub(crate) struct Source<'a> {
    pub(crate) checks: &'a [Check],
    pub(crate) history: &'a History,
    /// The time that the viewer has chosen.
    pub(crate) range: Range<f64>,
    /// When the data of the probe begin.
    pub(crate) began: f64,
    pub(crate) interval_s: f64,
    /// The times in which the probe did not run.
    pub(crate) pauses: Vec<Range<f64>>,
}

impl Source<'_> {
    /// The edges of the cells, at least two. They follow the schedule, so each cell has the same
    /// number of runs, and keeps them in a live update.
    pub(super) fn edges(&self) -> Vec<f64> {
        let to = self.range.end;
        let from = self.range.start.max(self.began.min(to - YOUNG_RUNS * self.interval_s));
        let length = (to - from).max(1.0);
        let unit = self.interval_s.max(0.01).min(length / CELLS_MIN);
        let cell = unit * (length / unit / CELLS_MAX).ceil();
        let runs = self.checks.iter().flat_map(Check::zone_runs).flat_map(|zone| &zone.runs);
        let scheduled = runs.filter(|run| run.origin == RunOrigin::Scheduled);
        let first = scheduled.min_by(|a, b| a.prober.cmp(&b.prober));
        let phase = first.map_or(0.0, |run| seconds(run.at) % unit) - MARGIN_S;
        let start = ((to - length - phase) / cell).floor() * cell + phase;
        let count = ((to - start - 2.0 * MARGIN_S) / cell).ceil() as usize;
        (0..=count).map(|index| start + index as f64 * cell).collect()
    }
}
