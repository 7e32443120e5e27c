//! The status of a check, a probe or a service: one word, with its time, its reason and its extent.
//!
//! The coordinator decides it, and pages and commands only format it. Its field is called `health`,
//! because `status` already names the live part of each object.

use jiff::Timestamp;
use probity_proto::zone;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::evidence::Outage;
use crate::read::time::OptionalTime;
use crate::read::words::words;

/// How a check or a probe is now. A probe has the values of its worst check.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Health {
    /// The status in one word.
    pub state: HealthState,
    /// With `maintenance`: the state without the maintenance window. The other fields describe it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub underlying: Option<HealthState>,
    /// The cause of the state. With `recovering`: what the alert is about.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<HealthReason>,
    /// When the state began, if that is known. With `recovering`: since when no run has failed.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub since: Option<Timestamp>,
    /// With `recovering`: the last bad or slow run. With `no data`: the last run of the zones that
    /// were failing when their results stopped.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub last_failure_at: Option<Timestamp>,
    /// With `paused` and `maintenance`: the end of the window. With `recovering`: the earliest time
    /// at which the page closes, unless an alert keeps it open for an unknown time.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub until: Option<Timestamp>,
    /// The current outage. With `recovering`: the outage whose alert or page is still open.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub outage: Option<Box<Outage>>,
    /// With `down` and `degraded`: the zones that fail or are slow.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failing_zones: Vec<String>,
    /// With `failingZones`: the zones that have had a good run since these began to fail.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub working_zones: Vec<String>,
    /// With `failingZones`: the zones that are not known to fail or to work. With `no data`: the
    /// zones that were failing when their results stopped, if others still report.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unknown_zones: Vec<String>,
    /// The zones that fail, but do not count, because the check has never worked there.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub uncounted_zones: Vec<String>,
    /// With `broken path`: the probers that cannot reach the target.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failing_probers: Vec<String>,
    /// For a probe with `targets` that is not up: how many of them are in this state.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub target_count: Option<usize>,
    /// The keys of the first 10 of these targets.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub targets: Vec<String>,
}

words! {
    /// The status of a check or a probe, from worst to best.
    HealthState {
        /// The verdict is `down`, and recent runs fail.
        Down = "down",
        /// The verdict is not `down`, but some of the latest runs or zones fail, or are slow. An
        /// alert on packet loss or jitter also has this effect.
        Degraded = "degraded",
        /// There are no recent results, or none from the zones that were failing.
        NoData = "no data",
        /// The target is not known to work, and a maintenance window suppresses its notifications.
        Maintenance = "maintenance",
        /// The latest runs are good, but an alert or a page about bad or slow runs is still open.
        Recovering = "recovering",
        /// A new target waits for its first verdict.
        Pending = "pending",
        /// The latest runs are good.
        Up = "up",
        /// A maintenance window pauses the runs.
        Paused = "paused",
    }
}

words! {
    /// The cause of a status.
    HealthReason {
        /// Runs fail.
        FailedRuns = "failed runs",
        /// Some probers cannot reach the target, but others can.
        BrokenPath = "broken path",
        /// The latest runs are good, but failures keep recurring.
        RecurringFailures = "recurring failures",
        /// An alert fires for slow runs.
        SlowRuns = "slow runs",
        /// An alert fires for lost packets.
        PacketLoss = "packet loss",
        /// An alert fires for jitter.
        Jitter = "jitter",
        /// The check was down before an edit, and has no new verdict yet.
        Edited = "edited",
        /// Another target has the role that the probe tests, such as primary.
        Standby = "standby",
        /// No run over this link of a mesh has ever succeeded, as towards a zone behind NAT.
        NeverWorked = "never worked",
        /// No prober runs the check.
        NoProber = "no prober",
        /// The probe has no targets.
        NoTargets = "no targets",
        /// Runs are missed, or not reported.
        MissingRuns = "missing runs",
    }
}

impl HealthState {
    /// All states, from worst to best.
    pub const ALL: [HealthState; 8] = [
        HealthState::Down,
        HealthState::Degraded,
        HealthState::NoData,
        HealthState::Maintenance,
        HealthState::Recovering,
        HealthState::Pending,
        HealthState::Up,
        HealthState::Paused,
    ];

    /// The word in tables and badges.
    pub fn label(&self) -> &str {
        match self {
            HealthState::Down => "Down",
            HealthState::Degraded => "Degraded",
            HealthState::NoData => "No data",
            HealthState::Maintenance => "Maintenance",
            HealthState::Recovering => "Recovering",
            HealthState::Pending => "Pending",
            HealthState::Up => "Up",
            HealthState::Paused => "Paused",
            HealthState::Other(word) => word,
        }
    }
}

impl Health {
    /// A status without details.
    pub fn of(state: HealthState) -> Health {
        Health { state, ..Health::default() }
    }

    /// The state that the runs show, even in a maintenance window.
    pub fn observed(&self) -> &HealthState {
        self.underlying.as_ref().unwrap_or(&self.state)
    }

    /// `from ams, fra`, if the problem is known to spare other zones or probers.
    pub fn place(&self) -> Option<String> {
        if !self.failing_zones.is_empty() && !self.working_zones.is_empty() {
            return Some(format!("from {}", list_zones(&self.failing_zones)));
        }
        if self.failing_probers.is_empty() {
            return None;
        }
        Some(format!("from {}", self.failing_probers.join(", ")))
    }

    /// Whether an alert on packet loss or jitter is the reason. The runs can all be good.
    pub fn is_about_packets(&self) -> bool {
        matches!(self.reason, Some(HealthReason::PacketLoss | HealthReason::Jitter))
    }

    /// Why the state is `degraded`, such as `runs fail from fra`.
    pub fn degradation(&self) -> String {
        let problem = match &self.reason {
            Some(HealthReason::SlowRuns) => "runs are slow",
            Some(HealthReason::PacketLoss) => "recent packet loss is high",
            Some(HealthReason::Jitter) => "recent jitter is high",
            Some(HealthReason::RecurringFailures) => "failures keep recurring",
            Some(HealthReason::BrokenPath) => "runs fail",
            Some(_) | None if self.place().is_some() => "runs fail",
            Some(_) | None => "the latest run failed",
        };
        self.place().map_or_else(|| problem.to_owned(), |place| format!("{problem} {place}"))
    }

    /// With `no data`: what is known of the time before, such as `it was failing then in fra`.
    pub fn earlier_failure(&self) -> Option<String> {
        self.last_failure_at?;
        let mut text = "it was failing then".to_owned();
        if !self.unknown_zones.is_empty() {
            text += &format!(" in {}, and other zones report", list_zones(&self.unknown_zones));
        }
        Some(text)
    }

    /// With `recovering`: what has not happened since `since`.
    pub fn absence(&self) -> &'static str {
        if self.reason == Some(HealthReason::SlowRuns) { "no slow run" } else { "no failure" }
    }

    /// Names the zones that fail without counting.
    pub fn uncounted(&self) -> Option<String> {
        let verb = match self.uncounted_zones.len() {
            0 => return None,
            1 => "does",
            _ => "do",
        };
        Some(format!(
            "runs fail from {}, which {verb} not count",
            list_zones(&self.uncounted_zones)
        ))
    }
}

fn list_zones(zones: &[String]) -> String {
    Vec::from_iter(zones.iter().map(|name| zone::shown(name))).join(", ")
}
