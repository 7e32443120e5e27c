//! Writes notifications in the form that each kind of receiver expects, within its limits. Each
//! kind has a file of its own.

mod alertmanager;
mod delivery;
mod email;
mod opsgenie;
mod pagerduty;
mod slack;
mod teams;
mod webhook;

use probity_proto::v1::receiver_spec::Receiver;
use serde_json::Value;

pub(super) use delivery::Delivery;
use delivery::Texts;
pub(super) use email::mailbox;

/// The content of a message.
#[derive(Debug, Clone)]
pub(super) enum Body {
    Json(Value),
    /// A complete e-mail with its headers.
    Mail(Vec<u8>),
}

/// A notification in the form that its receiver expects.
#[derive(Debug, Clone)]
pub(super) struct Message {
    /// Identifies the notification. A repeat has the same id.
    pub(super) id: String,
    /// The path that is added to the URL of the receiver.
    pub(super) path: String,
    pub(super) content_type: &'static str,
    pub(super) body: Body,
}

/// Formats a notification for the kind of receiver that `delivery` names. `explain` is a summary of
/// the alert's SLO. Only webhook messages include that summary.
pub(super) fn message(
    delivery: &Delivery,
    now_us: i64,
    explain: Option<probity_api::Slo>,
) -> Result<Message, String> {
    let texts = Texts::of(delivery, now_us);
    let (mut path, mut content_type) = (String::new(), "application/json");
    let body = match &delivery.receiver {
        Receiver::Alertmanager(_) => Body::Json(alertmanager::alert(delivery, &texts, now_us)),
        Receiver::Webhook(_) => {
            content_type = "application/cloudevents+json";
            Body::Json(webhook::cloud_event(delivery, &texts, explain))
        }
        Receiver::Pagerduty(_) => Body::Json(pagerduty::event(delivery, &texts)),
        Receiver::Opsgenie(_) => {
            path = opsgenie::path(delivery);
            Body::Json(opsgenie::request(delivery, &texts))
        }
        Receiver::Slack(_) => Body::Json(slack::message(delivery, &texts)),
        Receiver::Teams(_) => Body::Json(teams::card(delivery, &texts)),
        Receiver::Email(receiver) => {
            content_type = "message/rfc822";
            Body::Mail(email::mail(delivery, receiver, &texts, now_us)?)
        }
    };
    Ok(Message { id: delivery.id_of(delivery.event()), path, content_type, body })
}

#[cfg(test)]
mod tests;
