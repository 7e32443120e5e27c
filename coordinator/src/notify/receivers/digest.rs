//! One message about several alerts.
//!
//! The alerts come in parts, one for each probe or SLO. The message describes the first parts in a
//! line each, and names the others. A digest takes only as many parts as it can name. If all alerts
//! belong to one part or one incident, the message keeps all details of the first, and adds the
//! errors of the others.

use std::collections::BTreeSet;

use probity_core::alerting::incidents;
use probity_core::alerting::routes::BY_INCIDENT;
use probity_core::alerting::words;
use probity_proto::text::{printable, shorten};
use probity_proto::v1::{Ending, EpisodeRecord, OutboxRecord};

use super::delivery::{Delivery, Event, hash, hide_credentials};
use super::other_errors::{self, error_of};
use super::texts::{Texts, join_lines, late_note, reminder_prefix, route_notes};
use super::titles::{self, Subject};

/// How many parts get a line of their own. These limits keep a digest within 4,000 characters.
const LINES_MAX: usize = 12;
const LINE_CHARS_MAX: usize = 170;
/// For a receiver with little room, the lines are shortened to no less than this.
const LINE_CHARS_MIN: usize = 50;
/// Limit for a list of names.
const NAMES_CHARS_MAX: usize = 1_400;

/// The alerts of one message.
#[derive(Debug)]
pub(crate) struct Notification {
    pub(crate) first: Part,
    pub(crate) more: Vec<Part>,
}

/// The alerts of one probe or SLO.
#[derive(Debug)]
pub(crate) struct Part {
    pub(crate) name: String,
    pub(crate) lead: Delivery,
    pub(crate) others: Vec<(OutboxRecord, EpisodeRecord)>,
}

/// How many parts with these names fit into one digest. The message of an incident has all of
/// them in one list.
pub(crate) fn fitting_parts<'a>(names: impl Iterator<Item = &'a str>) -> usize {
    let mut chars = 0;
    let fits = |name: &&str| {
        chars += name.len() + ", ".len();
        chars <= NAMES_CHARS_MAX
    };
    names.take_while(fits).count()
}

/// Joins as many names as fit, and counts the rest.
fn list(names: &[&str]) -> String {
    let shown = fitting_parts(names.iter().copied());
    let (shown, rest) = names.split_at(shown);
    let more = (!rest.is_empty()).then(|| format!("{} more", rest.len()));
    let all: Vec<&str> = shown.iter().copied().chain(more.as_deref()).collect();
    printable(&all.join(", ")).into_owned()
}

impl Notification {
    pub(crate) fn lead(&self) -> &Delivery {
        &self.first.lead
    }

    fn parts(&self) -> impl Iterator<Item = &Part> {
        std::iter::once(&self.first).chain(&self.more)
    }

    /// Each alert of the message, with its row in the outbox.
    pub(crate) fn alerts(&self) -> impl Iterator<Item = (&OutboxRecord, &EpisodeRecord)> {
        self.parts().flat_map(|part| {
            let others = part.others.iter().map(|(row, episode)| (row, episode));
            std::iter::once((&part.lead.row, &part.lead.episode)).chain(others)
        })
    }

    /// The failed attempts at the message. A new alert that joins it does not begin the count
    /// again.
    pub(crate) fn failures(&self) -> u32 {
        self.alerts().map(|(row, _)| row.attempts).max().unwrap_or(0)
    }

    /// `chars_max` is the receiver's limit for the text.
    pub(super) fn texts(&self, chars_max: usize, now_us: i64) -> Texts {
        let (lead, count) = (self.lead(), self.alerts().count());
        let mut texts = Texts::of(lead, now_us);
        if count > 1 {
            self.describe_all(&mut texts, chars_max, now_us);
        } else if lead.words.extent.subjects > 1 {
            self.name_all(&mut texts, chars_max);
        }
        if let Some(names) = &lead.words.still_failing
            && lead.template.title.is_empty()
        {
            texts.heading = format!("STILL FAILING: {}; {}", printable(names), texts.heading);
        }
        if let Some(group) = self.group() {
            texts.footer += &format!(", {group}");
        }
        // These texts name subjects by their stored keys.
        hide_credentials(&mut texts.footer);
        if count > 1 || lead.words.extent.subjects > 1 {
            let named = [&mut texts.title, &mut texts.heading, &mut texts.text];
            let annotations = texts.annotations.iter_mut();
            let copies = annotations.filter(|(name, _)| !name.ends_with("_url"));
            named.into_iter().chain(copies.map(|(_, text)| text)).for_each(hide_credentials);
        }
        texts
    }

    /// The labels of the route's group, such as `team=shop`, if all alerts are in one.
    fn group(&self) -> Option<String> {
        let first = &self.lead().row;
        let is_one = self.alerts().all(|(row, _)| row.group == first.group);
        let labels = first.group_labels.iter().map(|(name, value)| match name.as_str() {
            // The incident may have merged with an older one since the group began.
            BY_INCIDENT => format!("{name} {}", incidents::own_number(&self.lead().episode)),
            _ => format!("{name}={value}"),
        });
        let labels = shorten(&printable(&labels.collect::<Vec<_>>().join(" ")), LINE_CHARS_MAX);
        (is_one && !labels.is_empty()).then_some(labels)
    }

