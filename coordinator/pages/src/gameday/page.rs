//! The page and the report of a game day. They show whether an alert reached its receivers in time.

use std::collections::BTreeSet;

use maud::{Html, html};
use probity_api::HappeningKind::{Delivered, Down, Firing, FirstBad, Injected};
use probity_api::{
    Fault, FaultState, GameDay, GameDayPhase, GameDayResult, Happening, HappeningKind, List,
    Object, UndoClass,
};
use probity_proto::commands::is_command;
use probity_proto::text::shorten;

use super::chart;
use super::tables;
use super::words;
use super::words::{actors, beginning, is_observed, seconds_to_page, sentence};
use crate::ui::charts::bar;
use crate::ui::controls::end_faults_buttons;
use crate::ui::shell::{Head, Section, Site, Tone, document, game_day_path, skeleton};
use crate::ui::times::{Now, Zone, moment};
use crate::ui::words::{duration, names, optional, text};

/// A longer result stands below the heading in full.
const LEAD_CHARS_MAX: usize = 160;

/// When the first event of this kind happened, in seconds since the game day began.
fn at(day: &GameDay, what: HappeningKind) -> Option<f64> {
    day.first(what).map(|event| event.offset_seconds)
}

/// The result of a game day, or `running`.
pub(crate) fn result(day: &GameDay) -> &str {
    day.result.as_ref().map_or("running", GameDayResult::as_str)
}

/// Builds the page of a game day. `all` are the game days of its namespace, newest first.
pub fn gameday(site: &Site, day: &Object<GameDay>, all: &List<GameDay>) -> String {
    let (Object { metadata, status, .. }, now) = (day, site.now());
    let mut head = head(day, now);
    if let Some(step) = status.plan.steps.get(status.step as usize).filter(|_| status.at_gate) {
        let (name, namespace) = (text(&metadata.name), text(&metadata.namespace));
        head.more = html! {
            (head.more) " " b { (optional(&step.gate)) } " Continue: "
            code { "probity gameday continue " (name) " -n " (namespace) }
        };
    }
    if status.phase != GameDayPhase::Ended {
        head.more = html! {
            (head.more) " End it now: "
            code {
                "probity gameday abort " (text(&metadata.name)) " -n " (text(&metadata.namespace))
            }
        };
    }
    head.actions = html! {
        div.act {
            (end_faults_buttons(&site.may, day))
            a.btn href={ (game_day_path(metadata)) "?report=true" }
                download={ (metadata.name) ".html" } { "Download report" }
            @if let Some(url) = &status.trace_url { a href=(url) { "Trace" } }
        }
    };
    let link = |Object { metadata, status, .. }: &Object<GameDay>| {
        html! { a href=(game_day_path(metadata)) data-row { (moment(status.started_at, now)) } }
    };
    let main = html! {
        (body(status, &trend(status, all, link), now))
        @if status.phase == GameDayPhase::Ended && has_scenario(status) { (again(day)) }
    };
    document(site, &head, &main)
}

/// `gameday observe` has no scenario, and `gameday explore` deletes its own.
fn has_scenario(day: &GameDay) -> bool {
    let watches = day.plan.steps.iter().all(|step| step.fault == "network.watch");
    let explores = crate::gameday::exploration_words::explores(day);
    !(is_observed(day) || watches || explores && day.plan.scenario.starts_with("explore-"))
}

/// Shows the CLI command that runs the scenario again. Pages can only end faults. Starting them
/// needs the CLI, which first shows the plan to the operator.
fn again(day: &Object<GameDay>) -> Html {
    let (scenario, namespace) = (text(&day.status.plan.scenario), text(&day.metadata.namespace));
    html! {
        section {
            h2 { "Rerun command" small { "with default parameters and a new seed" } }
            pre.command {
                code { "probity gameday run " (scenario) " -n " (namespace) }
                button.link.copy { "Copy" }
            }
        }
    }
}

