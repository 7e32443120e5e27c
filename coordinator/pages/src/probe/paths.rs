//! The network paths of a probe: the present ones, and their changes for the chart.

use std::cmp::Reverse;
use std::ops::Range;

use maud::{Html, html};
use probity_api::{Check, PathChange, ZonePath};
use probity_proto::{path, zone};

use crate::ui::blocks::fold;
use crate::ui::charts::seconds;
use crate::ui::surroundings::{Event, EventKind};
use crate::ui::times::{Now, ago, moment};
use crate::ui::words::{text, thousands};

/// A mesh can have 240 paths.
const PATHS_SHOWN: usize = 16;
const CHANGES_SHOWN: usize = 8;

/// Each path with its name: its zone, after the key of its target if the probe has several.
fn named(checks: &[Check]) -> impl Iterator<Item = (String, &ZonePath)> {
    checks.iter().flat_map(|check| {
        let key = check.target_key().map(|key| format!("{key} ")).unwrap_or_default();
        let name = move |known: &ZonePath| format!("{key}from {}", zone::shown(&known.zone));
        check.paths.iter().map(move |known| (text(&name(known)), known))
    })
}

/// The latest changes in a range of seconds, each with the name of its path.
fn changes<'a>(checks: &'a [Check], range: &Range<f64>) -> Vec<(String, &'a PathChange)> {
    let mut all = Vec::new();
    for (name, known) in named(checks) {
        let within = known.changes.iter().filter(|change| range.contains(&seconds(change.at)));
        all.extend(within.map(|change| (name.clone(), change)));
    }
    all.sort_by_key(|(_, change)| Reverse(change.at));
    all.truncate(CHANGES_SHOWN);
    all
}

fn list(changes: &[(String, &PathChange)], now: Now<'_>) -> Html {
    html! {
        @for (name, change) in changes {
            p.note {
                "The path " (name) " changed at " (moment(change.at, now)) " to "
                code { (path::text(&change.after)) } ". Before: "
                code { (path::text(&change.before)) }
            }
        }
    }
}

/// The marks for the chart, which draws them like the other changes of this probe.
pub(super) fn marks(checks: &[Check], range: &Range<f64>) -> Vec<Event> {
    let mark = |(_, change): (String, &PathChange)| Event {
        kind: EventKind::Deploy,
        from: change.at,
        to: Some(change.at),
        name: "new path".to_owned(),
        ..Event::default()
    };
    changes(checks, range).into_iter().map(mark).collect()
}

/// Both paths of each mark.
pub(super) fn legend(checks: &[Check], range: &Range<f64>, now: Now<'_>) -> Html {
    list(&changes(checks, range), now)
}

/// The fold with the present paths, lossy ones first. Empty for a probe without paths.
pub(super) fn section(checks: &[Check], now: Now<'_>) -> Html {
    let mut all = Vec::from_iter(named(checks));
    if all.is_empty() {
        return html! {};
    }
    all.sort_by_key(|(_, known)| known.loss_finding.is_none());
    let content = html! {
        table.t {
            thead { tr { th { "Path" } th { "Hops" } th { "Traced" } } }
            tbody {
                @for (name, known) in all.iter().take(PATHS_SHOWN) {
                    tr {
                        td { (name) }
                        td {
                            (path::text(&known.hops))
                            @if let Some(finding) = &known.loss_finding {
                                p { b { (text(finding)) } }
                            }
                        }
                        td { @if let Some(at) = known.traced_at { (ago(at, now)) } }
                    }
                }
            }
        }
        @if all.len() > PATHS_SHOWN {
            p.note { "The first " (PATHS_SHOWN) " of " (thousands(all.len() as u64)) "." }
        }
        (list(&changes(checks, &(0.0..f64::INFINITY)), now))
    };
    fold("Network paths", &content)
}
