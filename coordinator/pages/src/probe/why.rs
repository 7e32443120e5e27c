//! The sections "Latest failure" and "Alert evaluation" of a probe or an incident. Their rows come
//! from [`probity_api::why`], so they say the same as `probity describe`.

use maud::{Html, html};
use probity_api::why::{Row, Strip, Topic, Why};
use probity_api::{FactKind, RunOutcome};
use probity_proto::text::printable;

use super::run_details::trace_link;
use crate::ui::marks::with_commands;
use crate::ui::shell::Site;
use crate::ui::times::moment_with_age;
use crate::ui::words::text;

/// The rows of an explanation, divided into the two sections.
#[derive(Default)]
pub(crate) struct Steps {
    failure: Vec<(Topic, String)>,
    pub(crate) evaluation: Vec<(Topic, String)>,
}

impl Steps {
    pub(crate) fn of(site: &Site, why: &Why) -> Steps {
        let now = site.now();
        let mut steps = Steps::default();
        for row in why.local_rows(&now.local(now.at)) {
            let (topic, lines) = match row {
                Row::Text(topic, lines) => (topic, lines),
                Row::Runs(strips) => (Topic::Runs, describe_runs(site, &strips)),
            };
            match topic {
                // The top of the page has the times, and an incident has a section for advice.
                Topic::Fact(FactKind::Since | FactKind::Now) | Topic::NextStep => {}
                Topic::Fact(FactKind::SeenFrom) if site.is_one_host => {}
                Topic::Fact(_) | Topic::Response => steps.failure.push((topic, lines)),
                Topic::Runs if lines.is_empty() => {}
                // The row counts the votes of probers, which the pages of one host never mention.
                Topic::Threshold if site.is_one_host => {}
                Topic::Outage
                | Topic::Runs
                | Topic::Threshold
                | Topic::Alert
                | Topic::Silences
                | Topic::Notification => steps.evaluation.push((topic, lines)),
            }
        }
        steps
    }

    pub(crate) fn latest_failure(&self, site: &Site, why: &Why, trace_url: &str) -> Html {
        html! {
            // Without a check, the details are those that the alert has stored.
            h2 {
                @if why.check.is_some() { "Latest failure" }
                @else { "Failure when the alert fired" }
            }
            (self.failure_details(site, why, trace_url))
        }
    }

    /// The same without a heading.
    pub(crate) fn failure_details(&self, site: &Site, why: &Why, trace_url: &str) -> Html {
        let now = site.now();
        let run = why.check.as_ref().and_then(|check| check.failure.as_ref());
        html! {
            @if self.failure.is_empty() { p.dim { "No details of a failed run are stored." } }
            dl.steps {
                (entries(&self.failure))
                @if let Some(run) = run {
                    div {
                        dt { "Time" } dd { (moment_with_age(run.at, now)) }
                    }
                    @if let Some(link) = trace_link(run, trace_url) {
                        div { dt { "Trace" } dd { (link) } }
                    }
                }
            }
        }
    }

    /// Shows the most relevant alert, and folds the others.
    pub(crate) fn alert_evaluation(&self) -> Html {
        let rows = &self.evaluation;
        let second = (0..rows.len()).filter(|index| rows[*index].0 == Topic::Alert).nth(1);
        let (first, others) = rows.split_at(second.unwrap_or(rows.len()));
        html! {
            dl.steps { (entries(first)) }
            @if !others.is_empty() {
                details.look { summary { "Other alert rules" } dl.steps { (entries(others)) } }
            }
        }
    }
}

fn entries(rows: &[(Topic, String)]) -> Html {
    html! {
        @for (topic, lines) in rows {
            div {
                dt { (text(topic.label())) }
                @for line in lines.lines() {
                    dd {
                        @if *topic == Topic::Response { code { (printable(line)) } }
                        @else { (with_commands(line)) }
                    }
                }
            }
        }
    }
}

/// One line for all zones, and one for each zone that has a note.
fn describe_runs(site: &Site, strips: &[Strip]) -> String {
    let mut runs = Vec::from_iter(strips.iter().flat_map(|strip| &strip.runs));
    runs.retain(|run| run.outcome != RunOutcome::Missed);
    runs.sort_by_key(|run| run.at);
    let bad = runs.iter().filter(|run| run.outcome == RunOutcome::Bad).count();
    let in_a_row = runs.iter().rev().take_while(|run| run.outcome == RunOutcome::Bad).count();
    let mut lines = Vec::new();
    if in_a_row > strips.len() {
        lines.push(format!("the last {in_a_row} runs failed"));
    } else if !runs.is_empty() {
        lines.push(format!("{bad} of the last {} failed", runs.len()));
    }
    for Strip { zone, note, .. } in strips.iter().filter(|strip| !strip.note.is_empty()) {
        lines.push(if site.is_one_host { note.clone() } else { format!("{zone}: {note}") });
    }
    lines.join("\n")
}
