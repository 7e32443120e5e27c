//! One notification, and the texts that all kinds of receivers show.

use std::collections::BTreeMap;

use probity_core::alerting::words::Words;
use probity_proto::severity;
use probity_proto::text::printable_lines;
use probity_proto::v1::receiver_spec::Receiver;
use probity_proto::v1::*;
use probity_resources::template;
use probity_rpc::redact::Redactor;
use ring::digest::{SHA256, digest};
use serde_json::json;

use crate::api::rfc3339;
use crate::leader::links::Links;

/// If a notification is still undelivered this long after the first attempt, its text gets a note
/// that it is late.
const LATE_US: i64 = 300 * 1_000_000;

/// One notification to deliver.
#[derive(Debug, Clone)]
pub(in crate::leader) struct Delivery {
    pub(in crate::leader) row: OutboxRecord,
    pub(in crate::leader) episode: EpisodeRecord,
    pub(in crate::leader) words: Words,
    pub(in crate::leader) receiver: Receiver,
    pub(in crate::leader) template: MessageTemplate,
    pub(in crate::leader) cluster: String,
    pub(in crate::leader) links: Links,
    /// Remembers the secrets that this delivery uses, and removes them from texts such as error
    /// messages.
    pub(in crate::leader) hidden: Redactor,
}

/// What has happened to the alert.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Event {
    Firing,
    /// A person is handling the alert.
    Acknowledged,
    /// The alert's acknowledgement was withdrawn, so no one is handling the alert any more.
    Unacknowledged,
    Resolved,
}

impl Event {
    /// The machine-readable name of the event.
    pub(super) fn word(self) -> &'static str {
        match self {
            Event::Firing => "firing",
            Event::Acknowledged => "acknowledged",
            Event::Unacknowledged => "unacknowledged",
            Event::Resolved => "resolved",
        }
    }
}

impl Delivery {
    pub(super) fn event(&self) -> Event {
        match self.row.notice() {
            _ if self.row.resolved => Event::Resolved,
            Notice::State | Notice::Reminder => Event::Firing,
            Notice::Acknowledged => Event::Acknowledged,
            Notice::Unacknowledged => Event::Unacknowledged,
        }
    }

    /// Whether the alert needs a person at once.
    pub(super) fn is_urgent(&self) -> bool {
        severity::is_urgent(self.episode.severity_text())
    }

    /// Returns the id of the notification about `event`. The id is a hash in hex, so it is safe in
    /// headers.
    ///
    /// Episodes in two clusters can have the same id. The hash includes the time at which the alert
    /// fired, so their notifications still get different ids.
    pub(super) fn id_of(&self, event: Event) -> String {
        let (episode, at) = (&self.episode.id, self.episode.fired_at_us);
        let mut name = format!("{}\n{episode}\n{at}\n{}", self.cluster, event.word());
        match event {
            Event::Firing | Event::Resolved => {}
            // These can happen several times in one episode.
            Event::Acknowledged | Event::Unacknowledged => name += &self.row.revision.to_string(),
        }
        let hash = digest(&SHA256, name.as_bytes());
        hash.as_ref()[..16].iter().map(|byte| format!("{byte:02x}")).collect()
    }

    /// Returns the key by which a receiver groups all notifications of one episode. Normally the
    /// key is the episode's id. That id can be long, because it may contain a target's URL. If it
    /// exceeds `bytes_max`, the key is `NAMESPACE/RULE#NUMBER` instead.
    ///
    /// Both forms end with the episode's number, which `probity_core::alerting::acknowledgements`
    /// uses to find the episode.
    pub(super) fn key(&self, bytes_max: usize) -> String {
        let EpisodeRecord { id, namespace, rule, number, .. } = &self.episode;
        if id.len() <= bytes_max { id.clone() } else { format!("{namespace}/{rule}#{number}") }
    }

    /// What the alert is about: `SLO/RULE`.
    pub(super) fn subject(&self) -> String {
        format!("{}/{}", self.episode.slo, self.episode.rule)
    }
}

/// The texts of a notification, before they are cut to the limits of the receiver.
#[derive(Debug)]
pub(super) struct Texts {
    /// What is broken, in one line.
    pub(super) title: String,
    /// The title with `FIRING` or `RESOLVED` in front. It is for receivers such as Slack, which do
    /// not show an alert's status themselves. A title from the receiver's template gets no such
    /// prefix.
    pub(super) heading: String,
    /// The body of the notification, in several lines. By default, it describes the problem and
    /// says what to do.
    pub(super) text: String,
    /// All annotations, for receivers that are programs. Unprintable characters are escaped,
    /// because some annotations repeat text from targets, inventories and probers.
    pub(super) annotations: BTreeMap<String, String>,
}

