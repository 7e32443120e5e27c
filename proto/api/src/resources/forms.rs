//! The bodies of the forms for probes, maintenances, silences and receivers.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::health::runs::Run;

/// Ends a silence.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct SilenceEnd {
    /// The namespace.
    pub namespace: String,
    /// The name of the silence, such as `s-1`.
    pub name: String,
}

/// Ends the running occurrence of a maintenance window.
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

/// Starts or plans a maintenance window, like `probity maintenance start`.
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
    /// When it starts, as in RFC 3339. Default: now.
    #[serde(default)]
    pub start: String,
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

/// Reads the usual settings of a probe from its definition, or writes them into it. Stores nothing.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct ProbeDraft {
    /// One document of the kind `Probe`, as YAML.
    pub definition: String,
    /// The settings to change. All else stays as it is.
    #[serde(default)]
    pub settings: ProbeSettings,
}

/// The usual settings of a probe. A response lacks those that the probe's kind does not have.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct ProbeSettings {
    /// The name of the probe.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The name on pages and in notifications. Empty: the name of the probe.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub display_name: Option<String>,
    /// The target, if the probe has only one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub target: Option<String>,
    /// The time between runs, such as `30s`. Empty: the default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub interval: Option<String>,
    /// The zones that run the probe: `all`, names with commas between them, or a count such as
    /// `1 prober` or `all probers`. Empty: the default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub check_from: Option<String>,
    /// The HTTP method. Empty: the default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub method: Option<String>,
    /// The request headers, one `Name: value` per line. The value `(hidden)` stands for a
    /// credential in the definition, and keeps it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub headers: Option<String>,
    /// The accepted status codes, such as `2xx, 301`. Empty: the default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status_codes: Option<String>,
    /// A text that the body must contain. Empty: none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
    /// The `downFor` of its alert. Empty: no such alert.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub down_for: Option<String>,
    /// Whether the probe accepts any certificate.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub any_certificate: Option<bool>,
    /// The objective, such as `99.9%`. Empty: none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub slo: Option<String>,
}

/// Deletes a maintenance window that was planned on the web pages.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct MaintenanceCancellation {
    /// The namespace.
    pub namespace: String,
    /// The name of the maintenance.
    pub name: String,
}

/// Adds a receiver and its route, like `probity add --notify`.
#[derive(Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct ReceiverAddition {
    /// The namespace.
    pub namespace: String,
    /// The URL of the chat. No response repeats it.
    pub url: String,
    /// The format of a self-hosted server, such as `ntfy`. Default: the URL shows it.
    #[serde(default)]
    pub format: String,
    /// The name of the receiver. Default: a free one, after the service.
    #[serde(default)]
    pub name: String,
}

impl std::fmt::Debug for ReceiverAddition {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ReceiverAddition").field("name", &self.name).finish_non_exhaustive()
    }
}

/// Deletes a receiver that was added on the web pages, with its route and its secret.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct ReceiverRemoval {
    /// The namespace.
    pub namespace: String,
    /// The name of the receiver.
    pub name: String,
}

/// Plans a game day, or starts it once its plan is confirmed.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct GameDayStart {
    /// The namespace.
    pub namespace: String,
    /// The name of the scenario.
    pub scenario: String,
    /// The `confirmation` of the response that has shown the plan. Default: only show the plan.
    #[serde(default)]
    pub confirmation: String,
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

/// Invites one prober for an hour, like `probity invite`. The response's note is the command to
/// run.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct NewInvitation {
    /// The zone of the prober.
    pub zone: String,
}
