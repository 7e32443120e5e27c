//! The probes that are up, while they are few enough to show the last day of each.

use std::collections::BTreeMap;

use maud::{Markup, html};

use crate::charts::strip;
use crate::history::Series;
use crate::marks::{Mark, mark};
use crate::search::Grouping;
use crate::shell::probe_path;
use crate::words::{duration, percent, text};

/// A probe with its last day.
#[derive(Debug, Clone, Default)]
pub struct Trend {
    /// Its namespace.
    pub namespace: String,
    /// Its name.
    pub name: String,
    /// Its kind and its first target.
    pub target: String,
    /// The smallest share that is left of the budgets of its SLOs.
    pub budget_left: Option<f64>,
    /// The last 24 hours.
    pub day: Series,
    /// The groups that it is in, with the last 24 hours as each group sees them.
    pub groups: Vec<(String, Series)>,
}

/// The last day of some probes: in each step, the worst of them.
pub(crate) fn day_strip<'a>(days: impl Iterator<Item = &'a Series>) -> Markup {
    let worse = |a: Vec<Option<f64>>, b: Vec<Option<f64>>| {
        a.into_iter().zip(b).map(|(a, b)| if a > b { a } else { b }).collect()
    };
    strip(&days.map(Series::bad_shares).reduce(worse).unwrap_or_default(), 0.1, 20, "Last 24 h")
}

/// The strip, the newest 95th percentile, and the budget of the worst of some probes.
fn numbers(probes: &[(&Trend, &Series)]) -> Markup {
    let days = || probes.iter().map(|(_, day)| *day);
    let newest = days().filter_map(|day| day.p95_seconds.iter().rev().find_map(|p95| *p95));
    let left = probes.iter().filter_map(|(probe, _)| probe.budget_left).reduce(f64::min);
    html! {
        (day_strip(days()))
        span.num.wideonly { (newest.reduce(f64::max).map(duration).unwrap_or_default()) }
        @match left {
            Some(left) if left > 0.0 => span.num { (percent(left)) },
            Some(_) => b.num.warn-t { "spent" },
            None => span.num.dim { "no SLO" },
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

/// Draws the groups. Each can be opened. A single group is a plain list.
pub(crate) fn folded(trends: &[Trend], by: Grouping) -> Markup {
    let mut groups: BTreeMap<&str, Vec<(&Trend, &Series)>> = BTreeMap::new();
    for probe in trends {
        for (name, day) in &probe.groups {
            groups.entry(name).or_default().push((probe, day));
        }
    }
    html! {
        div.gr.head aria-hidden="true" {
            span {} span.wideonly {} span { "Last 24 h" } span.num.wideonly { "p95" }
            span.num { "Budget left" }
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
