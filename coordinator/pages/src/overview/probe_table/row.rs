//! One row of the table of probes. The line below the name has the error, or else the target.

use maud::{Html, html};
use probity_api::{Check, Health, HealthReason, HealthState, Metadata, Outcome, ZoneCondition};
use probity_proto::check::CheckName;
use probity_proto::text::{printable, shorten};

use super::model::ProbeRow;
use super::rounds::{bars, collect_rounds, sparkline};
use crate::health::outage_words::for_how_long;
use crate::health::status_badge::{badge, recovery};
use crate::probe::problem_summary::has_error;
use crate::probe::run_details::{failure, newest_bad};
use crate::ui::charts::Tally;
use crate::ui::shell::{Site, probe_path};
use crate::ui::times::{Now, ago, moment};
use crate::ui::words::{capitalized, duration, names, percent, text};

/// Longer names and notes are cut, so that the page stays small.
const TEXT_CHARS_MAX: usize = 120;

pub(super) fn row(site: &Site, probe: &ProbeRow) -> Html {
    let now = site.now();
    let Metadata { namespace, name, .. } = &probe.metadata;
    let rounds = collect_rounds(probe, now.at);
    let health = &probe.check.health;
    let is_failing = matches!(health.observed(), HealthState::Down | HealthState::Degraded);
    html! {
        tr {
            td { (badge(&probe.state)) }
            td {
                a href=(probe_path(namespace, name)) data-row {
                    (printable(&shorten(probe.metadata.shown_name(), TEXT_CHARS_MAX)))
                }
                @if namespace != "default" { " " small { (text(namespace)) } }
                @if is_failing && let Some(outage) = &health.outage {
                    " " small.bad-t.nw { (for_how_long(outage, now)) }
                }
                @if probe.state == HealthState::Down && probe.is_unnotified {
                    " " small.warn-t.nw { "No alert rule" }
                }
                p { (text(&shorten(&note(probe, health, now), TEXT_CHARS_MAX))) }
            }
            td { (bars(&rounds)) }
            @if !site.is_one_host { td data-l="Zones up" { (zones_up(&probe.check)) } }
            td {
                div.spark {
                    (sparkline(&rounds))
                    @if let Some(seconds) = rounds.last().and_then(Tally::latency) {
                        (duration(seconds))
                    }
                }
            }
            td data-l="Uptime" { @if let Some(uptime) = probe.uptime { (percent(uptime)) } }
            td.budget data-l="Budget" {
                @if let Some(left) = probe.budget_left {
                    @if left > 0.0 {
                        (probity_api::AtLeast(probe.is_budget_estimated)) (percent(left))
                    } @else if probe.is_budget_estimated {
                        b.warn-t { "May be exhausted" }
                    } @else {
                        b.warn-t { "Exhausted" }
                    }
                }
            }
        }
    }
}

fn zones_up(check: &Check) -> String {
    let all = Vec::from_iter(check.zone_runs().iter().filter_map(|zone| zone.condition.as_ref()));
    let up = all.iter().filter(|condition| matches!(condition, ZoneCondition::Up)).count();
    if all.is_empty() { String::new() } else { format!("{up} of {}", all.len()) }
}

fn note(probe: &ProbeRow, health: &Health, now: Now<'_>) -> String {
    if let (HealthState::Paused, Some(until)) = (&probe.state, health.until) {
        return format!("until {}", moment(until, now));
    }
    if let Some(problem) = probe.problem.as_ref().or(probe.check.nobody.as_ref()) {
        return capitalized(problem);
    }
    match health.underlying.as_ref().unwrap_or(&probe.state) {
        // The row has the runs of one target, and the others can fail in other ways.
        HealthState::Down if probe.targets_down > 1 => {
            let ProbeRow { targets_down, targets, check, .. } = probe;
            let name = CheckName::parse(&check.check).map(|name| name.target);
            let name = name.filter(|name| !name.is_empty()).unwrap_or(&check.target);
            let name = shorten(name, TEXT_CHARS_MAX / 2);
            format!("{targets_down} of {targets} targets are down. {name}: {}", error(probe))
        }
        HealthState::Down if probe.targets > 1 => {
            format!("{} of {} targets: {}", probe.targets_down, probe.targets, error(probe))
        }
        HealthState::Down => error(probe),
        HealthState::Degraded => degradation(probe, health),
        HealthState::Recovering => capitalized(&recovery(health, now)),
        HealthState::NoData if probe.targets == 0 => "No targets".to_owned(),
        HealthState::NoData if !health.unknown_zones.is_empty() => {
            let zones = health.unknown_zones.iter().map(|name| probity_proto::zone::shown(name));
            format!("No results of {}, where it was failing", names(zones))
        }
        HealthState::NoData => missing_data(&probe.check, now),
        HealthState::Maintenance
        | HealthState::Pending
        | HealthState::Up
        | HealthState::Paused
        | HealthState::Other(_) => match health.uncounted() {
            Some(zones) => capitalized(&zones),
            None => target(probe),
        },
    }
}

fn target(probe: &ProbeRow) -> String {
    let mut target = probe.check.target.clone();
    if !target.contains("://") {
        target = format!("{} {target}", probe.kind);
    }
    if probe.targets > 1 {
        target += &format!(" and {} more", probe.targets - 1);
    }
    target
}

fn error(probe: &ProbeRow) -> String {
    let Some((_, run)) = newest_bad(std::slice::from_ref(&probe.check)) else {
        return target(probe);
    };
    let (step, what) = failure(probe.kind, run);
    let body = run.body_excerpt.as_ref().map(|body| format!(": {body}")).unwrap_or_default();
    format!("{step} {what}{body}")
}

fn degradation(probe: &ProbeRow, health: &Health) -> String {
    if !has_error(health) {
        return capitalized(&health.degradation());
    }
    if health.reason == Some(HealthReason::RecurringFailures) {
        return format!("{}: {}", capitalized(&health.degradation()), error(probe));
    }
    match health.place() {
        Some(place) => format!("{}: {}", capitalized(&place), error(probe)),
        None => error(probe),
    }
}

fn missing_data(check: &Check, now: Now<'_>) -> String {
    let runs = check.probers.iter().filter_map(|v| v.last_at.zip(v.last_reason.as_ref()));
    match runs.max_by_key(|(at, _)| *at) {
        Some((at, reason)) if *reason == Outcome::GOOD => format!("Latest run: {}", ago(at, now)),
        Some((at, reason)) => format!("Latest run: {reason}, {}", ago(at, now)),
        None => "No runs".to_owned(),
    }
}