impl Texts {
    /// Writes the texts of a notification that is sent at `now_us`. The receiver's templates
    /// replace the default texts. If a template fails, the default text is used with a note,
    /// because a broken template must not lose an alert.
    pub(super) fn of(delivery: &Delivery, now_us: i64) -> Texts {
        let annotations: BTreeMap<String, String> = delivery
            .words
            .annotations
            .iter()
            .map(|(name, text)| (name.clone(), printable_lines(text)))
            .collect();
        let annotation = |name: &str| annotations.get(name).cloned().unwrap_or_default();
        let title = match annotation("summary") {
            // Most receivers refuse a message without a title.
            summary if summary.trim().is_empty() => delivery.subject(),
            summary => summary,
        };
        let heading = printable_lines(&delivery.words.heading);
        let next_step = annotation("next_step");
        let next_step = match next_step.as_str() {
            "" => next_step,
            next_step => format!("What to do: {next_step}"),
        };
        let text = join_lines(&[annotation("description"), next_step]);
        let mut texts = Texts { title, heading, text, annotations };
        let mut notes = texts.apply_template(delivery);
        notes.extend(delay_notes(&delivery.row, now_us));
        if !notes.is_empty() {
            texts.text = join_lines(&[std::mem::take(&mut texts.text), notes.join("\n")]);
            let description = texts.annotations.entry("description".to_owned()).or_default();
            *description = join_lines(&[std::mem::take(description), notes.join("\n")]);
        }
        // Receivers for people show the links below the text.
        let links: Vec<String> =
            delivery.links.named().map(|(name, url)| format!("{name}: {url}")).collect();
        texts.text = join_lines(&[std::mem::take(&mut texts.text), links.join("\n")]);
        texts
    }

    /// Replaces the texts for which the receiver has a template. Returns a note for each template
    /// that failed.
    fn apply_template(&mut self, delivery: &Delivery) -> Vec<String> {
        let MessageTemplate { title, text } = &delivery.template;
        if title.is_empty() && text.is_empty() {
            return Vec::new();
        }
        let values = template_values(delivery, &self.annotations);
        let mut notes = Vec::new();
        let mut render = |name: &str, template: &str| {
            if template.is_empty() {
                return None;
            }
            let rendered = template::render(template, &values).map(|text| printable_lines(&text));
            rendered
                .map_err(|error| {
                    let receiver = &delivery.row.receiver;
                    tracing::warn!(receiver, template = name, error, "a template failed");
                    notes.push(format!(
                        "This is the default text, because template.{name} of receiver {receiver} \
                         failed: {error}"
                    ));
                })
                .ok()
        };
        if let Some(title) = render("title", title) {
            let mut title = title.replace('\n', " ");
            if delivery.episode.labels.contains_key("test") && !title.contains("TEST") {
                title.insert_str(0, "TEST: ");
            }
            self.annotations.insert("summary".to_owned(), title.clone());
            (self.heading, self.title) = (title.clone(), title);
        }
        if let Some(text) = render("text", text) {
            self.annotations.insert("description".to_owned(), text.clone());
            self.annotations.remove("next_step");
            self.text = text;
        }
        notes
    }
}

/// Joins texts that are not empty.
fn join_lines(parts: &[String]) -> String {
    let parts: Vec<&str> = parts.iter().map(String::as_str).filter(|p| !p.is_empty()).collect();
    parts.join("\n")
}

/// Returns notes that explain delivery problems: this notification is late, or earlier firings of
/// the alert were never delivered.
fn delay_notes(row: &OutboxRecord, now_us: i64) -> Vec<String> {
    let mut notes = Vec::new();
    let since_us = row.undelivered_since_us;
    if since_us != 0 && now_us - since_us > LATE_US {
        let since = rfc3339(since_us);
        notes
            .push(format!("This message is late: its receiver could not be reached since {since}"));
    }
    if row.replaced > 0 {
        let (times, noun) = (row.replaced, if row.replaced == 1 { "time" } else { "times" });
        notes.push(format!("Earlier, this alert fired and ended {times} {noun} without a message"));
    }
    notes
}

/// The values of `template::VARIABLES`.
pub(super) fn template_values(
    delivery: &Delivery,
    annotations: &BTreeMap<String, String>,
) -> serde_json::Value {
    let episode = &delivery.episode;
    let label = |name: &str| episode.labels.get(name).cloned().unwrap_or_default();
    let annotation = |name: &str| annotations.get(name).cloned().unwrap_or_default();
    let time = |at_us: i64| if at_us == 0 { String::new() } else { rfc3339(at_us) };
    json!({
        "status": if delivery.row.resolved { "resolved" } else { "firing" },
        "summary": annotation("summary"),
        "description": annotation("description"),
        "next_step": annotation("next_step"),
        "severity": label("severity"),
        "alertname": label("alertname"),
        "namespace": episode.namespace,
        "service": label("service"),
        "slo": episode.slo,
        "rule": episode.rule,
        "labels": episode.labels,
        "annotations": annotations,
        "starts_at": time(episode.fired_at_us),
        "ends_at": time(episode.resolved_at_us),
        "cluster": delivery.cluster,
        "receiver": delivery.row.receiver,
    })
}
