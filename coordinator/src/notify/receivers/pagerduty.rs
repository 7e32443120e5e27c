//! PagerDuty: events for its Events API v2, and its webhooks (v3) about what people do.

use std::collections::BTreeMap;

use data_encoding::HEXLOWER;
use http::HeaderMap;
use probity_coordinator_api::rfc3339;
use probity_proto::secret_uses::{PAGERDUTY_URL, pagerduty_api_url};
use probity_proto::severity;
use probity_proto::text::shorten;
use probity_proto::v1::{PagerDutyReceiver, ReceiverEventKind};
use ring::hmac;
use serde_json::{Value, json};

use super::delivery::{Delivery, Event};
use super::inbound::are_equal;
use super::kind::*;
use super::texts::Texts;
use crate::egress::encode;
use crate::notify::failure::Failure;

/// The Events API of the US region.
const SUMMARY_MAX: usize = 1_024;
const KEY_MAX: usize = 255;
/// Length limit for each value in the details of an event. PagerDuty accepts events of up to 512
/// KB, and the details are the only long part of an event.
const DETAIL_MAX: usize = 8_000;

impl Kind for PagerDutyReceiver {
    fn addresses(&self) -> Vec<Address<'_>> {
        let url = Url::Open(if self.url.is_empty() { PAGERDUTY_URL } else { &self.url }.to_owned());
        let key = Key::Field { name: "routing_key", secret: &self.routing_key_secret_ref };
        vec![Address::Http(HttpAddress { key, ..HttpAddress::new(url, self.proxy.as_ref()) })]
    }

    fn message(&self, delivery: &Delivery, texts: &Texts, _: i64) -> Result<Message, String> {
        Ok(Message::json(texts, event(delivery, texts)))
    }

    fn is_final(&self, failure: &Failure) -> bool {
        matches!(failure.status, 400 | 413)
    }

    fn habits(&self) -> Habits {
        Habits::QUICK
    }

    fn inbound(&self) -> Option<&dyn Inbound> {
        Some(self)
    }
}

impl Inbound for PagerDutyReceiver {
    fn secret(&self) -> &str {
        &self.webhook_secret_ref
    }

    fn key_bytes_max(&self) -> usize {
        KEY_MAX
    }

    /// PagerDuty signs the body. While it rotates its secret, it sends one signature for each.
    fn is_authentic(&self, headers: &HeaderMap, body: &[u8], secret: &str) -> bool {
        let key = hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes());
        let expected = format!("v1={}", HEXLOWER.encode(hmac::sign(&key, body).as_ref()));
        let signatures = headers.get("x-pagerduty-signature").and_then(|h| h.to_str().ok());
        signatures.unwrap_or_default().split(',').any(|shown| are_equal(shown.trim(), &expected))
    }

    fn parse(&self, body: &Value, now_us: i64) -> Option<News<'_>> {
        let text = |path: &str| body.pointer(path).and_then(Value::as_str);
        let by_person = text("/event/agent/type") == Some("user_reference");
        let kind = match text("/event/event_type")? {
            // PagerDuty also reports Probity's own actions. Only those of a person count.
            "incident.acknowledged" if by_person => ReceiverEventKind::Acknowledged,
            "incident.resolved" if by_person => ReceiverEventKind::Closed,
            // Counts without a person too: PagerDuty sends it when an acknowledgement times out.
            "incident.unacknowledged" => ReceiverEventKind::Unacknowledged,
            _ => return None,
        };
        let at = text("/event/occurred_at").and_then(|t| t.parse::<jiff::Timestamp>().ok());
        Some(News {
            about: match text("/event/data/incident_key") {
                Some(key) => About::Key(key.to_owned()),
                None => alerts_of(self, text("/event/data/id")?),
            },
            kind,
            person: text("/event/agent/summary").unwrap_or("PagerDuty").to_owned(),
            at_us: at.map_or(now_us, |at| at.as_microsecond()),
        })
    }
}

/// Says where the REST API lists the alerts of an incident that has no key of its own.
fn alerts_of<'a>(receiver: &'a PagerDutyReceiver, incident: &str) -> About<'a> {
    if receiver.api_key_secret_ref.is_empty() {
        return About::Unknown("the incident has no incident_key; set pagerduty.apiKey");
    }
    let keys = |list: &Value| {
        let alerts = list["alerts"].as_array().into_iter().flatten();
        alerts.filter_map(|alert| alert["alert_key"].as_str().map(str::to_owned)).collect()
    };
    let path = format!("/incidents/{}/alerts?limit=100", encode(incident));
    About::Listed { address: api_address(receiver, &path), keys }
}

