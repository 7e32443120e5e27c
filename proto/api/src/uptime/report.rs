//! Uptime, and the report about it for one month. The web page and the command share its words and
//! its CSV.

use std::ops::Range;

use jiff::Timestamp;
use jiff::tz::TimeZone;
use probity_proto::percent;
use probity_proto::times::duration;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::read::csv;
use crate::read::objects::Metadata;
use crate::read::time::{OptionalTime, Time};

/// The fraction of the watched time without downtime. `None` if nothing was watched. Each page,
/// command and report takes its uptime from here.
pub fn uptime(down_seconds: f64, watched_seconds: f64) -> Option<f64> {
    (watched_seconds > 0.0).then(|| (1.0 - down_seconds / watched_seconds).clamp(0.0, 1.0))
}

/// An uptime in per cent, with three decimals. It is `100.000` only without any downtime.
pub fn uptime_percent(share: f64) -> String {
    format!("{:.3}", percent::round((share * 1e6) as u64, 3) as f64 / 1e4)
}

/// An outage in the history: a period in which one target of a probe failed in at least one zone.
/// Unlike the `outage` of an alert, it needs no alert, and has a downtime instead of run counts.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DownPeriod {
    /// The key of the target. Absent for a probe without `targets`, and for an estimate.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub target: String,
    /// The first bad run, or the start of the requested period.
    #[schemars(with = "Time")]
    pub start: Timestamp,
    /// The next good run, or the end of what is known in the requested period.
    #[schemars(with = "Time")]
    pub end: Timestamp,
    /// The probe's downtime. It is less than the length if some zones or targets worked.
    pub down_seconds: f64,
    /// Whether only counts of runs are stored. The outage then lies between the two times.
    pub is_estimate: bool,
    /// The downtime of the target alone. Absent if it equals `downSeconds`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub target_down_seconds: Option<f64>,
    /// Only for recurring errors: their rate in the zones that had any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error_percent: Option<u64>,
    /// True if the target still fails.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_ongoing: bool,
    /// True if results are missing where it ended, so that it may have lasted longer.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub end_unseen: bool,
    /// The periods without results, oldest first. They are not downtime.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub gaps: Vec<OutageGap>,
    /// The times in which some runs of the target worked. Only the public status page reads them.
    #[serde(skip)]
    pub partial_parts: Vec<Range<Timestamp>>,
}

/// A part of an outage without results, for example during a restart of Probity.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize, JsonSchema)]
pub struct OutageGap {
    /// When the last result before it expired.
    #[schemars(with = "Time")]
    pub start: Timestamp,
    /// The next bad run.
    #[schemars(with = "Time")]
    pub end: Timestamp,
}

impl DownPeriod {
    /// The periods between the gaps, oldest first.
    pub fn parts(&self) -> impl Iterator<Item = Range<Timestamp>> {
        let starts = std::iter::once(self.start).chain(self.gaps.iter().map(|gap| gap.end));
        let ends = self.gaps.iter().map(|gap| gap.start).chain([self.end]);
        starts.zip(ends).map(|(start, end)| start..end)
    }

    /// The length without the gaps.
    pub fn watched_seconds(&self) -> f64 {
        self.parts().map(|part| part.end.duration_since(part.start).as_secs_f64()).sum()
    }

    /// For how long the target failed in at least one zone.
    pub fn length_seconds(&self) -> f64 {
        if self.is_estimate { self.own_down_seconds() } else { self.watched_seconds() }
    }

    /// The downtime of the target, however many other targets the probe has.
    pub fn own_down_seconds(&self) -> f64 {
        self.target_down_seconds.unwrap_or(self.down_seconds)
    }

    /// Whether all zones and targets are known to have failed in all its parts.
    pub fn is_whole(&self) -> bool {
        !self.is_estimate && self.down_seconds >= self.watched_seconds() - 0.001
    }

