//! The page of an incident, to which the notifications link: what to do, for whom, why, and who
//! knows. It has to help a person on a phone at 3 am.

use jiff::Timestamp;
use maud::{Markup, html};
use probity_core::alerting::AlertSource;
use probity_proto::text::printable;

use crate::attention::{Handling, acknowledge_button, outage};
use crate::marks::{Mark, mark, runs_by_prober};
use crate::runs::{failure, ladder, newest_bad, newest_bad_runs};
use crate::shell::{Head, Section, Site, document, probe_path};
use crate::times::{Now, clock, moment};
use crate::troubled::failing_check;
use crate::view::{Annotation, Check, Episode, Hold, List, Object, Probe};
use crate::words::{between, capitalized, text};

/// What the page of an incident shows.
#[derive(Debug, Clone, Default)]
pub struct Incident {
    /// The incident.
    pub episode: Object<Episode>,
    /// What keeps receivers from hearing of it.
    pub held_by: Vec<Hold>,
    /// The probe that it is about, if it still exists.
    pub probe: Option<Object<Probe>>,
    /// The changes of its namespace.
    pub changes: List<Annotation>,
    /// Where to read on.
    pub links: Vec<Link>,
}

/// A link, such as the runbook.
#[derive(Debug, Clone)]
pub struct Link {
    /// What it leads to.
    pub name: String,
    /// The address, `http` or `https`.
    pub url: String,
}

/// Builds the page of an incident.
pub fn incident(site: &Site, view: &Incident) -> String {
    let (episode, now) = (&view.episode.status, site.now());
    let annotation = |name: &str| episode.annotations.get(name).map_or("", String::as_str);
    let handling = Handling::of_incident(episode, &view.held_by);
    let checks = view.probe.as_ref().map_or(&[][..], |probe| &probe.status.checks);
    let kind = view.probe.as_ref().map_or("", |probe| &probe.status.kind);
    let buttons = buttons(view);
    let mut head = head(view, now);
    head.actions = html! { p.act { (buttons) } };
    let main = html! {
        div.inc {
            div {
                (steps(annotation("next_step")))
                (why(annotation("description"), kind, checks))
                (timeline(view, now))
            }
            div {
                @if !checks.is_empty() {
                    section.first.o2 { h2 { "For whom" } (runs_by_prober(failing_check(checks))) }
                }
                (who_knows(&handling, now))
                @if !checks.is_empty() { div.o6 { (newest_bad_runs(kind, checks, now)) } }
            }
        }
        p.note { (text(&view.episode.metadata.name)) }
        // On a phone, this bar stays within reach of the thumb, and the head has no buttons.
        div.bar { (buttons) }
    };
    document(site, &head, &main)
}

fn buttons(view: &Incident) -> Markup {
    let Object { metadata, status } = &view.episode;
    html! {
        @if status.resolved_at.is_none() && status.acknowledged.is_none() {
            (acknowledge_button(&metadata.namespace, AlertSource::parse(&status.slo), &status.rule))
        }
        @for link in &view.links { a.btn href=(link.url) { (text(&link.name)) } }
        @if let Some(Object { metadata, .. }) = &view.probe {
            a.btn href=(probe_path(&metadata.namespace, &metadata.name)) { "Probe" }
        }
    }
}

fn head(view: &Incident, now: Now<'_>) -> Head {
    let episode = &view.episode.status;
    let summary = episode.annotations.get("summary").map_or("This alert fired", String::as_str);
    let handling = Handling::of_incident(episode, &view.held_by);
    let is_open = episode.resolved_at.is_none();
    let down = view.probe.as_ref().filter(|probe| is_open && probe.status.verdict == "down");
    let sentence = match down {
        Some(probe) => outage(probe, now),
        None => format!("{}.", capitalized(&text(summary))),
    };
    let mut head = Head::new(Section::Incidents, handling.tone(), summary, sentence);
    head.more = html! {
        @if let Some(probe) = down && let Some((_, run)) = newest_bad(&probe.status.checks) {
            @let (step, what) = failure(&probe.status.kind, run);
            (step) " " (what) ". "
        }
        (state(episode, now))
        @if is_open { " " (handling.sentence(now)) }
    };
    head
}

/// In which state an incident is, and since when.
fn state(episode: &Episode, now: Now<'_>) -> String {
    let fired = moment(episode.fired_at, now);
    match (episode.state.as_str(), episode.resolved_at) {
        (_, Some(at)) => {
            let lasted = between(episode.fired_at, at);
            format!("It fired at {fired} and was resolved at {}, after {lasted}.", moment(at, now))
        }
        ("firing", _) => format!("Firing since {fired}."),
        _ => format!("Cooling down: it fired at {fired}, and it is better now."),
    }
}

fn steps(next_step: &str) -> Markup {
    html! {
        section.first {
            h2 { "What to do" }
            @if next_step.is_empty() {
                p.prose {
                    "No first step is known. Give the alert a runbook: "
                    code { "runbook_url: https://..." }
                }
            } @else {
                ol.do {
                    @for step in next_step.lines() { li { (with_commands(&capitalized(step))) } }
                }
            }
        }
    }
}

/// A sentence in which text between backticks is a command. Commands keep their plain spaces.
fn with_commands(line: &str) -> Markup {
    html! {
        @for (i, part) in line.split('`').enumerate() {
            @if i % 2 == 1 { code { (printable(part)) } } @else { (text(part)) }
        }
    }
}

fn why(description: &str, kind: &str, checks: &[Check]) -> Markup {
    html! {
        section.o3 {
            h2 { "Why" }
            @if let Some((_, run)) = newest_bad(checks) { (ladder(kind, run)) }
            dl.facts {
                @for line in description.lines() {
                    @let (name, fact) = line.split_once(": ").unwrap_or(("", line));
                    div { dt { (text(name)) } dd { (with_commands(fact)) } }
                }
            }
        }
    }
}

fn who_knows(handling: &Handling<'_>, now: Now<'_>) -> Markup {
    html! {
        section.o4 {
            h2 { "Who knows" }
            ul.ev {
                li { b { (handling.sentence(now)) } }
                @for (is_accepted, known) in handling.receivers(now) {
                    li { (mark(if is_accepted { Mark::Up } else { Mark::Unknown })) (known) }
                }
            }
        }
    }
}

/// What happened around the incident, newest first.
fn timeline(view: &Incident, now: Now<'_>) -> Markup {
    const BEFORE_S: i64 = 3_600;
    let episode = &view.episode.status;
    let mut all = vec![(episode.fired_at, "The alert fired".to_owned())];
    if let Some(at) = episode.resolved_at {
        all.push((at, "Resolved".to_owned()));
    }
    if let Some(taken) = &episode.acknowledged {
        all.push((taken.at, format!("{} acknowledged it", text(&taken.by))));
    }
    for receiver in &episode.receivers {
        if let Some(at) = receiver.delivered_at {
            let name = text(&receiver.receiver);
            all.push((at, format!("{name} accepted the newest notification")));
        }
    }
    let is_around = |at: Timestamp| {
        at.as_second() > episode.fired_at.as_second() - BEFORE_S
            && at <= episode.resolved_at.unwrap_or(now.at)
    };
    for change in view.changes.items.iter().filter(|change| is_around(change.status.at)) {
        all.push((change.status.at, format!("Change: {}", text(&change.status.text))));
    }
    all.sort_by_key(|(at, _)| std::cmp::Reverse(*at));
    html! {
        section.o5 {
            h2 { "Timeline" }
            ol.log.tl { @for (at, what) in &all { li { (clock(*at, now)) span { (what) } } } }
        }
    }
}
