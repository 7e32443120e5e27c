//! Draws the chart. Each line and each row of bars carries the name of its zone.

use jiff::Timestamp;
use maud::{Html, html};
use probity_api::History;
use probity_proto::text::shorten;

use super::bands::{Band, Extent, collect_bands};
use super::lanes::{Lane, collect_lanes};
use super::pings::loss_lanes;
use super::source::Source;
use crate::ui::charts::{
    Axis, Label, Level, Plot, Shown, labels, lane, pc, readout, round_top, seconds,
};
use crate::ui::shell::Site;
use crate::ui::surroundings::{Event, EventKind};
use crate::ui::times::{Now, clock, moment};
use crate::ui::words::{count, duration, text};

/// The names of this many lines fit beside the plot. Zones with failures are kept.
const ZONES_MAX: usize = 16;
const PLOT_PX: u32 = 224;
const NAME_PX: f64 = 14.0;
const NAME_CHARS_MAX: usize = 16;
/// The style sheet has this many colours for lines.
const COLOURS: usize = 4;
/// The least width of a bar, as a share of the axis.
const BAR_MIN: f64 = 0.0025;

pub(crate) fn run_chart(site: &Site, source: &Source<'_>, events: &[Event]) -> Html {
    let now = site.now();
    let edges = source.edges();
    let mut axis = Axis::new(edges[0], edges[edges.len() - 1]);
    let bands = collect_bands(source, &(axis.from..axis.to));
    for band in &bands {
        let class = match band.extent {
            Extent::Down => "outage",
            Extent::Partial => "partial",
        };
        axis.add_band(band.from, band.to, class);
    }
    // An incident can include times in which this probe was up.
    let others = Vec::from_iter(events.iter().filter(|e| e.kind != EventKind::Incident).cloned());
    axis.add_events(&others, now);
    let mut lanes = collect_lanes(site, source, &edges, &bands);
    let left_out = lanes.len().saturating_sub(ZONES_MAX);
    lanes.sort_by_key(|lane| (count_failed(lane) == 0, lane.pings.total.lost() == 0));
    lanes.truncate(ZONES_MAX);
    lanes.sort_by_key(|lane| lane.zone);
    let words = Vec::from_iter(bands.iter().map(|band| label(&axis, source.history, band, now)));
    let words = html! {
        svg.words height="16" role="group" aria-label="Outages" { (labels(&words)) }
    };
    let drawn = html! {
        @if !bands.is_empty() { (lane(&html! {}, &words, &html! {})) }
        (latency(&lanes, edges.len() - 1))
        (loss(&lanes))
        @for zone in &lanes { (bars(&axis, zone)) }
    };
    html! {
        (axis.draw(now, "zoom lead", &drawn))
        @if has_pings(&lanes) {
            p.note {
                "A line is the median round trip, and its band has 90\u{a0}% of the replies."
                @if left_out == 0 && lanes.iter().all(|zone| zone.pings.total.lost() == 0) {
                    " No packet was lost."
                }
            }
        }
        @if left_out > 0 { p.note { "Not shown: " (count(left_out as u64, "more zone")) "." } }
    }
}

fn count_failed(zone: &Lane<'_>) -> usize {
    zone.bars.iter().filter(|(_, level)| *level > Level::Good).count()
}

fn label(axis: &Axis, history: &History, band: &Band<'_>, now: Now<'_>) -> Label {
    // The history cuts an outage at the ends of its period, so its length is then not known.
    let first = seconds(history.from);
    let last = first + history.step_seconds as f64 * history.total.good.len() as f64;
    let word = match band.extent {
        Extent::Down => "Down",
        Extent::Partial => "Degraded",
    };
    let start = Timestamp::from_second(band.from as i64).unwrap_or_default();
    let text = if band.from == first || band.to == last {
        word.to_owned()
    } else if band.to.is_finite() {
        let gaps_s = band.gaps_seconds(history);
        let bound = if gaps_s > 0.0 || band.has_unseen_end(history) { "at least " } else { "" };
        format!("{word} for {bound}{}", duration(band.to - band.from - gaps_s))
    } else if now.is_today(start) {
        format!("{word} since {}", clock(start, now))
    } else {
        format!("{word} since {}", moment(start, now))
    };
    // On the right, a label ends at its position.
    let at = if axis.x(band.from) > 0.6 { axis.x(band.to) } else { axis.x(band.from) };
    Label { at, text, is_centred: false }
}

