//! The section "Timeline" of an incident's page: what happened to all its alerts, the notes, and
//! the changes that were announced around it.

use maud::{Html, html};
use probity_api::{IncidentEvent, IncidentEventKind};

use super::view::Incident;
use crate::ui::shell::Site;
use crate::ui::times::dated_clock;
use crate::ui::words::{capitalized, text};

/// The timeline includes the changes of this many seconds before the incident.
const BEFORE_S: i64 = 3_600;

/// An entry that begins with the name of a person, an alert or a receiver keeps its spelling.
fn sentence(event: &IncidentEvent) -> String {
    use IncidentEventKind::{Began, Escalated, Muted, Prober, Recovered, Reminded, Unmuted};
    match [Began, Recovered, Reminded, Escalated, Prober, Muted, Unmuted].contains(&event.kind) {
        true => capitalized(&text(&event.text)),
        false => text(&event.text),
    }
}

/// Draws the timeline, newest entry first. The pages of one host leave out the fleet.
pub(super) fn timeline(site: &Site, view: &Incident, form: &Html) -> Html {
    let now = site.now();
    let incident = &view.whole.status;
    let entries = incident.timeline.iter().rev();
    let entries = entries.filter(|e| !site.is_one_host || e.kind != IncidentEventKind::Prober);
    let mut all: Vec<_> = entries.map(|e| (e.at, sentence(e))).collect();
    let changes = view.around.events.iter().filter(|event| {
        event.kind.is_change()
            && event.from.as_second() > view.began().as_second() - BEFORE_S
            && event.from <= incident.resolved_at.unwrap_or(now.at)
    });
    all.extend(changes.map(|change| (change.from, format!("Change: {}", text(&change.name)))));
    all.sort_by_key(|(at, _)| std::cmp::Reverse(*at));
    html! {
        section.o5 {
            h2 { "Timeline" }
            (form)
            ol.log.tl {
                @for (at, what) in &all { li { (dated_clock(*at, now)) span { (what) } } }
            }
        }
    }
}
