//! The tables of a game day's page: expectations, alerts, steps and runs.

use maud::{Html, html};
use probity_api::{Account, GameDay, Measured};
use probity_proto::text::{printable, printable_lines};

use super::columns::{Column, DEPENDENCIES, RESPONSES};
use super::exploration_words;
use super::words;
use super::words::Judgement;
use crate::ui::marks::{Mark, mark};
use crate::ui::words::{count, duration, optional, text, thousands};

const RUNS: &[Column<Account>] = &[
    ("PROBE", |account| account.probe.clone()),
    ("PLANNED", |account| thousands(account.planned)),
    ("EXTRA", |account| thousands(account.extra_good + account.extra_bad)),
    ("GOOD", |account| thousands(account.good + account.extra_good)),
    ("BAD", |account| thousands(account.bad + account.extra_bad)),
    ("MISSED", |account| thousands(account.missed)),
];

/// Draws a table whose first column names a `subject`. The `wide` columns have sentences.
fn table<T>(subject: &str, columns: &[Column<T>], rows: &[T], wide: &[&str]) -> Html {
    let [(_, name), others @ ..] = columns else { return html! {} };
    html! {
        table.t {
            thead { tr {
                th { (subject) }
                @for (header, _) in others { th { (header[..1]) (header[1..].to_lowercase()) } }
            } }
            tbody {
                @for row in rows {
                    tr {
                        td { (text(&name(row))) }
                        @for (header, cell) in others {
                            @if wide.contains(header) {
                                td.wide data-l=(header.to_lowercase()) { (printable(&cell(row))) }
                            } @else {
                                td data-l=(header.to_lowercase()) { (text(&cell(row))) }
                            }
                        }
                    }
                }
            }
        }
    }
}

pub(super) fn expected(day: &GameDay) -> Html {
    let limit = |m: &Measured| m.within_seconds.map_or_else(|| optional(&m.limit), duration);
    let value = |m: &Measured| optional(&m.value(duration));
    let mut failed_first: Vec<&Measured> = day.measured.iter().collect();
    failed_first.sort_by_key(|measured| Judgement::of(day, measured));
    html! {
        section {
            h2 { "Expectations" }
            table.t {
                thead { tr { th { "Expected" } th { "Measured" } th { "Within" } th {} } }
                tbody {
                    @for measured in failed_first {
                        tr {
                            td {
                                (mark(match Judgement::of(day, measured) {
                                    Judgement::Met => Mark::Up,
                                    Judgement::Missed => Mark::Down,
                                    Judgement::Unknown => Mark::Unknown,
                                }))
                                (text(&measured.what)) " "
                                small {
                                    (optional(&measured.subject))
                                    @if let Some(step) = &measured.step { ", step " (text(step)) }
                                }
                            }
                            td { b { (value(measured)) } }
                            td data-l="within" { (limit(measured)) }
                            td.dim { (optional(&measured.note)) }
                        }
                    }
                }
            }
        }
    }
}

pub(super) fn commands(day: &GameDay) -> Html {
    let all = words::commands(day);
    html! {
        @if !all.is_empty() {
            section {
                h2 { "Load and checks" small { "times count from the start of the game day" } }
                @for (how, lines) in all {
                    p.note { (printable(&how)) }
                    @if !lines.is_empty() { pre { code { (printable_lines(&lines.join("\n"))) } } }
                }
            }
        }
    }
}

pub(super) fn responses(day: &GameDay) -> Html {
    html! {
        @if !day.responses.is_empty() {
            section {
                h2 { "Response times and errors" small { "the median and the slowest good run" } }
                (table("Probe", RESPONSES, &day.responses, &[]))
                @for one in &day.responses {
                    @for error in &one.errors {
                        p.note { b { (text(&one.probe)) } " " (printable(&words::error(error))) }
                    }
                }
            }
        }
    }
}

pub(super) fn dependencies(day: &GameDay) -> Html {
    html! {
        section {
            h2 { "Dependencies" }
            (table("Dependency", DEPENDENCIES, &exploration_words::rows(day), &["CUT", "SLOWED"]))
            @for sentence in exploration_words::undeclared(day) {
                p.note { (printable(&sentence)) }
            }
        }
    }
}

pub(super) fn pages(day: &GameDay) -> Html {
    let after = |s: Option<f64>| s.map(|s| format!("+{}", duration(s))).unwrap_or_default();
    html! {
        @if let Some(pages @ [_, ..]) = day.pages.as_deref() {
            section {
                h2 { "Fired alerts" small { "times count from the step's injection" } }
                table.t {
                    thead { tr { th { "Alert" } th { "Step" } th { "Fired" } th { "Notified" } } }
                    tbody {
                        @for page in pages {
                            tr {
                                td { (text(&words::alert(page))) }
                                td data-l="step" { (optional(&page.step)) }
                                td data-l="fired" { (after(page.fired_after_seconds)) }
                                td data-l="told" {
                                    (text(&words::notified(day, page))) " "
                                    (after(page.told_after_seconds))
                                }
                            }
                        }
                    }
                }
                @if day.pages_omitted > 0 {
                    p.note { (count(day.pages_omitted, "more alert")) " fired." }
                }
            }
        }
    }
}

pub(super) fn steps(day: &GameDay) -> Html {
    let parameters = day.plan.parameters.iter().map(|(name, value)| format!("{name}={value}"));
    html! {
        section {
            h2 { "Steps" small { (printable(&parameters.collect::<Vec<_>>().join(", "))) } }
            table.t {
                thead { tr { th { "Step" } th { "Action" } th { "Duration" } th { "Hosts" } } }
                tbody {
                    @for step in day.plan.load.iter().chain(&day.plan.steps) {
                        tr {
                            td { (text(&words::step_name(step))) }
                            td.wide { (printable(&words::action(step))) }
                            @if step.gate.is_none() {
                                td data-l="for" {
                                    @if exploration_words::explores(day) { "up to " }
                                    (words::hold_seconds(step).map(duration).unwrap_or_default())
                                }
                                td.wide data-l="on" { (text(&step.hosts.join(", "))) }
                            } @else { td {} td {} }
                        }
                    }
                }
            }
        }
    }
}

pub(super) fn runs(day: &GameDay) -> Html {
    html! {
        @if !day.accounts.is_empty() {
            section {
                h2 { "Runs during the game day" }
                (table("Probe", RUNS, &day.accounts, &[]))
            }
        }
    }
}
