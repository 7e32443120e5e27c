//! The tables of a game day's page: expectations, alerts, steps and runs.

use maud::{Markup, html};
use probity_api::{GameDay, Measured, ResponseTimes};
use probity_proto::text::{printable, printable_lines};

use crate::exploration_words;
use crate::gameday_words::{self as words, Judgement};
use crate::marks::{Mark, mark};
use crate::words::{count, duration, optional, text, thousands};

pub(super) fn expected(day: &GameDay) -> Markup {
    let limit = |m: &Measured| m.within_seconds.map_or_else(|| optional(&m.limit), duration);
    let value = |m: &Measured| optional(&m.value(duration));
    let mut failed_first: Vec<&Measured> = day.measured.iter().collect();
    failed_first.sort_by_key(|measured| Judgement::of(day, measured));
    html! {
        section {
            h2 { "Expected and measured" }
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

pub(super) fn commands(day: &GameDay) -> Markup {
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

pub(super) fn responses(day: &GameDay) -> Markup {
    let times = |times: &Option<ResponseTimes>| text(&words::response_times(times.as_ref()));
    html! {
        @if !day.responses.is_empty() {
            section {
                h2 { "Response times and errors" small { "the median and the slowest good run" } }
                table.t {
                    thead { tr { th { "Probe" } th { "Before" } th { "During" } th { "After" } } }
                    tbody {
                        @for one in &day.responses {
                            tr {
                                td { (text(&one.probe)) }
                                td data-l="before" { (times(&one.before)) }
                                td data-l="during" { (times(&one.during)) }
                                td data-l="after" { (times(&one.after)) }
                            }
                        }
                    }
                }
                @for one in &day.responses {
                    @for error in &one.errors {
                        p.note { b { (text(&one.probe)) } " " (printable(&words::error(error))) }
                    }
                }
            }
        }
    }
}

pub(super) fn dependencies(day: &GameDay) -> Markup {
    html! {
        section {
            h2 { "Dependencies" }
            table.t {
                thead { tr {
                    th { "Dependency" } th { "Cut" } th { "Slowed" } th { "Back after" }
                    th { "Would page" }
                } }
                tbody {
                    @for row in exploration_words::rows(day) {
                        tr {
                            td { (text(&row.dependency)) }
                            td.wide data-l="cut" { (printable(&row.cut)) }
                            td.wide data-l="slowed" { (printable(&row.slowed)) }
                            td data-l="back after" { (row.back_after) }
                            td data-l="would page" { (printable(&row.would_page)) }
                        }
                    }
                }
            }
            @for sentence in exploration_words::undeclared(day) {
                p.note { (printable(&sentence)) }
            }
        }
    }
}

pub(super) fn pages(day: &GameDay) -> Markup {
    let after = |s: Option<f64>| s.map(|s| format!("+{}", duration(s))).unwrap_or_default();
    html! {
        @if let Some(pages @ [_, ..]) = day.pages.as_deref() {
            section {
                h2 { "Alerts that fired" small { "times count from the step's injection" } }
                table.t {
                    thead { tr { th { "Alert" } th { "Step" } th { "Fired" } th { "Told" } } }
                    tbody {
                        @for page in pages {
                            tr {
                                td { (text(&words::alert(page))) }
                                td data-l="step" { (optional(&page.step)) }
                                td data-l="fired" { (after(page.fired_after_seconds)) }
                                td data-l="told" {
                                    (text(&words::told(day, page))) " "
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

pub(super) fn steps(day: &GameDay) -> Markup {
    let parameters = day.plan.parameters.iter().map(|(name, value)| format!("{name}={value}"));
    html! {
        section {
            h2 { "Steps" small { (printable(&parameters.collect::<Vec<_>>().join(", "))) } }
            table.t {
                thead { tr { th { "Step" } th { "Action" } th { "For" } th { "Hosts" } } }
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

pub(super) fn runs(day: &GameDay) -> Markup {
    html! {
        @if !day.accounts.is_empty() {
            section {
                h2 { "Runs during the game day" }
                table.t {
                    thead { tr {
                        th { "Probe" } th { "Planned" } th { "Good" } th { "Bad" } th { "Missed" }
                    } }
                    tbody {
                        @for account in &day.accounts {
                            tr {
                                td { (text(&account.probe)) }
                                td data-l="planned" { (thousands(account.planned)) }
                                td data-l="good" { (thousands(account.good)) }
                                td data-l="bad" { (thousands(account.bad)) }
                                td data-l="missed" { (thousands(account.missed)) }
                            }
                        }
                    }
                }
            }
        }
    }
}
