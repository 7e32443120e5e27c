//! Adds the time, the reason and the extent to the status of a check.

use std::collections::BTreeSet;

use probity_api::{AlertTrigger, Health, HealthReason, HealthState};
use probity_core::alerting::probe_alerts::packets;
use probity_core::alerting::{self, open, outage};
use probity_core::checks::links;
use probity_core::checks::zones::view::{self, Condition};
use probity_core::verdict::{self, Finding};
use probity_core::{State, history, maintenance};
use probity_proto::reason::Class;
use probity_proto::v1::alert_evidence::Packets;
use probity_proto::v1::{CheckRecord, EpisodeRecord, PacketMeasure, Reason, Verdict};
use probity_proto::zone;

use super::state::{Alerted, Assessor, counted_votes, failing_votes, find_cover, has_prober};
use super::{evidence, triggers};
use crate::fleet::zones::names;
use crate::read::convert::time;

/// The whole status of a check.
pub(crate) fn describe(assessor: &mut Assessor, state: &State, check: &CheckRecord) -> Health {
    let observed = assessor.observe(state, check);
    let mut health = Health::of(observed.clone());
    match observed {
        HealthState::Down => add_failure(&mut health, assessor, state, check),
        HealthState::Degraded => add_degradation(&mut health, assessor, state, check),
        HealthState::Recovering => add_recovery(&mut health, assessor, state, check),
        HealthState::NoData => add_absence(&mut health, state, check),
        HealthState::Up if check.verdict() == Verdict::Up => {
            // The verdict can date from the recovery of another zone.
            let down = history::down_times(state, check).zones.into_values().flatten();
            let ends_us = down.map(|time| time.end).filter(|end_us| *end_us <= state.now());
            health.since = time(ends_us.fold(check.verdict_since_us, i64::max));
        }
        HealthState::Paused => {
            health.until = maintenance::pause_of_check(state, check).and_then(|w| time(w.end_us));
        }
        HealthState::Up
        | HealthState::Pending
        | HealthState::Maintenance
        | HealthState::Other(_) => {}
    }
    health.uncounted_zones = uncounted_zones(state, check);
    if let Some(cover) = find_cover(state, check, &observed) {
        health.state = HealthState::Maintenance;
        health.underlying = Some(observed);
        health.until = cover.until_us.and_then(time);
    }
    health
}

fn add_absence(health: &mut Health, state: &State, check: &CheckRecord) {
    if links::has_never_worked(check) {
        health.reason = Some(HealthReason::NeverWorked);
        return;
    }
    let is_placed = has_prober(state, check);
    health.reason =
        Some(if is_placed { HealthReason::MissingRuns } else { HealthReason::NoProber });
    if check.verdict() == Verdict::Unknown {
        health.since = time(check.verdict_since_us);
    }
    let lost = history::zones_lost_while_failing(state, check);
    let ends_us = lost.iter().filter_map(|z| history::last_bad_of_zone_us(state, check, z.zone));
    health.last_failure_at = ends_us.max().and_then(time);
    health.since = health.last_failure_at.or(health.since);
    if check.verdict() != Verdict::Unknown {
        health.unknown_zones = lost.iter().map(|zone| zone.zone.to_owned()).collect();
    }
}

fn add_outage(health: &mut Health, alert: &Alerted<'_>) {
    health.outage = Some(Box::new(evidence::outage(alert.outage)));
}

fn add_failure(health: &mut Health, assessor: &mut Assessor, state: &State, check: &CheckRecord) {
    if check.verdict() != Verdict::Down {
        health.reason = Some(HealthReason::Edited);
        if let Some(alert) = assessor.worst_alert(state, check) {
            health.since = time(alert.outage.start_us);
            add_outage(health, &alert);
        }
    } else {
        let is_standby = alerting::is_standby(state, check);
        health.reason =
            Some(if is_standby { HealthReason::Standby } else { HealthReason::FailedRuns });
        let found = outage::of_check(state, &check.check);
        health.since = time(found.map_or(check.verdict_since_us, |outage| outage.start_us));
        health.outage = found.map(|outage| Box::new(evidence::outage(outage)));
    }
    add_zones(health, state, check, &BTreeSet::new());
}

fn add_degradation(
    health: &mut Health,
    assessor: &mut Assessor,
    state: &State,
    check: &CheckRecord,
) {
    let failing = Vec::from_iter(failing_votes(state, check));
    let probers = failing.iter().filter_map(|voter| state.probers.get(&voter.prober));
    let mut zones: BTreeSet<String> = probers.map(|prober| zone::of(prober).to_owned()).collect();
    health.reason = Some(HealthReason::FailedRuns);
    let alert = assessor.worst_alert(state, check).filter(|a| a.state == HealthState::Degraded);
    if alert.is_none()
        && failing.is_empty()
        && let Some((episode, found)) = packets::firing(state, check).first()
    {
        return add_packets(health, episode, found);
    }
    if let Some(alert) = &alert {
        health.since = time(alert.outage.start_us);
        add_outage(health, alert);
        let trigger = triggers::of(alert.episode);
        if alert.is_slow() {
            health.reason = Some(HealthReason::SlowRuns);
            zones.clear();
        } else if trigger == Some(AlertTrigger::RecurringFailures)
            || failing.is_empty() && alert.outage.status == outage::Status::Failing
        {
            health.reason = Some(HealthReason::RecurringFailures);
        }
        // The latest run of a zone says little about scattered or slow runs.
        if health.reason != Some(HealthReason::FailedRuns) {
            let observed = alert.episode.evidence.as_ref().and_then(|e| e.observed.as_ref());
            let named = observed.map_or(&[][..], |observed| &observed.failing_zones);
            if named.is_empty() {
                zones.clear();
            }
            zones.extend(named.iter().cloned());
        }
        // The alert has named its zones some time ago, and the errors can have moved since.
        if health.reason == Some(HealthReason::RecurringFailures) && !zones.is_empty() {
            zones = recently_failed_zones(state, check);
        }
    }
    for finding in verdict::findings(state, &check.check) {
        if let Finding::PathBroken { zones: labels, probers } = finding {
            health.reason = Some(HealthReason::BrokenPath);
            let whole = names::failing_pools(state, check, &probers).unwrap_or(labels);
            add_zones(health, state, check, &whole.iter().cloned().collect());
            // The labels of `spreadBy` need not be zones.
            health.failing_zones = whole;
            health.failing_probers = probers;
            return;
        }
    }
    add_zones(health, state, check, &zones);
}

