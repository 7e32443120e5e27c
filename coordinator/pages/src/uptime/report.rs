//! The report about one month: how long was each probe up, and when was it down?

use jiff::ToSpan;
use maud::{Html, html};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use probity_api::{ProbeUptime, UptimeReport, parse_month, uptime_percent};

use crate::ui::shell::{Head, Section, Site, Tone, document, probe_path};
use crate::ui::words::{duration, text, thousands};

/// These keep the page below 2 MiB. The files have all rows.
const PROBES_SHOWN: usize = 2_000;
const OUTAGES_SHOWN: usize = 1_000;

/// Builds the page, with `sections` between the uptime and the outages.
pub(crate) fn uptime_report(
    site: &Site,
    report: &UptimeReport,
    namespace: &str,
    selector: &str,
    sections: &Html,
) -> String {
    let title = format!("Uptime in {}", report.month);
    let mut head = Head::new(Section::Overview, Tone::Fine, &title, report.summary());
    let zone = report.time_zone.replace('+', "%2B");
    let labels = utf8_percent_encode(selector, NON_ALPHANUMERIC).to_string();
    let query = |month: &str| {
        format!("?month={month}&namespace={namespace}&timeZone={zone}&selector={labels}")
    };
    let neighbour = |months: i32| {
        let first = parse_month(&report.month).unwrap_or_default();
        query(&first.saturating_add(months.months()).strftime("%Y-%m").to_string())
    };
    head.is_still = true;
    head.more = html! {
        @if !namespace.is_empty() { "Namespace " (text(namespace)) ". " }
        @if !selector.is_empty() { "Labels " (text(selector)) ". " }
        "Time zone " (text(&report.time_zone)) ". "
        span.screenonly {
            a href=(neighbour(-1)) { "Month before" } ". "
            @if !report.is_open { a href=(neighbour(1)) { "Month after" } "." }
        }
    };
    head.actions = html! {
        p.act {
            a.btn href={ "/probes/uptime.csv" (query(&report.month)) } download { "Uptime as CSV" }
            a.btn href={ "/probes/outages.csv" (query(&report.month)) } download {
                "Outages as CSV"
            }
        }
    };
    let main = html! {
        form.filter {
            input name="month" type="search" aria-label="Month" placeholder="Month, as 2026-11"
                value=(report.month);
            input name="namespace" type="search" aria-label="Namespace" placeholder="Namespace"
                value=(namespace);
            input name="selector" type="search" aria-label="Labels"
                placeholder="Labels, as team=shop" value=(selector);
            input name="timeZone" type="search" aria-label="Time zone" placeholder="Time zone"
                value=(report.time_zone);
            button.btn { "Show" }
        }
        @if !report.items.is_empty() { (probes(report)) }
        (sections)
        @if report.outage_count() > 0 { (outages(report)) }
    };
    document(site, &head, &main)
}

fn probes(report: &UptimeReport) -> Html {
    html! {
        section {
            h2 { "Uptime" small { "the lowest first" } }
            table.t.list.of-periods {
                thead { tr {
                    th { "Probe" } th { "Uptime" } th { "Down" } th { "Outages" } th { "Longest" }
                    th { "Maintenance" } th { "Note" }
                } }
                tbody {
                    @for probe in report.worst_first().iter().take(PROBES_SHOWN) { (row(probe)) }
                }
            }
            p.note {
                @if report.items.len() > PROBES_SHOWN {
                    "These are the first " (thousands(PROBES_SHOWN as u64)) "; the CSV has all. "
                }
                "Uptime omits time without results, "
                "and failures that began in a maintenance window, until its end. "
                "A failure of some zones or targets counts in proportion."
            }
        }
    }
}

fn row(probe: &ProbeUptime) -> Html {
    html! {
        tr {
            td { (name(probe)) }
            td.top { @if let Some(share) = probe.uptime { (uptime_percent(share)) "\u{a0}%" } }
            td data-l="down" { @if probe.down_seconds > 0.0 { (duration(probe.down_seconds)) } }
            td data-l="outages" { @if probe.uptime.is_some() { (probe.outage_count) } }
            td data-l="longest" { (probe.longest_seconds().map(duration).unwrap_or_default()) }
            td data-l="maintenance" {
                @if probe.maintenance_seconds > 0.0 { (duration(probe.maintenance_seconds)) }
            }
            td { (probe.remarks()) }
        }
    }
}

fn outages(report: &UptimeReport) -> Html {
    let mut shown = report.outages();
    shown.sort_by(|(_, a), (_, b)| b.length_seconds().total_cmp(&a.length_seconds()));
    shown.truncate(OUTAGES_SHOWN);
    shown.sort_by_key(|(_, outage)| outage.start);
    let left_out = report.outage_count().saturating_sub(shown.len());
    html! {
        section {
            h2 { "Outages" }
            table.t.list {
                thead { tr {
                    th { "Probe" } th { "From" } th { "Until" } th { "Down" } th { "Note" }
                } }
                tbody {
                    @for (probe, outage) in shown {
                        tr {
                            td {
                                (name(probe))
                                @if !outage.target.is_empty() { " " (text(&outage.target)) }
                            }
                            td data-l="from" { (report.local_time(outage.start)) }
                            td data-l="until" {
                                @if outage.is_ongoing { "ongoing" }
                                @else { (report.local_time(outage.end)) }
                            }
                            td.top { (duration(outage.own_down_seconds())) }
                            td { (probe.remark_of(outage)) }
                        }
                    }
                }
            }
            @if left_out > 0 {
                p.note { "Shorter outages that are not listed: " (thousands(left_out as u64)) "." }
            }
        }
    }
}

fn name(item: &ProbeUptime) -> Html {
    let probe = &item.metadata;
    let name = text(probe.shown_name());
    html! {
        @if item.deleted_at.is_some() { (name) }
        @else { a href=(probe_path(&probe.namespace, &probe.name)) data-row { (name) } }
        " " small { (text(&probe.namespace)) }
    }
}
