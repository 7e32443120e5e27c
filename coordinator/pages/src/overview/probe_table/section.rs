//! The table of probes with its tabs and its pager. Each of their links keeps the search.

use maud::{Html, html};
use probity_api::HealthState;

use super::model::ProbeTable;
use super::row::row;
use crate::health::status_badge::key;
use crate::ui::controls::add_probe_link;
use crate::ui::search::Search;
use crate::ui::shell::Site;
use crate::ui::words::{text, thousands};

pub(crate) fn probe_table(site: &Site, table: &ProbeTable, search: &Search) -> Html {
    let total = thousands(table.counts.values().sum::<usize>() as u64);
    html! {
        section #probes .first {
            div.hh {
                h2 { "Probes" }
                (tabs(table, search, &total))
                (add_probe_link(&site.may))
            }
            @if !search.words.is_empty() {
                p.dim {
                    (total) " found for “" (text(&search.words)) "”. " a href="/" { "Show all" }
                }
            }
            @if table.rows.is_empty() { p.dim { "No probes." } } @else {
                table.probes {
                    thead { tr {
                        th { "Status" } th { "Name" } th { "Recent runs" }
                        @if !site.is_one_host { th { "Zones up" } }
                        th { "Latency" } th { "Uptime (30\u{a0}d)" } th.budget { "Error budget" }
                    } }
                    tbody { @for probe in &table.rows { (row(site, probe)) } }
                }
            }
            (pager(table, search))
            p.note {
                @if !site.is_one_host { a href="/zones" { "Status by zone" } " · " }
                a href="/probes/uptime" { "Uptime by month" }
            }
        }
    }
}

fn path(search: &Search, status: Option<&HealthState>) -> String {
    match status {
        Some(status) => format!("{}&status={}", search.path(), key(status)),
        None => search.path(),
    }
}

fn tabs(table: &ProbeTable, search: &Search, total: &str) -> Html {
    let current =
        |status: Option<&HealthState>| (status == table.status.as_ref()).then_some("true");
    html! {
        span.by role="group" aria-label="Status" {
            a href=(path(search, None)) aria-current=[current(None)] { "All " (total) }
            @for state in &HealthState::ALL {
                @let count = table.count(state);
                @if count > 0 || table.status.as_ref() == Some(state) {
                    a href=(path(search, Some(state))) aria-current=[current(Some(state))] {
                        (state.label()) " " (thousands(count as u64))
                    }
                }
            }
        }
    }
}

fn pager(table: &ProbeTable, search: &Search) -> Html {
    let link = |page: usize| format!("{}&page={page}", path(search, table.status.as_ref()));
    html! {
        @if table.pages > 1 {
            p.pager {
                @if table.page > 1 { a rel="prev" href=(link(table.page - 1)) { "Previous" } }
                span { "Page " (table.page) " of " (table.pages) }
                @if table.page < table.pages { a rel="next" href=(link(table.page + 1)) { "Next" } }
            }
        }
    }
}
