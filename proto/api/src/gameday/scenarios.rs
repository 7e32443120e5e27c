//! The status of a scenario: its schedule, and its request for an approval.

use jiff::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::plans::Plan;
use super::status::GameDayResult;
use crate::read::time::{OptionalTime, Time};
use crate::read::words::words;

/// The status of a scenario.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Scenario {
    /// The next time of the schedule.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub next_at: Option<Timestamp>,
    /// The person in whose name the schedule runs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scheduled_by: Option<String>,
    /// The game day that waits for an approval.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub request: Option<ApprovalRequest>,
    /// What became of the last 10 scheduled times and requests, oldest first.
    pub attempts: Vec<LaunchAttempt>,
    /// The latest game day that has ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_result: Option<ScenarioResult>,
}

/// What a game day has tested, when, and with what result.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ScenarioResult {
    /// The name of the game day.
    pub game_day: String,
    /// When it ended.
    #[serde(with = "Time")]
    pub ended_at: Timestamp,
    /// Its result.
    pub result: Option<GameDayResult>,
    /// The probes that it watched, or else its SLOs, or else the name of the scenario.
    pub services: Vec<String>,
    /// The kinds of its faults.
    pub faults: Vec<String>,
}

/// A game day that waits for a second person.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ApprovalRequest {
    /// The number that an approval must name.
    pub number: u64,
    /// The person who made the request, or applied the schedule.
    pub actor: String,
    /// Whether the schedule made the request.
    pub scheduled: bool,
    /// When the request expires.
    #[serde(with = "Time")]
    pub expires_at: Timestamp,
    /// The plan that an approval starts.
    pub plan: Plan,
}

/// What became of a scheduled time, or of a request for an approval.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LaunchAttempt {
    /// When this was decided.
    #[serde(with = "Time")]
    pub at: Timestamp,
    /// The outcome.
    pub outcome: LaunchOutcome,
    /// The outcome and its reason, for people.
    pub message: String,
    /// The number of the request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub request: Option<u64>,
    /// The game day that was started.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub game_day: Option<String>,
}

words! {
    /// The outcome of an attempt to start a game day.
    LaunchOutcome {
        /// The game day started.
        Started = "started",
        /// The namespace had an open incident.
        IncidentOpen = "incident_open",
        /// An SLO had too little budget left.
        BudgetLow = "budget_low",
        /// No leader could start the game day in time.
        Late = "late",
        /// The person who asked for the game day was revoked.
        Revoked = "revoked",
        /// The game day could not be planned or started.
        Refused = "refused",
        /// The request expired.
        Expired = "expired",
        /// A user rejected the request.
        Rejected = "rejected",
        /// The scenario was changed while the request waited.
        ScenarioChanged = "scenario_changed",
    }
}
