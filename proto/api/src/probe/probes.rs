//! The status of a probe, with its checks, their probers and the newest runs.

use std::collections::BTreeMap;

use jiff::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::paths::ZonePath;
use super::recent_runs::{FailingPeriod, ZoneRuns};
use crate::alerting::AlertReach;
use crate::health::evidence::Outage;
use crate::health::packets::Packets;
use crate::health::runs::{Outcome, Outcomes, Run};
use crate::health::status::Health;
use crate::read::objects::{Document, Object};
use crate::read::time::{OptionalTime, Time};
use crate::read::words::words;
use crate::slo::status::RunningMaintenance;

/// The status of a probe: a summary of all its checks.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Probe {
    /// The kind of probe, such as `http`.
    pub kind: String,
    /// The target, such as a URL, or `N targets` if there are several.
    pub target: String,
    /// The status that pages and commands show.
    pub health: Health,
    /// The worst verdict among the checks.
    pub verdict: Verdict,
    /// When that verdict began.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub since: Option<Timestamp>,
    /// Present while a target is down: from the first to the latest bad run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub outage: Option<Outage>,
    /// The counts of all runs of the probe.
    pub runs: Runs,
    /// The outcome of the latest run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_reason: Option<Outcome>,
    /// The duration of the latest run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_duration_seconds: Option<f64>,
    /// The time for which the latest run was planned.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub last_at: Option<Timestamp>,
    /// The message of the latest run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_message: Option<String>,
    /// The number of checks: one for each target.
    pub check_count: usize,
    /// The number of probers that run any of the checks.
    pub prober_count: usize,
    /// If a check has no prober: the reason.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub nobody: Option<String>,
    /// Present if the probe discovers its targets.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub discovery: Option<Discovery>,
    /// Present for a push check, unless it is paused.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub push: Option<Push>,
    /// The maintenances in progress that cover the probe.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub maintenance: Vec<RunningMaintenance>,
    /// One entry for each target. Absent with `checks=false`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub checks: Option<Vec<Check>>,
    /// The receivers of each alert rule. Present if you read one probe, and it has alert rules.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub alerts: Option<Vec<AlertReach>>,
    /// Present with `alerts`: one sentence for each different `reason` in them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub silent: Option<Vec<String>>,
}

impl Probe {
    /// The checks. Empty if the request had `checks=false`.
    pub fn checks(&self) -> &[Check] {
        self.checks.as_deref().unwrap_or_default()
    }
}

impl Object<Probe> {
    /// Whether the targets are the links between the zones.
    pub fn is_mesh(&self) -> bool {
        self.spec.as_ref().is_some_and(|spec| spec["targets"]["probers"].is_object())
    }
}

/// What a push check waits for.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Push {
    /// When the next report is due.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub expected_at: Option<Timestamp>,
    /// When the grace time ends.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub late_at: Option<Timestamp>,
    /// Present while the job runs: when it reported its start.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub started_at: Option<Timestamp>,
    /// When the job last reported.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub last_report_at: Option<Timestamp>,
    /// Why the leader cannot watch the job, for example because the token's secret is missing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
}

/// Additional checks of a probe whose summary was on an earlier page.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct MoreChecks {
    /// The next checks.
    pub checks: Vec<Check>,
    /// As on the first page.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub alerts: Option<Vec<AlertReach>>,
    /// As on the first page.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub silent: Option<Vec<String>>,
}

/// The part of a probe that one page holds. The checks of a probe can fill several pages.
///
/// A client knows that a part continues a probe, because the previous page ended with that probe.
#[derive(Debug, Clone, Serialize, JsonSchema)]
#[serde(untagged)]
pub enum ProbePart {
    /// The probe, with its summary and its first checks.
    First(Box<Object<Probe>>),
    /// The name of the probe, and more checks.
    More(Box<Object<MoreChecks>>),
    /// With `checks=false`: only the name of the probe.
    Name(Box<Document>),
}

/// The response for one probe.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "OneProbe")]
pub struct OneProbe<T> {
    /// The probe, or the next part of it.
    #[serde(flatten)]
    pub probe: T,
    /// Present if the probe has more checks. Repeat the request with this value as the parameter
    /// `continue`.
    #[serde(rename = "continue", skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

words! {
    /// The state of a target, according to one prober or to all of them.
    Verdict {
        /// The target meets the expectations.
        Up = "up",
        /// The target fails.
        Down = "down",
        /// There are too few runs or votes.
        Unknown = "unknown",
    }
}

/// Counts of runs: planned = good + bad + missed + pending + unexplained.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct Runs {
    /// The runs that were due.
    pub planned: u64,
    /// The runs that met the expectations.
    pub good: u64,
    /// The runs that failed.
    pub bad: u64,
    /// The runs that did not happen or do not count, with one count for each reason.
    pub missed: BTreeMap<String, u64>,
    /// The runs that are not reported yet.
    pub pending: u64,
    /// The runs outside the planned time of their prober. No SLO counts them.
    pub extra: u64,
    /// The good runs that needed more than one attempt.
    pub retried: u64,
    /// The planned runs that are in none of the other counts. Any value but 0 is a bug.
    pub unexplained: i64,
}

/// The state of a probe's target discovery.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Discovery {
    /// The number of targets in use.
    pub targets: usize,
    /// True until the discovery has its first result.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub pending: bool,
    /// When the targets last changed.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub changed_at: Option<Timestamp>,
    /// Why the discovery fails.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// When the discovery began to fail.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub failing_since: Option<Timestamp>,
    /// Which targets were found, but left out.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
    /// A new, much smaller set of targets that waits for a user to accept it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub held: Option<HeldTargets>,
}

