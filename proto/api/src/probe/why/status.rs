//! Puts the status of a check, and its outage, into words.

use jiff::ZonedDateTime;

use super::block::CheckStep;
use super::moments::{age, between, moment};
use crate::health::evidence::{Outage, OutageState};
use crate::health::status::{Health, HealthReason, HealthState};

/// The headline, such as `shop is RECOVERING: no failure since 13:37:10 UTC (9 good runs)`.
pub(super) fn describe_check(check: &CheckStep, now: &ZonedDateTime) -> String {
    let health = &check.health;
    let until = health.until.map(|at| format!(" until {}", moment(at, now))).unwrap_or_default();
    let mut text = format!("{} ", check.name);
    if health.state == HealthState::Maintenance {
        text += &format!("is in MAINTENANCE{until}; it ");
    }
    text += &match health.observed() {
        HealthState::Down => describe_failure(health, now),
        HealthState::Degraded => format!("is DEGRADED: {}", health.degradation()),
        HealthState::Recovering => describe_recovery(health, now),
        HealthState::NoData => {
            let earlier = health.earlier_failure().map(|text| format!("; {text}"));
            format!("has NO DATA{}{}", since(health, now), earlier.unwrap_or_default())
        }
        HealthState::Up => format!("is UP{}", since(health, now)),
        HealthState::Pending => "is PENDING: it waits for its first verdict".to_owned(),
        HealthState::Paused => format!("is PAUSED{until}"),
        HealthState::Maintenance | HealthState::Other(_) => {
            format!("is {}", health.observed().as_str().to_uppercase())
        }
    };
    text.extend(health.uncounted().map(|zones| format!("; {zones}")));
    if check.others_down > 0 {
        text += &format!("; other targets down: {}", check.others_down);
    }
    text
}

fn since(health: &Health, now: &ZonedDateTime) -> String {
    let text = health.since.map(|at| format!(" since {} ({})", moment(at, now), age(at, now)));
    text.unwrap_or_default()
}

fn describe_failure(health: &Health, now: &ZonedDateTime) -> String {
    let mut text = "is DOWN".to_owned();
    text.extend(health.place().map(|place| format!(" {place}")));
    match &health.outage {
        Some(outage) => {
            text += &format!(" since {}", moment(outage.started_at, now));
            // One bad run has no length yet.
            if outage.ended_at > outage.started_at {
                text += &format!(" ({})", length(outage));
            }
        }
        None => text += &since(health, now),
    }
    if health.reason == Some(HealthReason::Edited) {
        text += "; it was edited, and waits for a new verdict";
    }
    text
}

fn describe_recovery(health: &Health, now: &ZonedDateTime) -> String {
    let Some(since) = health.since else { return "is RECOVERING".to_owned() };
    let mut text = format!("is RECOVERING: {} since {}", health.absence(), moment(since, now));
    let outage =
        health.outage.as_ref().filter(|outage| Some(outage.last_bad_at) == health.last_failure_at);
    match outage.map_or(0, |outage| outage.good_runs_since) {
        0 => {}
        1 => text += " (1 good run)",
        count => text += &format!(" ({count} good runs)"),
    }
    text
}

fn length(outage: &Outage) -> String {
    outage.describe_length(&between(outage.started_at, outage.ended_at))
}

/// When an outage began and ended, and how many runs of that time failed.
pub(super) fn describe_outage(outage: &Outage, now: &ZonedDateTime) -> String {
    let start = moment(outage.started_at, now);
    let mut text = match outage.state {
        OutageState::Failing if outage.relapses == 0 => format!("since {start}"),
        OutageState::Failing => format!("since {start} ({})", length(outage)),
        OutageState::Unknown if outage.recovered_at.is_none() => {
            format!("{start} to at least {}", moment(outage.ended_at, now))
        }
        OutageState::Recovered
        | OutageState::Ended
        | OutageState::Unknown
        | OutageState::Other(_) => {
            format!("{start} to {} ({})", moment(outage.ended_at, now), length(outage))
        }
    };
    text.extend(outage.describe_runs().map(|runs| format!(", {runs}")));
    text
}
