//! The table of checks and zones. A working zone shows only its latency, so trouble stands out.

use maud::{Html, html};
use probity_api::{
    Alert, HealthState, List, ZoneCell, ZoneColumn, ZoneCondition, ZoneRow, ZoneTable,
};
use probity_proto::zone::{self, ZONES_MAX};

use super::mesh;
use crate::health::alert_handling::Handling;
use crate::health::status_badge::status_mark;
use crate::ui::marks::{mark, with_commands};
use crate::ui::shell::{Head, Section, Site, Tone, document, probe_path};
use crate::ui::table::{filter, pager};
use crate::ui::times::Now;
use crate::ui::words::{between, count, duration, names, optional, text, thousands};

/// Sums up the table, for the page and for the terminal.
pub fn zones_sentence(table: &ZoneTable) -> String {
    match mesh::describe_trouble(&table.meshes) {
        Some(links) if table.failing == 0 => links,
        Some(links) => format!("{} {links}", describe_checks(table)),
        None if table.total == 0 && !table.meshes.is_empty() => "No link is failing.".to_owned(),
        None => describe_checks(table),
    }
}

fn describe_checks(table: &ZoneTable) -> String {
    let all = count(table.total as u64, "check");
    let part = |number: usize, verb: &str| {
        format!(
            "{} of {all} {verb}{}",
            thousands(number as u64),
            if number == 1 { "s" } else { "" }
        )
    };
    let place = |word: &str, number: fn(&ZoneColumn) -> usize| {
        let zones = table.zones.iter().filter(|zone| number(zone) > 0);
        let zones: Vec<&str> = zones.map(|zone| zone::shown(&zone.name)).collect();
        if zones.is_empty() { String::new() } else { format!(" {word} {}", names(zones)) }
    };
    match (table.total, table.failing, table.incomplete) {
        (0, ..) => "No checks found.".to_owned(),
        (_, 0, 0) => "No check is failing in any counted zone.".to_owned(),
        (_, 0, some) => format!("{} results{}.", part(some, "lack"), place("from", |z| z.lacking)),
        (_, some, _) => format!("{}{}.", part(some, "fail"), place("in", |z| z.failing)),
    }
}

/// Says how the checks with `count: 1` can use the other zones.
pub fn confined_advice(table: &ZoneTable) -> Option<String> {
    if table.confined == 0 {
        return None;
    }
    Some(format!(
        "{} with `count: 1` could run in all zones: write `placement: {{zones: all}}`.",
        count(table.confined as u64, "check")
    ))
}

/// Builds the page. The most urgent of the `alerts` colours its head while a check fails.
pub fn zones(site: &Site, table: &ZoneTable, alerts: &List<Alert>, words: &str) -> String {
    let tones = alerts.items.iter().map(|alert| Handling::of(&alert.status).tone());
    let tone = match (table.failing, table.incomplete) {
        (0, 0) if mesh::describe_trouble(&table.meshes).is_none() => Tone::Fine,
        (0, _) => Tone::Finding,
        _ => tones.fold(Tone::Finding, Tone::max),
    };
    let head = Head::new(Section::Overview, tone, "zones", zones_sentence(table));
    let main = html! {
        (filter("checks", words, table.total))
        div { @for one in &table.meshes { (mesh::matrix(one, site.now())) } }
        @if !table.rows.is_empty() {
            div #zones .by-zone role="region" aria-label="Checks by zone" tabindex="0" {
                (grid(table, site.now()))
            }
            p.note {
                "A time is that of the latest run. A dash: the check does not run there. "
                "A zone in which a check never worked does not count."
            }
        }
        @if let Some(advice) = confined_advice(table) { p.note { (with_commands(&advice)) } }
        (pager(words, table.page, table.pages))
        @if table.meshes.is_empty() && words.is_empty() && table.zones.len() > 1 {
            (mesh::offer(site))
        }
    };
    document(site, &head, &main)
}

fn grid(table: &ZoneTable, now: Now<'_>) -> Html {
    let (shown, others) = table.zones.split_at(table.zones.len().min(ZONES_MAX));
    html! {
        table {
            thead { tr {
                th scope="col" { "Check" }
                @for zone in shown {
                    th scope="col" {
                        (text(zone::shown(&zone.name)))
                        @if zone.failing > 0 {
                            small.bad-t { (thousands(zone.failing as u64)) " failing" }
                        }
                    }
                }
                @if !others.is_empty() { th scope="col" { (others.len()) " more" } }
            } }
            tbody { @for row in &table.rows { tr {
                td { (name(row)) }
                @for zone in shown {
                    td { @match row.cell(zone) { Some(own) => (cell(own, now)), None => "–" } }
                }
                @if !others.is_empty() { td { (optional(&row.others(shown))) } }
            } } }
        }
    }
}

fn name(row: &ZoneRow) -> Html {
    html! {
        a href=(probe_path(&row.namespace, &row.probe)) data-row {
            (mark(status_mark(&row.state))) (text(row.display_name.as_ref().unwrap_or(&row.name)))
        }
        @if row.namespace != "default" { " " small { (text(&row.namespace)) } }
        @if row.state == HealthState::Paused { " " small { "paused" } }
    }
}

fn cell(cell: &ZoneCell, now: Now<'_>) -> Html {
    html! {
        @if cell.condition == ZoneCondition::Up {
            (cell.duration_seconds.map_or("up".to_owned(), duration))
        } @else if cell.condition == ZoneCondition::Down {
            b.bad-t { i.s.down {} "down " (optional(&cell.failing_since.map(|t| between(t, now)))) }
        } @else {
            span.warn-t[cell.counts] { i.s.unk {} (cell.condition) }
            @if cell.failing_since.is_some() { small.bad-t { "was down" } }
        }
        @if let Some(reason) = &cell.reason { small { (reason) } }
    }
}
