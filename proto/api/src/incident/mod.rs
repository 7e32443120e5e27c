//! The status of incidents.

use std::collections::BTreeMap;

use jiff::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::alerting::{Acknowledged, AlertState, Episode, Hold};
use crate::health::evidence::Outage;
use crate::read::objects::Object;
use crate::read::time::{OptionalTime, Time};
use crate::read::words::words;

/// The status of an incident: one outage of a service or a probe, with the alerts of the probes
/// that depend on it. Its name is its number. A reader sees only the alerts of the namespaces that
/// the reader may read.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Incident {
    /// The number of the incident. The number of any of its episodes finds it too.
    pub number: u64,
    /// `firing` while an alert fires for the outage, `resolved` when the outage is over, otherwise
    /// `cooling down`.
    pub state: AlertState,
    /// What is wrong, in one line, such as `checkout is down`.
    pub headline: String,
    /// The headline with the display names of its probes, if that differs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub display_headline: Option<String>,
    /// The severity of the most urgent alert. While the incident is open, only open alerts count.
    pub severity: String,
    /// The service of the alerts, if they name one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub service: Option<String>,
    /// The probes of the alerts, as `NAMESPACE/NAME`, at most 100. The leading alert's is first.
    pub probes: Vec<String>,
    /// The start, the end and the length of the failure. Absent if no alert is about failed runs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub outage: Option<Outage>,
    /// If there are several `probes`: the outage of each. `outage` covers all of them. With
    /// over 100 alerts, some are absent until the incident is over.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub probe_outages: BTreeMap<String, Outage>,
    /// When the first alert fired.
    #[serde(with = "Time")]
    pub opened_at: Timestamp,
    /// When the incident closed, some minutes after the repair. A burn alert can fire for longer.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub resolved_at: Option<Timestamp>,
    /// While the runs are good again: the earliest time at which the incident closes.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub closes_at: Option<Timestamp>,
    /// Present if a user is handling the incident, or was when it resolved.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub acknowledged: Option<Acknowledged>,
    /// Why notifications are suppressed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub held_by: Vec<Hold>,
    /// The number of alerts, including those that `alerts` leaves out.
    pub alert_count: usize,
    /// The number of alerts that have not resolved, without those whose budget only recovers.
    pub open_alert_count: usize,
    /// The episodes of the alerts: the leading one, then the open ones, then the others. A list has
    /// at most 5 for each incident, and a single incident at most 100.
    pub alerts: Vec<Object<Episode>>,
    /// What happened, oldest first. Only a single incident has it: the first and the last 100.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub timeline: Vec<IncidentEvent>,
}

impl Incident {
    /// The headline for web pages.
    pub fn shown_headline(&self) -> &str {
        self.display_headline.as_ref().unwrap_or(&self.headline)
    }

    /// The outage of one of the incident's probes, which can be shorter than the whole.
    pub fn outage_of(&self, namespace: &str, probe: &str) -> Option<&Outage> {
        match self.probe_outages.is_empty() {
            true => self.outage.as_ref(),
            false => self.probe_outages.get(&format!("{namespace}/{probe}")),
        }
    }
}

/// One entry in the timeline of an incident.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct IncidentEvent {
    /// When it happened.
    #[serde(with = "Time")]
    pub at: Timestamp,
    /// What happened.
    pub kind: IncidentEventKind,
    /// The entry as a sentence, without the time.
    pub text: String,
    /// The name of the alert, if the entry is about one alert.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub alert: Option<String>,
    /// The person who acted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub by: Option<String>,
    /// The receiver that was notified, or in which the person acted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub receiver: Option<String>,
}

words! {
    /// The kind of an entry in the timeline of an incident.
    IncidentEventKind {
        /// Runs began to fail, or to be slow.
        Began = "began",
        /// An alert fired, or fired again while it was cooling down.
        Fired = "fired",
        /// A notification was delivered.
        Notified = "notified",
        /// A route queued a reminder.
        Reminded = "reminded",
        /// A route added a receiver, because the incident was not acknowledged in time.
        Escalated = "escalated",
        /// A user acknowledged the incident.
        Acknowledged = "acknowledged",
        /// A user withdrew the acknowledgement.
        Unacknowledged = "unacknowledged",
        /// A silence or a maintenance window began to mute alerts of the incident.
        Muted = "muted",
        /// It no longer mutes them.
        Unmuted = "unmuted",
        /// A user wrote a note.
        Note = "note",
        /// A prober came or went, or its health changed.
        Prober = "prober",
        /// The runs succeed again.
        Recovered = "recovered",
        /// An alert began to cool down.
        CoolingDown = "cooling down",
        /// An alert resolved.
        Resolved = "resolved",
    }
}
