//! The texts that all kinds of receivers show for one alert, after the receiver's templates.

use std::collections::BTreeMap;

use probity_coordinator_api::owner_texts::{ABOUT, STEPS};
use probity_coordinator_api::rfc3339;
use probity_coordinator_node::dates;
use probity_core::alerting::outage::Status;
use probity_core::alerting::words::{FactKind, marked};
use probity_proto::text::{printable, printable_lines, shorten};
use probity_proto::times::{LocalTime, duration};
use probity_proto::v1::*;
use probity_resources::template;
use serde_json::json;

use super::delivery::{Delivery, Event};
use crate::calendar::receivers::offsets;

/// If a notification is still undelivered this long after the first attempt, its text gets a note
/// that it is late.
const LATE_US: i64 = 300 * 1_000_000;
/// An owner's long text must not push the facts out of a short message.
const OWN_TEXT_CHARS_MAX: usize = 300;
/// Each receiver shows this much of a title, so the text need not repeat it.
const TITLE_CHARS_SHOWN: usize = 100;

/// The texts of a notification, before they are cut to the limits of the receiver.
#[derive(Debug)]
pub(crate) struct Texts {
    /// Identifies the notification. A repeat has the same id.
    pub(super) id: String,
    /// What is broken, in one line.
    pub(super) title: String,
    /// The title with `FIRING` or `RESOLVED` in front. It is for receivers such as Slack, which do
    /// not show an alert's status themselves. A title from the receiver's template gets no such
    /// prefix.
    pub(super) heading: String,
    /// The body of the notification, in several lines. By default, it describes the problem and
    /// says what to do.
    pub(super) text: String,
    /// The start of the target's bad response, or nothing. It is not in `text`, so that a receiver
    /// can show it as a quotation.
    pub(super) response: String,
    /// The name and the URL of each link.
    pub(super) links: Vec<(&'static str, String)>,
    /// Names the alerts that the notification is about.
    pub(super) footer: String,
    /// Whether the notification is about more than one alert.
    pub(super) is_digest: bool,
    /// All annotations, for receivers that are programs. Unprintable characters are escaped,
    /// because some annotations repeat text from targets, inventories and probers.
    pub(super) annotations: BTreeMap<String, String>,
}

impl Texts {
    /// Writes the texts of a notification that is sent at `now_us`. The receiver's templates
    /// replace the default texts. If a template fails, the default text is used with a note,
    /// because a broken template must not lose an alert.
    pub(super) fn of(delivery: &Delivery, now_us: i64) -> Texts {
        let (episode, words) = (&delivery.episode, &delivery.words);
        let mut annotations = observations(delivery);
        let response = annotations.get("response").cloned().unwrap_or_default();
        annotations.extend(words.annotations.iter().map(|(k, v)| (k.clone(), printable_lines(v))));
        let title = printable_lines(&words.summary);
        let heading = match delivery.event() {
            Event::Reminder => format!("{}: {title}", reminder_prefix(delivery)),
            Event::Firing | Event::Acknowledged | Event::Unacknowledged | Event::Resolved => {
                printable_lines(&words.heading)
            }
        };
        let text = body(delivery, &annotations);
        let mut texts = Texts {
            id: delivery.id_of(delivery.event()),
            title,
            heading,
            text,
            response,
            links: delivery.links.named().map(|(name, url)| (name, url.to_owned())).collect(),
            footer: format!("{} in {}", delivery.subject(), episode.namespace),
            is_digest: false,
            annotations,
        };
        let mut notes = texts.apply_template(delivery);
        notes.extend(route_notes(delivery));
        notes.extend(history_notes(delivery));
        notes.extend(late_note(&delivery.row, &delivery.time_zone, now_us));
        if !notes.is_empty() {
            texts.text = join_lines(&[std::mem::take(&mut texts.text), notes.join("\n")]);
            let description = texts.annotations.entry("description".to_owned()).or_default();
            *description = join_lines(&[std::mem::take(description), notes.join("\n")]);
        }
        texts
    }

    /// The text, the response and the links, for a receiver that shows only lines.
    pub(super) fn lines(&self) -> String {
        let response = match self.response.as_str() {
            "" => String::new(),
            response => format!("Response: {response}"),
        };
        join_lines(&[self.text.clone(), response, self.link_lines()])
    }

    pub(super) fn link_lines(&self) -> String {
        let links = self.links.iter().map(|(name, url)| format!("{name}: {url}"));
        links.collect::<Vec<_>>().join("\n")
    }

    /// Replaces the texts for which the receiver has a template. Returns a note for each template
    /// that failed.
    fn apply_template(&mut self, delivery: &Delivery) -> Vec<String> {
        let MessageTemplate { title, text } = &delivery.template;
        if title.is_empty() && text.is_empty() {
            return Vec::new();
        }
        let values = template_values(delivery, self);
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
            let mut title = marked(&delivery.episode, &title.replace('\n', " "));
            if delivery.episode.labels.contains_key("test") && !title.contains("TEST") {
                title.insert_str(0, "TEST: ");
            }
            self.annotations.insert("summary".to_owned(), title.clone());
            (self.heading, self.title) = (title.clone(), title);
        }
        if let Some(text) = render("text", text) {
            self.annotations.insert("description".to_owned(), text.clone());
            self.annotations.remove("next_step");
            self.annotations.remove("response");
            (self.text, self.response) = (text, String::new());
        }
        notes
    }
}

