//! What happened lately: the last hours on one time axis, and a list of changes.

use jiff::Timestamp;
use maud::{Markup, html};
use probity_api::{Annotation, Incident, Object, OutageState, Verdict};
use probity_proto::severity::is_urgent;

use crate::attention::incident_subject;
use crate::findings::Overview;
use crate::gameday;
use crate::marks::{Bar, HORIZON_S, horizon};
use crate::outages::{began, is_over};
use crate::shell::game_day_path;
use crate::times::{Now, ago};
use crate::words::{optional, text};

/// Draws the timeline of the last 12 hours for the overview page. The timeline shows incidents,
/// maintenances, game days, and announced changes such as deployments.
pub(crate) fn last_hours(now: Now<'_>, view: &Overview) -> Markup {
    const ROWS: usize = 8;
    let is_within = |end: Timestamp| end.as_second() > now.at.as_second() - HORIZON_S;
    let game_days = view.game_days.items.iter().map(|day| Bar {
        from: day.status.started_at,
        to: day.status.ended_at.unwrap_or(now.at),
        class: "made",
        name: format!("game day {}", text(&day.status.plan.scenario)),
    });
    let maintenances = view.windows.iter().map(|window| Bar {
        from: window.from,
        to: window.to.unwrap_or(now.at),
        class: "plan",
        name: text(&window.name),
    });
    let mut bars = outages(now, view);
    bars.extend(game_days.chain(maintenances));
    bars.retain(|bar| is_within(bar.to));
    // The newest at the top, so that each name has room before its bar.
    bars.sort_by_key(|bar| std::cmp::Reverse(bar.from));
    let is_cut = bars.len() > ROWS;
    bars.truncate(ROWS);
    let changes = view.changes.items.iter().map(|change| change.status.at);
    let changes: Vec<Timestamp> = changes.filter(|at| is_within(*at) && *at <= now.at).collect();
    html! {
        (horizon(now, view.watched_since.unwrap_or(now.at), &bars, &changes))
        @if is_cut { p.note { "The timeline shows the newest " (ROWS) " events." } }
    }
}

/// Returns the timeline bars that show outages: one for each incident, and one for each probe that
/// is down without an open incident.
fn outages(now: Now<'_>, view: &Overview) -> Vec<Bar> {
    let incidents = || view.incidents.items.iter().map(|incident| &incident.status);
    let down = view.troubled.iter().filter(|Object { metadata, status, .. }| {
        let name = format!("{}/{}", metadata.namespace, metadata.name);
        let is_failing = |i: &&Incident| i.outage.as_ref().is_some_and(|outage| !is_over(outage));
        status.verdict == Verdict::Down
            && !incidents().filter(is_failing).any(|incident| incident.probes.contains(&name))
    });
    let down = down.map(|Object { metadata, status, .. }| Bar {
        from: status.outage.as_ref().map(|o| o.started_at).or(status.since).unwrap_or(now.at),
        to: now.at,
        class: "down",
        name: text(&metadata.name),
    });
    let bar = |incident: &Incident| {
        let (from, to) = match &incident.outage {
            Some(outage) if outage.state == OutageState::Failing => (outage.started_at, now.at),
            Some(outage) => (outage.started_at, outage.ended_at),
            None => (began(incident), incident.resolved_at.unwrap_or(now.at)),
        };
        let class = if is_urgent(&incident.severity) { "down" } else { "path" };
        let name = match incident.probe_outages.len() {
            0 | 1 => incident_subject(incident),
            probes => format!("{} and {} more", incident_subject(incident), probes - 1),
        };
        Bar { from, to, class, name }
    };
    down.chain(incidents().map(bar)).collect()
}

/// Renders the section "What changed" of the overview page, newest entry first. The section lists
/// maintenances, game days, edits of probes, and the announcements of `probity annotate`.
pub(crate) fn what_changed(now: Now<'_>, view: &Overview) -> Markup {
    const SHOWN: usize = 8;
    let mut all: Vec<(Timestamp, Markup)> = Vec::new();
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
            h2 { "What changed" }
            @if all.is_empty() {
                p.prose {
                    "No change was announced. If CI announces a deploy, alerts name it after a "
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
