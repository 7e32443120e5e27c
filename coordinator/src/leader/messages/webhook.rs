//! Formats a notification for a webhook. The format is CloudEvents 1.0 in structured mode: the JSON
//! body holds the whole event.

use probity_api::Slo;
use serde_json::{Value, json};

use super::delivery::{Delivery, Event, Texts};
use crate::api::rfc3339;

/// Builds the CloudEvent for a notification. Its id is derived from the episode and the episode's
/// state, so a repeat has the same id.
pub(super) fn cloud_event(delivery: &Delivery, texts: &Texts, explain: Option<Slo>) -> Value {
    let (episode, word) = (&delivery.episode, delivery.event().word());
    let mut data = json!({
        "status": word,
        "episode": episode.id,
        "labels": episode.labels,
        "annotations": texts.annotations,
        "startsAt": rfc3339(episode.fired_at_us),
    });
    let at_us = match delivery.event() {
        Event::Firing | Event::Acknowledged | Event::Unacknowledged => episode.fired_at_us,
        Event::Resolved => {
            data["endsAt"] = rfc3339(episode.resolved_at_us).into();
            episode.resolved_at_us
        }
    };
    for (key, url) in [("url", &delivery.links.incident), ("traceUrl", &delivery.links.trace)] {
        if !url.is_empty() {
            data[key] = url.as_str().into();
        }
    }
    if let Some(explain) = explain {
        data["slo"] = json!(explain);
    }
    json!({
        "specversion": "1.0",
        "id": format!("{}/{word}", episode.id),
        "source": format!("probity/{}", delivery.cluster),
        "type": format!("dev.probity.alert.{word}"),
        "subject": delivery.subject(),
        "time": rfc3339(at_us),
        "datacontenttype": "application/json",
        "data": data,
    })
}
