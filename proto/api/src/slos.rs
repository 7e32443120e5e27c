//! The status of SLOs and maintenances.

use jiff::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::alerts::{AlertReach, AlertState};
use crate::time::{OptionalTime, Time};
use crate::words::words;

/// The status of an SLO. The notifications of a webhook receiver also have it, as `slo`.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Slo {
    /// The probe that the SLO measures.
    pub probe: String,
    /// The required share of good runs.
    pub target_ppm: u32,
    /// The length of the SLO's window.
    pub window_seconds: f64,
    /// The error budget.
    pub budget: Budget,
    /// When the budget is used up if the runs go on failing as they do now. Absent if they are good
    /// or missing, or if the budget is spent.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub budget_gone_at: Option<Timestamp>,
    /// The counts of runs in the window.
    pub window: Window,
    /// The burn-rate rules.
    pub rules: Vec<Rule>,
    /// Whether too much data is missing to evaluate the SLO.
    pub no_data: bool,
    /// The maintenances in progress that cover the SLO.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub maintenance: Vec<RunningMaintenance>,
    /// The receivers of each alert rule. Present if you read one SLO.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub alerts: Option<Vec<AlertReach>>,
    /// Present with `alerts`: one sentence for each different `reason` in them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub silent: Option<Vec<String>>,
}

impl Slo {
    /// The remaining share of the budget. Negative if the budget is overspent.
    pub fn left(&self) -> f64 {
        self.budget.left_ppm as f64 / 1e6
    }

    /// The time at which the error budget is used up, or `now` if that is overdue.
    pub fn gone_at(&self, now: Timestamp) -> Option<Timestamp> {
        self.budget_gone_at.map(|at| at.max(now))
    }
}

/// An error budget.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Budget {
    /// The whole budget, as the duration of a full outage.
    pub total_seconds: f64,
    /// The remaining budget, as the duration of a full outage.
    pub left_seconds: f64,
    /// The remaining share of the budget. Negative if the budget is overspent.
    pub left_ppm: i64,
    /// The spent share of the budget.
    pub spent_ppm: u64,
}

/// The counts of runs in the window of an SLO.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct Window {
    /// The runs that were due. If the SLO is younger than its window, this includes an estimate for
    /// the time before the SLO existed.
    pub planned: u64,
    /// The good runs.
    pub good: u64,
    /// The bad runs.
    pub bad: u64,
    /// The runs that did not happen or do not count.
    pub missed: u64,
    /// The runs that a maintenance or a game day excludes.
    #[serde(default)]
    pub excluded: u64,
}

/// A burn-rate rule of an SLO.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Rule {
    /// The name of the rule.
    pub name: String,
    /// The severity of its alert, such as `page`.
    pub severity: String,
    /// The burn rate at which the rule fires.
    pub burn_rate: f64,
    /// The length of the long window.
    pub long_seconds: f64,
    /// The length of the short window.
    pub short_seconds: f64,
    /// The state of the rule's alert.
    pub state: AlertState,
    /// When the alert entered this state.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub since: Option<Timestamp>,
    /// The burn rate in the long window.
    pub long_burn: f64,
    /// The burn rate in the short window.
    pub short_burn: f64,
    /// The time from the start of a full outage until the rule fires.
    pub full_outage_fires_after_seconds: f64,
    /// The number of bad runs that make the rule fire.
    pub failures_to_fire: u64,
    /// Whether a single bad run makes the rule fire.
    pub one_failure_fires: bool,
}

/// The status of a maintenance.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct Maintenance {
    /// Whether a window is running.
    pub phase: MaintenancePhase,
    /// When the running window began. If none is running: the start of the next window, or else of
    /// the last one.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub start: Option<Timestamp>,
    /// When that window ends.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub end: Option<Timestamp>,
    /// The planned windows.
    pub next: Vec<MaintenanceWindow>,
}

words! {
    /// The phase of a maintenance.
    MaintenancePhase {
        /// The maintenance waits for its next window.
        Planned = "planned",
        /// A window is in progress.
        Running = "running",
        /// The last window has ended.
        Over = "over",
    }
}

/// A planned window of a maintenance.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct MaintenanceWindow {
    /// When the window begins.
    #[serde(with = "Time")]
    pub start: Timestamp,
    /// When the window ends.
    #[serde(with = "Time")]
    pub end: Timestamp,
}

/// A maintenance that is in progress.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct RunningMaintenance {
    /// The name of the maintenance.
    pub name: String,
    /// When the window ends.
    #[serde(with = "Time")]
    pub end: Timestamp,
    /// The reason for the maintenance.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The effect on notifications.
    pub notifications: MaintenanceNotifications,
    /// The effect on error budgets.
    pub budget: MaintenanceBudget,
    /// The effect on probes.
    pub probing: MaintenanceProbing,
}

words! {
    /// The effect of a maintenance on notifications.
    MaintenanceNotifications {
        /// Notifications are held back.
        Suppress = "suppress",
        /// Notifications are sent as usual.
        Deliver = "deliver",
    }
}

words! {
    /// The effect of a maintenance on error budgets.
    MaintenanceBudget {
        /// Bad runs spend no budget.
        Exclude = "exclude",
        /// Bad runs spend the budget as usual.
        Count = "count",
    }
}

words! {
    /// The effect of a maintenance on probes.
    MaintenanceProbing {
        /// The probes do not run.
        Pause = "pause",
        /// The probes run as usual.
        Continue = "continue",
    }
}
