//! The section "Affected probes". The probes and targets of an incident can fail in different ways.

use maud::{Html, html};
use probity_api::{Episode, FactKind, OutageState};

use super::view::Affected;
use crate::ui::marks::{Mark, mark};
use crate::ui::shell::probe_path;
use crate::ui::words::text;

/// Additional rows are folded, so that the next steps stay near the top.
const UNFOLDED_MAX: usize = 10;

pub(super) fn affected(all: &[Affected], left_out: usize) -> Html {
    let (first, rest) = all.split_at(all.len().min(UNFOLDED_MAX));
    html! {
        // Live updates match elements by position, so the section always exists.
        @if all.len() < 2 { section hidden {} } @else {
            section #affected .first {
                h2 { "Affected probes" }
                ul.ev { @for one in first { (row(one)) } }
                @if !rest.is_empty() {
                    details.look {
                        summary { (rest.len() + left_out) " more" }
                        ul.ev { @for one in rest { (row(one)) } }
                        @if left_out > 0 { p.note { "And " (left_out) " more." } }
                    }
                }
            }
        }
    }
}

fn row(one: &Affected) -> Html {
    let outage = one.episode.outage.as_ref();
    let (shape, state) = match outage.map(|outage| &outage.state) {
        Some(OutageState::Failing) => (Mark::Down, "failing"),
        Some(OutageState::Recovered) => (Mark::Past, "recovering"),
        Some(OutageState::Ended) if outage.is_some_and(|outage| outage.end_unseen) => {
            (Mark::Past, "ended, and its recovery was not seen")
        }
        Some(OutageState::Ended) => (Mark::Past, "recovered"),
        Some(OutageState::Unknown | OutageState::Other(_)) => (Mark::Unknown, "no data"),
        None if one.episode.resolved_at.is_some() => (Mark::Past, "resolved"),
        None => (Mark::Soon, "firing"),
    };
    html! {
        li {
            (mark(shape))
            a href=(probe_path(&one.namespace, &one.probe)) { (text(&one.shown_name)) }
            @if !one.target.is_empty() { " (" (text(&one.target)) ")" }
            ": " (error(&one.episode)) " " small { (state) }
        }
    }
}

fn error(episode: &Episode) -> String {
    let Some(words) = &episode.explanation else { return text(&episode.rule) };
    let why = words.facts.iter().find(|fact| fact.kind == FactKind::Why);
    text(why.map_or(&words.headline, |fact| &fact.text))
}