/// Builds the report of a game day as of the time `at`. The report is one HTML file without
/// scripts, and shows times in UTC. Its only link leads to the trace.
pub fn gameday_report(day: &Object<GameDay>, all: &List<GameDay>, at: jiff::Timestamp) -> String {
    const STYLE: &str =
        concat!(include_str!("../ui/styles/style.css"), include_str!("../ui/styles/charts.css"));
    let now = Now { at, zone: &Zone::default() };
    let head = head(day, now);
    let trend = trend(&day.status, all, |other| html! { (text(&other.metadata.name)) });
    let page = html! {
        body.(head.tone.class()) {
            header {
                h1 { (head.sentence) }
                p.more {
                    (head.more)
                    @if let Some(url) = &day.status.trace_url { " " a href=(url) { "Trace" } }
                }
            }
            main { (body(&day.status, &trend, now)) }
            footer { span { "Probity, " (now.format(at, "%F %T")) ". Times are UTC." } }
        }
    };
    let style = Html::from_already_escaped_const(STYLE);
    skeleton(&head.title, head.tone, &html! { style { (style) } }, &page)
}

/// The heading, and the text below it. The heading of a result has only its first finding.
fn headline(day: &GameDay) -> (String, String) {
    let paging = sentence(day);
    let Some(lead) = words::lead(day) else { return (paging, String::new()) };
    if day.outcome().is_none() {
        let (first, rest) = paging.split_at(paging.find(". ").map_or(paging.len(), |at| at + 1));
        return (format!("{} {first}", text(&lead)), rest.trim_start().to_owned());
    }
    let first = lead.split_once("; ").map_or_else(|| lead.clone(), |(one, _)| format!("{one}."));
    let short = shorten(&first, LEAD_CHARS_MAX);
    let details = if short == lead { paging } else { format!("{} {paging}", text(&lead)) };
    (text(&short), details)
}

fn head(day: &Object<GameDay>, now: Now<'_>) -> Head {
    let (name, status) = (text(&day.metadata.name), &day.status);
    let tone = match status.result {
        Some(GameDayResult::Passed) | None => Tone::Fine,
        _ => Tone::Finding,
    };
    let (heading, details) = headline(status);
    let mut head = Head::new(Section::GameDays, tone, &name, heading);
    head.more = html! {
        @if !details.is_empty() { b { (details) } " " }
        "Game day " (name) ", " (now.format(status.started_at, "%-d %b, %R")) ", by "
        (text(&actors(status)))
        @if status.plan.random { ", with seed " (status.plan.seed) }
        "."
        @if status.result.is_none() { " " b { "Running" } "." }
    };
    head
}

/// Renders the main content for a game day. The game day's web page and its downloadable report
/// both show this content.
fn body(day: &GameDay, trend: &Html, now: Now<'_>) -> Html {
    let hosts: BTreeSet<&str> =
        day.faults.iter().filter(|f| f.active_at.is_some()).map(|f| f.prober.as_str()).collect();
    let is_undone = |f: &Fault| f.state == FaultState::Undone && f.undo != UndoClass::Permanent;
    html! {
        @if crate::gameday::exploration_words::explores(day) { (tables::dependencies(day)) }
        @else if !words::limits_outage(day) { (went(day)) }
        (chart::chart(day, now))
        @if !day.measured.is_empty() { (tables::expected(day)) }
        (tables::commands(day))
        (tables::responses(day))
        (tables::pages(day))
        (tables::steps(day))
        div.half {
            div { (trend) (tables::runs(day)) }
            (timeline(&day.timeline, beginning(day).map_or(0.0, |event| event.offset_seconds)))
        }
        @if day.phase == GameDayPhase::Ended && day.first(Injected).is_some() {
            section {
                h2 { "Limitations" }
                p.prose {
                    @if day.faults.iter().all(is_undone) {
                        "Probity ended the fault, so no user had to find its cause. "
                    }
                    @if seconds_to_page(day).is_some() {
                        "The alert was delivered; whether a user saw it is not known. "
                    }
                    @if !day.faults.iter().any(|fault| is_command(&fault.kind)) {
                        "Only " (names(hosts)) " had the fault."
                    } @else {
                        "Probity sees the exit code of a command, but not what the command did."
                    }
                }
            }
        }
    }
}