/// The default text for people: the owner's description, the facts, and what to do.
fn body(delivery: &Delivery, annotations: &BTreeMap<String, String>) -> String {
    let line = |label: &str, name: &str| match annotations.get(name) {
        Some(text) if !text.is_empty() => format!("{label}{text}"),
        Some(_) | None => String::new(),
    };
    let own = |label, name| match delivery.event() {
        Event::Resolved => String::new(),
        Event::Firing | Event::Reminder | Event::Acknowledged | Event::Unacknowledged => {
            shorten(&line(label, name), OWN_TEXT_CHARS_MAX)
        }
    };
    let mut facts = line("", "description");
    let why = delivery.words.facts.iter().find(|fact| fact.kind == FactKind::Why);
    if let Some(why) = why
        && delivery.template.title.is_empty()
        && shorten(&delivery.words.summary, TITLE_CHARS_SHOWN).contains(&why.text)
    {
        facts = facts.replace(&format!("\n{why}"), "");
    }
    join_lines(&[
        own("About: ", ABOUT),
        facts,
        line("Next step: ", "next_step"),
        own("Steps: ", STEPS),
    ])
}

/// Joins texts that are not empty.
pub(super) fn join_lines(parts: &[String]) -> String {
    let parts: Vec<&str> = parts.iter().map(String::as_str).filter(|p| !p.is_empty()).collect();
    parts.join("\n")
}

/// Returns what the probers saw, as annotations. The response is left out once the runs no longer
/// fail, because a reader would take it for the present one.
fn observations(delivery: &Delivery) -> BTreeMap<String, String> {
    let Some(observed) = &delivery.words.observed else { return BTreeMap::new() };
    let is_failing = delivery.words.outage.is_some_and(|outage| outage.status == Status::Failing);
    let mut found = vec![("target", observed.target.clone())];
    found.extend(delivery.words.finding.clone().map(|finding| ("finding", finding)));
    if let Some(run) = observed.run.as_ref().filter(|run| run.http_status != 0) {
        found.push(("http_status", run.http_status.to_string()));
        if is_failing {
            found.push(("response", run.body_excerpt.clone()));
        }
    }
    found.retain(|(_, text)| !text.is_empty());
    found.iter().map(|(name, text)| ((*name).to_owned(), printable(text).into_owned())).collect()
}

/// The words in front of the title of a reminder. A restore also repeats acknowledged alerts.
pub(super) fn reminder_prefix(delivery: &Delivery) -> &'static str {
    if delivery.episode.acknowledgement.is_some() {
        "STILL FIRING, acknowledged"
    } else {
        "STILL FIRING, not acknowledged"
    }
}

/// Returns notes that say why a route sends this notification: it escalates, or it reminds.
pub(super) fn route_notes(delivery: &Delivery) -> Vec<String> {
    let row = &delivery.row;
    match delivery.event() {
        Event::Firing if row.escalated_after_us != 0 => {
            vec![format!("Escalated: not acknowledged within {}", duration(row.escalated_after_us))]
        }
        Event::Reminder if delivery.has_reminders && delivery.episode.acknowledgement.is_none() => {
            vec![format!("Reminder {}: acknowledge to stop reminders", row.reminders)]
        }
        Event::Firing
        | Event::Reminder
        | Event::Acknowledged
        | Event::Unacknowledged
        | Event::Resolved => Vec::new(),
    }
}

/// Returns a note if the receiver has been unreachable for long.
pub(super) fn late_note(row: &OutboxRecord, time_zone: &str, now_us: i64) -> Option<String> {
    let since_us = row.undelivered_since_us;
    if since_us == 0 || now_us - since_us <= LATE_US {
        return None;
    }
    let since = match time_zone {
        "" => rfc3339(since_us),
        zone => LocalTime(&offsets(zone)).moment(dates::date_us(since_us), 0),
    };
    Some(format!("This message is late: its receiver could not be reached since {since}"))
}

/// Returns notes about other firings of the alert that a broken receiver has missed or got first.
fn history_notes(delivery: &Delivery) -> Vec<String> {
    let (row, mut notes) = (&delivery.row, Vec::new());
    if delivery.has_successor && row.episode == delivery.episode.id {
        notes.push("This is about an earlier time: the alert has fired again since".to_owned());
    }
    if row.replaced > 0 {
        let (times, noun) = (row.replaced, if row.replaced == 1 { "time" } else { "times" });
        notes.push(format!("Earlier, this alert fired and ended {times} {noun} without a message"));
    }
    notes
}

/// The values of `template::VARIABLES`.
pub(super) fn template_values(delivery: &Delivery, texts: &Texts) -> serde_json::Value {
    let (episode, annotations) = (&delivery.episode, &texts.annotations);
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
        "heading": texts.heading,
        "text": texts.text,
        "target": annotation("target"),
        "http_status": annotation("http_status"),
        "response": texts.response,
        "url": delivery.links.incident,
        "trace_url": delivery.links.trace,
        "tone": delivery.tone(),
    })
}
