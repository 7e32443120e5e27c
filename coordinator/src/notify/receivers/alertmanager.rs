//! Alertmanager: alerts for its API v2.
//!
//! Replicas share their silences, but not their alerts. So each replica gets each alert.

use std::collections::BTreeMap;

use jiff::Timestamp;
use probity_coordinator_api::rfc3339;
use probity_coordinator_node::clock::wall_us;
use probity_coordinator_node::dates;
use probity_proto::credentials::hide_in_label;
use probity_proto::text::printable_lines;
use probity_proto::v1::{AlertmanagerReceiver, EpisodeRecord};
use serde_json::{Value, json};

use super::delivery::Delivery;
use super::kind::*;
use super::texts::Texts;
use crate::notify::failure::Failure;

/// How long Alertmanager keeps an alert that is not sent again. If all coordinators die,
/// Alertmanager resolves the alert after this time.
const ENDS_US: i64 = 300 * 1_000_000;
/// A resolve may take effect this much later. The header `Date` has only whole seconds.
const LATE_END_US: i64 = 5 * 1_000_000;

impl Kind for AlertmanagerReceiver {
    fn addresses(&self) -> Vec<Address<'_>> {
        let address = |url: &String| {
            // A URL that was stored by an earlier version can contain the path of the API.
            let base = url.split("/api/v").next().unwrap_or_default();
            let url = Url::Open(format!("{}/api/v2/alerts", base.trim_end_matches('/')));
            Address::Http(HttpAddress {
                key: Key::of(self.auth.as_ref()),
                tenant: &self.tenant,
                tls: self.tls.as_ref(),
                ..HttpAddress::new(url, self.proxy.as_ref())
            })
        };
        self.urls.iter().map(address).collect()
    }

    fn message(&self, delivery: &Delivery, texts: &Texts, now_us: i64) -> Result<Message, String> {
        let is_firing = delivery.episode.resolved_at_us == 0;
        Ok(Message { is_firing, ..Message::json(texts, alert(delivery, texts, now_us)) })
    }

    /// Alertmanager compares `endsAt` with its own clock, even if that clock is wrong.
    fn for_clock(&self, message: &Message, now: Timestamp) -> Option<Message> {
        let mut message = message.clone();
        let Body::Json(alerts) = &mut message.body else { return None };
        let alert = alerts.get_mut(0)?.as_object_mut()?;
        let date = |name: &str| alert.get(name)?.as_str()?.parse::<Timestamp>().ok();
        let starts = date("startsAt")?.min(now);
        let left_us = date("endsAt")?.as_microsecond() - now.as_microsecond();
        let ends = match message.is_firing {
            true if left_us < ENDS_US / 2 => {
                Timestamp::from_microsecond(now.as_microsecond() + ENDS_US).ok()?
            }
            false if left_us > LATE_END_US => now,
            _ => return None,
        };
        alert.insert("startsAt".to_owned(), starts.to_string().into());
        alert.insert("endsAt".to_owned(), ends.to_string().into());
        Some(message)
    }

    /// Even 400 can end: Alertmanager answers so while the clocks differ.
    fn is_final(&self, _: &Failure) -> bool {
        false
    }

    fn habits(&self) -> Habits {
        Habits { needs_refresh: true, ..Habits::QUICK }
    }
}

/// Returns the labels of an alert as Alertmanager knows them. Before version 0.27, it refuses an
/// alert with a name such as `app.kubernetes.io/name`. So in the labels of a probe such characters
/// become `_`, and a name that needs no change wins. The labels of a policy keep their names,
/// because routes in a newer Alertmanager can rely on them. An alert that was open at a rename
/// keeps the old name, because other labels would be another alert.
pub(crate) fn labels(episode: &EpisodeRecord) -> BTreeMap<String, String> {
    let first = episode.first_identity.as_ref();
    let mut labels = first.map_or(&episode.labels, |first| &first.labels).clone();
    labels.values_mut().for_each(|value| *value = hide_in_label(value).into_owned());
    for name in &episode.inherited_labels {
        let mut plain = name.replace(|c: char| !c.is_ascii_alphanumeric(), "_");
        if plain.starts_with(|c: char| c.is_ascii_digit()) {
            plain.insert(0, '_');
        }
        if let Some(value) = labels.remove(name) {
            labels.entry(plain).or_insert(value);
        }
    }
    labels
}

fn alert(delivery: &Delivery, texts: &Texts, now_us: i64) -> Value {
    let episode = &delivery.episode;
    let ends_at = match episode.resolved_at_us {
        // Alertmanager silently drops an alert that has ended. So in doubt, the later clock counts.
        0 => now_us.max(dates::log_us(wall_us())) + ENDS_US,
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
        "labels": labels(episode),
        "annotations": annotations,
        "startsAt": rfc3339(episode.fired_at_us),
        "endsAt": rfc3339(ends_at),
    });
    if !links.incident.is_empty() {
        alert["generatorURL"] = links.incident.as_str().into();
    }
    json!([alert])
}
