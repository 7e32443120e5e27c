//! The list of incidents. It shows which are open, and whether a person is handling them.

use maud::{Markup, html};
use probity_api::{Alert, Episode, List, Object};

use super::table::{Columns, contains_words, filter};
use crate::attention::Handling;
use crate::marks::{Mark, mark};
use crate::shell::{Head, Section, Site, Tone, document, incident_path};
use crate::times::{Now, ago, moment};
use crate::words::{between, text};

const COLUMNS: Columns =
    Columns("of-incidents", &["What", "Severity", "Began", "Lasted", "Acknowledged by"]);

/// How much attention an incident needs. `None` if it is over.
fn tone(episode: &Object<Episode>, alerts: &List<Alert>) -> Option<Tone> {
    if episode.status.resolved_at.is_some() {
        return None;
    }
    let alert = alerts
        .items
        .iter()
        .find(|alert| alert.status.episode.as_ref() == Some(&episode.metadata.name));
    let held_by = alert.map_or(&[][..], |alert| &alert.status.held_by);
    Some(Handling::of_incident(&episode.status, held_by).tone())
}

fn summary(episode: &Object<Episode>) -> &str {
    episode.status.annotations.get("summary").unwrap_or(&episode.metadata.name)
}

/// Builds the list of the incidents that contain `words`. `alerts` holds the alerts that are
/// pending, firing or cooling down.
pub fn incidents(
    site: &Site,
    episodes: &List<Episode>,
    alerts: &List<Alert>,
    words: &str,
) -> String {
    let now = site.now();
    let mut all: Vec<_> = episodes.items.iter().map(|e| (tone(e, alerts), e)).collect();
    let open: Vec<Tone> = all.iter().filter_map(|(tone, _)| *tone).collect();
    let sentence = match open.len() {
        0 if all.is_empty() => "No alert has fired yet.".to_owned(),
        0 => "No incident is open.".to_owned(),
        1 => "One incident is open.".to_owned(),
        count => format!("{count} incidents are open."),
    };
    let worst = open.iter().copied().max().unwrap_or_default();
    let mut head = Head::new(Section::Incidents, worst, "incidents", sentence);
    let ended = episodes.items.iter().filter_map(|episode| episode.status.resolved_at).max();
    if let Some(at) = ended.filter(|_| open.is_empty()) {
        head.more = html! { "Last resolved: " (ago(at, now)) "." };
    }
    all.retain(|(_, e)| contains_words(&[&e.metadata.name, &e.status.severity, summary(e)], words));
    let sections = [
        (Some(Tone::Alarm), Mark::Down, "Needs you now"),
        (Some(Tone::Taken), Mark::Down, "Being handled"),
        (Some(Tone::Finding), Mark::Soon, "Not paging"),
        (Some(Tone::Fine), Mark::Soon, "Cooling down"),
        (None, Mark::Past, "Resolved"),
    ];
    let main = html! {
        (filter("incidents", words, all.len()))
        @for (wanted, state, title) in sections {
            @let of_tone: Vec<_> = all.iter().filter(|(tone, _)| *tone == wanted).collect();
            (COLUMNS.section(title, &of_tone, |(_, episode)| row(episode, state, now)))
        }
    };
    document(site, &head, &main)
}

fn row(episode: &Object<Episode>, state: Mark, now: Now<'_>) -> Markup {
    let Object { metadata, status, .. } = episode;
    html! {
        tr {
            td {
                a href=(incident_path(&metadata.name).unwrap_or_default()) data-row {
                    (mark(state)) (text(summary(episode)))
                }
                " " small { (text(&metadata.namespace)) }
            }
            td { (text(&status.severity)) }
            td data-l="began" { (moment(status.fired_at, now)) }
            td data-l="lasted" {
                (between(status.fired_at, status.resolved_at.unwrap_or(now.at)))
                @if status.resolved_at.is_none() { " so far" }
            }
            td data-l="acknowledged by" {
                @if let Some(taken) = &status.acknowledged { (text(&taken.by)) }
            }
        }
    }
}
