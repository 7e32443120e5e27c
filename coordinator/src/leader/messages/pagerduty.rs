//! Formats a notification as an event for PagerDuty's Events API v2. The routing key is a secret,
//! so the HTTP sender adds it later.

use std::collections::BTreeMap;

use probity_proto::severity;
use probity_proto::text::shorten;
use serde_json::{Value, json};

use super::delivery::{Delivery, Event, Texts};
use crate::api::rfc3339;
use crate::leader::limits::{PAGERDUTY_DETAIL_MAX, PAGERDUTY_KEY_MAX, PAGERDUTY_SUMMARY_MAX};

pub(super) fn event(delivery: &Delivery, texts: &Texts) -> Value {
    let episode = &delivery.episode;
    let annotations = texts.annotations.iter().filter(|(name, _)| *name != "summary");
    let details: BTreeMap<&String, String> = episode
        .labels
        .iter()
        .chain(annotations)
        .map(|(name, text)| (name, shorten(text, PAGERDUTY_DETAIL_MAX)))
        .collect();
    let links = delivery.links.named().map(|(name, url)| json!({"href": url, "text": name}));
    let links: Vec<Value> = links.collect();
    let mut event = json!({
        "links": links,
        "event_action": match delivery.event() {
            // PagerDuty's Events API has no action that withdraws an acknowledgement.
            Event::Firing | Event::Unacknowledged => "trigger",
            Event::Acknowledged => "acknowledge",
            Event::Resolved => "resolve",
        },
        "dedup_key": delivery.key(PAGERDUTY_KEY_MAX),
        "payload": {
            "summary": shorten(&texts.title, PAGERDUTY_SUMMARY_MAX),
            "source": format!("probity/{}", delivery.cluster),
            "severity": severity::for_pagerduty(episode.severity_text()),
            "timestamp": rfc3339(episode.fired_at_us),
            "component": episode.slo,
            "group": episode.namespace,
            "class": episode.rule,
            "custom_details": details,
        },
    });
    if !delivery.links.incident.is_empty() {
        event["client"] = "Probity".into();
        event["client_url"] = delivery.links.incident.as_str().into();
    }
    event
}