fn add_packets(health: &mut Health, episode: &EpisodeRecord, found: &Packets) {
    health.reason = Some(match found.rule.unwrap_or_default().measure() {
        PacketMeasure::Loss => HealthReason::PacketLoss,
        PacketMeasure::Jitter => HealthReason::Jitter,
    });
    health.since = time(episode.fired_at_us.saturating_sub_unsigned(found.period_us));
}

fn recently_failed_zones(state: &State, check: &CheckRecord) -> BTreeSet<String> {
    let failed = counted_votes(state, check)
        .filter(|voter| verdict::has_failed_recently(state, check, voter));
    let probers = failed.filter_map(|voter| state.probers.get(&voter.prober));
    probers.map(|prober| zone::of(prober).to_owned()).collect()
}

fn add_recovery(health: &mut Health, assessor: &mut Assessor, state: &State, check: &CheckRecord) {
    let alerts = assessor.alerts(state, check);
    let Some(latest) = alerts.iter().max_by_key(|a| (a.last_bad_us, -a.outage.start_us)) else {
        return;
    };
    // The outage of an alert on all targets can go on without this one.
    if latest.outage.status.is_over() {
        add_outage(health, latest);
    }
    // A bad run that was too rare to renew the alert is still the last failure.
    let failed_us = counted_votes(state, check).map(|voter| voter.last_bad_at_us).max();
    // A vote begins anew when its prober returns.
    let failed_us = failed_us.max(history::last_bad_us(state, &check.check)).unwrap_or(0);
    // An alert on all targets also counts the failures of the others.
    let is_own = check.target_key.is_empty() || failed_us == 0 || latest.is_slow();
    let last_us = if is_own { latest.last_bad_us.max(failed_us) } else { failed_us };
    health.last_failure_at = time(last_us);
    // Notifications date a recovery from its first good run.
    let good_us = latest.outage.good_us.filter(|_| last_us == latest.outage.last_bad_us);
    health.since = time(good_us.unwrap_or(last_us));
    let is_slow = latest.is_slow() && failed_us < latest.last_bad_us;
    health.reason = Some(if is_slow { HealthReason::SlowRuns } else { HealthReason::FailedRuns });
    // An alert on all targets closes with the last of them, which the probe's status covers.
    let is_last = |alert: &&Alerted<'_>| alert.last_bad_us == alert.outage.last_bad_us;
    let ends = alerts.iter().filter(is_last).filter_map(|a| open::closes_at_us(state, a.episode));
    health.until = ends.max().and_then(time);
}

/// Sorts the zones that count. Those in `failing` fail, and so do those that are down.
fn add_zones(health: &mut Health, state: &State, check: &CheckRecord, failing: &BTreeSet<String>) {
    let mut zones = history::current_zones(state, check);
    zones.retain(|zone| zone.counts);
    let began_us = zones.iter().filter_map(|zone| zone.failing_since_us).max();
    if began_us.is_none() && failing.is_empty() {
        return;
    }
    for zone in zones {
        let result = zone.newest.filter(|run| run.last_reason().class() != Class::Missed);
        let has_worked = result.map_or(zone.failing_since_us.is_none(), |run| {
            run.last_reason() == Reason::Good && run.last_at_us > began_us.unwrap_or(0)
        });
        // An edit keeps only the votes of failing zones, and the others have no result yet.
        let is_edited = check.verdict_before_edit() != Verdict::Unknown;
        let awaits_vote = zone.condition == Condition::Unknown && (is_edited || result.is_some());
        let is_working = has_worked && (zone.condition == Condition::Up || awaits_vote);
        let list = if zone.condition == Condition::Down || failing.contains(zone.zone) {
            &mut health.failing_zones
        } else if is_working {
            &mut health.working_zones
        } else {
            &mut health.unknown_zones
        };
        list.push(zone.zone.to_owned());
    }
}

/// The zones in which a check fails without counting.
pub(crate) fn uncounted_zones(state: &State, check: &CheckRecord) -> Vec<String> {
    let known = check.zones.as_ref().map_or(&[][..], |zones| &zones.all);
    if known.len() < 2 || known.iter().all(|zone| zone.worked_at_us != 0) {
        return Vec::new();
    }
    let failing = view::of_check(state, check).into_iter().filter(|zone| {
        let has_failed = zone.newest.is_some_and(|run| run.last_reason().class() == Class::Bad);
        !zone.counts && (has_failed || matches!(zone.condition, Condition::NeverWorked(_)))
    });
    failing.map(|zone| zone.zone.to_owned()).collect()
}
