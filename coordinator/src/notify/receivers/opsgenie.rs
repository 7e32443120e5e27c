//! Opsgenie and Jira Service Management: requests to the Alert API v2, and webhooks about what
//! people do.
//!
//! Each Opsgenie alert has an `alias`, which identifies the episode. Opsgenie uses the alias to
//! recognise repeats, and to find the alert that a resolve closes.

use std::collections::BTreeMap;

use http::HeaderMap;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use probity_proto::secret_uses::OPSGENIE_URL;
use probity_proto::text::{printable, shorten};
use probity_proto::v1::{OpsgenieReceiver, ReceiverEventKind};
use probity_server::web::bearer;
use serde_json::{Value, json};

use super::delivery::{Delivery, Event};
use super::inbound::are_equal;
use super::kind::*;
use super::texts::Texts;
use crate::egress::encode;
use crate::notify::failure::Failure;

/// The API of the US region.
const CREATE_PATH: &str = "/v2/alerts";
const ALIAS_MAX: usize = 512;
const MESSAGE_MAX: usize = 130;
const DESCRIPTION_MAX: usize = 15_000;
const NOTE_MAX: usize = 25_000;
const SOURCE_MAX: usize = 100;
const TAGS_MAX: usize = 20;
const TAG_MAX: usize = 50;
/// Length limit for the field `details`. All keys and values count together.
const DETAILS_MAX: usize = 8_000;
/// The characters of an alias that are encoded in a URL path.
const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-');

impl Kind for OpsgenieReceiver {
    fn addresses(&self) -> Vec<Address<'_>> {
        let url = Url::Open(if self.url.is_empty() { OPSGENIE_URL } else { &self.url }.to_owned());
        let key = Key::Header { prefix: "GenieKey ", secret: &self.api_key_secret_ref };
        vec![Address::Http(HttpAddress { key, ..HttpAddress::new(url, self.proxy.as_ref()) })]
    }

    fn message(&self, delivery: &Delivery, texts: &Texts, _: i64) -> Result<Message, String> {
        Ok(Message { path: path(delivery), ..Message::json(texts, request(delivery, texts)) })
    }

    fn is_final(&self, failure: &Failure) -> bool {
        matches!(failure.status, 400 | 413 | 422)
    }

    fn habits(&self) -> Habits {
        Habits::QUICK
    }

    /// Only a new alert is followed up. Closing fails for an alert that a person has closed, and
    /// that needs no retry.
    fn receipt(&self, message: &Message) -> Option<Receipt> {
        (message.path == CREATE_PATH).then_some(Receipt {
            url: |base, answer| {
                Some(format!("{base}/v2/alerts/requests/{}", encode(answer["requestId"].as_str()?)))
            },
            outcome: |outcome| match outcome["data"]["isSuccess"].as_bool() {
                Some(false) => {
                    let why = outcome["data"]["status"].as_str().unwrap_or_default();
                    Err(format!("Opsgenie did not create the alert: {}", shorten(why, MESSAGE_MAX)))
                }
                Some(true) | None => Ok(()),
            },
        })
    }

    fn inbound(&self) -> Option<&dyn Inbound> {
        Some(self)
    }
}

impl Inbound for OpsgenieReceiver {
    fn secret(&self) -> &str {
        &self.webhook_secret_ref
    }

    fn key_bytes_max(&self) -> usize {
        ALIAS_MAX
    }

    /// Opsgenie signs nothing, but sends headers that its user defines.
    fn is_authentic(&self, headers: &HeaderMap, _: &[u8], secret: &str) -> bool {
        let shown = headers.get("authorization").and_then(|h| h.to_str().ok()).and_then(bearer);
        shown.is_some_and(|shown| are_equal(&shown, secret))
    }

    fn parse(&self, body: &Value, now_us: i64) -> Option<News<'_>> {
        let text = |path: &str| body.pointer(path).and_then(Value::as_str);
        let kind = match text("/action")? {
            "Acknowledge" => ReceiverEventKind::Acknowledged,
            "UnAcknowledge" => ReceiverEventKind::Unacknowledged,
            "Close" => ReceiverEventKind::Closed,
            _ => return None,
        };
        let updated_at_ns = body.pointer("/alert/updatedAt").and_then(Value::as_i64);
        Some(News {
            about: About::Key(text("/alert/alias")?.to_owned()),
            kind,
            person: text("/alert/username").unwrap_or("Opsgenie").to_owned(),
            at_us: updated_at_ns.map_or(now_us, |ns| ns / 1_000),
        })
    }
}

