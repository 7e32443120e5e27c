//! Draws the history of a probe below its main chart: the uptime, the percentiles of the latency,
//! the time spent in each phase of a run (such as connecting), and the counts of each zone.

use jiff::Timestamp;
use maud::{Markup, html};
use probity_api::{Durations, History, Series};
use probity_proto::run_steps::PHASES;

use crate::charts::{Axis, Plot, Shown, lane, readout, round_top, strip};
use crate::downtime::Downtime;
use crate::surroundings::Event;
use crate::times::Now;
use crate::words::{count, duration, percent, text, thousands, zone_name};

/// The ranges that a viewer can choose: the key in the URL, the label, and the length in minutes.
pub const RANGES: [(&str, &str, i64); 8] = [
    ("15m", "15\u{a0}minutes", 15),
    ("30m", "30\u{a0}minutes", 30),
    ("1h", "hour", 60),
    ("3h", "3\u{a0}hours", 3 * 60),
    ("24h", "24\u{a0}hours", 24 * 60),
    ("7d", "7\u{a0}days", 7 * 24 * 60),
    ("30d", "30\u{a0}days", 30 * 24 * 60),
    ("90d", "90\u{a0}days", 90 * 24 * 60),
];
/// The page gives the uptime for the ranges of at least this many minutes.
const UPTIME_MINUTES_MIN: i64 = 24 * 60;
/// A day is red if at least this share of it is downtime. That is about 3 minutes of outage.
const BAD_DAY: f64 = 0.002;
const HOUR_S: f64 = 3_600.0;

/// Draws the uptime over four periods, and a strip with one cell per day. `hours` covers 90 days in
/// steps of an hour.
pub(super) fn uptime(hours: &History, began: Timestamp, now: Now<'_>) -> Markup {
    let total = &hours.total;
    let days = total.down_seconds.chunks(24).zip(total.watched_seconds.chunks(24));
    let uptimes = days.map(|(down, all)| probity_api::uptime(down.iter().sum(), all.iter().sum()));
    let shares: Vec<_> = uptimes.map(|up| Some(1.0 - up?)).collect();
    let value = readout("each day", &shares, |bad| format!("{} up", percent(1.0 - bad)));
    let axis = Axis::of(hours, began, now);
    let day_count = ((axis.to - axis.from) / 86_400.0).ceil() as u64;
    let name = count(day_count, "day");
    let lanes = lane(&html! { (name) }, &strip(&shares, axis.shown, BAD_DAY, 28, &name), &value);
    let downtimes: Vec<_> =
        (0..total.watched_seconds.len()).map(|hour| Downtime::of_step(hours, hour)).collect();
    let periods = RANGES.into_iter().filter(|(.., minutes)| *minutes >= UPTIME_MINUTES_MIN);
    html! {
        dl.uptime {
            @for (name, steps) in periods.map(|(_, name, minutes)| (name, minutes as usize / 60)) {
                div { dt { (name) } dd {
                    @let newest = downtimes.iter().rev().take(steps).flatten().copied();
                    @let down = newest.reduce(Downtime::plus);
                    b { (total.uptime(steps).map_or("–".to_owned(), percent)) }
                    small {
                        @match down {
                            None => "no runs",
                            Some(down) if down.seconds > 0.0 => { "down " (down.words()) }
                            Some(_) => "no bad run",
                        }
                        @let watched = down.map_or(0.0, |down| down.watched_seconds);
                        @if watched > 0.0 && watched < 0.9 * HOUR_S * steps as f64 {
                            ", data of " @if watched < HOUR_S { "less than " }
                            (duration(watched.max(HOUR_S)))
                        }
                    }
                } }
            }
        }
        @if day_count > 1 { (axis.draw(now, "zoom", &lanes)) }
    }
}

/// The uptime in one line, for the top of the page. A young probe has fewer periods.
pub(super) fn uptime_line(hours: &History, began: Timestamp, now: Now<'_>) -> Markup {
    let age_h = now.at.duration_since(began).as_hours();
    let mut parts = Vec::new();
    for (name, steps) in [("24\u{a0}h", 24), ("30\u{a0}d", 30 * 24), ("90\u{a0}d", 90 * 24)] {
        parts.extend(hours.total.uptime(steps).map(|up| format!("{} ({name})", percent(up))));
        if age_h < steps as i64 {
            break;
        }
    }
    html! { @if !parts.is_empty() { " Uptime: " (parts.join(", ")) "." } }
}

