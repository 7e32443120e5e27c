//! The results of a game day: what it measured, and which alerts fired.

use jiff::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::health::runs::Outcome;
use crate::read::time::{OptionalTime, Time};
use crate::read::words::words;

/// An alert that fired during a game day, whether or not the scenario names it.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct GameDayPage {
    /// The alert. Absent for alerts of other namespaces, whose receivers are not shown either.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub alert: Option<String>,
    /// Its severity.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub severity: Option<String>,
    /// Whether the scenario expects this alert, or the outage behind it.
    pub expected: bool,
    /// The latest step at that time. Absent before the first fault.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub step: Option<String>,
    /// When the alert fired.
    #[serde(with = "Time")]
    pub fired_at: Timestamp,
    /// The same time, counted from the injection of `step`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fired_after_seconds: Option<f64>,
    /// When the alert was first delivered. Absent if it never was.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub told_at: Option<Timestamp>,
    /// The same time, counted from the injection of `step`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub told_after_seconds: Option<f64>,
    /// Up to 10 receivers that received the alert, or still had it when it fired again.
    pub receivers: Vec<String>,
    /// Whether it is an unexpected page: urgent, not suppressed, and not of a probe that must fail.
    pub outside_footprint: bool,
}

words! {
    /// How a game day changes the notifications that its faults cause.
    GameDayNotifications {
        /// They say that a game day caused them.
        Mark = "mark",
        /// They go to another receiver.
        Divert = "divert",
        /// They are not sent.
        Suppress = "suppress",
    }
}

words! {
    /// What a line of a report measures.
    MeasuredKind {
        /// The time from the injection until the probe is down.
        Detection = "detection",
        /// The time from the injection until the alert was delivered to each routed receiver.
        Paged = "paged",
        /// The time from the undo until the probe is up.
        Recovery = "recovery",
        /// The time from the undo until the alert stops firing.
        Resolution = "resolution",
        /// The expectation names no step, and this step did not disturb its probe.
        Undisturbed = "undisturbed",
        /// A probe keeps or reaches a verdict.
        Verdict = "verdict",
        /// An alert does not fire.
        NeverFires = "never_fires",
        /// The budget that the game day spent.
        Budget = "budget",
        /// A condition of the steady state, after the last step.
        SteadyState = "steady_state",
        /// How long a probe was down in a step.
        Outage = "outage",
        /// The exit code of a check.
        Check = "check",
        /// The time from the injection until another host or pod has a role.
        Move = "move",
        /// The time until a group has as many ready pods as before the step.
        Ready = "ready",
        /// The result of a query stays above or below a number.
        Promql = "promql",
    }
}

/// One expectation of a scenario, with the result that the game day measured.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Measured {
    /// The expectation in words, such as `paged after injection`.
    pub what: String,
    /// Whether the expectation was met.
    pub ok: bool,
    /// Whether evidence is missing. `ok` is then false, and `note` has the reason.
    pub unknown: bool,
    /// What is measured. Absent in game days of earlier releases, as `subject` is.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kind: Option<MeasuredKind>,
    /// The step. Absent if the expectation is about the whole game day.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub step: Option<String>,
    /// The name of the probe, the alert or the SLO.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub subject: Option<String>,
    /// The interval that the probe had. A measured duration varies by this much.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub interval_seconds: Option<f64>,
    /// The time limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub within_seconds: Option<f64>,
    /// The measured duration. Absent if the result is in `text`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub measured_seconds: Option<f64>,
    /// The least duration that fits the runs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub least_seconds: Option<f64>,
    /// The greatest duration that fits the runs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub greatest_seconds: Option<f64>,
    /// How far the measured duration can be off, because clocks differ.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error_seconds: Option<f64>,
    /// The highest value that meets the expectation, such as `5%`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limit: Option<String>,
    /// The result if it is not a duration, such as `up` or `3.5%`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
    /// Additional detail, such as why an expected alert reached no receiver.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
    /// Whether it was missed in a step that ran as planned, whatever happened later.
    pub proved: bool,
    /// Whether the expectation is that the probe stays up.
    #[serde(default)]
    pub expects_up: bool,
    /// The bad runs of a probe that stayed up without a limit on errors. Absent if it had none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bad_runs: Option<u64>,
    /// With `badRuns`: all runs during that fault.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub runs: Option<u64>,
}

