//! Converts the holds, silences and acknowledgements of alerts to JSON.

use std::collections::BTreeMap;

use probity_core::State;
use probity_core::alerting::AlertSource;
use probity_core::alerting::holds::{self, Hold};
use probity_proto::v1::*;
use serde_json::{Value, json};

use super::json::{text, time};

/// Returns the holds that currently delay an episode's notifications. Returns null if there are
/// none.
pub(super) fn held_by(state: &State, episode: &EpisodeRecord) -> Value {
    to_json(&holds::in_effect(state, episode))
}

/// The holds that would delay an alert with these labels if it fired now, or null.
pub(super) fn would_be_held_by(
    state: &State,
    resource: &Resource,
    rule: &str,
    labels: &BTreeMap<String, String>,
) -> Value {
    let source = match resource.kind.as_str() {
        "Probe" => AlertSource::Probe { probe: &resource.name, target: "" },
        _ => AlertSource::Slo(&resource.name),
    };
    let episode = EpisodeRecord {
        namespace: resource.namespace.clone(),
        slo: source.to_string(),
        rule: rule.to_owned(),
        severity_text: labels.get("severity").cloned().unwrap_or_default(),
        labels: labels.clone(),
        ..EpisodeRecord::default()
    };
    to_json(&holds::of_episode(state, &episode))
}

/// Maximum number of alerts in `heldAlerts`, a list in the cluster's status. An alert is held when
/// something, such as a silence, delays its notifications. Further held alerts are only counted.
const HELD_ALERTS_MAX: usize = 20;

/// The alert counts in the cluster's status: firing, pending and cooling down. Of the firing
/// alerts, it also counts the acknowledged ones and those with held notifications.
#[derive(Debug, Default)]
pub(super) struct AlertCounts {
    firing: usize,
    pending: usize,
    cooling_down: usize,
    acknowledged: usize,
    held: usize,
    first_held: Vec<Value>,
}

impl AlertCounts {
    /// Counts an alert. If the alert fires, returns a line for the list of problems.
    pub(super) fn add(&mut self, state: &State, alert: &AlertRecord) -> Option<String> {
        match alert.state() {
            AlertState::Inactive => return None,
            AlertState::Pending => {
                self.pending += 1;
                return None;
            }
            AlertState::CoolingDown => {
                self.cooling_down += 1;
                return None;
            }
            AlertState::Firing => self.firing += 1,
        }
        let name = format!("{}/{}", alert.slo, alert.rule);
        let episode = state.episodes.get(&alert.episode);
        let held_by = episode.map_or(Value::Null, |episode| held_by(state, episode));
        if !held_by.is_null() {
            self.held += 1;
            if self.first_held.len() < HELD_ALERTS_MAX {
                let namespace = &alert.namespace;
                let held = json!({"alert": name, "namespace": namespace, "heldBy": held_by});
                self.first_held.push(held);
            }
        }
        let Some(acknowledgement) = episode.and_then(|episode| episode.acknowledgement.as_ref())
        else {
            return Some(format!("alert {name} fires"));
        };
        self.acknowledged += 1;
        Some(format!("alert {name} fires, and {} has acknowledged it", acknowledgement.actor))
    }

    /// Writes the alert counts and the list of held alerts into the status of the cluster.
    pub(super) fn write(self, status: &mut Value) {
        let AlertCounts { firing, pending, cooling_down, acknowledged, held, first_held } = self;
        status["alerts"] = json!({
            "firing": firing, "acknowledged": acknowledged, "held": held, "pending": pending,
            "coolingDown": cooling_down,
        });
        status["heldAlerts"] = first_held.into();
    }
}

fn to_json(holds: &[Hold]) -> Value {
    let hold = |hold: &Hold| {
        let until = hold.until_us().map_or(Value::Null, time);
        json!({"what": hold.to_string(), "until": until})
    };
    if holds.is_empty() { Value::Null } else { holds.iter().map(hold).collect() }
}

/// The acknowledgement of an episode, or null.
pub(super) fn acknowledged(episode: &EpisodeRecord) -> Value {
    let Some(a) = &episode.acknowledgement else { return Value::Null };
    json!({
        "by": a.actor, "at": time(a.at_us), "reason": text(&a.reason),
        "receiver": text(&a.receiver),
    })
}

/// The status of a silence.
pub(super) fn silence(s: &SilenceRecord) -> Value {
    json!({
        "match": s.r#match, "by": s.actor, "reason": text(&s.reason),
        "from": time(s.from_us), "until": time(s.until_us),
    })
}
