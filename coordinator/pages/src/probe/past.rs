//! Draws a probe's uptime and its history charts. The charts share one time axis. They show the bad
//! runs, the latency, the time spent in each phase of a run (such as connecting), and the results
//! from each zone.

use jiff::Timestamp;
use maud::{Markup, html};
use probity_api::{Durations, History, Series};
use probity_proto::run_steps::PHASES;

use crate::charts::{Axis, Plot, Shown, lane, readout, round_top, strip};
use crate::downtime::Downtime;
use crate::surroundings::Event;
use crate::times::{Now, moment};
use crate::words::{count, duration, percent, text, thousands, zone_name};

/// The ranges that a viewer can choose: the key in the URL, the label, and the length in minutes.
pub const RANGES: [(&str, &str, i64); 7] = [
    ("15m", "15\u{a0}minutes", 15),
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

/// Draws the chart of a probe's history. `range` names the period shown, and is a key of [`RANGES`]
/// such as `24h`. An empty `range` means that the viewer selected a custom period by dragging over
/// a chart.
pub(super) fn chart(
    history: &History,
    range: &str,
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
    let nearest = steady.min_by(|a, b| a.0.total_cmp(&b.0));
    let has_zones = history.zones.len() > 1;
    let lanes = html! {
        (bad_runs(history, shown))
        @if let Some((_, zone)) = nearest {
            (latency(zone, shown, has_zones)) (phases(zone, shown))
        }
        @if has_zones { @for zone in &history.zones { (of_zone(zone, shown)) } }
    };
    html! {
        section #chart {
            div.hh {
                h2 {
                    @match RANGES.iter().find(|(word, ..)| *word == range) {
                        Some(_) if began > history.from => { "Since " (moment(began, now)) }
                        Some((_, name, _)) => { "Last " (name) }
                        None => {
                            (duration(axis.to - axis.from)) " from "
                            (moment(if shown.0 > 0.0 { began } else { history.from }, now))
                        }
                    }
                }
                span.by role="group" aria-label="Range" {
                    @for (word, ..) in RANGES {
                        a href={ "?range=" (word) }
                            aria-current=[(word == range).then_some("true")] { (word) }
                    }
                }
                small.wideonly { "or drag over the chart" }
            }
            (axis.draw(now, "zoom", &lanes))
        }
    }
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

fn bad_runs(history: &History, shown: Shown) -> Markup {
    let (total, step_s) = (&history.total, history.step_seconds as f64);
    let [good, bad] = [&total.good, &total.bad].map(|counts| counts.iter().sum::<u64>());
    let (shares, sum) =
        (total.bad_shares(), format!("{} of {}", thousands(bad), thousands(good + bad)));
    // A step is red from 30 s of outage on, which is a tenth of a 5-minute step. For long steps,
    // the threshold does not fall below `BAD_DAY`.
    let drawing = strip(&shares, shown, (30.0 / step_s).max(BAD_DAY), 28, "Bad runs");
    let name = html! { "Bad runs " small { "share in " (duration(step_s)) } };
    lane(&name, &drawing, &readout(&sum, &shares, percent))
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

/// Draws the latency and the bad runs that the probers in one location (zone) measured.
///
/// Each zone gets its own vertical scale, from 0 to twice its usual latency. A zone far from the
/// target is always slower, and this should not look like a problem.
fn of_zone(zone: &Series, shown: Shown) -> Markup {
    let usual = median(&zone.p95_seconds);
    let plot = Plot { steps: zone.good.len(), shown, top: 2.0 * usual.unwrap_or(1.0), height: 26 };
    let height = |share: Option<f64>| Some(share.filter(|bad| *bad > 0.0)?.sqrt() * plot.top);
    let bad: Vec<Option<f64>> = zone.bad_shares().into_iter().map(height).collect();
    let paths = html! { (plot.area(&bad, "failed")) (plot.line(&zone.p95_seconds, "l1")) };
    let label = format!("95th percentile and bad runs from {}", zone_name(zone));
    let value = html! {
        (newest(&zone.p95_seconds))
        @if let Some(usual) = usual { " " small { "usual " (duration(usual)) } }
    };
    let drawing = plot.draw(&label, &[(plot.top / 2.0, String::new())], &paths, &html! {});
    lane(&html! { (zone_name(zone)) " " small { "p95" } }, &drawing, &value)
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
            p.note { "Uptime leaves out missed runs, and bad runs that a maintenance excuses." }
        }
    }
}