/// A table of the game days with the same faults. For each one, it shows the outage of a failover,
/// or else the time from the fault to the notification. `name` draws the first cell.
fn trend(day: &GameDay, all: &List<GameDay>, name: impl Fn(&Object<GameDay>) -> Html) -> Html {
    let same = words::series(day, &all.items);
    let is_failover = same.iter().any(|other| words::limits_outage(&other.status));
    let took = if is_failover { words::outage_seconds } else { seconds_to_page };
    let longest = same.iter().filter_map(|other| took(&other.status)).fold(1e-3, f64::max);
    html! {
        @if same.len() > 1 {
            section {
                h2 { @if is_failover { "Outage" } @else { "Time to the notification" }
                    ", run by run" }
                table.t.trend { tbody {
                    @for other in same {
                        @let status = &other.status;
                        tr {
                            td { (name(other)) }
                            td { @if let Some(time) = took(status) { (bar(time / longest, "")) } }
                            td.top { b {
                                @if is_failover { (text(&words::outage(status))) }
                                @else { (took(status).map_or("none".to_owned(), duration)) }
                            } }
                            td { (optional(&status.result)) }
                        }
                    }
                } }
            }
        }
    }
}

/// All events, in the order in which they happened. This can differ from the order in which they
/// were noticed.
fn timeline(events: &[Happening], zero_s: f64) -> Html {
    let mut events: Vec<&Happening> = events.iter().collect();
    events.sort_by(|a, b| a.offset_seconds.total_cmp(&b.offset_seconds));
    html! {
        section {
            h2 { "Timeline" }
            ol.log.tl.offsets {
                @for event in events {
                    li {
                        @let offset = event.offset_seconds - zero_s;
                        time {
                            @if offset == 0.0 { "0" } @else {
                                (if offset < 0.0 { "−" } else { "+" }) (duration(offset.abs()))
                            }
                        }
                        @let what = event.what.as_str().replace('_', " ");
                        @let detail = event.detail.strip_prefix(&format!("{what} "));
                        span { b { (text(&what)) } " " (text(detail.unwrap_or(&event.detail))) }
                    }
                }
            }
        }
    }
}

/// Draws a bar that shows where the time went between a game day's fault and the notification. Each
/// stage of this delay is one part of the bar, for example the wait for the alert to fire.
fn went(day: &GameDay) -> Html {
    let steps = [
        (FirstBad, "until the next run"),
        (Down, "until enough probers agree"),
        (Firing, "until the alert fires"),
        (Delivered, "to deliver the notification"),
    ];
    let mut parts: Vec<(f64, &str)> = Vec::new();
    // The first events of each kind belong together only if there is one step.
    let mut from = beginning(day).filter(|_| day.plan.steps.len() <= 1).map(|e| e.offset_seconds);
    for (end, name) in steps {
        if let (Some(begin), Some(end)) = (from, at(day, end))
            && end >= begin
            // The alert can fire before enough probers agree.
            && at(day, Delivered).is_none_or(|delivered| end <= delivered)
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
                h2 { "Breakdown of the " (duration(total)) }
                svg.went height="34" role="img" aria-label="The parts of this time" {
                    @for (i, x, width) in bars {
                        rect class=(format!("t{i}")) x=(format!("{x:.2}%"))
                            width=(format!("{width:.2}%")) height="34" {}
                        @if width > 8.0 {
                            text.wideonly[width < 25.0] x=(format!("{x:.2}%")) dx="8" y="22" {
                                (duration(parts[i].0))
                            }
                        }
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
                (how_to_page_sooner(day))
            }
        }
    }
}

/// Renders a tip on how to get notified sooner: add an alert directly to the probe. The tip appears
/// if, in this game day, an SLO's alert fired more than 20 s after the probe went down.
fn how_to_page_sooner(day: &GameDay) -> Html {
    const DOWN_FOR_S: f64 = 10.0;
    let waited_s = at(day, Firing).zip(at(day, Down)).map_or(0.0, |(to, from)| to - from);
    html! {
        @if waited_s > 2.0 * DOWN_FOR_S && day.lanes.iter().flatten().any(|lane| lane.limit > 0.0) {
            p.note {
                (duration(waited_s - DOWN_FOR_S)) " less if the probe pages too: "
                code { "alerts: [{downFor: " (DOWN_FOR_S) "s}]" }
            }
        }
    }
}