/// A set of targets that waits for `probity targets accept`.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HeldTargets {
    /// The number of targets in the new set.
    pub targets: usize,
    /// When the set was first held.
    #[serde(with = "Time")]
    pub since: Timestamp,
    /// Identifies the set.
    pub revision: u64,
    /// The number of current targets that the new set lacks.
    pub lost: usize,
    /// The keys of the first 10 of those.
    pub lost_first: Vec<String>,
}

/// One target of a probe.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct Check {
    /// The name: `NAMESPACE/PROBE`, followed by `/KEY` if the probe has `targets`.
    pub check: String,
    /// The target, such as a URL.
    pub target: String,
    /// The status that pages and commands show.
    pub health: Health,
    /// The votes of all probers combined.
    pub verdict: Verdict,
    /// When the verdict began.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub since: Option<Timestamp>,
    /// Present while the target is down: from the first to the latest bad run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub outage: Option<Outage>,
    /// A number that rises with each change of the check.
    pub generation: u64,
    /// If the check has no prober: the reason.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub nobody: Option<String>,
    /// The probers that run the check.
    pub probers: Vec<Voter>,
    /// The causes of failures, as the votes reveal them.
    pub findings: Vec<Finding>,
    /// For a trace probe, a link of a mesh, or a ping with located loss: the path from each zone.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub paths: Vec<ZonePath>,
    /// How the failures compare with the threshold.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub evaluation: Option<Evaluation>,
    /// For a ping: the packets of the last hour, by zone. The probers of `up` are one zone.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub packets: BTreeMap<String, Packets>,
}

/// The numbers behind a verdict, such as "1 of 3 zones fails, and 2 are needed".
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Evaluation {
    /// What the numbers count.
    pub unit: EvaluationUnit,
    /// How many take part in the verdict.
    pub counted: usize,
    /// How many of these fail.
    pub failing: usize,
    /// How many must fail for the verdict `down`.
    pub needed: usize,
    /// With `runs=true`: the latest periods in which the check was down, oldest first.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failing_periods: Option<Vec<FailingPeriod>>,
    /// With `runs=true`: the latest runs and failures of each zone, sorted by name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub zones: Option<Vec<ZoneRuns>>,
}

words! {
    /// What the threshold of a check counts.
    EvaluationUnit {
        /// Zones, without the absent ones.
        Zones = "zones",
        /// Probers: the check has one zone, or a written quorum.
        Probers = "probers",
    }
}

impl Check {
    /// The key of the target, if the probe has `targets`.
    pub fn target_key(&self) -> Option<&str> {
        self.check.splitn(3, '/').nth(2)
    }

    /// The latest runs of each zone. Empty unless the request had `runs=true`.
    pub fn zone_runs(&self) -> &[ZoneRuns] {
        self.evaluation.as_ref().and_then(|found| found.zones.as_deref()).unwrap_or_default()
    }

    /// When the check was down. Empty unless the request had `runs=true`.
    pub fn failing_periods(&self) -> &[FailingPeriod] {
        let periods = self.evaluation.as_ref().and_then(|found| found.failing_periods.as_deref());
        periods.unwrap_or_default()
    }
}

/// The cause of a failure.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct Finding {
    /// The part that is broken.
    pub what: FindingKind,
    /// The probers that see the failure.
    pub probers: Vec<String>,
    /// With `path_broken`: the zones in which no prober reaches the target.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub zones: Option<Vec<String>>,
    /// Like `zones`, with the probers of `up` as one zone. Absent if none of these fails.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pools: Option<Vec<String>>,
    /// With `prober_sick`: why the prober is sick.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

words! {
    /// The part that is broken.
    FindingKind {
        /// The target fails.
        TargetDown = "target_down",
        /// Some probers cannot reach the target, but others can.
        PathBroken = "path_broken",
        /// The network of a prober is broken.
        ProberSick = "prober_sick",
    }
}

/// One prober's vote on a check, and its latest runs.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Voter {
    /// The name of the prober.
    pub prober: String,
    /// The prober's label `zone`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    /// The zone in which it votes, if that differs from the label, as for the probers of `up`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pool: Option<String>,
    /// True if the prober is sick, so that its runs do not count.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub sick: bool,
    /// The prober's vote.
    pub voice: Verdict,
    /// The outcome of the latest run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_reason: Option<Outcome>,
    /// The time for which the latest run was planned.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub last_at: Option<Timestamp>,
    /// When the next run is due, planned or extra.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub next_at: Option<Timestamp>,
    /// The duration of the latest run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_duration_seconds: Option<f64>,
    /// The latest outcomes, oldest first.
    pub recent: Vec<Outcomes>,
    /// Some of the latest runs in detail, oldest first.
    pub details: Vec<Run>,
    /// The prober's second look, if it has a finding that still holds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub second_look: Option<Box<crate::health::looks::SecondLook>>,
}

/// A summary of the probes that match a search.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Overview {
    /// The number of matching probes.
    pub total: usize,
    /// How many of them are down.
    pub down: usize,
    /// How many of them have each value of `health.state`.
    pub states: BTreeMap<String, usize>,
    /// Up to 20 probes whose status is not `up`. The worst come first.
    pub troubled: Vec<TroubledProbe>,
    /// The number of additional probes with problems.
    pub troubled_more: usize,
    /// The healthy probes, by namespace.
    pub groups: Vec<ProbeGroup>,
}

/// A probe whose status is not `up`.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct TroubledProbe {
    /// The namespace of the probe.
    pub namespace: String,
    /// The name of the probe.
    pub name: String,
    /// The number of its targets.
    pub checks: usize,
}

/// The healthy probes of one namespace.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct ProbeGroup {
    /// The namespace. Empty for all namespaces after the first 200.
    pub name: String,
    /// The number of healthy probes.
    pub count: usize,
    /// The namespace and the name of the first 24.
    pub first: Vec<(String, String)>,
}
