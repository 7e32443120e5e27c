//! The section "Next step" of an incident's page. A rollback comes first, because it helps even
//! before the cause is understood. Then come the steps that the service's owners wrote.

use maud::{Html, html};
use probity_api::Explanation;
use probity_proto::text::printable;

use super::view::Incident;
use crate::ui::marks::with_commands;
use crate::ui::shell::probe_path;
use crate::ui::surroundings::EventKind;
use crate::ui::words::{between, capitalized, text};

/// The section "Next step" shows at most this many custom instructions in total. Operators write
/// these instructions in the `steps` annotation of a probe, SLO or policy.
const STEPS_MAX: usize = 12;

pub(super) fn advice(view: &Incident) -> Html {
    let mut events = view.around.events.iter();
    let game_day = events.find(|event| event.kind == EventKind::GameDay && event.to.is_none());
    let lines = view.steps.iter().flat_map(|steps| steps.lines()).map(without_bullet);
    let lines: Vec<&str> = lines.filter(|line| !line.is_empty()).take(STEPS_MAX).collect();
    let runbook = view.links.iter().find(|link| link.name == "Runbook");
    let words = view.episode.status.explanation.as_ref();
    // An alert that is left over from an earlier incident names the changes before that one.
    let began_here = view.episode.status.incident == view.number();
    let next_step = words.and_then(|words| words.next_step.as_deref());
    // The page shows the runs itself, so it needs no command for them.
    let shows_runs = words.is_some_and(|words| words.next_step_probe.is_some());
    let probe = view.probe.as_ref().filter(|_| shows_runs).map(|probe| &probe.metadata);
    let next_step = next_step.filter(|_| probe.is_none());
    html! {
        section.first {
            h2 { "Next step" }
            ol.do {
                @if let Some(day) = game_day {
                    li {
                        b { "This may be on purpose: " } a href=(day.path) { (text(&day.name)) }
                        " is running. Abort it to end its faults."
                    }
                }
                @if let Some(words) = words.filter(|_| began_here) { (rollback(view, words)) }
                @for line in lines.iter().copied().chain(next_step.unwrap_or_default().lines()) {
                    li { (with_commands(&capitalized(line))) }
                }
                @if let Some(probe) = probe {
                    li {
                        "Read on this page why the runs fail. If the service is fine, check "
                        a href=(probe_path(&probe.namespace, &probe.name)) { "the probe" } "."
                    }
                }
                @if let Some(link) = runbook {
                    li { "Follow the " a href=(link.url) { "runbook" } "." }
                }
            }
            @if lines.is_empty() && runbook.is_none() && view.probe.is_some() {
                p.note {
                    "To show your own steps here, add the annotation " code { "steps" }
                    " to the probe, SLO or policy."
                }
            }
        }
    }
}

/// Offers the rollback that the notification advises, and no other. The sender stands beside it, so
/// that a person can decide whether to trust the command.
fn rollback(view: &Incident, words: &Explanation) -> Html {
    let Some(command) = &words.rollback else { return html! {} };
    let (began, deploys) = (view.began(), view.around.events.iter());
    let deploys =
        deploys.filter(|e| e.kind == EventKind::Deploy && printable(&e.rollback) == **command);
    let deploy = deploys.min_by_key(|deploy| deploy.from.duration_since(began).abs());
    html! {
        li {
            b { "If this change is the cause, roll back." } " "
            @if let Some(deploy) = deploy {
                (capitalized(&text(&deploy.name))) ", "
                @if deploy.from <= began { (between(deploy.from, began)) " before" }
                @else { "announced " (between(began, deploy.from)) " after" }
                " the first failure. " small { "Sent by " (text(&deploy.sender)) }
            }
            pre.command { code { (printable(command)) } button.link.copy { "Copy" } }
        }
    }
}

/// Removes `- ` or `1. `, because the page numbers the steps.
fn without_bullet(line: &str) -> &str {
    let line = line.trim();
    let numbered = line.trim_start_matches(|c: char| c.is_ascii_digit()).strip_prefix(". ");
    numbered.or_else(|| line.strip_prefix("- ")).unwrap_or(line)
}
