//! The status of alerts, episodes, silences and notifications.

use jiff::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::health::evidence::{EpisodeEvent, Explanation, Outage, Source};
use crate::health::triggers::AlertTrigger;
use crate::read::objects::Labels;
use crate::read::time::{OptionalTime, Time};
use crate::read::words::words;

/// The status of an alert. Its name is `SLO/RULE`, or `probe:PROBE/TARGET/RULE` for an alert on a
/// probe.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Alert {
    /// The state.
    pub state: AlertState,
    /// The severity, such as `page`.
    pub severity: String,
    /// When the alert entered this state.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub since: Option<Timestamp>,
    /// The name of the alert's episode, which ends in `#NUMBER`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub episode: Option<String>,
    /// The same number for all alerts of one incident.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub incident: Option<u64>,
    /// Whether the alert's probe depends on another one that has failed in the same incident.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub consequence: bool,
    /// The burn rate in the rule's long window.
    pub long_burn: f64,
    /// The burn rate in the rule's short window.
    pub short_burn: f64,
    /// The labels of the episode, by which routes select it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub labels: Option<Labels>,
    /// The texts of the episode's notifications.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub annotations: Option<Labels>,
    /// What made the alert fire, if it is an alert of a probe or an SLO.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trigger: Option<AlertTrigger>,
    /// The outage, if the alert is about bad or slow runs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub outage: Option<Outage>,
    /// The texts of `annotations`, in parts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub explanation: Option<Explanation>,
    /// Present if a user is handling the alert.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub acknowledged: Option<Acknowledged>,
    /// Why notifications are suppressed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub held_by: Vec<Hold>,
    /// The delivery to each receiver.
    pub receivers: Vec<Delivery>,
}

words! {
    /// The state of an alert, or of one episode of it.
    AlertState {
        /// The rule is not met. Lists leave out such alerts.
        Inactive = "inactive",
        /// The rule is met, but the alert does not fire yet.
        Pending = "pending",
        /// The alert fires.
        Firing = "firing",
        /// The problem seems to be over. The alert waits before it resolves, in case the problem
        /// comes back.
        CoolingDown = "cooling down",
        /// Only for an episode: it has ended.
        Resolved = "resolved",
    }
}

/// The status of an episode: one firing of an alert, until it resolves.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Episode {
    /// `firing`, `cooling down` or `resolved`.
    pub state: AlertState,
    /// The number of the episode. It also finds the episode's incident, and that incident's page.
    pub number: u64,
    /// The same number for all episodes of one incident.
    pub incident: u64,
    /// The id of the episode's trace.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trace_id: Option<String>,
    /// What the alert is about.
    pub source: Source,
    /// The source as text. Despite the field's name, it can also be a probe, a prober or a member.
    pub slo: String,
    /// The name of the rule.
    pub rule: String,
    /// The severity, such as `page`.
    pub severity: String,
    /// When the failure began, if that is known.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub began_at: Option<Timestamp>,
    /// When the alert fired.
    #[serde(with = "Time")]
    pub fired_at: Timestamp,
    /// When the problem seemed to be over.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub cooling_since: Option<Timestamp>,
    /// Whether the outage is over, and the alert is open only because its windows still hold it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub budget_recovering: bool,
    /// When the alert resolved.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub resolved_at: Option<Timestamp>,
    /// The labels, by which routes select the episode.
    pub labels: Labels,
    /// The texts of the notifications.
    pub annotations: Labels,
    /// What made the alert fire, if it is an alert of a probe or an SLO.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trigger: Option<AlertTrigger>,
    /// The outage, if the alert is about bad or slow runs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub outage: Option<Outage>,
    /// The texts of `annotations`, in parts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub explanation: Option<Explanation>,
    /// What happened to the episode, oldest first. At most 64 entries.
    pub timeline: Vec<EpisodeEvent>,
    /// Present if a user has acknowledged the alert.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub acknowledged: Option<Acknowledged>,
    /// The delivery to each receiver.
    pub receivers: Vec<Delivery>,
}

impl Episode {
    /// The state for people.
    pub fn shown_state(&self) -> &str {
        if self.budget_recovering { "budget recovering" } else { self.state.as_str() }
    }
}