/// Draws the percentiles and the phases of the nearest zone.
pub(super) fn latency_details(
    history: &History,
    events: &[Event],
    began: Timestamp,
    now: Now<'_>,
) -> Markup {
    let mut axis = Axis::of(history, began, now);
    let shown = axis.shown;
    axis.add_outages(history);
    axis.add_events(events, now);
    let timed = history.zones.iter().filter_map(|zone| Some((median(&zone.p50_seconds)?, zone)));
    // A zone that ran the probe only for a short time would leave most of the chart empty.
    let steps_of = |zone: &Series| zone.p50_seconds.iter().flatten().count();
    let most = history.zones.iter().map(steps_of).max().unwrap_or(0);
    let steady = timed.filter(|(_, zone)| 10 * steps_of(zone) >= 9 * most);
    let Some((_, zone)) = steady.min_by(|a, b| a.0.total_cmp(&b.0)) else { return html! {} };
    let lanes = html! { (latency(zone, shown, history.zones.len() > 1)) (phases(zone, shown)) };
    html! { section { h2 { "Latency details" } (axis.draw(now, "zoom", &lanes)) } }
}

/// Shows a note if targets or files are missing from a history.
pub(super) fn gaps(history: &History) -> Markup {
    html! {
        @if history.targets_left_out > 0 {
            p.note {
                "Not included: " (count(history.targets_left_out as u64, "more target")) ". "
                code { "probity history --target" } " shows each one."
            }
        }
        @if history.missing_files > 0 {
            p.note.warn-t {
                "This coordinator lacks " (count(history.missing_files as u64, "file"))
                " of this history."
            }
        }
    }
}

fn median(values: &Durations) -> Option<f64> {
    let mut sorted: Vec<f64> = values.iter().flatten().copied().collect();
    sorted.sort_by(f64::total_cmp);
    sorted.get(sorted.len() / 2).copied()
}

fn newest(values: &Durations) -> Markup {
    let last = values.iter().rev().flatten().next();
    readout(&last.map_or("–".to_owned(), |last| duration(*last)), values, duration)
}

fn grid(top: f64) -> [(f64, String); 3] {
    [(0.0, String::new()), (top / 2.0, duration(top / 2.0)), (top, duration(top))]
}

fn latency(zone: &Series, shown: Shown, has_zones: bool) -> Markup {
    let plot =
        Plot { steps: zone.good.len(), shown, top: round_top(&zone.p99_seconds), height: 110 };
    let all = [
        ("p99", "l3", &zone.p99_seconds),
        ("p95", "l2", &zone.p95_seconds),
        ("p50", "l1", &zone.p50_seconds),
    ];
    let lines = html! { @for (_, class, values) in all { (plot.line(values, class)) } };
    let name = html! {
        "Latency "
        small {
            "of good runs"
            @if has_zones { " from " (zone_name(zone)) ", with the lowest p50" }
        }
    };
    let values = html! {
        span.outs { @for (name, _, values) in all { span { (newest(values)) " " (name) } } }
    };
    lane(&name, &plot.draw("Latency by percentile", &grid(plot.top), &lines, &html! {}), &values)
}

fn phases(zone: &Series, shown: Shown) -> Markup {
    let mut sum: Durations = vec![Some(0.0); zone.good.len()];
    let mut stack = Vec::new();
    for (place, name) in PHASES.into_iter().enumerate() {
        let Some(values) = zone.phase_seconds.get(name) else { continue };
        sum = sum.iter().zip(values).map(|(below, own)| Some((*below)? + (*own)?)).collect();
        // The highest area is drawn first, and the lower ones cover it.
        stack.insert(0, (format!("ph{place}"), name, values, sum.clone()));
    }
    let plot = Plot { steps: sum.len(), shown, top: round_top(&sum), height: 78 };
    let areas = html! { @for (class, _, _, top) in &stack { (plot.area(top, class)) } };
    let values = html! {
        span.outs {
            @for (class, name, values, _) in &stack {
                span { (newest(values)) " " i.sw.(class) {} (text(&name.replace('_', " "))) }
            }
        }
    };
    let drawing = plot.draw("Latency by phase", &grid(plot.top)[2..], &areas, &html! {});
    let name = html! { "Phases " small { "of the mean run" } };
    html! { @if stack.len() > 1 { (lane(&name, &drawing, &values)) } }
}

/// Renders a table that counts each zone's runs in `history`. The columns are good, bad, excused
/// and missed. A run is excused if it failed during a maintenance that does not count against
/// budgets.
pub(super) fn zone_counts(history: &History) -> Markup {
    const COLUMNS: [&str; 4] = ["Good", "Bad", "Excused", "Missed"];
    html! {
        section {
            h2 { "Runs by zone" small { "in the range of the chart" } }
            table.t {
                thead { tr { th { "Zone" } @for name in COLUMNS { th.num { (name) } } } }
                tbody {
                    @for zone in &history.zones {
                        @let counts = [&zone.good, &zone.bad, &zone.excused, &zone.missed];
                        tr {
                            td { (zone_name(zone)) }
                            @for (name, counts) in COLUMNS.into_iter().zip(counts) {
                                td.num data-l=(name) { (thousands(counts.iter().sum())) }
                            }
                        }
                    }
                }
            }
            p.note { "Uptime omits missed runs, and bad runs that a maintenance window excludes." }
        }
    }
}
