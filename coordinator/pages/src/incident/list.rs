//! The list of incidents. It shows which are open, and whether a person is handling them.

use maud::{Html, html};
use probity_api::{AlertState, Incident, List, Object, OutageState};

use crate::health::alert_handling::Handling;
use crate::health::outage_words::{began, lasted};
use crate::ui::marks::{Mark, mark};
use crate::ui::shell::{Head, Section, Site, Tone, document};
use crate::ui::table::{Columns, contains_words, filter};
use crate::ui::times::{Now, ago, moment};
use crate::ui::words::{between, count, text};

const COLUMNS: Columns =
    Columns("of-incidents", &["Incident", "Severity", "Start", "Duration", "Acknowledged by"]);

/// The title of a section of the list, and the mark of its rows.
type Part = (&'static str, Mark);
const ALARM: Part = ("Unacknowledged", Mark::Down);
const TAKEN: Part = ("In progress", Mark::Down);
const TICKET: Part = ("Not paging", Mark::Soon);
const RECOVERED: Part = ("Recovering, alert still firing", Mark::Past);
const COOLING: Part = ("Recovery period", Mark::Soon);
const RESOLVED: Part = ("Resolved", Mark::Past);

fn part(incident: &Incident) -> Part {
    let handling = Handling::of_incident(incident);
    match handling.tone() {
        _ if incident.state == AlertState::Resolved => RESOLVED,
        _ if handling.has_recovered() => RECOVERED,
        Tone::Alarm => ALARM,
        Tone::Taken => TAKEN,
        Tone::Finding => TICKET,
        Tone::Fine => COOLING,
    }
}

fn matches(Object { metadata, status, .. }: &Object<Incident>, words: &str) -> bool {
    let own = [&metadata.namespace, &status.headline, &status.severity];
    let alerts = status.alerts.iter().map(|alert| &alert.metadata.name);
    let texts = own
        .into_iter()
        .chain(&status.display_headline)
        .chain(&status.service)
        .chain(&status.probes)
        .chain(alerts);
    contains_words(&texts.map(String::as_str).collect::<Vec<_>>(), words)
}

/// Builds the list of the incidents that contain `words`.
pub fn incidents(site: &Site, incidents: &List<Incident>, words: &str) -> String {
    let now = site.now();
    let statuses = || incidents.items.iter().map(|incident| &incident.status);
    let open = statuses().filter(|incident| incident.state != AlertState::Resolved).count();
    let sentence = match open {
        0 if incidents.items.is_empty() => "No alert has fired yet.".to_owned(),
        0 => "No incident is open.".to_owned(),
        1 => "One incident is open.".to_owned(),
        count => format!("{count} incidents are open."),
    };
    let worst = statuses().map(|incident| Handling::of_incident(incident).tone()).max();
    let mut head = Head::new(Section::Incidents, worst.unwrap_or_default(), "incidents", sentence);
    if site.has_status_page && !site.may.publish.is_empty() {
        head.actions = html! { p.act { a.btn href="/incidents/news" { "Post update" } } };
    }
    let ended = statuses().filter_map(|incident| incident.resolved_at).max();
    if let Some(at) = ended.filter(|_| open == 0) {
        head.more = html! { "Last resolved: " (ago(at, now)) "." };
    } else if incidents.items.is_empty() {
        head.more = html! { "An alert opens an incident, which shows what fails and why." };
    }
    let found = incidents.items.iter().filter(|incident| matches(incident, words));
    let found: Vec<_> = found.map(|incident| (part(&incident.status), incident)).collect();
    let main = html! {
        (filter("incidents", words, found.len()))
        @for wanted in [ALARM, TAKEN, TICKET, RECOVERED, COOLING, RESOLVED] {
            @let of_part: Vec<_> = found.iter().filter(|(part, _)| *part == wanted).collect();
            (COLUMNS.section(wanted.0, &of_part, |(_, incident)| row(incident, wanted.1, now)))
        }
    };
    document(site, &head, &main)
}

fn row(incident: &Object<Incident>, state: Mark, now: Now<'_>) -> Html {
    let Object { metadata, status, .. } = incident;
    let began = began(status);
    let is_unknown = status.outage.as_ref().is_some_and(|o| o.state == OutageState::Unknown);
    let state = if is_unknown { Mark::Unknown } else { state };
    html! {
        tr {
            td {
                a href={ "/incidents/" (metadata.namespace) "/" (status.number) } data-row {
                    (mark(state)) (text(status.shown_headline()))
                }
                " " small {
                    (text(&metadata.namespace))
                    @if status.alert_count > 1 { ", " (count(status.alert_count as u64, "alert")) }
                }
            }
            td { (text(&status.severity)) }
            td data-l="began" { (moment(began, now)) }
            td data-l="lasted" {
                @match (&status.outage, status.resolved_at) {
                    (Some(outage), _) => (lasted(outage, now)),
                    (None, Some(at)) => (between(began, at)),
                    (None, None) => { (between(began, now)) " so far" }
                }
            }
            td data-l="acknowledged by" {
                @if let Some(taken) = &status.acknowledged { (text(&taken.by)) }
            }
        }
    }
}
