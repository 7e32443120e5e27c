//! The status of SLOs and maintenances.

use std::collections::BTreeMap;

use jiff::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::alerting::{AlertReach, AlertState};
use crate::read::objects::Object;
use crate::read::time::{OptionalTime, Time};
use crate::read::words::words;

/// The status of an SLO, or of one of its objectives. The notifications of a webhook receiver also
/// have it, as `slo`.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Slo {
    /// The probe that the SLO measures. Empty for an SLO on metrics, and for a composite.
    pub probe: String,
    /// What the SLO counts.
    pub unit: SloUnit,
    /// The `displayName` of the objective.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub objective: Option<String>,
    /// The description of the SLO. Present if you read one SLO.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// The name of the SLO's service.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub service: Option<String>,
    /// The description in the `Service` of that name. Present if you read one SLO.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub service_description: Option<String>,
    /// The required good share. 0 for a composite: each of its objectives has its own.
    pub target_ppm: u32,
    /// The length of the SLO's window.
    pub window_seconds: f64,
    /// The present period of a calendar window. Absent if the window is rolling.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub period: Option<CalendarPeriod>,
    /// The length of a time slice. Absent if the SLO has none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub slice_seconds: Option<f64>,
    /// The good share below which a whole time slice is bad. Only `Timeslices` has it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub slice_target_ppm: Option<u32>,
    /// The error budget.
    pub budget: Budget,
    /// When the budget is used up if the runs go on failing as they do now. Absent if they are good
    /// or missing, or if the budget is spent.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub budget_gone_at: Option<Timestamp>,
    /// The counts of runs in the window. All are 0 unless `unit` is `runs`.
    pub window: Window,
    /// What was counted in the window, in `unit`. Absent for a composite.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub amounts: Option<Amounts>,
    /// For how much of the window there is data. Absent if `unit` is `runs`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub covered_seconds: Option<f64>,
    /// Present while the past is read from the source: the share that is done.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub progress_ppm: Option<u64>,
    /// Why the source gives no data now.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source_error: Option<String>,
    /// Present if the budget may lack recent failures: the reason.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stale: Option<String>,
    /// A sign that a query is wrong, such as a metric of errors that has no series.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
    /// For an SLO on metrics: the fraction of the window so far that has data.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub covered_ppm: Option<u64>,
    /// For an SLO on metrics: how long an event usually takes to be counted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delay_seconds: Option<f64>,
    /// For a group: the labels of its series. Empty for the sum of the groups above the limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<BTreeMap<String, String>>,
    /// For an objective of a composite: the factor by which its burn rates and its spent budget
    /// count in those of the composite.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub weight: Option<f64>,
    /// The objectives after the first, or all those of a composite. Each has the name
    /// `SLO.objective`, under which you can also read it alone. Groups come last, the worst first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub objectives: Vec<Object<Slo>>,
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

impl Object<Slo> {
    /// The SLO itself, and then its other objectives.
    pub fn with_objectives(&self) -> impl Iterator<Item = &Object<Slo>> {
        std::iter::once(self).chain(&self.status.objectives)
    }
}

impl Slo {
    /// The remaining fraction of the budget. Negative if the budget is overspent, and `None` if it
    /// is not known.
    pub fn left(&self) -> Option<f64> {
        (!self.budget.unknown).then(|| self.budget.left_ppm as f64 / 1e6)
    }

    /// What the SLO measures: `probe web`, `events in metrics` or `3 objectives`.
    pub fn measures(&self) -> String {
        if let Some(labels) = &self.group {
            return probity_proto::text::group_words(labels);
        }
        match self.unit == SloUnit::Composite {
            true if self.objectives.len() == 1 => "1 objective".to_owned(),
            true => format!("{} objectives", self.objectives.len()),
            false if self.probe.is_empty() => format!("{} in metrics", self.unit),
            false => format!("probe {}", self.probe),
        }
    }

    /// The window: `over 30 d`, or `in 2026-11 (Europe/London)`. `duration` formats seconds.
    pub fn window_words(&self, duration: fn(f64) -> String) -> String {
        match &self.period {
            Some(period) => format!("in {} ({})", period.name, period.time_zone),
            None => format!("over {}", duration(self.window_seconds)),
        }
    }

    /// Whether the budget is spent. An estimated budget counts by its worst case.
    pub fn is_spent(&self) -> bool {
        self.left().is_some_and(|left| left <= 0.0)
    }

    /// Why the budget is not known. `None` if it is.
    pub fn why_unknown(&self) -> Option<String> {
        if !self.budget.unknown {
            return None;
        }
        Some(match (&self.source_error, self.progress_ppm) {
            (Some(error), _) => format!("no data: {error}"),
            (None, Some(ppm)) => progress_note(ppm),
            (None, None) => match &self.stale {
                Some(why) if self.unit != SloUnit::Runs => why.clone(),
                Some(_) | None => "there is too little data".to_owned(),
            },
        })
    }

    /// The time at which the error budget is used up, or `now` if that is overdue.
    pub fn gone_at(&self, now: Timestamp) -> Option<Timestamp> {
        self.budget_gone_at.map(|at| at.max(now))
    }
}

/// The words before a remaining budget: `at least ` if it is estimated, and otherwise none.
#[derive(Debug, Clone, Copy)]
pub struct AtLeast(pub bool);