    fn describe_all(&self, texts: &mut Texts, chars_max: usize, now_us: i64) {
        let (lead, count) = (self.lead(), self.alerts().count());
        let incident = lead.episode.incident;
        let is_one_incident = incident != 0 && self.alerts().all(|(_, e)| e.incident == incident);
        if self.more.is_empty() || is_one_incident {
            self.name_all(texts, chars_max);
        } else {
            self.describe_parts(texts, chars_max, now_us);
        }
        // A mail program drops a mail with a known id, so other alerts need another id.
        let mut ids = Vec::from_iter(self.alerts().map(|(row, episode)| {
            let at_us = row.noticed_at_us.max(episode.fired_at_us);
            format!("{} {} {at_us}", row.episode, row.revision)
        }));
        ids.sort_unstable();
        let since = self.alerts().map(|(_, episode)| episode.fired_at_us).min().unwrap_or(0);
        texts.id = hash(&format!("{}\n{since}\n{}", lead.cluster, ids.join("\n")));
        texts.footer = format!("{count} alerts in {}", lead.episode.namespace);
        texts.is_digest = true;
        texts.annotations.insert("description".to_owned(), texts.text.clone());
    }

    /// Names the other subjects of one incident in the texts of its first alert.
    fn name_all(&self, texts: &mut Texts, chars_max: usize) {
        let mut subjects = Vec::new();
        for Part { lead, others, .. } in self.parts() {
            subjects.push(Subject::of_lead(lead));
            subjects.extend(others.iter().map(|(_, episode)| Subject::of(episode)));
        }
        let mut known = BTreeSet::new();
        subjects.retain(|subject| known.insert(subject.name.clone()));
        titles::name_all(texts, self.lead(), &subjects);
        if subjects.len() < 2 {
            return;
        }
        if self.lead().words.finding.is_some() {
            let part = words::shared_part(&self.lead().episode);
            let is_shared = self.alerts().all(|(_, episode)| words::shared_part(episode) == part);
            let reach = match part.is_some() && is_shared {
                true => "The finding holds for all of them.".to_owned(),
                false => format!("The finding is about {}.", subjects[0].name),
            };
            texts.text = join_lines(&[texts.text.clone(), reach]);
        }
        let is_resolve = self.lead().event() == Event::Resolved;
        let others = Vec::from_iter(subjects[1..].iter().map(|subject| {
            (subject.with_zones(), if is_resolve { String::new() } else { subject.error.clone() })
        }));
        // The title names the second subject.
        if others.len() > 1 || !others[0].1.is_empty() {
            texts.text = other_errors::append(&texts.text, &others, chars_max);
        }
    }

    fn describe_parts(&self, texts: &mut Texts, chars_max: usize, now_us: i64) {
        let count = self.alerts().count();
        let names: Vec<&str> = self.parts().map(|part| part.name.as_str()).collect();
        let share = chars_max / (names.len().min(LINES_MAX) + 1);
        let line_chars = share.clamp(LINE_CHARS_MIN, LINE_CHARS_MAX);
        let line = |part: &Part| {
            let mut title = Texts::of(&part.lead, now_us).title;
            let observed = part.lead.words.observed.as_ref();
            // The title has the HTTP status already, but only the reason of other errors.
            let run = observed.and_then(|observed| observed.run.as_ref());
            let error = error_of(observed);
            if run.is_some_and(|run| run.http_status == 0) && !title.contains(&error) {
                title += &format!(": {error}");
            }
            let more = and_more(part.others.len());
            format!("\u{2022} {}{more}", shorten(&title, line_chars.saturating_sub(more.len())))
        };
        let mut lines: Vec<String> = self.parts().take(LINES_MAX).map(line).collect();
        if names.len() > LINES_MAX {
            lines.push(format!("Also: {}", list(&names[LINES_MAX..])));
        }
        texts.title = shorten(&format!("{count} alerts: {}", list(&names)), LINE_CHARS_MAX);
        lines.extend(route_notes(self.lead()));
        lines.extend(
            self.alerts().find_map(|(row, _)| late_note(row, &self.lead().time_zone, now_us)),
        );
        let word = match self.lead().event() {
            Event::Resolved if self.lead().episode.ending() == Ending::Deleted => "DELETED",
            Event::Resolved if self.lead().episode.ending() == Ending::ZoneRemoved => "ENDED",
            Event::Resolved if self.parts().any(|p| p.lead.words.unrecovered_zones.is_some()) => {
                "ENDED"
            }
            Event::Resolved => "RESOLVED",
            Event::Reminder => reminder_prefix(self.lead()),
            Event::Firing | Event::Acknowledged | Event::Unacknowledged => {
                words::firing_word(&self.lead().episode).unwrap_or_default()
            }
        };
        texts.heading = format!("{word}: {}", texts.title);
        (texts.text, texts.response) = (lines.join("\n"), String::new());
        let overview = Some(self.lead().links.overview.clone()).filter(|url| !url.is_empty());
        texts.links = overview.map(|url| ("Overview", url)).into_iter().collect();
        texts.annotations.clear();
    }
}

fn and_more(others: usize) -> String {
    match others {
        0 => String::new(),
        1 => " (and 1 more alert)".to_owned(),
        others => format!(" (and {others} more alerts)"),
    }
}
