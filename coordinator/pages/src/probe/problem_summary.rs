//! Describes a probe that is not healthy, for the web pages and `probity top`.

use probity_api::{Check, Health, HealthReason, HealthState, Outcome, Probe, Voter};

use super::run_details::{failure, newest_bad};
use crate::health::alert_handling::{is_job, pause};
use crate::health::status_badge::recovery;
use crate::ui::times::{Now, moment};
use crate::ui::words::{optional, text};

/// Returns the probers of the worst target.
pub(crate) fn failing_check(checks: &[Check]) -> &[Voter] {
    checks.iter().min_by_key(|check| &check.health.state).map_or(&[], |check| &check.probers)
}

/// Whether the error of the newest bad run explains why a probe is degraded.
pub(crate) fn has_error(health: &Health) -> bool {
    health.reason != Some(HealthReason::SlowRuns) && !health.is_about_packets()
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
    let health = &probe.health;
    let fails = match health.observed() {
        HealthState::Recovering => return recovery(health, now),
        HealthState::Degraded if !has_error(health) => return text(&health.degradation()),
        HealthState::Down | HealthState::Degraded => true,
        HealthState::NoData
        | HealthState::Maintenance
        | HealthState::Pending
        | HealthState::Up
        | HealthState::Paused
        | HealthState::Other(_) => false,
    };
    match newest_bad(probe.checks()).filter(|_| fails) {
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
