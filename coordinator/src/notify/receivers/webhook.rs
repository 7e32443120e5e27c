//! A webhook. The body is a CloudEvent 1.0 in structured mode, or comes from a template: the
//! user's own, or that of a chat's format.

use std::time::Duration;

use probity_coordinator_api::rfc3339;
use probity_proto::credentials::hide_in_label;
use probity_proto::v1::WebhookReceiver;
use probity_resources::chat::{Answers, FORM, Format};
use probity_resources::template::render_body;
use serde_json::{Value, json};

use super::delivery::{Delivery, Event};
use super::kind::*;
use super::texts::{Texts, template_values};
use crate::notify::failure::Failure;

impl Kind for WebhookReceiver {
    fn addresses(&self) -> Vec<Address<'_>> {
        let url = match self.url_secret_ref.as_str() {
            "" => Url::Open(self.url.clone()),
            name => Url::Secret(name),
        };
        let key = match (Key::of(self.auth.as_ref()), self.token_secret_ref.as_str()) {
            (Key::None, name) if !name.is_empty() => Key::Bearer(name),
            (key, _) => key,
        };
        let (tls, proxy) = (self.tls.as_ref(), self.proxy.as_ref());
        vec![Address::Http(HttpAddress {
            url,
            key,
            hmac_secret: &self.hmac_secret_ref,
            headers: &self.headers,
            tenant: "",
            tls,
            proxy,
            chat: chat(self),
        })]
    }

    fn message(&self, delivery: &Delivery, texts: &Texts, _: i64) -> Result<Message, String> {
        if !self.format.is_empty() {
            let request = chat(self).and_then(Format::request);
            let request = request.ok_or("this release does not know webhook.format")?;
            let values = template_values(delivery, texts);
            let body = Body::Text(render_body(request.body, request.content_type, &values)?);
            let mut message = Message::new(texts, request.content_type, body);
            if !request.query.is_empty() {
                message.path = format!("?{}", render_body(request.query, FORM, &values)?);
            }
            return Ok(message);
        }
        let Some(own) = &self.body else {
            let event = Body::Json(cloud_event(delivery, texts));
            return Ok(Message::new(texts, "application/cloudevents+json", event));
        };
        let body = render_body(&own.template, &own.content_type, &template_values(delivery, texts));
        let body = body.map_err(|error| format!("webhook.body.template failed: {error}"))?;
        Ok(Message::new(texts, &own.content_type, Body::Text(body)))
    }

    /// In Standard Webhooks, 410 asks the sender to stop. Other codes can mean anything.
    fn is_final(&self, failure: &Failure) -> bool {
        failure.status == 410 || self.answers().is_some_and(|answers| failure.is_final_for(answers))
    }

    fn text_chars_max(&self) -> usize {
        chat(self).and_then(Format::request).map_or(usize::MAX, |request| request.text_chars_max)
    }

    fn answers(&self) -> Option<&'static Answers> {
        chat(self)?.answers.as_ref()
    }

    fn habits(&self) -> Habits {
        let pause = Duration::from_secs(self.budget.is_some().into());
        let shows_slo = self.body.is_none() && self.format.is_empty();
        Habits { pause, budget: self.budget, shows_slo, ..Habits::USUAL }
    }
}

fn chat(webhook: &WebhookReceiver) -> Option<&'static Format> {
    Format::named(&webhook.format).or_else(|| Format::of_template(&webhook.body.as_ref()?.template))
}

/// Builds the CloudEvent for a notification. Its id is derived from the episode and the episode's
/// state, so a repeat has the same id. It ends with a time, because the numbers of episodes and
/// reminders can repeat after a return to old data.
fn cloud_event(delivery: &Delivery, texts: &Texts) -> Value {
    let (episode, word) = (&delivery.episode, delivery.event().word());
    // The receiver must recognize an alert whose source was renamed after it fired.
    let (episode_id, labels) = match &episode.first_identity {
        Some(first) => (&first.id, &first.labels),
        None => (&episode.id, &episode.labels),
    };
    let mut data = json!({
        "status": word,
        "episode": hide_in_label(episode_id),
        "labels": labels,
        "annotations": texts.annotations,
        "startsAt": rfc3339(episode.fired_at_us),
    });
    let (mut id, mut at_us) =
        (format!("{}/{word}", hide_in_label(episode_id)), episode.fired_at_us);
    match delivery.event() {
        Event::Firing | Event::Acknowledged | Event::Unacknowledged => {}
        Event::Reminder => {
            data["reminder"] = delivery.row.reminders.into();
            id += &format!("/{}", delivery.row.reminders);
        }
        Event::Resolved => {
            data["endsAt"] = rfc3339(episode.resolved_at_us).into();
            at_us = episode.resolved_at_us;
        }
    }
    for (key, url) in [("url", &delivery.links.incident), ("traceUrl", &delivery.links.trace)] {
        if !url.is_empty() {
            data[key] = url.as_str().into();
        }
    }
    let looks = probity_coordinator_api::second_looks(&delivery.words);
    if !looks.is_empty() {
        data["secondLooks"] = json!(looks);
    }
    if let Some(slo) = &delivery.slo {
        data["slo"] = json!(slo);
    }
    json!({
        "specversion": "1.0",
        "id": format!("{id}@{}", at_us.max(delivery.row.noticed_at_us)),
        "source": format!("probity/{}", delivery.cluster),
        "type": format!("dev.probity.alert.{word}"),
        "subject": delivery.subject(),
        "time": rfc3339(at_us),
        "datacontenttype": "application/json",
        "data": data,
    })
}