/// Returns the URL path of the Opsgenie API call for this notification. For example, a firing alert
/// uses the call "create", and a resolved alert uses the call "close".
fn path(delivery: &Delivery) -> String {
    let action = match delivery.event() {
        Event::Firing | Event::Reminder => return CREATE_PATH.to_owned(),
        Event::Acknowledged => "acknowledge",
        Event::Unacknowledged => "unacknowledge",
        Event::Resolved => "close",
    };
    let alias = utf8_percent_encode(&delivery.key(ALIAS_MAX), ENCODED).to_string();
    format!("/v2/alerts/{alias}/{action}?identifierType=alias")
}

fn request(delivery: &Delivery, texts: &Texts) -> Value {
    let episode = &delivery.episode;
    let source = shorten(&format!("probity/{}", delivery.cluster), SOURCE_MAX);
    match delivery.event() {
        Event::Acknowledged | Event::Unacknowledged => {
            let actor = episode.acknowledgement.as_ref().map_or("", |a| &a.actor);
            json!({"source": source, "note": shorten(&printable(actor), NOTE_MAX)})
        }
        Event::Resolved => {
            json!({"source": source, "note": shorten(&texts.heading, NOTE_MAX)})
        }
        Event::Firing | Event::Reminder => {
            let tags = episode.labels.iter().map(|(name, value)| format!("{name}:{value}"));
            let tags = tags.map(|tag| shorten(&tag, TAG_MAX)).take(TAGS_MAX);
            json!({
                "message": shorten(&texts.title, MESSAGE_MAX),
                "alias": delivery.key(ALIAS_MAX),
                "description": description(texts),
                "tags": tags.collect::<Vec<_>>(),
                "details": details(&episode.labels),
                "entity": delivery.subject(),
                "source": source,
                "priority": priority(delivery),
            })
        }
    }
}

/// Builds the `description` field of an Opsgenie alert. If the title is too long for the `message`
/// field, the description begins with the full title.
fn description(texts: &Texts) -> String {
    let text = match shorten(&texts.title, MESSAGE_MAX) == texts.title {
        true => texts.lines(),
        false => format!("{}\n{}", texts.title, texts.lines()),
    };
    // Opsgenie reads HTML in this field.
    shorten(&text.replace('<', "&lt;"), DESCRIPTION_MAX)
}

/// Returns as many labels as fit into Opsgenie's `details` field, in order of their names.
fn details(labels: &BTreeMap<String, String>) -> BTreeMap<&String, &String> {
    let mut length = 0;
    let fits = |(name, value): &(&String, &String)| {
        length += name.len() + value.len();
        length <= DETAILS_MAX
    };
    labels.iter().take_while(fits).collect()
}

fn priority(delivery: &Delivery) -> &'static str {
    if delivery.is_past() {
        "P5"
    } else if delivery.is_urgent() {
        "P1"
    } else {
        "P3"
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECRET: &str = "correct horse battery staple";

    #[test]
    fn opsgenie_shows_the_secret_and_names_the_alert_by_its_alias() {
        let receiver = OpsgenieReceiver::default();
        let shows = |text: &str| {
            let mut headers = HeaderMap::new();
            headers.insert("authorization", text.parse().expect("a header"));
            receiver.is_authentic(&headers, b"{}", SECRET)
        };
        assert!(shows(&format!("Bearer {SECRET}")));
        assert!(!shows("Bearer correct horse battery stapler") && !shows(SECRET));
        assert!(!receiver.is_authentic(&HeaderMap::new(), b"{}", SECRET));

        let event = |action: &str| {
            json!({
                "source": {"name": "", "type": "web"},
                "alert": {
                    "updatedAt": 1_420_452_224_764_002_246i64, "message": "web is failing",
                    "username": "anna@example.com", "alias": "shop/web/page#3", "tinyId": "23",
                },
                "action": action, "integrationName": "Probity",
            })
        };
        for (action, expected) in [
            ("Acknowledge", Some(ReceiverEventKind::Acknowledged)),
            ("UnAcknowledge", Some(ReceiverEventKind::Unacknowledged)),
            ("Close", Some(ReceiverEventKind::Closed)),
            ("AddNote", None),
        ] {
            let news = receiver.parse(&event(action), 0);
            assert_eq!(news.as_ref().map(|news| news.kind), expected, "{action}");
            if let Some(news) = news {
                assert!(matches!(&news.about, About::Key(key) if key == "shop/web/page#3"));
                assert_eq!(
                    (news.person.as_str(), news.at_us),
                    ("anna@example.com", 1_420_452_224_764_002)
                );
            }
        }
    }
}