impl Measured {
    /// The result in words. `duration` formats seconds.
    pub fn value(&self, duration: impl Fn(f64) -> String) -> Option<String> {
        let Some(seconds) = self.measured_seconds else { return self.text.clone() };
        let ends = [Some(MeasuredKind::Recovery), Some(MeasuredKind::Resolution)];
        Some(if seconds == 0.0 && self.kind == Some(MeasuredKind::Outage) {
            "no outage".to_owned()
        } else if seconds == 0.0 && self.kind == Some(MeasuredKind::Ready) {
            "already ready".to_owned()
        } else if seconds == 0.0 && ends.contains(&self.kind) {
            "before the undo".to_owned()
        } else {
            duration(seconds)
        })
    }
}

/// How long a probe was down in one step.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct GameDayOutage {
    /// The name of the probe.
    pub probe: String,
    /// The name of the step.
    pub step: String,
    /// The length of the outage, or 0 if there was none.
    pub down_seconds: f64,
    /// Whether the game day has seen the whole outage. If not, `downSeconds` is a lower bound.
    pub over: bool,
    /// The least length that fits the runs, if they were more than 3 s apart.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub least_seconds: Option<f64>,
    /// With `leastSeconds`: the greatest length that fits the runs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub greatest_seconds: Option<f64>,
    /// The error rate, if bad and good runs alternated. Absent for a full outage.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error_percent: Option<u32>,
    /// With `errorPercent`: the time from the first error to the last.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failing_seconds: Option<f64>,
    /// Present if no run failed in the outage, because requests only waited.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delay: Option<OutageDelay>,
}

words! {
    /// What happened in an outage without failed runs.
    OutageDelay {
        /// No request got a response during the outage.
        NoResponse = "no_response",
        /// All responses were late, so the outage is only the time before the first of them.
        Steady = "steady",
    }
}

/// What the targets of a probe returned during a game day.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Responses {
    /// The name of the probe.
    pub probe: String,
    /// The good runs before the first fault.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub before: Option<ResponseTimes>,
    /// The good runs while a fault was active.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub during: Option<ResponseTimes>,
    /// The good runs after a fault.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after: Option<ResponseTimes>,
    /// Up to 8 different errors, oldest first.
    pub errors: Vec<FirstError>,
}

/// The durations of good runs.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ResponseTimes {
    /// The median.
    pub median_seconds: f64,
    /// The longest one.
    pub slowest_seconds: f64,
}

/// The first bad run with one error.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct FirstError {
    /// When the run began, counted from the start of the game day.
    pub offset_seconds: f64,
    /// The name of the prober.
    pub prober: String,
    /// Why the run was bad.
    pub reason: Outcome,
    /// The error, without secrets.
    pub message: String,
    /// The start of the server's response.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub body_excerpt: Option<String>,
}

/// A check or a load on one host.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct GameDayCommand {
    /// Its name in the scenario.
    pub name: String,
    /// The prober that runs it.
    pub prober: String,
    /// When it ended, counted from the start of the game day.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ended_after_seconds: Option<f64>,
    /// Whether it ended before the game day asked for that.
    pub ended_unasked: bool,
    /// Absent if it still runs, did not start, or was stopped.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub exit_code: Option<i32>,
    /// The code other than 0 with which it exited when it was stopped.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stop_code: Option<i32>,
    /// The end of its output, without secrets.
    pub last_lines: Vec<String>,
}

/// What became of a role in a step that chose its holder by `whereUp`.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RoleMove {
    /// The name of the step.
    pub step: String,
    /// The name of the target group.
    pub role: String,
    /// The hosts or pods that had the role.
    pub from: String,
    /// The new holder. Absent if none was seen.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub to: Option<String>,
    /// When it first responded in its role, counted from the injection.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after_seconds: Option<f64>,
    /// Whether the runs show that no other host or pod took the role.
    pub stayed: bool,
}
