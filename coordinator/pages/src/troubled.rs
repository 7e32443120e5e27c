//! The table of the overview for the problems that do not page.

use std::collections::BTreeSet;

use maud::{Markup, html};
use probity_api::{Alert, Check, Object, Outcome, Probe, Verdict, Voter};

use crate::attention::{is_job, knows, pause, place};
use crate::findings::{Findings, Firing, Overview};
use crate::marks::{Mark, mark};
use crate::outages::age;
use crate::runs::{failure, newest_bad};
use crate::shell::{Site, incident_path, probe_path};
use crate::times::{Now, moment};
use crate::trends::{day_strip, strip_heading};
use crate::words::{names, optional, text, thousands};

/// Maximum number of alerts in the table. The probes have a limit of their own.
const TICKETS_MAX: usize = 20;

pub(crate) fn incident_or_list(alert: &Alert) -> String {
    incident_path(alert).unwrap_or_else(|| "/incidents".into())
}

/// Returns the probers of the first target that is down. If no target is down, returns the probers
/// of the first target.
pub(crate) fn failing_check(checks: &[Check]) -> &[Voter] {
    let down = checks.iter().find(|check| check.verdict == Verdict::Down);
    down.or(checks.first()).map_or(&[], |check| &check.probers)
}

pub(crate) fn not_paging(site: &Site, view: &Overview, found: &Findings<'_>) -> Markup {
    let now = site.now();
    let tickets: Vec<_> = found.other_tickets().collect();
    let has_rows = !tickets.is_empty() || !found.probes.is_empty();
    let more = found.probes_more + tickets.len().saturating_sub(TICKETS_MAX);
    html! {
        @if has_rows || more > 0 {
            section {
                h2 { @if site.status.checks.blind > 0 { "Other problems" } @else { "Not paging" } }
                @if has_rows {
                    table.t.wait {
                        thead { tr {
                            th { "Problem" } th { "What" } th { "Where" } th { "For" }
                            th { "Notified" } th { (strip_heading(&view.trends)) }
                        } }
                        tbody {
                            @for p in &found.probes { (troubled_probe(site, view, found, p)) }
                            @for t in tickets.iter().take(TICKETS_MAX) { (waiting_alert(now, t)) }
                        }
                    }
                }
                @if more > 0 {
                    p.note {
                        "Not shown: " (thousands(more as u64)) ". See all "
                        a href="/probes" { "probes" } " and "
                        a href="/incidents" { "incidents" } "."
                    }
                }
            }
        }
    }
}

/// Lists the paused probes. A pause is on purpose, so it is not a problem.
pub(crate) fn paused(now: Now<'_>, found: &Findings<'_>) -> Markup {
    html! {
        @if !found.paused.is_empty() {
            section #paused {
                h2 { "Paused" }
                ul.ev {
                    @for Object { metadata, status, .. } in &found.paused {
                        li {
                            a href=(probe_path(&metadata.namespace, &metadata.name)) data-row {
                                (text(metadata.shown_name()))
                            }
                            " is " (what(status, now)) "."
                        }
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
                    (text(metadata.shown_name()))
                }
            }
            td { (what(status, site.now())) }
            td { (place(status)) }
            td.top.nw { (optional(&age(status.outage.as_ref(), since, site.now()))) }
            td data-l="Notified:" { (notified(view, found, probe)) }
            td.wideonly { (day_strip(day)) }
        }
    }
}

fn waiting_alert(now: Now<'_>, firing: &Firing<'_>) -> Markup {
    let status = &firing.alert.status;
    let handling = firing.handling();
    let known = handling.receivers(now).into_iter().next().map(|(_, known)| known);
    html! {
        tr {
            td {
                a href=(incident_or_list(status)) data-row { (mark(Mark::Soon)) (firing.subject()) }
            }
            td { (firing.sentence(now)) }
            td {}
            td.top.nw { (firing.age(now)) }
            td data-l="Notified:" { (known.unwrap_or_else(|| handling.sentence(now))) }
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
    if let Some(problem) = probe.push.as_ref().and_then(|push| push.problem.as_deref()) {
        return text(problem);
    }
    if let Some(why) = &probe.nobody {
        return format!("no prober runs it: {}", text(why));
    }
    match newest_bad(probe.checks()).filter(|_| probe.verdict != Verdict::Unknown) {
        Some((_, run)) => {
            let (step, what) = failure(&probe.kind, run);
            format!("{step}: {what}")
        }
        None if probe.last_reason.is_none() && is_job(probe) => "no report yet".to_owned(),
        None if probe.last_reason.is_none() => "no run yet".to_owned(),
        None if probe.last_reason == Some(Outcome::GOOD) && probe.since.is_none() => {
            "good so far, and waits for more runs".to_owned()
        }
        None if probe.last_reason == Some(Outcome::GOOD) => "too few probers report".to_owned(),
        None => optional(&probe.last_reason),
    }
}

/// Names the receivers that were notified about a probe's problem. If no alert covers the probe,
/// shows how to add one instead.
fn notified(view: &Overview, found: &Findings<'_>, probe: &Object<Probe>) -> Markup {
    let tickets = found.tickets.iter().filter(|firing| firing.is_about(probe));
    let receivers = tickets.flat_map(Firing::all).flat_map(|f| &f.alert.status.receivers);
    let receivers: BTreeSet<&str> =
        receivers.filter(|r| knows(r)).map(|r| r.receiver.as_str()).collect();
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
