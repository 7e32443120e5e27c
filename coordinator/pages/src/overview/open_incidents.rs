//! The open incidents on the overview, with one line for each. Urgent ones come first.

use maud::{Html, html};
use probity_api::{Incident, Object};

use super::triage::{Condition, Findings, Firing};
use crate::health::alert_handling::{Handling, acknowledge_button, incident_subject, source};
use crate::health::outage_words::{age, began};
use crate::probe::problem_summary::what;
use crate::ui::controls::Permissions;
use crate::ui::marks::{Mark, mark};
use crate::ui::shell::incident_path;
use crate::ui::times::{Now, moment};
use crate::ui::words::{text, thousands};

/// Additional incidents are only counted, so that the page stays readable when everything fails.
const ROWS_MAX: usize = 12;
/// How many receivers a row names.
const RECEIVERS_MAX: usize = 2;

/// The buttons of an incident: acknowledge it, and open its page.
pub(crate) fn actions(may: &Permissions, firing: &Firing<'_>, is_one_of_several: bool) -> Html {
    let Object { metadata, status, .. } = firing.alert;
    let (source, rule) = source(metadata);
    html! {
        p.act {
            @if status.acknowledged.is_none() {
                (acknowledge_button(may, &metadata.namespace, source, rule, is_one_of_several))
            }
            @if let Some(path) = incident_path(status) {
                a href=(path) { "View incident" }
            }
        }
    }
}

pub(crate) fn open_incidents(now: Now<'_>, found: &Findings<'_>) -> Html {
    let all = Vec::from_iter(found.urgent.iter().chain(&found.tickets));
    html! {
        @if !all.is_empty() || !found.closing.is_empty() {
            section { h2 { "Open incidents" } (table(now, &all, &found.closing)) }
        }
    }
}

fn name(firing: &Firing<'_>) -> Html {
    let Object { metadata, status, .. } = firing.alert;
    let state = match firing.condition() {
        Condition::Failing | Condition::Other if firing.is_urgent() => Mark::Down,
        Condition::Failing | Condition::Other => Mark::Soon,
        Condition::Unknown => Mark::Unknown,
        Condition::Recovered => Mark::Past,
    };
    let path = incident_path(status).unwrap_or_else(|| "/incidents".to_owned());
    html! {
        a href=(path) data-row { (mark(state)) (firing.shown_name()) }
        @if metadata.namespace != "default" { " " small { (text(&metadata.namespace)) } }
    }
}

/// What is wrong, in a few words.
pub(crate) fn problem(now: Now<'_>, firing: &Firing<'_>) -> String {
    match firing.probe.filter(|_| firing.is_down() && firing.condition() == Condition::Failing) {
        Some(probe) => what(&probe.status, now),
        None => firing.sentence(now),
    }
}

/// The row of an incident whose alerts have resolved or cool down.
fn closing_row(now: Now<'_>, Object { metadata, status, .. }: &Object<Incident>) -> Html {
    let lasted = age(status.outage.as_ref(), Some(began(status)), now);
    html! {
        tr {
            td {
                a href={ "/incidents/" (metadata.namespace) "/" (status.number) } data-row {
                    (mark(Mark::Past)) (incident_subject(status))
                }
                @if status.probes.len() > 1 {
                    " " small { "and " (status.probes.len() - 1) " more" }
                }
                @if metadata.namespace != "default" { " " small { (text(&metadata.namespace)) } }
            }
            td {
                @match status.closes_at {
                    Some(at) => { "Recovering; closes at " (moment(at, now)) " at the earliest." }
                    None => "In its recovery period.",
                }
            }
            td.top.nw { (lasted.unwrap_or_default()) }
            td {
                @let receivers = Handling::of_incident(status).receivers(now);
                @for (_, known) in receivers.iter().take(RECEIVERS_MAX) { (known) " " }
            }
        }
    }
}

fn table(now: Now<'_>, incidents: &[&Firing<'_>], closing: &[&Object<Incident>]) -> Html {
    let count = incidents.len() + closing.len();
    html! {
        table.t.many {
            thead { tr {
                th { "Incident" } th { "Problem" } th { "Duration" } th { "Notifications" }
            } }
            tbody {
                @for firing in incidents.iter().take(ROWS_MAX) {
                    @let also = firing.also_failing().len();
                    tr {
                        td { (name(firing)) @if also > 0 { " " small { "and " (also) " more" } } }
                        td { (problem(now, firing)) }
                        td.top.nw { (firing.age(now)) }
                        td {
                            @let handling = firing.handling();
                            @for (_, known) in handling.receivers(now).iter().take(RECEIVERS_MAX) {
                                (known) " "
                            }
                            (handling.sentence(now))
                        }
                    }
                }
                @for incident in closing.iter().take(ROWS_MAX.saturating_sub(incidents.len())) {
                    (closing_row(now, incident))
                }
            }
        }
        @if count > ROWS_MAX {
            p.note {
                "And " (thousands((count - ROWS_MAX) as u64)) " more. "
                a href="/incidents" { "All incidents" }
            }
        }
    }
}
