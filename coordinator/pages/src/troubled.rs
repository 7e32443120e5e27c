//! The problem sections of the overview: urgent alerts in detail, and a table of the problems that
//! can wait.

use std::collections::BTreeSet;

use maud::{Markup, html};
use probity_api::{Alert, Check, Object, Outcome, Probe, Verdict, Voter};

use crate::attention::{Handling, acknowledge_button, annotation, pause, place, source};
use crate::controls::Permissions;
use crate::findings::{Findings, Firing, Overview};
use crate::marks::{Mark, mark, runs_by_prober, with_commands};
use crate::runs::{failure, newest_bad, reach};
use crate::shell::{Site, Tone, incident_path, probe_path};
use crate::slo::outlook;
use crate::times::{Now, moment};
use crate::trends::day_strip;
use crate::words::{between, names, optional, text};

/// The maximum number of urgent alerts that the overview describes in detail. Further alerts are
/// only listed.
const IN_DETAIL: usize = 5;

/// The buttons of an alert: acknowledge it, and open its incident.
pub(crate) fn actions(may: &Permissions, firing: &Firing<'_>, is_one_of_several: bool) -> Markup {
    let Object { metadata, status, .. } = firing.alert;
    let (source, rule) = source(metadata);
    html! {
        p.act {
            @if status.acknowledged.is_none() {
                (acknowledge_button(may, &metadata.namespace, source, rule, is_one_of_several))
            }
            @if let Some(path) = status.episode.as_deref().and_then(incident_path) {
                a.btn href=(path) { "Open the incident" }
            }
        }
    }
}

pub(crate) fn needs_you(now: Now<'_>, found: &Findings<'_>) -> Markup {
    let (first, rest) = found.urgent.split_at(found.urgent.len().min(IN_DETAIL));
    let is_alarm = |firing: &Firing<'_>| Handling::of(&firing.alert.status).tone() == Tone::Alarm;
    let title = if first.iter().any(is_alarm) { "Needs you now" } else { "Being handled" };
    html! {
        @if !first.is_empty() {
            section {
                h2 { (title) }
                @for firing in first { (in_detail(now, firing)) }
                @if !rest.is_empty() {
                    p.note {
                        "And " (names(rest.iter().map(|f| f.alert.metadata.name.as_str()))) ". "
                        a href="/incidents" { "All incidents" }
                    }
                }
            }
        }
    }
}

fn incident_or_list(alert: &Alert) -> String {
    alert.episode.as_deref().and_then(incident_path).unwrap_or_else(|| "/incidents".into())
}

fn in_detail(now: Now<'_>, firing: &Firing<'_>) -> Markup {
    let (status, namespace) = (&firing.alert.status, &firing.alert.metadata.namespace);
    let runs = firing.probe.and_then(|probe| newest_bad(probe.status.checks()).zip(Some(probe)));
    html! {
        article.now {
            div {
                h3 {
                    a href=(incident_or_list(status)) data-row {
                        (mark(Mark::Down)) (firing.subject())
                    }
                    @if namespace != "default" { " " small { (text(namespace)) } }
                }
                @if let Some(((_, run), probe)) = runs { (reach(&probe.status.kind, run)) }
            }
            div {
                @if let Some(probe) = firing.probe {
                    (runs_by_prober(failing_check(probe.status.checks())))
                } @else if firing.slo.is_some() {
                    p.dim { "The alert fires until the burn rate falls below its limit." }
                }
            }
            (facts(now, firing))
        }
    }
}

/// Returns the probers of the first target that is down. If no target is down, returns the probers
/// of the first target.
pub(crate) fn failing_check(checks: &[Check]) -> &[Voter] {
    let down = checks.iter().find(|check| check.verdict == Verdict::Down);
    down.or(checks.first()).map_or(&[], |check| &check.probers)
}

/// The facts of a firing alert: its deliveries, some lines of its notification, the affected zones,
/// and the remaining budget.
fn facts(now: Now<'_>, firing: &Firing<'_>) -> Markup {
    const WANTED: [&str; 2] = ["Changed", "Meanwhile"];
    const RECEIVERS: usize = 2;
    let status = &firing.alert.status;
    let handling = Handling::of(status);
    let description = annotation(status, "description").unwrap_or_default();
    let lines = description.lines().filter_map(|line| line.split_once(": "));
    html! {
        dl.facts {
            div {
                dt { "Page" }
                dd {
                    @for (_, known) in handling.receivers(now).into_iter().take(RECEIVERS) {
                        (known) " "
                    }
                    b { (handling.sentence(now)) }
                }
            }
            @for (name, fact) in lines.filter(|(name, _)| WANTED.contains(name)) {
                div { dt { (text(name)) } dd { (with_commands(fact)) } }
            }
            @if let Some(probe) = firing.probe.filter(|_| firing.is_down()) {
                div { dt { "Down" } dd { (place(&probe.status)) } }
            }
            @if let Some(slo) = firing.slo {
                div { dt { "Budget" } dd { (outlook(&slo.status, now)) } }
            }
        }
    }
}

