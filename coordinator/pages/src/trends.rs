//! Draws the healthy probes on the overview page. Each probe gets a small chart of its bad runs in
//! the last 24 hours. If more than `TRENDS_MAX` probes are up, the overview draws them as dots
//! instead (`healthy.rs`).

use std::collections::BTreeMap;

use maud::{Markup, html};
use probity_api::{GameDay, GameDayPhase, List, Series};

use crate::charts::{Shown, strip};
use crate::marks::{Mark, mark};
use crate::search::Grouping;
use crate::shell::{Site, game_day_path, probe_path};
use crate::times::ago;
use crate::words::{duration, names, optional, percent, text};

/// The overview shows each probe's uptime and alert coverage only if there are at most this many
/// probes.
pub const FEW_PROBES: usize = 8;

/// A probe with the history of its last 24 hours.
#[derive(Debug, Clone, Default)]
pub struct Trend {
    /// Its namespace.
    pub namespace: String,
    /// Its name.
    pub name: String,
    /// The probe's kind and first target, such as `tcp db:5432`. The kind is left out if the target
    /// is a URL.
    pub target: String,
    /// The remaining share of the error budget, for the probe's worst SLO. `None` if the probe has
    /// no SLO.
    pub budget_left: Option<f64>,
    /// The uptime in the last 30 days. It is calculated only for a small overview, with
    /// at most [`FEW_PROBES`] probes. On a larger overview it is `None`.
    pub uptime: Option<f64>,
    /// Whether an urgent alert of this probe can reach a receiver. Only a small overview page needs
    /// the answer. If the page has charts for more than [`FEW_PROBES`] probes, the field is always
    /// false.
    pub can_page: bool,
    /// The last 24 hours.
    pub day: Series,
    /// Whether `day` is shorter, because it begins with the oldest probe of the page.
    pub is_first_day: bool,
    /// The overview page groups healthy probes by namespace, service, team or zone. This list has
    /// one entry for each of this probe's groups: the group's name, and the probe's runs in the
    /// last 24 hours.
    ///
    /// If the page groups by zone, the probe has one entry per zone, with only that zone's runs.
    pub groups: Vec<(String, Series)>,
}

/// Draws one narrow chart of the last 24 hours for several probes. For each time interval, the
/// chart shows the highest share of bad runs among these probes.
pub(crate) fn day_strip<'a>(days: impl Iterator<Item = &'a Series>) -> Markup {
    let worse = |a: Vec<Option<f64>>, b: Vec<Option<f64>>| {
        a.into_iter().zip(b).map(|(a, b)| if a > b { a } else { b }).collect()
    };
    let shares = days.map(Series::bad_shares).reduce(worse).unwrap_or_default();
    strip(&shares, Shown::default(), 0.1, 20, "Last 24 h")
}

/// The heading above such charts.
pub(crate) fn strip_heading(trends: &[Trend]) -> &'static str {
    if trends.iter().any(|probe| probe.is_first_day) { "So far" } else { "Last 24 h" }
}

/// Draws a summary of several probes: a strip of the last 24 hours, the newest p95 latency, the
/// uptime and the remaining budget. Each value is that of the worst probe.
fn numbers(probes: &[(&Trend, &Series)]) -> Markup {
    let days = || probes.iter().map(|(_, day)| *day);
    let newest = days().filter_map(|day| day.p95_seconds.iter().rev().find_map(|p95| *p95));
    let uptime = probes.iter().filter_map(|(probe, _)| probe.uptime).reduce(f64::min);
    let left = probes.iter().filter_map(|(probe, _)| probe.budget_left).reduce(f64::min);
    html! {
        (day_strip(days()))
        span.num { (newest.reduce(f64::max).map(duration).unwrap_or_default()) }
        @if let Some(uptime) = uptime { span.num.wideonly.month { (percent(uptime)) } }
        @else { span.wideonly.month {} }
        @match left {
            Some(left) if left > 0.0 => span.num.budget { (percent(left)) },
            Some(_) => b.num.warn-t.budget { "spent" },
            None => span.num.dim.if-budgets { "no SLO" },
        }
    }
}

fn rows(probes: &[(&Trend, &Series)]) -> Markup {
    html! {
        ul {
            @for (probe, day) in probes {
                li.gr {
                    a href=(probe_path(&probe.namespace, &probe.name)) data-row {
                        (mark(Mark::Up)) (text(&probe.name))
                    }
                    span.names.dim.wideonly { (text(&probe.target)) }
                    (numbers(&[(probe, day)]))
                }
            }
        }
    }
}

/// Draws the probes in collapsible groups. If there is only one group, it is drawn as a plain list.
pub(crate) fn folded(trends: &[Trend], by: Grouping) -> Markup {
    let mut groups: BTreeMap<&str, Vec<(&Trend, &Series)>> = BTreeMap::new();
    for probe in trends {
        for (name, day) in &probe.groups {
            groups.entry(name).or_default().push((probe, day));
        }
    }
    html! {
        div.gr.head aria-hidden="true" {
            span {} span.wideonly {} span { (strip_heading(trends)) } span.num { "p95" }
            span.num.wideonly.month { "Up in 30 days" } span.num.if-budgets { "Budget left" }
        }
        @for (name, probes) in &groups {
            @let names: Vec<String> = probes.iter().take(12).map(|(p, _)| text(&p.name)).collect();
            @if groups.len() == 1 { (rows(probes)) } @else {
                details {
                    summary.gr data-row {
                        b { (by.group_name(name)) }
                        span.names.dim.wideonly { (names.join(", ")) }
                        (numbers(probes))
                    }
                    (rows(probes))
                }
            }
        }
    }
}

/// Shows which probes can page a person, and whether a game day has tested the alerts.
pub(crate) fn coverage(trends: &[Trend], game_days: &List<GameDay>, site: &Site) -> Markup {
    let now = site.now();
    let (with, without): (Vec<_>, Vec<_>) = trends.iter().partition(|probe| probe.can_page);
    let named = |probes: &[&Trend]| names(probes.iter().map(|probe| probe.name.as_str()));
    let newest = game_days.items.iter().find(|day| day.status.phase == GameDayPhase::Ended);
    html! {
        section {
            h2 { "Would somebody be paged?" }
            p.prose {
                @if !site.is_live { "Not known: this coordinator reaches no majority. " }
                @else if !with.is_empty() { "Yes for " b { (named(&with)) } ". " }
                @if !without.is_empty() { "Not for " b { (named(&without)) } ". " }
                @if with.is_empty() && !site.may.edit.is_empty() {
                    a href="/alerting/receiver" { "Add a receiver" } ". "
                }
                @if let Some(day) = newest {
                    "The newest " a href=(game_day_path(&day.metadata)) { "game day" } ", "
                    (ago(day.status.started_at, now)) ": " (optional(&day.status.result)) "."
                } @else {
                    "A " a href="/drills" { "drill" } " shows which failures would page, and a "
                    a href="/gamedays" { "game day" } " whether the page arrives."
                }
            }
        }
    }
}
