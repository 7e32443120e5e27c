//! The three large figures at the top of a probe's page: its uptime, its latency, and the expiry of
//! its certificate. A job has its last and its next report in place of the last two.

use jiff::Timestamp;
use maud::{Html, html};
use probity_api::{History, Outcome, Probe};

use super::past::RANGES;
use super::targets::certificate_end;
use crate::health::downtime::Downtime;
use crate::ui::blocks::figure;
use crate::ui::times::{Now, ago, moment};
use crate::ui::words::{count, duration, percent};

/// The period of the large figure, as in the table of all probes.
const MONTH_HOURS: usize = 30 * 24;
const DAY_HOURS: usize = 24;
const HOUR_S: f64 = 3_600.0;

/// `hours` covers 90 days in steps of an hour. A probe that is older than a day also gets the
/// uptime of the other long ranges.
pub(super) fn uptime(hours: &History, began: Timestamp, now: Now<'_>) -> Html {
    let share = |steps: usize| hours.total.uptime(steps).map_or("–".to_owned(), percent);
    let month = (0..hours.total.watched_seconds.len()).rev().take(MONTH_HOURS);
    let down = month.filter_map(|hour| Downtime::of_step(hours, hour)).reduce(Downtime::plus);
    let watched = down.map_or(0.0, |down| down.watched_seconds);
    let ranges = RANGES.into_iter().map(|(_, name, minutes)| (name, minutes as usize / 60));
    let others = ranges.filter(|(_, steps)| *steps >= DAY_HOURS && *steps != MONTH_HOURS);
    let note = html! {
        @match down {
            None => "no data yet",
            Some(down) if down.seconds > 0.0 => { "down " (down.words()) }
            Some(_) => "no downtime",
        }
        @if watched > 0.0 && watched < 0.9 * HOUR_S * MONTH_HOURS as f64 {
            ", data of " @if watched < HOUR_S { "less than " } (duration(watched.max(HOUR_S)))
        }
    };
    html! {
        (figure("Uptime (30\u{a0}d)", &html! { (share(MONTH_HOURS)) }, &note))
        @if now.at.duration_since(began).as_hours() >= DAY_HOURS as i64 {
            @for (name, steps) in others { dd { small { (share(steps)) " in " (name) } } }
        }
    }
}

/// The median of the latest run of each prober, as far as that was good.
pub(super) fn latency(probe: &Probe) -> Html {
    let voters = probe.checks().iter().flat_map(|check| &check.probers);
    let good = voters.filter(|voter| voter.last_reason == Some(Outcome::GOOD));
    let mut all = Vec::from_iter(good.filter_map(|voter| voter.last_duration_seconds));
    all.sort_by(f64::total_cmp);
    let note = match all.len() {
        0 => "no current value",
        1 => "latest run",
        _ => "median of the latest runs",
    };
    let value = all.get(all.len() / 2).map_or("–".to_owned(), |seconds| duration(*seconds));
    figure("Latency", &html! { (value) }, &html! { (note) })
}

/// The time that the certificate with the earliest end has left.
pub(super) fn certificate(probe: &Probe, now: Now<'_>) -> Html {
    let Some(end) = probe.checks().iter().filter_map(certificate_end).min() else {
        return figure("Certificate", &html! { "–" }, &html! { "none seen" });
    };
    let date = now.format(end, "%-d\u{a0}%b\u{a0}%Y");
    if end <= now.at {
        return figure("Certificate", &html! { span.bad-t { "Expired" } }, &html! { "on " (date) });
    }
    let left = end.duration_since(now.at);
    let value = match left.as_hours() as u64 / 24 {
        0 => duration(left.as_secs_f64()),
        days => count(days, "day"),
    };
    figure("Certificate", &html! { (value) }, &html! { "valid until " (date) })
}

/// The last report of a job, and when the next one is due.
pub(super) fn reports(probe: &Probe, now: Now<'_>) -> [Html; 2] {
    let push = probe.push.clone().unwrap_or_default();
    let time = |at: Option<Timestamp>| {
        html! { @if let Some(at) = at { (moment(at, now)) } @else { "–" } }
    };
    let age = html! { @if let Some(at) = push.last_report_at { (ago(at, now)) } };
    let limit = html! { @if let Some(at) = push.late_at { "late after " (moment(at, now)) } };
    [
        figure("Last report", &time(push.last_report_at), &age),
        figure("Next due", &time(push.expected_at), &limit),
    ]
}
