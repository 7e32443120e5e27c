//! Formats a notification as an alert for Alertmanager's API v2.

use probity_proto::text::printable_lines;
use serde_json::{Value, json};

use super::delivery::{Delivery, Texts};
use crate::api::rfc3339;

/// How long Alertmanager keeps an alert that is not sent again. If all coordinators die,
/// Alertmanager resolves the alert after this time.
const ENDS_US: i64 = 300 * 1_000_000;

pub(super) fn alert(delivery: &Delivery, texts: &Texts, now_us: i64) -> Value {
    let episode = &delivery.episode;
    let ends_at = match episode.resolved_at_us {
        0 => now_us + ENDS_US,
        resolved_at => resolved_at,
    };
    let mut annotations = texts.annotations.clone();
    if let Some(acknowledgement) = &episode.acknowledgement {
        annotations.insert("acknowledged_by".to_owned(), printable_lines(&acknowledgement.actor));
    }
    let links = &delivery.links;
    if !links.trace.is_empty() {
        annotations.insert("trace_url".to_owned(), links.trace.clone());
    }
    let mut alert = json!({
        "labels": episode.labels,
        "annotations": annotations,
        "startsAt": rfc3339(episode.fired_at_us),
        "endsAt": rfc3339(ends_at),
    });
    if !links.incident.is_empty() {
        alert["generatorURL"] = links.incident.as_str().into();
    }
    json!([alert])
}