/// The address of a path in the REST API.
fn api_address<'a>(receiver: &'a PagerDutyReceiver, path: &str) -> HttpAddress<'a> {
    let base = pagerduty_api_url(receiver);
    let url = Url::Open(format!("{base}{path}"));
    let key = Key::Header { prefix: "Token token=", secret: &receiver.api_key_secret_ref };
    HttpAddress { key, ..HttpAddress::new(url, receiver.proxy.as_ref()) }
}

fn event(delivery: &Delivery, texts: &Texts) -> Value {
    let episode = &delivery.episode;
    let annotations = texts.annotations.iter().filter(|(name, _)| *name != "summary");
    let details: BTreeMap<&String, String> = episode
        .labels
        .iter()
        .chain(annotations)
        .map(|(name, text)| (name, shorten(text, DETAIL_MAX)))
        .collect();
    let links = texts.links.iter().map(|(name, url)| json!({"href": url, "text": name}));
    let links: Vec<Value> = links.collect();
    let level =
        if delivery.is_past() { "info" } else { severity::for_pagerduty(episode.severity_text()) };
    let mut event = json!({
        "links": links,
        "event_action": match delivery.event() {
            // PagerDuty's Events API has no action that withdraws an acknowledgement.
            Event::Firing | Event::Reminder | Event::Unacknowledged => "trigger",
            Event::Acknowledged => "acknowledge",
            Event::Resolved => "resolve",
        },
        "dedup_key": delivery.key(KEY_MAX),
        "payload": {
            "summary": shorten(&texts.title, SUMMARY_MAX),
            "source": format!("probity/{}", delivery.cluster),
            "severity": level,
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

#[cfg(test)]
mod tests {
    use super::*;

    const SECRET: &str = "correct horse battery staple";

    fn signed(signature: &str) -> HeaderMap {
        let mut headers = HeaderMap::new();
        headers.insert("x-pagerduty-signature", signature.parse().expect("a header"));
        headers
    }

    #[test]
    fn only_a_signature_of_the_body_with_the_secret_is_accepted() {
        let receiver = PagerDutyReceiver::default();
        let body = b"{\"event\": {}}";
        let sign = |secret: &str, body: &[u8]| {
            let key = hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes());
            format!("v1={}", HEXLOWER.encode(hmac::sign(&key, body).as_ref()))
        };
        let right = sign(SECRET, body);
        for (header, accepted) in [
            (right.clone(), true),
            (format!("{},{right}", sign("the secret before this", body)), true),
            (sign("another secret", body), false),
            (sign(SECRET, b"{\"event\": []}"), false),
            (right.trim_start_matches("v1=").to_owned(), false),
            (right[..right.len() - 2].to_owned(), false),
            ("v1=".to_owned(), false),
            (String::new(), false),
        ] {
            let is_authentic = receiver.is_authentic(&signed(&header), body, SECRET);
            assert_eq!(is_authentic, accepted, "{header}");
        }
        assert!(!receiver.is_authentic(&HeaderMap::new(), body, SECRET));
    }

    #[test]
    fn only_people_acknowledge() {
        let receiver = PagerDutyReceiver::default();
        let event = |event_type: &str, agent: Value| {
            json!({"event": {
                "event_type": event_type,
                "occurred_at": "2026-10-02T18:45:22.169Z",
                "agent": agent,
                "data": {"type": "incident", "incident_key": "shop/web/page#3"},
            }})
        };
        let anna = json!({"type": "user_reference", "summary": "Anna"});
        let service = json!({"type": "service_reference", "summary": "Shop"});
        for (event_type, agent, expected) in [
            ("incident.acknowledged", &anna, Some(ReceiverEventKind::Acknowledged)),
            ("incident.acknowledged", &service, None),
            ("incident.resolved", &anna, Some(ReceiverEventKind::Closed)),
            ("incident.resolved", &Value::Null, None),
            ("incident.unacknowledged", &Value::Null, Some(ReceiverEventKind::Unacknowledged)),
            ("incident.escalated", &anna, None),
        ] {
            let news = receiver.parse(&event(event_type, agent.clone()), 0);
            assert_eq!(news.as_ref().map(|n| n.kind), expected, "{event_type} {agent}");
            if let Some(news) = news {
                assert!(matches!(news.about, About::Key(key) if key == "shop/web/page#3"));
                assert_eq!(news.at_us, 1_790_966_722_169_000);
            }
        }
        assert!(receiver.parse(&json!([]), 0).is_none());
    }
}