    /// Says why the downtime differs from the length, and whether the end is known. Can be empty.
    pub fn remark(&self) -> String {
        let mut all = Vec::new();
        if self.is_estimate {
            all.push("estimated from counts of runs".to_owned());
        } else if let Some(percent) = self.error_percent {
            let least = if self.end_unseen || !self.gaps.is_empty() { "at least " } else { "" };
            let length = duration((self.watched_seconds() * 1e6) as u64);
            all.push(format!("errors in {percent} % of runs for {least}{length}"));
        } else if self.own_down_seconds() < self.watched_seconds() - 0.001 {
            all.push("failed in part".to_owned());
        } else if !self.gaps.is_empty() {
            all.push("partly without data".to_owned());
        }
        if self.end_unseen {
            all.push("may have lasted longer".to_owned());
        }
        all.join("; ")
    }
}

/// The uptime of probes in one month.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct UptimeReport {
    /// The month, such as `2026-11`.
    pub month: String,
    /// The time zone in which the month begins and ends.
    pub time_zone: String,
    /// Whether the month is not over yet.
    pub is_open: bool,
    /// The probes, by namespace and name.
    pub items: Vec<ProbeUptime>,
    /// The value of the parameter `continue` for the next page. Absent on the last page.
    #[serde(rename = "continue", default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

/// The uptime of one probe in a month.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ProbeUptime {
    /// The namespace, the name and the display name of the probe.
    pub metadata: Metadata,
    /// The fraction of the watched time without downtime. Absent without results.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uptime: Option<f64>,
    /// The time for which a good or a bad result stood.
    pub watched_seconds: f64,
    /// The fraction of the month, or of its past part, that was watched.
    pub covered: f64,
    /// The downtime, with that of single bad runs.
    pub down_seconds: f64,
    /// The time of failures that began in a maintenance window, which is not downtime.
    #[serde(default)]
    pub maintenance_seconds: f64,
    /// The number of outages of all its targets.
    pub outage_count: usize,
    /// For each target, the 20 longest outages, oldest first.
    pub outages: Vec<DownPeriod>,
    /// How many targets are left out, because the probe has more than 500.
    pub targets_left_out: usize,
    /// Whether this coordinator lacks files that may hold a part of this history.
    pub lacks_files: bool,
    /// Whether the history of the month, or of its start, was removed because of its age or size.
    pub is_pruned: bool,
    /// When the probe was deleted. Absent if it exists.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub deleted_at: Option<Timestamp>,
}

impl ProbeUptime {
    /// The length of the longest outage.
    pub fn longest_seconds(&self) -> Option<f64> {
        self.outages.iter().map(DownPeriod::length_seconds).reduce(f64::max)
    }

    /// The remark of one of its outages. Can be empty.
    pub fn remark_of(&self, outage: &DownPeriod) -> String {
        let mut all = Vec::from_iter(self.deleted_at.map(|_| "deleted".to_owned()));
        all.push(outage.remark());
        all.retain(|remark| !remark.is_empty());
        all.join("; ")
    }

    /// Says whether the probe is deleted, and what the numbers lack. Can be empty.
    pub fn remarks(&self) -> String {
        let mut all = Vec::from_iter(self.deleted_at.map(|_| "deleted".to_owned()));
        if self.is_pruned {
            all.push(if self.uptime.is_none() { "pruned" } else { "partly pruned" }.to_owned());
        } else if self.uptime.is_none() {
            all.push("no results".to_owned());
        } else if self.covered < 0.01 {
            all.push("watched for under 1% of the time".to_owned());
        } else if self.covered < 0.99 {
            all.push(format!("watched for {:.0}% of the time", self.covered * 100.0));
        }
        if self.outages.iter().any(|outage| outage.is_estimate) {
            all.push("partly estimated".to_owned());
        }
        if self.targets_left_out > 0 {
            all.push(format!("without {} of its targets", self.targets_left_out));
        }
        if self.lacks_files {
            all.push("this coordinator lacks files of the history".to_owned());
        }
        all.join("; ")
    }
}

