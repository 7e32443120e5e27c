//! The monthly report: the page about uptime, with the SLOs and the longest incidents.

use maud::{Html, html};
use probity_api::{MonthlyReport, Outage, OutageState};

use crate::health::outage_words;
use crate::slo::periods;
use crate::ui::shell::Site;
use crate::ui::words::text;
use crate::uptime::report::uptime_report;

/// Builds the report. `namespace` and `selector` are the filters that gave it, and can be empty.
pub fn monthly_report(
    site: &Site,
    report: &MonthlyReport,
    namespace: &str,
    selector: &str,
) -> String {
    let sections = html! {
        @if !report.slos.is_empty() { (periods::of_month(&report.slos)) }
        @if !report.incidents.is_empty() { (incidents(report)) }
        @for caveat in report.caveats() { p.note { (caveat) } }
    };
    uptime_report(site, &report.uptime, namespace, selector, &sections)
}

fn incidents(report: &MonthlyReport) -> Html {
    html! {
        section {
            h2 { "Longest incidents" }
            table.t.list {
                thead { tr { th { "Incident" } th { "Problem" } th { "Began" } th { "Lasted" } } }
                tbody {
                    @for one in &report.incidents {
                        tr {
                            td data-l="incident" { (one.number) }
                            td {
                                a href={ "/incidents/" (one.namespace) "/" (one.number) } data-row {
                                    (text(one.display_headline.as_ref().unwrap_or(&one.headline)))
                                }
                                " " small { (text(&one.namespace)) }
                            }
                            td data-l="began" { (report.uptime.local_time(one.outage.started_at)) }
                            td.top { (lasted(&one.outage)) }
                        }
                    }
                }
            }
        }
    }
}

fn lasted(outage: &Outage) -> String {
    match (outage.has_length(), outage.state == OutageState::Failing) {
        (true, true) => format!("{} so far", outage_words::length(outage)),
        (true, false) => outage_words::length(outage),
        (false, true) => "ongoing".to_owned(),
        (false, false) => "unknown".to_owned(),
    }
}
