//! The urgent incidents on the overview. A few are described in detail. Many become a table with
//! one line for each, so that the page stays readable when everything fails at once.

use maud::{Markup, html};
use probity_api::{FactKind, Object};

use crate::attention::{acknowledge_button, fact, place, source, summary};
use crate::controls::Permissions;
use crate::findings::{Condition, Findings, Firing};
use crate::marks::{Mark, mark, runs_by_prober};
use crate::runs::{newest_bad, reach};
use crate::shell::{Site, Tone, incident_path};
use crate::slo::outlook;
use crate::times::Now;
use crate::troubled::{failing_check, incident_or_list, what};
use crate::words::{count, names, text, thousands};

/// With more urgent incidents than this, the overview shows tables.
const IN_DETAIL_MAX: usize = 3;
/// Maximum number of rows in each of these tables.
const ROWS_MAX: usize = 12;

/// The buttons of an incident: acknowledge it, and open its page.
pub(crate) fn actions(may: &Permissions, firing: &Firing<'_>, is_one_of_several: bool) -> Markup {
    let Object { metadata, status, .. } = firing.alert;
    let (source, rule) = source(metadata);
    html! {
        p.act {
            @if status.acknowledged.is_none() {
                (acknowledge_button(may, &metadata.namespace, source, rule, is_one_of_several))
            }
            @if let Some(path) = incident_path(status) {
                a.btn href=(path) { "Open the incident" }
            }
        }
    }
}

pub(crate) fn needs_you(site: &Site, found: &Findings<'_>) -> Markup {
    let title = |firing: &Firing<'_>| match firing.handling().tone() {
        Tone::Alarm => "Needs you now",
        Tone::Taken => "Being handled",
        Tone::Finding | Tone::Fine => "Budget recovering",
    };
    html! {
        @for part in found.urgent.chunk_by(|a, b| title(a) == title(b)) {
            section {
                @if found.urgent.len() <= IN_DETAIL_MAX {
                    h2 { (title(&part[0])) }
                    @for firing in part { (in_detail(site, firing)) }
                } @else {
                    h2 { (title(&part[0])) small { (count(part.len() as u64, "incident")) } }
                    (table(site.now(), part))
                }
            }
        }
    }
}

fn name(firing: &Firing<'_>) -> Markup {
    let Object { metadata, status, .. } = firing.alert;
    let state = match firing.condition() {
        Condition::Failing | Condition::Other => Mark::Down,
        Condition::Unknown => Mark::Unknown,
        Condition::Recovered => Mark::Past,
    };
    html! {
        a href=(incident_or_list(status)) data-row { (mark(state)) (firing.subject()) }
        @if metadata.namespace != "default" { " " small { (text(&metadata.namespace)) } }
    }
}

/// What is wrong, in a few words.
pub(crate) fn problem(now: Now<'_>, firing: &Firing<'_>) -> String {
    match firing.probe.filter(|_| firing.is_down() && firing.condition() == Condition::Failing) {
        Some(probe) => what(&probe.status, now),
        None if firing.condition() == Condition::Failing => {
            text(summary(&firing.alert.status).unwrap_or_default())
        }
        None => firing.sentence(now),
    }
}

fn table(now: Now<'_>, incidents: &[Firing<'_>]) -> Markup {
    html! {
        table.t.many {
            thead { tr { th { "Incident" } th { "What" } th { "For" } th { "Page" } } }
            tbody {
                @for firing in incidents.iter().take(ROWS_MAX) {
                    @let also = firing.also_failing().len();
                    tr {
                        td { (name(firing)) @if also > 0 { " " small { "and " (also) " more" } } }
                        td { (problem(now, firing)) }
                        td.top.nw { (firing.age(now)) }
                        td { (firing.handling().sentence(now)) }
                    }
                }
            }
        }
        @if incidents.len() > ROWS_MAX {
            p.note {
                "And " (thousands((incidents.len() - ROWS_MAX) as u64)) " more. "
                a href="/incidents" { "All incidents" }
            }
        }
    }
}

fn in_detail(site: &Site, firing: &Firing<'_>) -> Markup {
    let now = site.now();
    let failing = firing.probe.filter(|_| firing.condition() == Condition::Failing);
    let run = failing.and_then(|probe| newest_bad(probe.status.checks()).zip(Some(probe)));
    html! {
        article.now {
            div {
                h3 { (name(firing)) }
                @if let Some(((_, run), probe)) = run { (reach(&probe.status.kind, run)) }
            }
            div {
                @if let Some(probe) = failing {
                    (runs_by_prober(site, failing_check(probe.status.checks())))
                } @else {
                    p.dim { (firing.sentence(now)) }
                }
            }
            (facts(now, firing))
        }
    }
}

/// The facts of an incident: its deliveries, what else happened, the affected zones and probes, and
/// the remaining budget.
fn facts(now: Now<'_>, firing: &Firing<'_>) -> Markup {
    const WANTED: [FactKind; 2] = [FactKind::Changed, FactKind::Meanwhile];
    const RECEIVERS: usize = 2;
    let (handling, also) = (firing.handling(), firing.also_failing());
    let lines = firing.alert.status.explanation.iter().flat_map(|words| &words.facts);
    let place = firing.probe.filter(|_| firing.is_down()).map(|probe| place(&probe.status));
    html! {
        dl.facts {
            div {
                dt { "Page" }
                dd {
                    @for (_, known) in handling.receivers(now).into_iter().take(RECEIVERS) {
                        (known) " "
                    }
                    b { (handling.sentence(now)) }
                }
            }
            @for line in lines.filter(|line| WANTED.contains(&line.kind)) { (fact(line)) }
            @if let Some(place) = place.filter(|place| !place.is_empty()) {
                div { dt { "Down" } dd { (place) } }
            }
            @if !also.is_empty() { div { dt { "With it" } dd { (names(also)) } } }
            @if let Some(slo) = firing.all().find_map(|firing| firing.slo) {
                div { dt { "Budget" } dd { (outlook(&slo.status, now)) } }
            }
        }
    }
}
