//! Single runs and their outcomes.

use jiff::Timestamp;
use probity_proto::reason::Class;
use probity_proto::v1::Reason;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::read::time::{OptionalTime, Time};

/// Consecutive runs with the same outcome.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct Outcomes {
    /// The number of runs.
    pub count: u32,
    /// Their outcome.
    pub reason: Outcome,
}

/// One run in detail.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Run {
    /// The number of the run's slot in the schedule.
    pub n: u64,
    /// When the run started.
    #[serde(with = "Time")]
    pub at: Timestamp,
    /// How long the run took.
    pub duration_seconds: f64,
    /// How long after its planned time the run started.
    pub lag_seconds: f64,
    /// The outcome.
    pub reason: Outcome,
    /// The error, in words.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// With `status_mismatch`: the HTTP status that the target sent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub http_status: Option<u32>,
    /// The start of the body that came with an error status.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub body_excerpt: Option<String>,
    /// The id of the run's trace.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trace_id: Option<String>,
    /// Whether the run was sampled. Only a prober that exports traces samples runs.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub sampled: bool,
    /// Additional lines of a command, or of the failure of a journey.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub output: Option<String>,
    /// The step at which a journey failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub step: Option<String>,
    /// The address that was probed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub peer: Option<String>,
    /// When the target's certificate expires.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "OptionalTime")]
    pub certificate_expires_at: Option<Timestamp>,
    /// The network hops to the target, if the prober traced them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub path: Option<String>,
    /// The phases of the run.
    pub phases: Vec<Phase>,
    /// The attempts that failed before the last one.
    pub failed_attempts: Vec<FailedAttempt>,
}

/// A part of a run.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Phase {
    /// The name, such as `connect`.
    pub name: String,
    /// When the phase began, counted from the start of the run.
    pub start_seconds: f64,
    /// How long the phase took.
    pub duration_seconds: f64,
}

/// An attempt that failed, and was retried within its run.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct FailedAttempt {
    /// The outcome.
    pub reason: Outcome,
    /// How long the attempt took.
    pub duration_seconds: f64,
    /// The error, in words.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
}

/// The outcome of a run: `good`, or the reason why the run was bad or missed, such as
/// `connect_refused`. docs/reference/reasons.md explains the reasons.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(from = "String", into = "String")]
pub enum Outcome {
    /// A reason that this release knows.
    Known(Reason),
    /// The word of another release.
    Other(String),
}

impl Outcome {
    /// The outcome of a good run.
    pub const GOOD: Outcome = Outcome::Known(Reason::Good);

    /// Whether the run was good, bad or missed. An unknown word counts as bad.
    pub fn class(&self) -> Class {
        match self {
            Outcome::Known(reason) => reason.class(),
            Outcome::Other(_) => Class::Bad,
        }
    }
}

impl Default for Outcome {
    fn default() -> Outcome {
        Outcome::Other(String::new())
    }
}

impl From<Reason> for Outcome {
    fn from(reason: Reason) -> Outcome {
        Outcome::Known(reason)
    }
}

impl From<String> for Outcome {
    fn from(word: String) -> Outcome {
        let known = Reason::from_str_name(&format!("REASON_{}", word.to_ascii_uppercase()));
        known.map_or(Outcome::Other(word), Outcome::Known)
    }
}

impl From<Outcome> for String {
    fn from(outcome: Outcome) -> String {
        match outcome {
            Outcome::Known(reason) => reason.label(),
            Outcome::Other(word) => word,
        }
    }
}

impl std::fmt::Display for Outcome {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.pad(&String::from(self.clone()))
    }
}
