//! The list of recent changes on the overview.

use jiff::Timestamp;
use maud::{Html, html};
use probity_api::Annotation;

use super::triage::Overview;
use crate::gameday::page as gameday;
use crate::ui::shell::game_day_path;
use crate::ui::times::{Now, moment};
use crate::ui::words::{optional, text};

/// Renders the section "Recent changes" of the overview page, newest entry first. The section lists
/// maintenances, game days, edits of probes, and the announcements of `probity annotate`.
pub(crate) fn what_changed(now: Now<'_>, view: &Overview) -> Html {
    const SHOWN: usize = 8;
    let mut all: Vec<(Timestamp, Html)> = Vec::new();
    for change in &view.changes.items {
        let Annotation { at, text: what, actor, author, .. } = &change.status;
        let by = if author.is_none() { actor } else { author };
        all.push((*at, html! { (text(what)) " " small { "by " (optional(by)) } }));
    }
    for window in &view.maintenances.items {
        if let Some(start) = window.status.start {
            let (name, phase) = (text(&window.metadata.name), text(window.status.phase.as_str()));
            all.push((start, html! { "Maintenance " (name) " " small { (phase) } }));
        }
    }
    for day in &view.game_days.items {
        let result = gameday::result(&day.status);
        let (path, scenario) = (game_day_path(&day.metadata), text(&day.status.plan.scenario));
        let what = html! { "Game day " a href=(path) { (scenario) } " " small { (text(result)) } };
        all.push((day.status.started_at, what));
    }
    all.sort_by_key(|(at, _)| std::cmp::Reverse(*at));
    html! {
        section {
            h2 { "Recent changes" }
            @if all.is_empty() {
                p.prose {
                    "No change was announced. If CI announces a deploy, alerts name it after a "
                    "failure: " code { "probity annotate --help" }
                }
            } @else {
                ol.log.recent {
                    @for (at, what) in all.iter().take(SHOWN) {
                        li { (moment(*at, now)) span { (what) } }
                    }
                }
            }
        }
    }
}
