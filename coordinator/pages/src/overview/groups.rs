//! Counts the probes of each namespace, service, team or zone on the overview. A group links to
//! the table of its probes.

use std::collections::BTreeMap;

use maud::{Html, html};

use crate::ui::search::{Grouping, Search};
use crate::ui::shell::Site;
use crate::ui::words::{count, thousands};

/// An overview with at most this many probes has groups only on request.
pub const FEW_PROBES: usize = 8;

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
    /// How many probes of the group are neither up nor down.
    pub doubtful: usize,
}

pub(crate) fn groups(site: &Site, all: &BTreeMap<String, Group>, search: &Search) -> Html {
    let groupings =
        Grouping::ALL.into_iter().filter(|by| *by != Grouping::Zone || !site.is_one_host);
    let mut sorted: Vec<_> = all.iter().collect();
    sorted.sort_by_key(|(_, group)| (group.down == 0, group.doubtful == 0));
    html! {
        section #groups {
            div.hh {
                h2 { "Groups" }
                span.by role="group" aria-label="Group by" {
                    @for by in groupings {
                        a href={ (Search { by, ..search.clone() }.path()) "#groups" }
                            aria-current=[(by == search.by).then_some("true")] { (by.word()) }
                    }
                }
            }
            ul.groups { @for (name, group) in sorted { (entry(name, group, search)) } }
        }
    }
}

fn entry(name: &str, group: &Group, search: &Search) -> Html {
    let total = count((group.count + group.down + group.doubtful) as u64, "probe");
    html! {
        li {
            @if name.is_empty() { span { (search.by.group_name(name)) } }
            @else { a href=(search.path_of_group(name)) { (search.by.group_name(name)) } }
            @if group.down > 0 { b.bad-t.nw { (thousands(group.down as u64)) " down" } }
            @else if group.doubtful > 0 { b.warn-t.nw { (thousands(group.count as u64)) " up" } }
            small.nw { (total) }
        }
    }
}
