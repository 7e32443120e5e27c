//! Draws the chart of a game day. Faults, runs, verdicts, burn rates, alerts and delivered
//! notifications all appear on one time axis.

use std::collections::{BTreeMap, BTreeSet};

use maud::{Html, html};
use probity_api::HappeningKind::{
    Delivered, Down, Firing, Recovered, Resolved, ToldReplaced, ToldResolved, Undone,
};
use probity_api::{
    BurnSample, Fault, FaultState, GameDay, Happening, HappeningKind, Lane, UndoClass,
};
use probity_proto::commands::is_command;
use probity_proto::reason::Class;

use super::words::beginning;
use crate::ui::charts::{Axis, Plot, lane, pc, readout, seconds};
use crate::ui::times::{Now, dated_clock};
use crate::ui::words::{count, duration, text, thousands};

/// Limits the height of the chart in two ways:
///
/// - The chart shows at most this many faults, one below the other.
/// - Each prober of a probe gets a horizontal strip for its runs. A probe has at most this many
///   strips, so further probers must share them.
const ROWS_MAX: usize = 8;
/// The number of distinct positions on the axis. Runs at the same position share a stroke.
const PLACES: usize = 500;
const BURN_STEPS: usize = 200;

/// A period on the axis: start, end, CSS class and label.
type Bar = (f64, f64, &'static str, String);

pub(super) fn chart(day: &GameDay, now: Now<'_>) -> Html {
    let newest = day.timeline.iter().map(|event| event.at).max().unwrap_or_default();
    let end = day.ended_at.unwrap_or(now.at).max(newest);
    let mut axis = Axis::new(seconds(day.started_at), seconds(end));
    let zero = beginning(day).map_or(day.started_at, |event| event.at);
    axis.zero = Some(seconds(zero));
    axis.add_mark(seconds(zero), "fault");
    // With several steps, these times would count from the wrong injection.
    let marks = [(Delivered, "paged"), (Undone, "undone"), (Resolved, "resolved")];
    for (what, word) in marks.into_iter().filter(|_| day.plan.steps.len() <= 1) {
        let is_delivery = what == Delivered;
        let Some(at) = day.first(what).map(|event| seconds(event.at)) else { continue };
        if is_delivery {
            axis.add_band(seconds(zero), at, "gameday");
        }
        axis.add_mark(at, if is_delivery { "solid" } else { "fault" });
        axis.add_word(at, format!("{word} +{}", duration(at - seconds(zero))));
    }
    let (alerts, probes): (Vec<&Lane>, Vec<&Lane>) =
        day.lanes.iter().flatten().partition(|l| l.limit > 0.0);
    let mut faults: Vec<&Fault> = day.faults.iter().collect();
    faults.sort_by_key(|fault| fault.active_at.unwrap_or(end));
    let lanes = html! {
        @for one in faults.iter().take(ROWS_MAX) { (fault(&axis, one)) }
        @for probe in probes { (runs(&axis, day, probe)) (verdict(&axis, day, &probe.subject)) }
        @for alert in alerts { (burn_rate(&axis, alert)) }
        (firing(&axis, day))
        (deliveries(&axis, day))
    };
    html! {
        section {
            h2 { "Events" small { "0 is " (dated_clock(zero, now)) } }
            (axis.draw(now, "day", &lanes))
        }
    }
}

/// Draws bars, each with its label inside if the label fits.
fn bars(axis: &Axis, name: &str, all: &[Bar]) -> Html {
    html! {
        svg.bars height="20" role="img" aria-label=(name) {
            @for (from, to, class, word) in all {
                @let (x, width) = (axis.x(*from), (axis.x(*to) - axis.x(*from)).max(0.002));
                @let needed = 0.01 + 0.01 * word.len() as f64;
                rect class=(class) x=(pc(x)) y="2" width=(pc(width)) height="16" {}
                @if width > needed {
                    text.(class).wideonly[width < 2.4 * needed] x=(pc(x)) dx="6" y="14" { (word) }
                }
            }
        }
    }
}

fn fault(axis: &Axis, fault: &Fault) -> Html {
    let to = fault.ended_at.map_or(axis.to, seconds);
    let bar = fault.active_at.map(seconds).map(|from| (from, to, "made", duration(to - from)));
    let what = fault.level.as_ref().unwrap_or(&fault.kind);
    let name = html! { b { "Fault" } " " small { (text(what)) " on " (text(&fault.prober)) } };
    let state = match &fault.state {
        FaultState::Undone if fault.undo == UndoClass::Permanent => "permanent".to_owned(),
        FaultState::Undone if is_command(&fault.kind) => "undone".to_owned(),
        FaultState::Refused if is_command(&fault.kind) => "failed".to_owned(),
        FaultState::Undone => "undone, verified".to_owned(),
        FaultState::Seen => "active".to_owned(),
        other => text(other.as_str()),
    };
    lane(&name, &bars(axis, "The time of the fault", bar.as_slice()), &html! { (state) })
}

/// Draws a row for each prober, with a short stroke for a good run and a tall one for a bad run.
fn runs(axis: &Axis, day: &GameDay, probe: &Lane) -> Html {
    let probers: BTreeSet<&str> = probe.runs.iter().map(|runs| runs.prober.as_str()).collect();
    let of_class = |wanted| probe.runs.iter().filter(move |runs| runs.reason.class() == wanted);
    let strokes = |wanted: Class, length: u32| -> String {
        let mut places = BTreeSet::new();
        for runs in of_class(wanted) {
            let row = probers.iter().position(|name| *name == runs.prober).unwrap_or(0) % ROWS_MAX;
            for n in (0..runs.count).step_by(runs.count as usize / PLACES + 1) {
                let at = seconds(runs.from) + n as f64 * runs.interval_seconds;
                places.insert((row, (axis.x(at) * PLACES as f64) as usize));
            }
        }
        places.into_iter().map(|(row, x)| format!("M{x} {}v-{length}", 10 * row + 9)).collect()
    };
    let bad: u64 = match day.accounts.iter().find(|account| account.probe == probe.subject) {
        Some(account) if probe.left_out > 0 => account.bad + account.extra_bad,
        Some(_) | None => of_class(Class::Bad).map(|runs| runs.count).sum(),
    };
    let (name, height) = (text(&probe.subject), 10 * probers.len().clamp(1, ROWS_MAX));
    let drawing = html! {
        svg.tick viewBox={ "0 0 " (PLACES) " " (height) } preserveAspectRatio="none" height=(height)
            role="img" aria-label={ (name) ": " (count(bad, "bad run")) } {
            path.g d=(strokes(Class::Good, 3)) {}
            path.b d=(strokes(Class::Bad, 8)) {}
        }
    };
    let value = html! {
        b { (thousands(bad)) } " bad"
        @if probe.left_out > 0 { ", " (thousands(probe.left_out)) " not drawn" }
    };
    lane(&html! { b { (name) } " " small { "runs by prober" } }, &drawing, &value)
}

/// The name of the probe or alert that an event is about. The event's details begin with it.
fn subject(event: &Happening) -> &str {
    event.detail.split([':', ' ']).next().unwrap_or_default()
}

/// The periods from a `begin` event to its `end` event, for the probe or alert `name`. Overlapping
/// periods are merged, because a probe with several targets has these events for each target.
fn periods(
    day: &GameDay,
    name: &str,
    [begin, end]: [HappeningKind; 2],
    until: f64,
) -> Vec<(f64, f64)> {
    let mut events: Vec<&Happening> = day.timeline.iter().filter(|e| subject(e) == name).collect();
    events.sort_by_key(|event| event.at);
    let (mut found, mut open) = (Vec::new(), Vec::new());
    for event in events {
        if event.what == begin {
            open.push(seconds(event.at));
        } else if event.what == end
            && let Some(from) = open.pop()
            && open.is_empty()
        {
            found.push((from, seconds(event.at)));
        }
    }
    found.extend(open.first().map(|from| (*from, until)));
    found
}

fn total(periods: &[(f64, f64)]) -> String {
    duration(periods.iter().map(|(from, to)| to - from).sum())
}

fn verdict(axis: &Axis, day: &GameDay, probe: &str) -> Html {
    let down = periods(day, probe, [Down, Recovered], axis.to);
    let (mut all, mut up_since) = (Vec::new(), axis.from);
    for (from, to) in &down {
        all.push((up_since, *from, "up", "up".to_owned()));
        all.push((*from, *to, "down", "down".to_owned()));
        up_since = *to;
    }
    if up_since < axis.to {
        all.push((up_since, axis.to, "up", "up".to_owned()));
    }
    let drawing = bars(axis, &format!("Status of {}", text(probe)), &all);
    let (name, value) = (html! { small { "status" } }, html! { "down " (total(&down)) });
    html! { @if !down.is_empty() { (lane(&name, &drawing, &value)) } }
}

/// Draws the burn rates of an alert. The scale is logarithmic, with the alert's threshold in the
/// middle.
fn burn_rate(axis: &Axis, alert: &Lane) -> Html {
    let sampled = |of: fn(&BurnSample) -> f64| -> Vec<Option<f64>> {
        let ends = (1..=BURN_STEPS).map(|step| step as f64 / BURN_STEPS as f64);
        ends.map(|x| alert.burns.iter().rfind(|b| axis.x(seconds(b.at)) <= x).map(of)).collect()
    };
    let (long, short) = (sampled(|burn| burn.long), sampled(|burn| burn.short));
    let plot = Plot { steps: BURN_STEPS, shown: Default::default(), top: 4.0, height: 84 };
    let line = |rates: &[Option<f64>], class| {
        let height = |rate: &Option<f64>| Some(((*rate)? / alert.limit).max(0.01).log10() + 2.0);
        plot.line(&rates.iter().map(height).collect::<Vec<_>>(), class)
    };
    let paths = html! { (line(&short, "l2 dash")) (line(&long, "l1")) };
    let drawing = plot.draw(
        &format!("The burn rate of {}", text(&alert.subject)),
        &[(2.0, format!("limit {}x", alert.limit))],
        &paths,
        &html! { line.limit x2="100%" y1="50%" y2="50%" {} },
    );
    let highest = alert.burns.iter().map(|burn| burn.long).fold(0.0, f64::max);
    let value = readout(&format!("up to {highest:.0}x"), &long, |rate| format!("{rate:.1}x"));
    let name = html! { b { "Burn rate" } " " small { "dashed: short window" } };
    lane(&name, &drawing, &value)
}

fn firing(axis: &Axis, day: &GameDay) -> Html {
    let fired = day.timeline.iter().filter(|event| event.what == Firing);
    let of_alert = |alert: &str| {
        let times = periods(day, alert, [Firing, Resolved], axis.to);
        let all: Vec<Bar> = times.iter().map(|t| (t.0, t.1, "down", "firing".to_owned())).collect();
        let name = html! { b { "Alert" } " " small { (text(alert)) } };
        lane(&name, &bars(axis, "The alert fires", &all), &html! { (total(&times)) })
    };
    html! { @for alert in fired.map(subject).collect::<BTreeSet<_>>() { (of_alert(alert)) } }
}

fn deliveries(axis: &Axis, day: &GameDay) -> Html {
    let mut receivers: BTreeMap<&str, Vec<f64>> = BTreeMap::new();
    let is_message = |e: &&Happening| matches!(e.what, Delivered | ToldResolved | ToldReplaced);
    for event in day.timeline.iter().filter(is_message) {
        // The details are `ALERT to RECEIVER (STATUS)`.
        let receiver = event.detail.split(' ').nth(2).unwrap_or_default();
        receivers.entry(receiver).or_default().push(axis.x(seconds(event.at)));
    }
    html! {
        @for (receiver, places) in receivers {
            @let accepted = format!("received {}", count(places.len() as u64, "message"));
            @let flags = html! {
                svg.flags height="20" role="img" aria-label=(accepted) {
                    @for x in places {
                        svg x=(pc(x)) y="2" width="9" height="16" {
                            path d="M0 0v16M0 0h8l-3 4 3 4H0" {}
                        }
                    }
                }
            };
            (lane(&html! { b { (text(receiver)) } }, &flags, &html! { (accepted) }))
        }
    }
}
