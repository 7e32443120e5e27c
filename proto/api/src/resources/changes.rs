//! The bodies of the few changes that are possible over HTTP, and their answer. Unlike an answer, a
//! body with an unknown field is refused.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::forms::{ProbeSettings, TriedRun};

/// Announces a change such as a deploy, or adds a note to an incident.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewAnnotation {
    /// The text.
    pub text: String,
    /// The namespace.
    #[serde(default)]
    pub namespace: String,
    /// The object that the note is about, as `KIND/NAME`. Default: the whole namespace.
    #[serde(rename = "for", default)]
    pub subject: String,
    /// A link to the change.
    #[serde(default)]
    pub url: String,
    /// How to undo the change.
    #[serde(default)]
    pub rollback: String,
    /// The person who made the change.
    #[serde(default)]
    pub author: String,
}

/// Acknowledges an alert, like `probity ack`.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewAcknowledgement {
    /// The namespace of the alert.
    pub namespace: String,
    /// The alert, as `SLO/RULE` or `PROBE/RULE`.
    pub alert: String,
}

/// Silences alerts.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewSilence {
    /// The namespace of the alerts.
    pub namespace: String,
    /// The name of an alert. The name of an SLO or a probe stands for all its alerts.
    #[serde(default)]
    pub alert: String,
    /// The number of an incident, instead of `alert`. Failures that begin later still notify.
    #[serde(default)]
    pub incident: u64,
    /// One target of the probe. Default: all targets.
    #[serde(default)]
    pub target: String,
    /// The duration, such as `1h`.
    #[serde(rename = "for")]
    pub length: String,
    /// The reason.
    pub reason: String,
}

/// Aborts a game day.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewAbort {
    /// The namespace of the game day.
    pub namespace: String,
    /// The name of the game day.
    pub name: String,
}

/// Starts a quick drill of all probes of a namespace. It sends no notification.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewDrill {
    /// The namespace of the probes.
    pub namespace: String,
    /// Also repeats the drill after this time, such as `7d`.
    pub every: Option<String>,
}

/// Ends all faults of the cluster, and forbids new ones.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewHalt {
    /// The reason.
    pub reason: String,
}

/// Publishes news on the status page.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewNews {
    /// The namespace of the incident or the probe.
    pub namespace: String,
    /// The number of the incident, if the news is about one.
    #[serde(default)]
    pub incident: u64,
    /// Without an incident: a probe of the service that new news is about. Default: all services.
    #[serde(default)]
    pub probe: String,
    /// Without an incident: how long the news stays at the top, such as `8h`. `0s` ends that now.
    #[serde(rename = "for")]
    pub length: Option<String>,
    /// The number of an earlier news item, to correct that item.
    #[serde(default)]
    pub number: u64,
    /// The headline. With `number`, an empty headline withdraws the item.
    pub headline: String,
    /// The text.
    #[serde(default)]
    pub text: String,
}

/// The response to a change. It can be empty.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct Changed {
    /// The name of the new annotation, silence, maintenance or probe.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The namespace of the new annotation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
    /// A confirmation, for people.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// Present if a halt is accepted, but not committed yet, or if a test or a run has failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
    /// Details and effects, for people.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
    /// The results of trying or running a probe.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub runs: Vec<TriedRun>,
    /// The proposed probe, as YAML.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub definition: Option<String>,
    /// The usual settings in `definition`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub settings: Option<ProbeSettings>,
    /// Present if nothing has started yet: send it back to confirm the plan in `notes`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub confirmation: Option<String>,
    /// The path of the web page that shows the result.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub page: Option<String>,
}
