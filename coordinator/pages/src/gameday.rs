//! The pages of game days: would we have known in time?

use maud::{Markup, html};

use crate::controls::end_faults_buttons;
use crate::marks::{Mark, mark};
use crate::shell::{Head, Section, Site, Tone, document};
use crate::times::moment;
use crate::view::{GameDay, Happening, Measured, Object};
use crate::words::{capitalized, duration, text, thousands};

/// When an event with this name happened, counted from the beginning.
fn at(day: &GameDay, what: &str) -> Option<f64> {
    day.timeline.iter().find(|event| event.what == what).map(|event| event.offset_seconds)
}

/// Says how long it took until somebody was notified.
pub(crate) fn sentence(day: &GameDay) -> String {
    let injected = at(day, "injected").or(at(day, "effect_seen"));
    let notified = at(day, "delivered").or(at(day, "notified"));
    match (injected, notified, day.phase.as_str()) {
        (Some(from), Some(to), _) => {
            format!("On-call was notified {} after the fault began.", duration(to - from))
        }
        (Some(_), None, "ended") => "Nobody was notified of the fault.".to_owned(),
        (Some(_), None, _) => "The fault is active. Nobody was notified yet.".to_owned(),
        (None, _, "ended") => "No fault was injected.".to_owned(),
        (None, ..) => "The game day is about to begin.".to_owned(),
    }
}

/// Builds the page of a game day.
pub fn gameday(site: &Site, day: &Object<GameDay>) -> String {
    let (name, status, now) = (text(&day.metadata.name), &day.status, site.now());
    let tone = match status.result.as_str() {
        "passed" | "" => Tone::Fine,
        _ => Tone::Finding,
    };
    let mut head = Head::new(Section::GameDays, tone, &name, sentence(status));
    head.more = html! {
        "Game day " (name) ", " (moment(status.started_at, now)) ", by " (text(&status.actor)) ". "
        b { (capitalized(if status.result.is_empty() { "running" } else { &status.result })) } "."
        @if !status.reason.is_empty() { " " (capitalized(&text(&status.reason))) "." }
    };
    head.actions = html! { div.act { (end_faults_buttons(&site.may, day)) } };
    let main = html! {
        (went(status))
        (timeline(&status.timeline))
        @if !status.measured.is_empty() { (expected(status)) }
        (runs(status))
    };
    document(site, &head, &main)
}

/// All events, in the order in which they happened. They are noticed in another order.
fn timeline(events: &[Happening]) -> Markup {
    let mut events: Vec<&Happening> = events.iter().collect();
    events.sort_by(|a, b| a.offset_seconds.total_cmp(&b.offset_seconds));
    html! {
        section {
            h2 { "What happened" }
            ol.log.tl {
                @for event in events {
                    li {
                        time { "+" (duration(event.offset_seconds)) }
                        span {
                            b { (text(&event.what.replace('_', " "))) } " " (text(&event.detail))
                        }
                    }
                }
            }
        }
    }
}

/// Where the time until the notification went, as a bar.
fn went(day: &GameDay) -> Markup {
    let steps = [
        ("injected", "first_bad", "until the next run"),
        ("first_bad", "down", "until enough probers agree"),
        ("down", "firing", "until the alert fires"),
        ("firing", "delivered", "to deliver the notification"),
    ];
    let mut parts: Vec<(f64, &str)> = Vec::new();
    let mut from = at(day, "injected");
    for (_, end, name) in steps {
        if let (Some(begin), Some(end)) = (from, at(day, end))
            && end >= begin
        {
            parts.push((end - begin, name));
            from = Some(end);
        }
    }
    let total: f64 = parts.iter().map(|(seconds, _)| seconds).sum();
    let mut x = 0.0;
    let mut bars = Vec::new();
    for (i, (seconds, _)) in parts.iter().enumerate() {
        let width = seconds / total.max(1e-9) * 100.0;
        bars.push((i, x, width));
        x += width;
    }
    html! {
        @if parts.len() > 1 {
            section.first {
                h2 { "Where the " (duration(total)) " went" }
                svg.went height="24" role="img" aria-label="The parts of this time" {
                    @for (i, x, width) in bars {
                        rect class=(format!("t{i}")) x=(format!("{x:.2}%"))
                            width=(format!("{width:.2}%")) height="24" {}
                    }
                }
                ul.pieces {
                    @for (i, (seconds, name)) in parts.iter().enumerate() {
                        li {
                            i class=(format!("sw t{i}")) {}
                            b { (duration(*seconds)) } span { (name) }
                        }
                    }
                }
            }
        }
    }
}

fn expected(day: &GameDay) -> Markup {
    // What was cut short is not judged.
    let is_judged = matches!(day.result.as_str(), "passed" | "failed");
    let limit = |m: &Measured| m.within_seconds.map_or_else(|| text(&m.limit), duration);
    let value = |m: &Measured| m.measured_seconds.map_or_else(|| text(&m.text), duration);
    html! {
        section {
            h2 { "Expected and measured" }
            table.t {
                thead { tr { th { "Expected" } th { "Measured" } th { "Within" } th {} } }
                tbody {
                    @for measured in &day.measured {
                        tr {
                            td {
                                (mark(match (measured.ok, is_judged) {
                                    (true, _) => Mark::Up,
                                    (false, true) => Mark::Down,
                                    (false, false) => Mark::Unknown,
                                }))
                                (text(&measured.what))
                            }
                            td { b { (value(measured)) } }
                            td data-l="within" { (limit(measured)) }
                            td.dim { (text(&measured.note)) }
                        }
                    }
                }
            }
        }
    }
}

fn runs(day: &GameDay) -> Markup {
    html! {
        @if !day.accounts.is_empty() {
            section {
                h2 { "Runs meanwhile" }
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
