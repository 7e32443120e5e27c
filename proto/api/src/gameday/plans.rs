//! The plan of a game day.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::results::GameDayNotifications;
use crate::read::objects::Labels;
use crate::read::words::words;

/// The plan of a game day. `probity gameday plan` shows it too.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Plan {
    /// The name of the cluster.
    pub cluster: String,
    /// The namespace of the scenario.
    pub namespace: String,
    /// The name of the scenario.
    pub scenario: String,
    /// The values of the scenario's parameters.
    pub parameters: Labels,
    /// The seed that chose the targets.
    pub seed: u64,
    /// Whether the scenario chooses targets at random, so that each run has a new seed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub random: bool,
    /// The time after which the game day is aborted.
    pub max_duration_seconds: f64,
    /// What happens to the notifications that the faults cause. Absent: they are delivered.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub notifications: Option<GameDayNotifications>,
    /// The receiver that gets diverted notifications.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub diverted_to: Option<String>,
    /// The steps, in their order.
    pub steps: Vec<PlannedStep>,
    /// The commands that run beside the steps.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub load: Vec<PlannedStep>,
    /// Why the plan may prove less than expected. Empty once the game day has started.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// What else the plan does, such as extra runs. Empty once the game day has started.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
    /// What the plan can cost. Empty once the game day has started.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub costs: Vec<PlannedCost>,
    /// Why Kubernetes has not confirmed the labels of the chosen pods.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unconfirmed_labels: Option<String>,
    /// Why the Services of the pods that a step names as peers are not known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unread_services: Option<String>,
    /// The object in Kubernetes that has asked for it, as `OPERATOR/UID`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
}

/// What a plan costs one SLO of a probe that the scenario refers to.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PlannedCost {
    /// The name of the SLO.
    pub slo: String,
    /// The fraction of the budget that is spent if each run fails while a fault is active.
    pub full_outage_ppm: u64,
    /// The fraction of the budget that is left now.
    pub left_ppm: u64,
    /// True if `leftPpm` is a lower bound.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub estimated: bool,
    /// Whether the scenario excludes its runs from the budget.
    pub excluded: bool,
}

/// One step of a plan.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PlannedStep {
    /// The name of the step.
    pub name: String,
    /// The parallel step that this step is a member of.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    /// The level of a ramp, from 1. Each level is a step with the ramp's name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub level: Option<u32>,
    /// The question, if the step is a gate.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gate: Option<String>,
    /// In an exploration: what the step disturbs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dependency: Option<String>,
    /// The kind of fault. Empty for a gate.
    pub fault: String,
    /// The command that makes the fault, if another tool does.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub run: Vec<String>,
    /// The command that undoes it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub undo_by: Vec<String>,
    /// The thing that the fault disturbs, such as a proxy or a process.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub object: Option<String>,
    /// The parameters of the fault.
    pub params: Labels,
    /// How reliably the fault is undone.
    pub undo: UndoClass,
    /// The pause before the step.
    pub after_seconds: f64,
    /// How long the fault lasts, or the timeout of a check.
    pub hold_seconds: f64,
    /// With `every`: the time from the start of the previous repetition to that of this one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub every_seconds: Option<f64>,
    /// The label that `oneOf` has chosen, such as `zone=b`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub one_of: Option<String>,
    /// The probers that inject the fault.
    pub hosts: Vec<String>,
    /// The probe that chooses the targets when the step begins. Until then, `hosts` has all that it
    /// can choose; `gameday plan` shows the present choice instead.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub where_up: Option<String>,
    /// With `whereUp`: the step injects nothing if more targets than this match.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max: Option<u32>,
    /// The chosen targets, and up to 100 other candidates. Empty once the game day has started.
    pub targets: Vec<PlannedTarget>,
    /// The number of candidates that `targets` leaves out.
    pub targets_omitted: usize,
    /// Describes each target group that the step reaches only in part, and names the others.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub shortfalls: Vec<String>,
}

/// A host or a pod that a step could disturb.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct PlannedTarget {
    /// The name of the host or the pod.
    pub name: String,
    /// Whether the step disturbs this target.
    pub chosen: bool,
    /// How the fault would be injected, or `null` if it is rejected.
    pub mechanism: Option<String>,
    /// Why the fault is rejected, or `null`.
    pub refusal: Option<String>,
}

words! {
    /// How reliably a fault is undone.
    UndoClass {
        /// The fault ends with its lease, even if a process dies or hangs.
        Automatic = "automatic",
        /// The fault ends at the latest when the injecting process restarts.
        Supervised = "supervised",
        /// The fault cannot be undone.
        Permanent = "permanent",
        /// The class is not known.
        Unknown = "unknown",
    }
}