impl std::fmt::Display for AtLeast {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(if self.0 { "at least " } else { "" })
    }
}

/// Says how much of an SLO's past was read from its source.
pub fn progress_note(ppm: u64) -> String {
    format!("the past is being read, {} % is done", ppm / 10_000)
}

words! {
    /// What an SLO counts.
    SloUnit {
        /// The runs of a probe.
        Runs = "runs",
        /// Events of a metric, such as requests. Rates give fractions of events.
        Events = "events",
        /// Good and bad time, in seconds.
        Time = "time",
        /// Nothing: the SLO is a weighted sum of its objectives.
        Composite = "composite",
    }
}

impl SloUnit {
    /// Words for a number of runs or events, or for a time. Fewer than 100 events keep two
    /// decimals. The caller says how it writes seconds and whole numbers.
    pub fn amount_words(
        &self,
        amount: f64,
        duration: fn(f64) -> String,
        whole: fn(u64) -> String,
    ) -> String {
        match self {
            SloUnit::Time if amount <= 0.0 => "0 s".to_owned(),
            SloUnit::Time => duration(amount),
            SloUnit::Events if amount < 100.0 => {
                probity_proto::units::decimal((amount * 100.0).round() as u64, 100)
            }
            SloUnit::Runs | SloUnit::Events | SloUnit::Composite | SloUnit::Other(_) => {
                whole(amount.round() as u64)
            }
        }
    }
}

/// One period of a calendar.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CalendarPeriod {
    /// When the period begins.
    #[serde(with = "Time")]
    pub start: Timestamp,
    /// When the next period begins.
    #[serde(with = "Time")]
    pub end: Timestamp,
    /// The time zone of the calendar.
    pub time_zone: String,
    /// The period in that zone: `2026-11`, `2026-11-02` or `2026-11-02 to 2026-11-08`.
    pub name: String,
}

/// What an SLO has counted: runs, events or seconds.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct Amounts {
    /// The good amount, without what is excluded.
    pub good: f64,
    /// The bad amount, without what is excluded.
    pub bad: f64,
    /// The good and bad amount that a maintenance window or a game day excludes.
    pub excluded: f64,
}

impl Amounts {
    /// The good share. `None` if nothing was counted.
    pub fn good_share(&self) -> Option<f64> {
        (self.good + self.bad > 0.0).then(|| self.good / (self.good + self.bad))
    }
}

/// An error budget.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Budget {
    /// True if there is too little data to determine what is left, or if the counts cannot be
    /// right. The spent and the remaining budget are then both 0.
    pub unknown: bool,
    /// True if failures lie so close to the start of a rolling window that they may have left it.
    /// The budget then counts all of them, so at least this much is left. The SLO's `amounts` and
    /// `window` are then estimates.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub estimated: bool,
    /// The whole budget, as the duration of a full outage. 0 for a composite.
    pub total_seconds: f64,
    /// The whole budget, in the unit of the SLO. Absent if it is not known, and for a composite.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub total: Option<f64>,
    /// The remaining budget, as the duration of a full outage.
    pub left_seconds: f64,
    /// The remaining fraction of the budget. Negative if the budget is overspent.
    pub left_ppm: i64,
    /// The spent fraction of the budget.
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
    /// The runs that a maintenance window or a game day excludes.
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
    /// For how long both windows must be over the limit before the alert fires.
    pub for_seconds: f64,
    /// The state of the rule's alert.
    pub state: AlertState,
    /// When the alert entered this state.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub since: Option<Timestamp>,
    /// True if a window has no recent data, or is still being read. Ignore both rates then.
    pub burn_unknown: bool,
    /// The burn rate in the long window.
    pub long_burn: f64,
    /// The burn rate in the short window.
    pub short_burn: f64,
    /// The time from the start of a full outage until the rule fires. 0 for a composite.
    pub full_outage_fires_after_seconds: f64,
    /// The number of bad runs that make the rule fire. 0 unless the SLO counts runs.
    pub failures_to_fire: u64,
    /// Whether a single bad run makes the rule fire.
    pub one_failure_fires: bool,
}

/// The status of a maintenance window.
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
    /// The phase of a maintenance window.
    MaintenancePhase {
        /// The maintenance waits for its next window.
        Planned = "planned",
        /// A window is in progress.
        Running = "running",
        /// The last window has ended.
        Over = "over",
    }
}

/// A planned occurrence of a maintenance window.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct MaintenanceWindow {
    /// When the window begins.
    #[serde(with = "Time")]
    pub start: Timestamp,
    /// When the window ends.
    #[serde(with = "Time")]
    pub end: Timestamp,
}

/// A maintenance window that is in progress.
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
    /// The effect of a maintenance window on notifications.
    MaintenanceNotifications {
        /// Notifications are suppressed.
        Suppress = "suppress",
        /// Notifications are sent as usual.
        Deliver = "deliver",
    }
}

words! {
    /// The effect of a maintenance window on error budgets.
    MaintenanceBudget {
        /// Bad runs spend no budget.
        Exclude = "exclude",
        /// Bad runs spend the budget as usual.
        Count = "count",
    }
}

words! {
    /// The effect of a maintenance window on probes.
    MaintenanceProbing {
        /// The probes do not run.
        Pause = "pause",
        /// The probes run as usual.
        Continue = "continue",
    }
}
