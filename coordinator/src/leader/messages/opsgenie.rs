//! Opsgenie: requests to its Alert API v2. Each Opsgenie alert has an `alias`, which identifies the
//! episode. Opsgenie uses the alias to recognise repeats, and to find the alert that a resolve
//! closes.

use std::collections::BTreeMap;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use probity_proto::text::{printable, shorten};
use serde_json::{Value, json};

use super::delivery::{Delivery, Event, Texts};
use crate::leader::limits::*;

/// The characters of an alias that are encoded in a URL path.
const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-');

/// Returns the URL path of the Opsgenie API call for this notification. For example, a firing alert
/// uses the call "create", and a resolved alert uses the call "close".
pub(super) fn path(delivery: &Delivery) -> String {
    let action = match delivery.event() {
        Event::Firing => return "/v2/alerts".to_owned(),
        Event::Acknowledged => "acknowledge",
        Event::Unacknowledged => "unacknowledge",
        Event::Resolved => "close",
    };
    let alias = utf8_percent_encode(&delivery.key(OPSGENIE_ALIAS_MAX), ENCODED).to_string();
    format!("/v2/alerts/{alias}/{action}?identifierType=alias")
}

pub(super) fn request(delivery: &Delivery, texts: &Texts) -> Value {
    let episode = &delivery.episode;
    let source = shorten(&format!("probity/{}", delivery.cluster), OPSGENIE_SOURCE_MAX);
    match delivery.event() {
        Event::Acknowledged | Event::Unacknowledged => {
            let actor = episode.acknowledgement.as_ref().map_or("", |a| &a.actor);
            json!({"source": source, "note": shorten(&printable(actor), OPSGENIE_NOTE_MAX)})
        }
        Event::Resolved => {
            json!({"source": source, "note": shorten(&texts.heading, OPSGENIE_NOTE_MAX)})
        }
        Event::Firing => {
            let tags = episode.labels.iter().map(|(name, value)| format!("{name}:{value}"));
            let tags = tags.map(|tag| shorten(&tag, OPSGENIE_TAG_MAX)).take(OPSGENIE_TAGS_MAX);
            json!({
                "message": shorten(&texts.title, OPSGENIE_MESSAGE_MAX),
                "alias": delivery.key(OPSGENIE_ALIAS_MAX),
                "description": description(texts),
                "tags": tags.collect::<Vec<_>>(),
                "details": details(&episode.labels),
                "entity": delivery.subject(),
                "source": source,
                "priority": if delivery.is_urgent() { "P1" } else { "P3" },
            })
        }
    }
}

/// Builds the `description` field of an Opsgenie alert. If the title is too long for the `message`
/// field, the description begins with the full title.
fn description(texts: &Texts) -> String {
    let text = match shorten(&texts.title, OPSGENIE_MESSAGE_MAX) == texts.title {
        true => texts.text.clone(),
        false => format!("{}\n{}", texts.title, texts.text),
    };
    shorten(&text, OPSGENIE_DESCRIPTION_MAX)
}

/// Returns as many labels as fit into Opsgenie's `details` field, in order of their names.
fn details(labels: &BTreeMap<String, String>) -> BTreeMap<&String, &String> {
    let mut length = 0;
    let fits = |(name, value): &(&String, &String)| {
        length += name.len() + value.len();
        length <= OPSGENIE_DETAILS_MAX
    };
    labels.iter().take_while(fits).collect()
}