pub(crate) fn not_paging(site: &Site, view: &Overview, found: &Findings<'_>) -> Markup {
    let now = site.now();
    let tickets: Vec<_> = found.other_tickets().collect();
    html! {
        @if !tickets.is_empty() || !found.probes.is_empty() || view.troubled_more > 0 {
            section {
                h2 { "Not paging" }
                table.t.wait {
                    thead { tr {
                        th { "Problem" } th { "What" } th { "Where" } th { "For" } th { "Notified" }
                        th { "Last 24 h" }
                    } }
                    tbody {
                        @for probe in &found.probes { (troubled_probe(site, view, found, probe)) }
                        @for ticket in tickets { (waiting_alert(now, ticket)) }
                    }
                }
                @if view.troubled_more > 0 {
                    p.note {
                        "And " (view.troubled_more) " more. Search for a namespace or a label, or "
                        "use " code { "probity get probes" } "."
                    }
                }
            }
        }
    }
}

fn troubled_probe(
    site: &Site,
    view: &Overview,
    found: &Findings<'_>,
    probe: &Object<Probe>,
) -> Markup {
    let Object { metadata, status, .. } = probe;
    let trends = view.trends.iter().filter(|trend| trend.namespace == metadata.namespace);
    let day = trends.filter(|trend| trend.name == metadata.name).map(|trend| &trend.day);
    let is_up = status.verdict == Verdict::Up;
    // A probe without a run has had no verdict yet.
    let since = status.since.filter(|_| !is_up);
    html! {
        tr {
            td {
                a href=(probe_path(&metadata.namespace, &metadata.name)) data-row {
                    (mark(if is_up { Mark::Path } else { state_mark(&status.verdict) }))
                    (text(&metadata.name))
                }
            }
            td { (what(status, site.now())) }
            td { (place(status)) }
            td.top.nw { @if let Some(since) = since { (between(since, site.now())) } }
            td data-l="Notified:" { (notified(view, found, probe)) }
            td.wideonly { (day_strip(day)) }
        }
    }
}

fn waiting_alert(now: Now<'_>, firing: &Firing<'_>) -> Markup {
    let status = &firing.alert.status;
    let handling = Handling::of(status);
    let knows = handling.receivers(now).into_iter().next().map(|(_, known)| known);
    html! {
        tr {
            td {
                a href=(incident_or_list(status)) data-row { (mark(Mark::Soon)) (firing.subject()) }
            }
            td { @if let Some(summary) = annotation(status, "summary") { (text(summary)) } }
            td {}
            td.top.nw { (between(status.since.unwrap_or_default(), now)) }
            td data-l="Notified:" { (knows.unwrap_or_else(|| handling.sentence(now))) }
            td {}
        }
    }
}

pub(crate) fn state_mark(verdict: &Verdict) -> Mark {
    match verdict {
        Verdict::Up => Mark::Up,
        Verdict::Down => Mark::Down,
        Verdict::Unknown | Verdict::Other(_) => Mark::Unknown,
    }
}

/// What is wrong with a probe, in a few words.
pub(crate) fn what(probe: &Probe, now: Now<'_>) -> String {
    if let Some(pause) = pause(probe) {
        return format!("paused until {} by {}", moment(pause.end, now), text(&pause.name));
    }
    if let Some(why) = &probe.nobody {
        return format!("no prober runs it: {}", text(why));
    }
    match newest_bad(probe.checks()).filter(|_| probe.verdict != Verdict::Unknown) {
        Some((_, run)) => {
            let (step, what) = failure(&probe.kind, run);
            format!("{step}: {what}")
        }
        None if probe.last_reason.is_none() => "no run yet".to_owned(),
        None if probe.last_reason == Some(Outcome::GOOD) => "too few probers report".to_owned(),
        None => optional(&probe.last_reason),
    }
}

/// Names the receivers that were notified about a probe's problem. If no alert covers the probe,
/// shows how to add one instead.
fn notified(view: &Overview, found: &Findings<'_>, probe: &Object<Probe>) -> Markup {
    let tickets = found.tickets.iter().filter(|firing| firing.is_about(probe));
    let receivers = tickets.flat_map(|firing| &firing.alert.status.receivers);
    let receivers: BTreeSet<&str> =
        receivers.filter(|r| r.delivered).map(|r| r.receiver.as_str()).collect();
    let name = (probe.metadata.namespace.clone(), probe.metadata.name.clone());
    html! {
        @if !receivers.is_empty() { (names(receivers)) }
        @else if view.unnotified.contains(&name) {
            b.warn-t { "nobody: no alert covers it." } " Add to the probe: "
            code { "alerts: [{downFor: 5m}]" }
        }
        @else { span.dim { "not yet" } }
    }
}
