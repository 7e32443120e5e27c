//! The answer of `/api/v1/history`: columns of equal length, with one value for each step of time.
//!
//! The coordinator fills these types directly, so a page gets its thousands of numbers without
//! encoding and parsing JSON.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::Serialize;

/// The history of a probe.
#[derive(Debug, Clone, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct History {
    /// When the history begins. From this time on, the history is divided into equal time
    /// intervals, called steps.
    pub from: Timestamp,
    /// How long each step is.
    pub step_seconds: i64,
    /// The run counts and latencies of all zones together. For each time interval, the counts are
    /// summed, and the latencies are taken from the zone with the highest 95th percentile.
    pub total: Series,
    /// A separate series of run counts and latencies for each zone in which probers run the probe.
    pub zones: Vec<Series>,
    /// How many of the probe's targets are left out, because the probe has too many targets.
    pub targets_left_out: usize,
    /// How many of the segment files for this period are missing on this coordinator.
    pub missing_files: usize,
}

/// Durations of good runs in seconds, one value for each time interval. The values can also
/// describe a single phase of a run, such as `connect`. A value is `None` if its interval had no
/// good run.
pub type Durations = Vec<Option<f64>>;

/// A probe's run counts and latencies over time. A series covers either one zone (a location of
/// probers) or all zones together.
#[derive(Debug, Clone, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Series {
    /// The name of the zone. Empty for the total, and for probers without a zone.
    pub zone: String,
    /// Runs that met the expectations.
    pub good: Vec<u64>,
    /// Runs that failed, except those counted in `excused`.
    pub bad: Vec<u64>,
    /// Missed slots: there was no run, or its outcome does not count.
    pub missed: Vec<u64>,
    /// Runs that failed during a maintenance that is excluded from budgets.
    pub excused: Vec<u64>,
    /// The median duration of the good runs.
    pub p50_seconds: Durations,
    /// The 95th percentile of the durations of the good runs.
    pub p95_seconds: Durations,
    /// The 99th percentile of the durations of the good runs.
    pub p99_seconds: Durations,
    /// The mean duration of each phase of a run, such as `connect`. Unused phases are left out.
    pub phase_seconds: BTreeMap<&'static str, Durations>,
}

impl Series {
    pub(crate) fn name(&self) -> String {
        if self.zone.is_empty() { "no zone".to_owned() } else { crate::words::text(&self.zone) }
    }

    /// The share of bad runs in each step. `None` for a step with neither good nor bad runs.
    pub fn bad_shares(&self) -> Vec<Option<f64>> {
        let share =
            |(good, bad): (&u64, &u64)| (good + bad > 0).then(|| *bad as f64 / (good + bad) as f64);
        self.good.iter().zip(&self.bad).map(share).collect()
    }

    /// Returns good / (good + bad) for the runs in the newest time intervals. `steps` is the number
    /// of intervals to include. Returns `None` if these intervals have neither good nor bad runs.
    pub fn uptime(&self, steps: usize) -> Option<f64> {
        let sum = |counts: &[u64]| counts.iter().rev().take(steps).sum::<u64>() as f64;
        let (good, bad) = (sum(&self.good), sum(&self.bad));
        (good + bad > 0.0).then(|| good / (good + bad))
    }
}
