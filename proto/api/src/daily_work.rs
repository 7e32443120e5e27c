//! The bodies of the forms for probes, maintenances, silences and receivers.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::probes::Run;

/// Ends a silence.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct SilenceEnd {
    /// The namespace.
    pub namespace: String,
    /// The name of the silence, such as `s-1`.
    pub name: String,
}

/// Ends the running window of a maintenance.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct MaintenanceEnd {
    /// The namespace.
    pub namespace: String,
    /// The name of the maintenance.
    pub name: String,
}

/// Sends a test notification.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct ReceiverTest {
    /// The namespace.
    pub namespace: String,
    /// The name of the receiver.
    pub name: String,
}

/// Runs a stored probe once. The runs count for no verdict and no budget.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct ProbeRun {
    /// The namespace.
    pub namespace: String,
    /// The name of the probe.
    pub name: String,
}

/// Starts a maintenance now, like `probity maintenance start`.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct MaintenanceStart {
    /// The namespace.
    pub namespace: String,
    /// The name of a probe or an SLO, `*` for all, or labels as `KEY=VALUE,KEY=VALUE`.
    pub selector: String,
    /// The duration, such as `20m`.
    #[serde(rename = "for")]
    pub length: String,
    /// The reason.
    #[serde(default)]
    pub reason: String,
    /// Whether the probes stop running.
    #[serde(default)]
    pub pause_probing: bool,
    /// Whether bad runs spend no error budget.
    #[serde(default)]
    pub exclude_budget: bool,
    /// Whether it also covers the probes that depend on a selected one.
    #[serde(default)]
    pub dependents: bool,
}

/// Lets a prober look at a target, and proposes a probe for it. Stores nothing.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct TargetLook {
    /// The namespace.
    pub namespace: String,
    /// The target, as `probity add` takes it.
    pub target: String,
}

/// Runs a probe once without storing it.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct ProbeTrial {
    /// The namespace.
    pub namespace: String,
    /// One document of the kind `Probe`, as YAML.
    pub definition: String,
}

/// Adds a probe, or replaces one that was added in this way.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct ProbeEdit {
    /// The namespace.
    pub namespace: String,
    /// One document of the kind `Probe`, as YAML.
    pub definition: String,
    /// The name of the probe to replace. Default: the probe is new.
    #[serde(default)]
    pub name: String,
    /// With `name`: the version that the probe's editor has shown.
    #[serde(default)]
    pub version: i64,
}

/// Deletes a probe that was added on the web pages.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct ProbeDeletion {
    /// The namespace.
    pub namespace: String,
    /// The name of the probe.
    pub name: String,
    /// The version that the probe's editor has shown.
    pub version: i64,
}

/// One run outside the schedule.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct TriedRun {
    /// The target, such as a URL.
    pub target: String,
    /// The name of the prober. Empty if none could be asked.
    pub prober: String,
    /// The run, if it took place.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub run: Option<Run>,
    /// Otherwise: why not.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}