fn has_pings(lanes: &[Lane<'_>]) -> bool {
    lanes.iter().any(|zone| zone.pings.total.sent > 0)
}

fn loss(lanes: &[Lane<'_>]) -> Html {
    let zones = lanes.iter().enumerate().map(|(index, zone)| {
        (text(&shorten(zone.zone, NAME_CHARS_MAX)), colour(index), &zone.pings)
    });
    loss_lanes(&Vec::from_iter(zones))
}

fn latency(lanes: &[Lane<'_>], steps: usize) -> Html {
    let lows = |zone: &Lane<'_>| zone.pings.values(|packets| packets.p5_seconds);
    let highs = |zone: &Lane<'_>| zone.pings.values(|packets| packets.p95_seconds);
    let mut all = Vec::from_iter(lanes.iter().flat_map(|zone| zone.latencies.iter().copied()));
    all.extend(lanes.iter().flat_map(highs));
    if all.iter().all(Option::is_none) {
        return html! {};
    }
    let plot = Plot { steps, shown: Shown::default(), top: round_top(&all), height: PLOT_PX };
    let grid = [0.0, plot.top / 2.0, plot.top];
    let lines = html! {
        @for (index, zone) in lanes.iter().enumerate() {
            @if !zone.pings.cells.is_empty() {
                (plot.spread(&lows(zone), &highs(zone), &colour(index)))
            }
            (plot.line(&zone.latencies, &colour(index)))
        }
    };
    let over = html! {
        @for value in grid {
            text.y.scale y=(pc(plot.y(value))) dy="4" {
                @if value > 0.0 { (duration(value)) } @else { "0" }
            }
        }
        @for (index, y) in place_names(&plot, lanes) {
            text class={ "y end " (colour(index)) } x="100%" y=(y.round()) {
                (text(&shorten(lanes[index].zone, NAME_CHARS_MAX)))
            }
        }
    };
    let grid = grid.map(|value| (value, String::new()));
    let name = if has_pings(lanes) { "Round trips" } else { "Latency of successful runs" };
    lane(&html! {}, &plot.draw(name, &grid, &lines, &over), &html! {})
}

fn colour(index: usize) -> String {
    format!("z{}", index % COLOURS)
}

/// The index of each lane with a line, and the height of its name: near the end of the line, and
/// apart from the other names.
fn place_names(plot: &Plot, lanes: &[Lane<'_>]) -> Vec<(usize, f64)> {
    let height = f64::from(plot.height);
    let mut names: Vec<(usize, f64)> = Vec::new();
    for (index, zone) in lanes.iter().enumerate() {
        if let Some(last) = zone.latencies.iter().rev().find_map(|value| *value) {
            names.push((index, plot.y(last) * height));
        }
    }
    names.sort_by(|a, b| a.1.total_cmp(&b.1));
    let mut highest = NAME_PX;
    let mut lowest = height - NAME_PX * names.len() as f64;
    for (_, y) in &mut names {
        lowest += NAME_PX;
        *y = y.max(highest).min(lowest);
        highest = *y + NAME_PX;
    }
    names
}

fn bars(axis: &Axis, zone: &Lane<'_>) -> Html {
    let name = text(&shorten(zone.zone, NAME_CHARS_MAX));
    let summary =
        format!("Runs {name}: {} of {} bars show failures", count_failed(zone), zone.bars.len());
    let drawing = html! {
        svg.cells height="18" role="img" aria-label=(summary) {
            @for (time, level) in &zone.bars {
                @let width = axis.x(time.end) - axis.x(time.start);
                @let height = level.height() * 3 / 4;
                rect class=(level.class()) x=(pc(axis.x(time.start) + 0.1 * width)) y=(18 - height)
                    width=(pc((0.8 * width).max(BAR_MIN))) height=(height) rx="2"
                    data-thin[*level == Level::Bad && width < 2.0 * BAR_MIN] {}
            }
        }
    };
    lane(&html! {}, &drawing, &html! { (name) " " (readout("", &zone.latencies, duration)) })
}