/// A user's acknowledgement of an alert.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct Acknowledged {
    /// The person.
    pub by: String,
    /// When the person acknowledged the alert.
    #[serde(with = "Time")]
    pub at: Timestamp,
    /// The person's comment.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// Present if the person acknowledged the alert in a receiver, such as PagerDuty.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub receiver: Option<String>,
}

/// A reason why notifications are suppressed.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct Hold {
    /// The reason, such as `silence s-1 of anna`.
    pub what: String,
    /// When the hold ends, if that is known.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub until: Option<Timestamp>,
}

/// The delivery of an episode's notifications to one receiver.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Delivery {
    /// The name of the receiver.
    pub receiver: String,
    /// Whether the latest notification says that the alert has resolved.
    pub resolved: bool,
    /// Whether the latest notification was delivered.
    pub delivered: bool,
    /// When the receiver first learned of the episode. An alert that is sent anew gets a new time.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub first_delivered_at: Option<Timestamp>,
    /// When a notification was last delivered. A newer one may still be waiting.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub delivered_at: Option<Timestamp>,
    /// The number of failed attempts since the last delivery. 0 once it is delivered.
    pub attempts: u32,
    /// The status of the receiver's last response, or 0 if there was none.
    pub last_status: u32,
    /// Why the last attempt failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_error: Option<String>,
    /// Whether the notification is suppressed.
    pub suppressed: bool,
    /// Why the alert has not been sent to this receiver, or will never be.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unsent_because: Option<String>,
    /// While the runs are good again: the earliest time at which the receiver gets the resolve.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub resolves_at: Option<Timestamp>,
    /// The route that groups this notification with others, if one does.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub grouped_by: Option<String>,
    /// Whether an earlier message about the incident stands for this alert too.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub covered: bool,
}

/// The status of a silence.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct Silence {
    /// The labels of the alerts that are silenced.
    pub r#match: Labels,
    /// The person who made the silence.
    pub by: String,
    /// The person's reason.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// When the silence began.
    #[serde(with = "Time")]
    pub from: Timestamp,
    /// When the silence ends.
    #[serde(with = "Time")]
    pub until: Timestamp,
}

/// A notification that has not been delivered yet.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Undelivered {
    /// The name of the receiver.
    pub receiver: String,
    /// The name of the alert.
    pub alert: String,
    /// The name of the episode.
    pub episode: String,
    /// The news in the notification.
    pub event: NotificationEvent,
    /// Why the last attempt failed, or what the notification waits for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The status of the receiver's last response.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_status: Option<u32>,
    /// Since when the notification is undelivered.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub since: Option<Timestamp>,
    /// The number of failed attempts.
    pub attempts: u32,
    /// When the leader last tried.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub last_attempt_at: Option<Timestamp>,
    /// When the leader tries again.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub next_attempt_at: Option<Timestamp>,
    /// Whether the leader has stopped its usual retries. A chat is still tried now and then.
    pub given_up: bool,
}

words! {
    /// The news in a notification.
    NotificationEvent {
        /// The alert fires.
        Firing = "firing",
        /// The alert still fires, and is not acknowledged.
        Reminder = "reminder",
        /// A user has acknowledged the alert.
        Acknowledged = "acknowledged",
        /// The acknowledgement was withdrawn.
        Unacknowledged = "unacknowledged",
        /// The alert has resolved.
        Resolved = "resolved",
    }
}

/// The receivers that one alert rule would notify.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AlertReach {
    /// The name of the rule.
    pub rule: String,
    /// The labels of the rule's alert.
    pub labels: Labels,
    /// The routes that match these labels.
    pub routes: Vec<String>,
    /// The receivers of these routes.
    pub receivers: Vec<ReceiverReach>,
    /// Present if the alert cannot notify any receiver: the cause.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// Present with `reason`: what to do.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fix: Option<String>,
    /// Why notifications would be suppressed now, even if the alert is not firing.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub held_by: Vec<Hold>,
}

/// A receiver that a route names.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReceiverReach {
    /// The name of the receiver.
    pub name: String,
    /// Whether the receiver exists.
    pub exists: bool,
    /// False if no coordinator can notify the receiver now, for example because a secret is
    /// missing.
    pub usable: bool,
    /// When the receiver was last notified or tested.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub last_attempt_at: Option<Timestamp>,
    /// The status of its response.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_status: Option<u32>,
    /// Why that attempt failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_error: Option<String>,
}
