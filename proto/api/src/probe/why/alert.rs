//! The steps from an alert rule to its notifications. An inactive rule, an active alert and a past
//! episode all become an [`AlertStep`].

use jiff::Timestamp;
use probity_proto::alert_source::AlertSource;
use serde_json::Value;

use crate::alerting::{Acknowledged, Alert, AlertReach, AlertState, Delivery, Episode, Hold};
use crate::health::evidence::{EpisodeEventKind, Explanation, Outage};
use crate::health::triggers::AlertTrigger;
use crate::read::objects::Object;

/// The conditions of a probe's alerts, each with the default name of its rule.
const CONDITIONS: [(&str, &str); 6] = [
    ("downFor", "down"),
    ("certificateExpiresWithin", "certificate"),
    ("slowerThan", "slow"),
    ("warningFor", "warning"),
    ("lossAbove", "loss"),
    ("jitterAbove", "jitter"),
];

/// One alert, and its notifications.
#[derive(Debug, Clone, Default)]
pub struct AlertStep {
    /// The name, such as `probe:shop/down`.
    pub name: String,
    /// The state.
    pub state: AlertState,
    /// When the alert entered this state.
    pub since: Option<Timestamp>,
    /// When the alert fired, if that is known.
    pub fired_at: Option<Timestamp>,
    /// What made it fire.
    pub trigger: Option<AlertTrigger>,
    /// Its outage, if it is about bad or slow runs.
    pub outage: Option<Outage>,
    /// The number of its incident.
    pub incident: Option<u64>,
    /// The condition as the probe writes it, such as `downFor: 1m`.
    pub condition: Option<String>,
    /// The text of the notifications.
    pub explanation: Option<Explanation>,
    /// What suppresses the notifications, or would do so.
    pub holds: Vec<Hold>,
    /// The delivery to each receiver.
    pub deliveries: Vec<Delivery>,
    /// The routing of the rule, if it is known.
    pub reach: Option<AlertReach>,
    /// Present if a user has acknowledged the alert.
    pub acknowledged: Option<Acknowledged>,
}

impl From<&Object<Alert>> for AlertStep {
    fn from(Object { metadata, status, .. }: &Object<Alert>) -> AlertStep {
        AlertStep {
            name: metadata.name.clone(),
            state: status.state.clone(),
            since: status.since,
            fired_at: if status.state == AlertState::Firing { status.since } else { None },
            trigger: status.trigger.clone(),
            outage: status.outage.clone(),
            incident: status.incident,
            explanation: status.explanation.clone(),
            holds: status.held_by.clone(),
            deliveries: status.receivers.clone(),
            acknowledged: status.acknowledged.clone(),
            ..AlertStep::default()
        }
    }
}

impl From<&Episode> for AlertStep {
    fn from(episode: &Episode) -> AlertStep {
        let mut deliveries = episode.receivers.clone();
        // The timeline outlives the outbox.
        for event in episode.timeline.iter().filter(|e| e.kind == EpisodeEventKind::Notified) {
            let Some(receiver) = event.receiver.clone() else { continue };
            if deliveries.iter().all(|known| known.receiver != receiver) {
                deliveries.push(Delivery {
                    receiver,
                    delivered: true,
                    first_delivered_at: Some(event.at),
                    ..Delivery::default()
                });
            }
        }
        AlertStep {
            name: format!("{}/{}", episode.slo, episode.rule),
            state: episode.state.clone(),
            since: episode.resolved_at.or(episode.cooling_since).or(Some(episode.fired_at)),
            fired_at: Some(episode.fired_at),
            trigger: episode.trigger.clone(),
            outage: episode.outage.clone(),
            incident: Some(episode.incident),
            explanation: episode.explanation.clone(),
            deliveries,
            acknowledged: episode.acknowledged.clone(),
            ..AlertStep::default()
        }
    }
}

impl AlertStep {
    /// A rule of an SLO that has no active alert.
    pub fn of_slo_rule(slo: &str, rule: AlertReach) -> AlertStep {
        AlertStep {
            name: format!("{slo}/{}", rule.rule),
            state: AlertState::Inactive,
            holds: rule.held_by.clone(),
            reach: Some(rule),
            ..AlertStep::default()
        }
    }

    /// The key of the alert's target. `None` if the alert is about a whole probe, or an SLO.
    pub(super) fn target(&self) -> Option<&str> {
        let (source, _) = self.name.rsplit_once('/')?;
        let AlertSource::Probe { target, .. } = AlertSource::parse(source) else { return None };
        Some(target).filter(|key| !key.is_empty())
    }

    /// Whether this is the alert of a probe's rule, for any of its targets.
    pub(super) fn is_of(&self, probe: &str, rule: &str) -> bool {
        self.name.starts_with(&format!("probe:{probe}/"))
            && self.name.rsplit('/').next() == Some(rule)
    }
}

/// Finds the condition of a rule in the `spec` of a probe.
pub(super) fn find_condition(spec: &Value, rule: &str) -> Option<String> {
    spec["alerts"].as_array()?.iter().find_map(|alert| {
        let (field, default) =
            CONDITIONS.into_iter().find(|(field, _)| !alert[*field].is_null())?;
        if alert["name"].as_str().unwrap_or(default) != rule {
            return None;
        }
        Some(format!("{field}: {}", alert[field].as_str()?))
    })
}
