//! What happened lately: the last hours on one time axis, and a list of changes.

use jiff::Timestamp;
use maud::{Markup, html};
use probity_core::alerting::AlertSource;
use probity_proto::severity::is_urgent;

use crate::attention::subject;
use crate::findings::Overview;
use crate::marks::{Bar, HORIZON_S, horizon};
use crate::shell::game_day_path;
use crate::times::{Now, ago};
use crate::view::Annotation;
use crate::words::text;

/// Incidents, maintenances, game days and changes on one time axis.
pub(crate) fn last_hours(now: Now<'_>, view: &Overview) -> Markup {
    const ROWS: usize = 8;
    let is_within = |end: Timestamp| end.as_second() > now.at.as_second() - HORIZON_S;
    let incidents = view.episodes.items.iter().map(|episode| Bar {
        from: episode.status.fired_at,
        to: episode.status.resolved_at.unwrap_or(now.at),
        class: if is_urgent(&episode.status.severity) { "down" } else { "path" },
        name: subject(AlertSource::parse(&episode.status.slo)),
    });
    let game_days = view.game_days.items.iter().map(|day| Bar {
        from: day.status.started_at,
        to: day.status.ended_at.unwrap_or(now.at),
        class: "made",
        name: format!("game day {}", text(&day.status.scenario)),
    });
    let maintenances = view.maintenances.items.iter().filter_map(|window| {
        let (from, end) = (window.status.start?, window.status.end?);
        let name = format!("maintenance {}", text(&window.metadata.name));
        (from <= now.at).then(|| Bar { from, to: end.min(now.at), class: "plan", name })
    });
    let mut bars: Vec<Bar> = incidents.chain(game_days).chain(maintenances).collect();
    bars.retain(|bar| is_within(bar.to));
    // The newest at the top, so that each name has room before its bar.
    bars.sort_by_key(|bar| std::cmp::Reverse(bar.from));
    bars.truncate(ROWS);
    let changes = view.changes.items.iter().map(|change| change.status.at);
    let changes: Vec<Timestamp> = changes.filter(|at| is_within(*at) && *at <= now.at).collect();
    horizon(now, &bars, &changes)
}

/// Announced changes, maintenances and game days, newest first.
pub(crate) fn what_changed(now: Now<'_>, view: &Overview) -> Markup {
    const SHOWN: usize = 8;
    let mut all: Vec<(Timestamp, Markup)> = Vec::new();
    for change in &view.changes.items {
        let Annotation { at, text: what, actor, author } = &change.status;
        let by = if author.is_empty() { actor } else { author };
        all.push((*at, html! { (text(what)) " " small { "by " (text(by)) } }));
    }
    for window in &view.maintenances.items {
        if let Some(start) = window.status.start {
            let (name, phase) = (text(&window.metadata.name), text(&window.status.phase));
            all.push((start, html! { "Maintenance " (name) " " small { (phase) } }));
        }
    }
    for day in &view.game_days.items {
        let result = if day.status.result.is_empty() { "running" } else { &day.status.result };
        let (path, scenario) = (game_day_path(&day.metadata), text(&day.status.scenario));
        let what = html! { "Game day " a href=(path) { (scenario) } " " small { (text(result)) } };
        all.push((day.status.started_at, what));
    }
    all.sort_by_key(|(at, _)| std::cmp::Reverse(*at));
    html! {
        section {
            h2 { "What changed" }
            @if all.is_empty() {
                p.prose {
                    "No change was announced. If CI does it, alerts name the deploy before a "
                    "failure: " code { "probity annotate --help" }
                }
            } @else {
                ol.log.ago {
                    @for (at, what) in all.iter().take(SHOWN) {
                        li { (ago(*at, now)) span { (what) } }
                    }
                }
            }
        }
    }
}
