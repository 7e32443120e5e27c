//! Renders table cells for an incident or a game day, such as when it began and how long it lasted.
//! The probe page and the SLO page both use these cells to list failures.

use jiff::Timestamp;
use maud::{Html, html};
use probity_api::OutageState;

use super::outage_words::lasted;
use crate::ui::marks::{Mark, mark};
use crate::ui::surroundings::{Event, EventKind, Surroundings};
use crate::ui::times::{Now, moment};
use crate::ui::words::{between, text};

/// How many failures the page of a probe lists.
const SHOWN: usize = 20;

pub(crate) fn link(event: &Event) -> Html {
    let name = text(&event.name);
    html! { @if event.path.is_empty() { (name) } @else { a href=(event.path) data-row { (name) } } }
}

/// Renders the column headers for a table of incidents and game days. [`cells`] renders the
/// matching cells.
pub(crate) fn headers() -> Html {
    html! { th { "Start" } th { "Duration" } th { "Alert" } th { "Acknowledged" } }
}

pub(crate) fn cells(event: &Event, now: Now<'_>) -> Html {
    let after = |at: Option<Timestamp>| {
        html! {
            @if let Some(at) = at { "after " (between(event.from, at)) }
        }
    };
    html! {
        td.nw data-l="Start" { (moment(event.from, now)) }
        td.nw data-l="Duration" {
            @match (&event.outage, event.to) {
                (Some(outage), _) => (lasted(outage, now)),
                (None, Some(to)) => (between(event.from, to)),
                (None, None) => { (between(event.from, now)) " so far" }
            }
        }
        td.nw data-l="Alert" { (after(event.fired_at)) }
        td.nw data-l="Acknowledged" { (after(event.acknowledged_at)) }
    }
}

/// The incidents and game days of a probe.
pub(crate) fn failures(around: &Surroundings, now: Now<'_>) -> Html {
    let state = |event: &Event| match event.to {
        _ if event.kind == EventKind::GameDay => Mark::Made,
        _ if event.outage.as_ref().is_some_and(|o| o.state == OutageState::Unknown) => {
            Mark::Unknown
        }
        Some(_) => Mark::Past,
        None if event.kind == EventKind::Warning => Mark::Soon,
        None => Mark::Down,
    };
    let listed =
        || around.events.iter().filter(|e| e.kind.is_failure() || e.kind == EventKind::Warning);
    html! {
        @if listed().next().is_some() {
            section {
                h2 { "Incidents" }
                table.t {
                    thead { tr { th { "Incident" } (headers()) } }
                    tbody {
                        @for event in listed().take(SHOWN) {
                            tr { td { (mark(state(event))) (link(event)) } (cells(event, now)) }
                        }
                    }
                }
            }
        }
    }
}