impl UptimeReport {
    /// Answers in one sentence how many probes had an outage.
    pub fn summary(&self) -> String {
        let so_far = if self.is_open { " so far" } else { "" };
        let is_pruned = self.items.iter().any(|probe| probe.is_pruned);
        let caveat = if is_pruned { ", but the start of that month has been pruned" } else { "" };
        let when = format!("in {}{so_far}{caveat}", self.month);
        let watched = self.items.iter().filter(|probe| probe.uptime.is_some()).count();
        let failed = self.items.iter().filter(|probe| probe.outage_count > 0).count();
        match (failed, watched) {
            (_, 0) if is_pruned => {
                format!(
                    "The history of {} has been pruned, because of its age or size.",
                    self.month
                )
            }
            (_, 0) => format!("No probe has results {when}."),
            (0, _) => format!("No probe had an outage {when}."),
            (_, 1) => format!("1 probe had an outage {when}."),
            (_, _) => format!("{failed} of {watched} probes had an outage {when}."),
        }
    }

    /// The probes by their uptime, the lowest first. Those without results come last.
    pub fn worst_first(&self) -> Vec<&ProbeUptime> {
        let rank = |probe: &ProbeUptime| probe.uptime.unwrap_or(f64::INFINITY);
        let mut all = Vec::from_iter(&self.items);
        all.sort_by(|a, b| rank(a).total_cmp(&rank(b)));
        all
    }

    /// The listed outages of all probes, oldest first.
    pub fn outages(&self) -> Vec<(&ProbeUptime, &DownPeriod)> {
        let mut all = Vec::new();
        for probe in &self.items {
            all.extend(probe.outages.iter().map(|outage| (probe, outage)));
        }
        all.sort_by_key(|(_, outage)| outage.start);
        all
    }

    /// How many outages the probes had, also those that are not listed.
    pub fn outage_count(&self) -> usize {
        self.items.iter().map(|probe| probe.outage_count).sum()
    }

    /// Writes a time for people, in the time zone of the report.
    pub fn local_time(&self, at: Timestamp) -> String {
        let zone = TimeZone::get(&self.time_zone).unwrap_or(TimeZone::UTC);
        at.to_zoned_datetime(zone).strftime("%-d %b %T %Z").to_string()
    }

    /// The lines of a CSV file with one row for each probe.
    pub fn csv(&self) -> Vec<String> {
        let row = |probe: &ProbeUptime| {
            // Rounding up could hide an outage.
            let ratio = |share: f64| format!("{:.6}", (share * 1e6).floor() / 1e6);
            let cells = [
                csv::name(&probe.metadata.namespace),
                csv::name(&probe.metadata.name),
                csv::text(&self.month),
                csv::text(&self.time_zone),
                probe.uptime.map(ratio).unwrap_or_default(),
                format!("{:.3}", probe.down_seconds),
                format!("{:.3}", probe.watched_seconds),
                ratio(probe.covered),
                probe.outage_count.to_string(),
                format!("{:.3}", probe.longest_seconds().unwrap_or(0.0)),
                csv::text(&probe.remarks()),
                csv::name(probe.metadata.shown_name()),
                format!("{:.3}", probe.maintenance_seconds),
            ];
            cells.join(",")
        };
        let header = "namespace,probe,month,time_zone,uptime,down_seconds,watched_seconds,covered,\
                      outages,longest_seconds,note,display_name,maintenance_seconds";
        std::iter::once(header.to_owned()).chain(self.items.iter().map(row)).collect()
    }

    /// The lines of a CSV file with one row for each listed outage.
    pub fn outages_csv(&self) -> Vec<String> {
        let row = |(probe, outage): (&ProbeUptime, &DownPeriod)| {
            let cells = [
                csv::name(&probe.metadata.namespace),
                csv::name(&probe.metadata.name),
                format!("{:.0}", outage.start),
                format!("{:.0}", outage.end),
                format!("{:.3}", outage.down_seconds),
                csv::text(&probe.remark_of(outage)),
                csv::name(probe.metadata.shown_name()),
                csv::name(&outage.target),
                format!("{:.3}", outage.own_down_seconds()),
                outage.is_ongoing.to_string(),
            ];
            cells.join(",")
        };
        let header = "namespace,probe,start,end,down_seconds,note,display_name,target,\
                      target_down_seconds,ongoing";
        std::iter::once(header.to_owned()).chain(self.outages().into_iter().map(row)).collect()
    }
}
