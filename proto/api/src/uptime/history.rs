//! The history of a probe: columns of equal length, with one value for each step of time.

use std::collections::BTreeMap;

use jiff::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::report::{DownPeriod, uptime};
use crate::health::packets::Packets;
use crate::read::time::Time;

/// The history of a probe. Counts are exact, even if a prober reports hours later. The durations in
/// a bucket are accurate to within 4 %. If a step combines several buckets, targets or late
/// reports, their percentiles are averaged, weighted by the number of good runs.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct History {
    /// When the first step begins.
    #[schemars(with = "Time")]
    pub from: Timestamp,
    /// The length of each step.
    pub step_seconds: i64,
    /// All zones together. The counts are sums, and each step has the durations of the zone with
    /// the highest 95th percentile.
    pub total: Series,
    /// One series for each zone in which probers run the probe.
    pub zones: Vec<Series>,
    /// Like `zones`, with the probers of `up` as one zone. Absent if there are no such probers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pools: Vec<Series>,
    /// The outages of each target in this period, oldest first. Those of two targets can overlap.
    pub outages: Vec<DownPeriod>,
    /// How many targets are left out, because the probe has more than 500.
    pub targets_left_out: usize,
    /// How many files of this period are missing on this coordinator. 0 if the response is
    /// complete.
    pub missing_files: usize,
}

/// Durations of good runs in seconds, one for each step. `None` for a step without a good run.
pub type Durations = Vec<Option<f64>>;

/// Counts and durations of runs. Each list has one value for each step, and a duration is `null` in
/// a step without good runs.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Series {
    /// The name of the zone. Empty for the total, and for probers without a zone.
    pub zone: String,
    /// The runs that met the expectations.
    pub good: Vec<u64>,
    /// The runs that failed, except those in `excused`.
    pub bad: Vec<u64>,
    /// The runs that did not happen or do not count.
    pub missed: Vec<u64>,
    /// The runs that failed during a maintenance window with `budget: exclude`.
    pub excused: Vec<u64>,
    /// The time for which a good or a bad result stood.
    pub watched_seconds: Vec<f64>,
    /// The part of that time in which the probe was down. While only some of its zones or targets
    /// fail, their fraction of the time counts.
    pub down_seconds: Vec<f64>,
    /// The time of failures that began in a maintenance window, which is not downtime. Present only
    /// in the total, and only if there is such time.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub maintenance_seconds: Vec<f64>,
    /// The median duration of the good runs.
    pub p50_seconds: Durations,
    /// The 95th percentile of the durations of the good runs.
    pub p95_seconds: Durations,
    /// The 99th percentile of the durations of the good runs.
    pub p99_seconds: Durations,
    /// The mean duration of each phase that occurs: `resolve`, `connect`, `tls`, `first_byte`,
    /// `transfer`. The mean uses only the latest good run of each report that a prober sends.
    pub phase_seconds: BTreeMap<String, Durations>,
    /// The packets of a ping probe. Absent if the zone has sent none in this period. In the total,
    /// the counts and the jitter are those of all zones, and the round trips are those of the zone
    /// with the highest median.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub packets: Vec<Packets>,
}

impl Series {
    /// The error rate in each step. `None` for a step with neither good nor bad runs.
    pub fn bad_shares(&self) -> Vec<Option<f64>> {
        let share =
            |(good, bad): (&u64, &u64)| (good + bad > 0).then(|| *bad as f64 / (good + bad) as f64);
        self.good.iter().zip(&self.bad).map(share).collect()
    }

    /// The uptime in the latest `steps` steps. `None` if they have no results.
    pub fn uptime(&self, steps: usize) -> Option<f64> {
        let sum = |seconds: &[f64]| seconds.iter().rev().take(steps).sum();
        uptime(sum(&self.down_seconds), sum(&self.watched_seconds))
    }
}
