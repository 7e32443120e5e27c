//! The report about SLOs: which periods met their objectives?

use std::collections::BTreeMap;

use maud::{Html, html};
use probity_api::{
    Compliance, ComplianceResult, List, Metadata, Object, PeriodResult, PeriodState,
    compliance_summary,
};

use super::words::exact_percent;
use crate::ui::marks::{Mark, mark};
use crate::ui::shell::{Head, Section, Site, Tone, document, slo_path};
use crate::ui::words::{percent, text};

/// The page of an SLO shows this many of its newest periods.
const NEWEST_MAX: usize = 12;

/// Builds the report. `month` and `namespace` are the filters that gave `all`, and can be empty.
pub fn slo_report(site: &Site, all: &List<Compliance>, month: &str, namespace: &str) -> String {
    let mut by_period: BTreeMap<&str, Vec<(&Object<Compliance>, &PeriodResult)>> = BTreeMap::new();
    for objective in &all.items {
        for result in &objective.status.periods {
            by_period.entry(&result.period.name).or_default().push((objective, result));
        }
    }
    for rows in by_period.values_mut() {
        rows.sort_by_key(|(_, result)| result.result != ComplianceResult::Missed);
    }
    let is_missed = by_period.values().flatten().any(|(_, r)| r.result == ComplianceResult::Missed);
    let tone = if is_missed { Tone::Finding } else { Tone::Fine };
    let mut head = Head::new(Section::Slos, tone, "SLO report", compliance_summary(&all.items));
    head.is_still = true;
    head.more = html! {
        @if all.next.is_some() {
            b { "These are only the first SLOs: choose a month or a namespace. " }
        }
        "Each period uses the objective that applied then. For a spreadsheet: "
        code { "probity slo report -A -o csv" }
    };
    let main = html! {
        form.filter {
            input name="month" type="search" aria-label="Month" placeholder="Month, as 2026-11"
                value=(month);
            input name="namespace" type="search" aria-label="Namespace" placeholder="Namespace"
                value=(namespace);
            button.btn { "Show" }
        }
        @for (name, rows) in by_period.iter().rev() {
            section {
                h2 { (text(name)) }
                (table("SLO", &html! {
                    @for (slo, result) in rows { (row(&slo.status, result, &name_of(slo))) }
                }))
            }
        }
    };
    document(site, &head, &main)
}

/// The section about SLOs in the monthly report.
pub(crate) fn of_month(all: &[Object<Compliance>]) -> Html {
    let mut rows = Vec::new();
    for slo in all {
        rows.extend(slo.status.periods.iter().map(|result| (slo, result)));
    }
    rows.sort_by_key(|(_, result)| result.result != ComplianceResult::Missed);
    html! {
        section {
            h2 { "SLOs" small { (compliance_summary(all)) } }
            (table("SLO", &html! {
                @for (slo, result) in rows {
                    (row(&slo.status, result, &html! {
                        (name_of(slo))
                        @if let Some(name) = &slo.status.objective { " " small { (text(name)) } }
                        " " small { (text(&result.period.name)) }
                    }))
                }
            }))
        }
    }
}

fn name_of(objective: &Object<Compliance>) -> Html {
    let slo = &objective.metadata;
    html! {
        @if objective.status.deleted_at.is_some() { (text(&slo.name)) }
        @else { a href=(slo_path(slo)) data-row { (text(&slo.name)) } }
        " " small { (text(&slo.namespace)) }
    }
}

/// Whether the open period of an objective is below its target.
pub(super) fn is_missed_so_far(slo: &Metadata, all: &List<Compliance>) -> bool {
    let own = all.items.iter().filter(|item| item.metadata.name == slo.name);
    own.flat_map(|item| &item.status.periods)
        .any(|one| one.state == PeriodState::Open && one.result == ComplianceResult::Missed)
}

/// The section about periods on the page of one objective.
pub(super) fn of_slo(slo: &Metadata, all: &List<Compliance>) -> Html {
    let Some(own) = all.items.iter().find(|item| item.metadata.name == slo.name) else {
        return html! {};
    };
    html! {
        section {
            h2 { "Periods" small { "each uses the objective that applied then" } }
            (table("Period", &html! {
                @for result in own.status.periods.iter().rev().take(NEWEST_MAX) {
                    (row(&own.status, result, &html! {
                        (text(&result.period.name)) " " small { (text(&result.period.time_zone)) }
                    }))
                }
            }))
            p.note {
                "Each period has a budget of its own, which is small if the SLO began late in it. "
                "So its share can differ from that of a rolling window."
            }
        }
    }
}

fn table(first: &str, rows: &Html) -> Html {
    html! {
        table.t.list.of-periods {
            thead { tr {
                th { (first) } th { "Result" } th { "Objective" } th { "Achieved" }
                th { "Period budget spent" } th { "Note" }
            } }
            tbody { (rows) }
        }
    }
}

fn row(objective: &Compliance, result: &PeriodResult, first: &Html) -> Html {
    let state = match result.result {
        ComplianceResult::Met => Mark::Up,
        ComplianceResult::Missed if result.state == PeriodState::Open => Mark::Soon,
        ComplianceResult::Missed => Mark::Down,
        ComplianceResult::NoData | ComplianceResult::Other(_) => Mark::Unknown,
    };
    let target = Some(result.target_ppm).filter(|ppm| *ppm > 0);
    let spent = result.spent_ppm.map(|ppm| percent(ppm as f64 / 1e6));
    html! {
        tr {
            td { (first) }
            td.top { (mark(state)) (text(&result.verdict())) }
            td data-l="objective" { (target.map(exact_percent).unwrap_or_default()) }
            td data-l="achieved" { (result.achieved_ppm.map(exact_percent).unwrap_or_default()) }
            td data-l="period budget spent" { (spent.unwrap_or_default()) }
            td { (text(&objective.remarks_of(result))) }
        }
    }
}
