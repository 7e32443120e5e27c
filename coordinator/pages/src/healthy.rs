//! Renders the healthy probes on the overview page, in groups that the viewer can expand. If there
//! are many healthy probes, each probe is drawn as just a dot.

use std::collections::BTreeMap;

use maud::{Markup, html};

use crate::marks::{Mark, mark};
use crate::search::{Grouping, Search};
use crate::shell::{Site, probe_path};
use crate::trends::{Trend, folded};
use crate::words::{count, text, thousands};

/// If at most this many probes are up, the overview shows the last 24 hours of each.
pub const TRENDS_MAX: usize = 100;
/// Maximum number of probe names in all groups together, so that the page stays small.
const NAMES_MAX: usize = 400;
/// A group of probes is drawn as a grid of dots, with 8 dots per column and at most this many
/// columns. Normally one dot is one probe. If the largest group would not fit, each dot stands for
/// several probes.
const COLUMNS_MAX: usize = 110;

/// The probes of one namespace, service, team or zone on the overview.
#[derive(Debug, Clone, Default)]
pub struct Group {
    /// How many probes of the group are up.
    pub count: usize,
    /// A sample of the group's healthy probes, as pairs of namespace and name. The sample holds the
    /// first 24 that the search finds.
    pub first: Vec<(String, String)>,
    /// How many probes of the group are down.
    pub down: usize,
    /// How many probes of the group are unknown, or unreachable from some places.
    pub doubtful: usize,
}

impl Group {
    fn all(&self) -> usize {
        self.count + self.down + self.doubtful
    }
}

/// Draws the groups of healthy probes. `up` is the total number of these probes.
pub(crate) fn healthy(
    site: &Site,
    up: usize,
    groups: &BTreeMap<String, Group>,
    trends: &[Trend],
    search: &Search,
) -> Markup {
    let has_trends = trends.iter().any(|probe| !probe.groups.is_empty());
    let per_dot = groups.values().map(Group::all).fold(1, usize::max).div_ceil(8 * COLUMNS_MAX);
    let groupings =
        Grouping::ALL.into_iter().filter(|by| *by != Grouping::Zone || !site.is_one_host);
    let mut sorted: Vec<_> = groups.iter().collect();
    sorted.sort_by_key(|(_, group)| (group.down == 0, group.doubtful == 0));
    html! {
        section {
            div.hh {
                h2 { (count(up as u64, "probe")) @if up == 1 { " is up" } @else { " are up" } }
                span.by role="group" aria-label="Group by" {
                    @for by in groupings {
                        a href=(Search { by, ..search.clone() }.path())
                            aria-current=[(by == search.by).then_some("true")] { (by.word()) }
                    }
                }
                @if !has_trends {
                    small.wideonly { "each dot is " (count(per_dot as u64, "probe")) }
                }
            }
            @if has_trends { (folded(trends, search.by)) } @else {
                div.groups {
                    @for (name, group) in sorted {
                        details open[groups.len() == 1] {
                            (summary(&search.by.group_name(name), group, per_dot))
                            (members(name, group, search, NAMES_MAX / groups.len()))
                        }
                    }
                }
            }
        }
    }
}

fn summary(name: &str, group: &Group, per_dot: usize) -> Markup {
    let dots = group.all().div_ceil(per_dot);
    let width = |probes: usize| 3 * probes.div_ceil(8 * per_dot);
    html! {
        summary.ns data-row {
            b { (name) }
            svg.field.wideonly height="24" aria-hidden="true" {
                path.dots d={ "M0 0h" (dots / 8 * 3 + 3) "v" (dots % 8 * 3) "h-3V24H0z" } {}
                @if group.down > 0 { rect.h.down width=(width(group.down)) height="24" {} }
                @if group.doubtful > 0 {
                    rect.cut x=(width(group.down)) width=(width(group.doubtful)) height="24" {}
                    rect.h.path x=(width(group.down)) width=(width(group.doubtful)) height="12" {}
                }
            }
            span.num {
                @if group.down > 0 { b.bad-t { (mark(Mark::Down)) (group.down) } }
                @else if group.doubtful > 0 { b.warn-t { (mark(Mark::Soon)) (group.doubtful) } }
            }
            span.num.dim { (thousands(group.all() as u64)) }
        }
    }
}

fn members(name: &str, group: &Group, search: &Search, names_max: usize) -> Markup {
    let shown = &group.first[..group.first.len().min(names_max)];
    let more = thousands(group.all().saturating_sub(shown.len()) as u64);
    html! {
        ul.svcs {
            @for (namespace, name) in shown {
                li { a href=(probe_path(namespace, name)) { (text(name)) } }
            }
            @if group.all() > shown.len() {
                li { a href=(search.path_of_group(name)) { b { "and " (more) " more" } } }
            }
        }
    }
}
