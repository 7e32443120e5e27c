//! The latest runs and failing periods of a check.

use jiff::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::read::time::{OptionalTime, Time};
use crate::read::words::words;

/// The recent past of a check in one zone.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ZoneRuns {
    /// The name of the zone. It is empty for a job, and for probers without a zone.
    pub zone: String,
    /// The current state of the check in this zone. Absent for a job.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub condition: Option<ZoneCondition>,
    /// The latest 60 runs of each current prober, and their repeats, oldest first.
    pub runs: Vec<RecentRun>,
    /// The latest periods in which the zone failed, oldest first.
    pub failing_periods: Vec<FailingPeriod>,
}

/// A time in which a zone or a check failed for `downAfter` runs. It explains the verdict, so it
/// can differ from an outage.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct FailingPeriod {
    /// When enough probers had each had a bad run.
    #[serde(with = "Time")]
    pub start: Timestamp,
    /// The time of the good run that ended the failure. Absent until the recovery is confirmed.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub end: Option<Timestamp>,
}

/// One run, without its details.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RecentRun {
    /// When the run was due.
    #[serde(with = "Time")]
    pub at: Timestamp,
    /// The name of the prober.
    pub prober: String,
    /// The result.
    pub outcome: RunOutcome,
    /// Why the run took place.
    pub origin: RunOrigin,
    /// The rounded duration of the run, or the typical one of the runs that were reported with it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub duration_seconds: Option<f64>,
}

words! {
    /// The result of a run, without its reason.
    RunOutcome {
        /// The target met its expectations.
        Good = "good",
        /// The target failed.
        Bad = "bad",
        /// The prober could not test the target.
        Missed = "missed",
    }
}

words! {
    /// Why a run took place.
    RunOrigin {
        /// A slot of the schedule was due.
        Scheduled = "scheduled",
        /// The check was new or failing, and got an extra run.
        Extra = "extra",
        /// A second look repeated the run with the same time.
        Repeats = "repeats",
    }
}

words! {
    /// How a check stands in one zone.
    ZoneCondition {
        /// The check works.
        Up = "up",
        /// The check fails.
        Down = "down",
        /// The zone has no vote: it is new, or its runs are missed.
        Unknown = "unknown",
        /// All its probers are silent.
        Silent = "silent",
        /// Its probers are sick.
        Sick = "sick",
        /// The check has worked only in other zones.
        NeverWorked = "never worked",
        /// Its hosts lack something that the check needs, such as a secret.
        CannotRun = "cannot run",
        /// The probe lists the zone, but no suitable prober is known there.
        NoProber = "no prober",
    }
}
