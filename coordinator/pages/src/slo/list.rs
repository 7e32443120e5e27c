//! The list of SLOs: which budgets are in danger?

use maud::{Html, html};
use probity_api::{Alert, AlertState, List, Object, OutageState, Slo};

use super::page::{outage_state, tone};
use crate::slo::words::{goal, measures};
use crate::ui::marks::{Mark, mark};
use crate::ui::shell::{Head, Section, Site, document, slo_path};
use crate::ui::table::{Columns, contains_words, filter};
use crate::ui::words::{names, percent, text};

const COLUMNS: Columns =
    Columns("of-slos", &["SLO", "Indicator", "Objective", "Budget", "Remaining"]);

/// The icon for an SLO. In order of priority: an alert fires and runs fail, data is missing, the
/// budget is spent, an alert fires for a past failure, or all is fine.
fn state(slo: &Object<Slo>, alerts: &List<Alert>) -> Mark {
    let is_firing = slo.status.rules.iter().any(|rule| rule.state == AlertState::Firing);
    let outage = if is_firing { outage_state(&slo.metadata, alerts) } else { None };
    let (is_unknown, is_over) =
        (outage == Some(&OutageState::Unknown), outage == Some(&OutageState::Recovered));
    if is_firing && !is_unknown && !is_over {
        Mark::Down
    } else if slo.status.no_data || slo.status.budget.unknown || is_unknown {
        Mark::Unknown
    } else if slo.status.is_spent() {
        Mark::Soon
    } else if is_over {
        Mark::Past
    } else {
        Mark::Up
    }
}

/// Builds the list of the SLOs that contain `words`. Those with the least budget come first.
pub fn slos(site: &Site, slos: &List<Slo>, alerts: &List<Alert>, words: &str) -> String {
    let objectives = slos.items.iter().flat_map(Object::with_objectives);
    let mut all: Vec<_> = objectives.map(|slo| (state(slo, alerts), slo)).collect();
    all.sort_by_key(|(_, slo)| slo.status.budget.left_ppm);
    let tone = all.iter().map(|(_, slo)| tone(slo, alerts)).max().unwrap_or_default();
    let mut head = Head::new(Section::Slos, tone, "SLOs", sentence(&all));
    if all.is_empty() {
        head.more = html! {
            "An SLO limits how much may fail, and alerts you before it is broken. "
            "To set one, fill in the field “SLO” of a new or an existing probe."
        };
    } else {
        head.actions = html! { p.act { a.btn href="/slos/report" { "View past periods" } } };
    }
    all.retain(|(_, Object { metadata, status, .. })| {
        contains_words(&[&metadata.namespace, &metadata.name, &status.probe], words)
    });
    let sections = [
        (Mark::Down, "High burn rate"),
        (Mark::Unknown, "Insufficient data"),
        (Mark::Soon, "Budget spent"),
        (Mark::Past, "Recovered, alert still firing"),
        (Mark::Up, "Budget left"),
    ];
    let main = html! {
        @if slos.items.is_empty() {
            @if !site.may.edit.is_empty() {
                p.act { a.btn.main href="/probes/new" { "Add probe with SLO" } }
            }
            p.note { "For an SLO on metrics: " code { "probity explain slo" } }
        }
        (filter("SLOs", words, all.len()))
        @for (wanted, title) in sections {
            @let of_state = all.iter().filter(|(state, _)| *state == wanted);
            (COLUMNS.section(title, &of_state.collect::<Vec<_>>(), |(_, slo)| row(slo, wanted)))
        }
    };
    document(site, &head, &main)
}

fn sentence(all: &[(Mark, &Object<Slo>)]) -> String {
    let named = |wanted: Mark| -> Vec<&str> {
        let of_state = all.iter().filter(|(state, _)| *state == wanted);
        of_state.map(|(_, slo)| slo.metadata.name.as_str()).collect()
    };
    let (burning, unknown, spent) = (named(Mark::Down), named(Mark::Unknown), named(Mark::Soon));
    let is_estimated =
        all.iter().any(|(mark, slo)| *mark == Mark::Soon && slo.status.budget.estimated);
    match (burning.len(), unknown.len(), spent.len()) {
        _ if all.is_empty() => "There are no SLOs yet.".to_owned(),
        (0, 0, 0) => "Every SLO has some budget left.".to_owned(),
        (0, 0, _) if is_estimated => format!("The budget of {} may be spent.", names(spent)),
        (0, 0, 1) => format!("The budget of {} is spent.", names(spent)),
        (0, 0, _) => format!("The budgets of {} are spent.", names(spent)),
        (0, ..) => format!("Too much data is missing or wrong to evaluate {}.", names(unknown)),
        (1, ..) => format!("{} spends its budget too fast.", names(burning)),
        _ => format!("{} spend their budgets too fast.", names(burning)),
    }
}

fn row(slo: &Object<Slo>, state: Mark) -> Html {
    let Object { metadata, status, .. } = slo;
    let left = status.left().unwrap_or(0.0).clamp(0.0, 1.0);
    let bound = probity_api::AtLeast(status.budget.estimated);
    html! {
        tr {
            td {
                a href=(slo_path(metadata)) data-row {
                    (mark(state)) (text(&metadata.name))
                }
                " " small { (text(&metadata.namespace)) }
            }
            td data-l="measures" { (measures(slo)) }
            td { (goal(status)) }
            td {
                @if let Some(why) = status.why_unknown() { span.dim { (text(&why)) } } @else {
                    svg.left height="8" aria-hidden="true" {
                        rect width="100%" height="8" {}
                        rect width=(format!("{:.1}%", left * 100.0)) height="8" {}
                    }
                }
            }
            td.top {
                @if status.budget.unknown { "unknown" }
                @else if left > 0.0 { (bound) (percent(left)) }
                @else if status.budget.estimated { "maybe spent" }
                @else { "spent" }
            }
        }
    }
}
