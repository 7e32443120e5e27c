//! Gives one alert to one cause in a mesh.
//!
//! A bad link fails in both directions, and a bad zone fails a row and a column of the matrix. The
//! first link that reaches a rule's limit fires for a group: both links between its two zones, or
//! all links of one zone if each of them is affected. The others need not have reached the limit
//! yet. They fire no alert of their own while that alert fires. If a zone recovers except for
//! that first link, an alert about the link replaces the one about the zone.
//!
//! A zone whose probers are all silent or unhealthy has a ticket about them. Its links add no
//! second ticket, unless another link shows that the zone still responds. An urgent rule fires in
//! any case (rule R17).

use std::collections::BTreeMap;

use probity_proto::v1::probe_alert::Condition;
use probity_proto::v1::*;
use probity_proto::{key, severity, zone};

use super::evidence::{self, CONFIRM_US, Evidence};
use super::packets;
use crate::alerting::AlertSource;
use crate::alerting::alerts::definitions::rules_of;
use crate::checks::zones::evaluation::{Evaluation, Pattern};
use crate::checks::{links, verdict};
use crate::maintenance;
use crate::state::State;
use crate::table::path_key;

/// The time in which a prober reports a run.
const REPORT_US: u64 = 10 * 1_000_000;

/// Replaces the evidence of a link if another alert or a ticket reports its problem.
pub(super) fn unless_reported(
    state: &State,
    check: &str,
    rule: &ProbeAlert,
    own: Evidence,
) -> Evidence {
    let Evidence::Holds { since_us, .. } = own else { return own };
    let Some(check) = state.checks.get(check) else { return own };
    let (Some(link), Some(condition)) = (links::of(check), &rule.condition) else { return own };
    if firing_group(state, check, rule).is_some() {
        return own;
    }
    let mut groups =
        links::proven(state, check).filter_map(|(_, other)| firing_group(state, other, rule));
    let is_of_lost_zone = || {
        matches!(condition, Condition::DownForUs(_))
            && !severity::is_urgent(&rule.severity)
            && [&link.from, &link.to].iter().any(|zone| is_lost(state, check, zone, since_us))
    };
    if groups.any(|group| group.contains(link)) || is_of_lost_zone() {
        let until_us = state.now().saturating_add_unsigned(check.interval_us);
        return Evidence::Absent { until_us };
    }
    own
}

/// When to look again at a firing `downFor` alert whose own link has just recovered. The other
/// links of its group recover a run later, and would otherwise fire in between.
pub(super) fn awaits_group(state: &State, check: &str, rule: &ProbeAlert) -> Option<i64> {
    let check = state.checks.get(check).filter(|check| links::of(check).is_some())?;
    let group = firing_group(state, check, rule)?;
    let waits = matches!(rule.condition, Some(Condition::DownForUs(_)))
        && check.verdict() == Verdict::Up
        && state.now() < check.verdict_since_us.saturating_add_unsigned(recovery_us(state, check))
        && links::proven(state, check)
            .any(|(link, other)| group.contains(link) && other.verdict() == Verdict::Down);
    waits.then(|| state.now() + CONFIRM_US)
}

/// The group for which the alert of a link fires now.
fn firing_group<'a>(
    state: &'a State,
    check: &CheckRecord,
    rule: &ProbeAlert,
) -> Option<&'a LinkGroup> {
    let source = AlertSource::Probe { probe: &check.probe, target: &check.target_key };
    let key = path_key([&check.namespace, &source.to_string(), &rule.name]);
    let alert = state.alerts.get(&key).filter(|alert| alert.state() == AlertState::Firing)?;
    state.episodes.get(&alert.episode)?.evidence.as_ref()?.links.as_deref()
}

/// The longest time from a repair until the verdict of a link shows it.
fn recovery_us(state: &State, check: &CheckRecord) -> u64 {
    let runs = u64::from(verdict::rule(state, &check.check).recover_after) + 1;
    check.interval_us.saturating_mul(runs).saturating_add(REPORT_US)
}

/// Whether a zone has no healthy prober, or has had one too briefly for its links to recover, and
/// has not responded to any link since `since_us`.
fn is_lost(state: &State, check: &CheckRecord, zone: &str, since_us: i64) -> bool {
    let back_by_us = state.now().saturating_sub_unsigned(recovery_us(state, check));
    let is_steady = |prober: &ProberRecord| {
        prober.alive && !prober.sick && prober.since_us.max(prober.sick_until_us) <= back_by_us
    };
    let mut probers = state.probers.iter().filter(|prober| zone::of(prober) == zone).peekable();
    let has_responded = |other: &CheckRecord| {
        other.verdict() == Verdict::Up
            && other.verdict_since_us <= since_us
            && Evaluation::of(state, &other.check).working_after(since_us).next().is_some()
    };
    probers.peek().is_some()
        && !probers.any(is_steady)
        && !links::proven(state, check).any(|(link, other)| link.to == zone && has_responded(other))
}

/// The group for which an alert of this check would fire now. `None` outside a mesh.
pub(crate) fn find_group(state: &State, check: &str, condition: &Condition) -> Option<LinkGroup> {
    let check = state.checks.get(check)?;
    let link = links::of(check)?;
    let is_cause = |zone: &&String| {
        let peers = survey_peers(state, check, zone, condition);
        peers.len() > 1 && peers.values().all(|is_affected| *is_affected)
    };
    if let Some(zone) = [&link.to, &link.from].into_iter().find(is_cause)
        && !is_muted_by_key(state, check)
    {
        return Some(LinkGroup { zone: zone.clone(), peer: None });
    }
    let (first, second) = ((&link.from).min(&link.to), (&link.from).max(&link.to));
    Some(LinkGroup { zone: first.clone(), peer: Some(second.clone()) })
}

/// Whether a silence or a maintenance window names this link. Its alert must then not stand for a
/// whole zone, because it would mute the other links too.
fn is_muted_by_key(state: &State, check: &CheckRecord) -> bool {
    let CheckRecord { namespace, target_key, .. } = check;
    let mut silences = state.silences.prefix(&key::prefix(&[namespace]));
    let windows = maintenance::all_running(state).filter(|window| window.namespace == *namespace);
    let mut specs = windows.filter_map(|window| window.spec.as_ref());
    silences.any(|silence| silence.r#match.get("target") == Some(target_key))
        || specs.any(|spec| spec.targets.contains(target_key))
}

/// Whether a zone's alert is only about some of its links now: its own link still has the problem,
/// and all links to one of the other zones have recovered for good.
pub(super) fn has_narrowed(state: &State, check: &str, rule: &ProbeAlert) -> bool {
    let Some(check) = state.checks.get(check).filter(|check| links::of(check).is_some()) else {
        return false;
    };
    let group = firing_group(state, check, rule).filter(|group| group.peer.is_none());
    let Some((group, condition)) = group.zip(rule.condition.as_ref()) else { return false };
    let mut peers = BTreeMap::new();
    for (link, other) in links::proven(state, check) {
        if let Some(peer) = link.peer_of(&group.zone) {
            *peers.entry(peer).or_insert(true) &= has_recovered(state, other, condition);
        }
    }
    peers.values().any(|has_recovered| *has_recovered)
        && is_affected(state, check, condition) == Some(true)
}

/// Whether a link has been without the problem of a rule for so long that the others would have
/// recovered too, if they had been repaired together.
fn has_recovered(state: &State, check: &CheckRecord, condition: &Condition) -> bool {
    let settled_us = check.verdict_since_us.saturating_add_unsigned(recovery_us(state, check));
    check.verdict() == Verdict::Up
        && settled_us <= state.now()
        && match condition {
            Condition::DownForUs(_) => is_affected(state, check, condition) == Some(false),
            Condition::SlowerThan(rule) => {
                evidence::count_slow(state, &check.check, rule).slow == 0
            }
            Condition::Packets(rule) => packets::is_clean(state, check, rule),
            Condition::CertificateExpiresWithinUs(_)
            | Condition::OverdueRenewal(_)
            | Condition::WarningForUs(_) => false,
        }
}

/// Whether the two zones of a group both have other links, which are all up, and which no rule of
/// the probe finds affected.
pub(crate) fn are_others_clean(state: &State, check: &CheckRecord, group: &LinkGroup) -> bool {
    let Some(peer) = &group.peer else { return false };
    let rules = rules_of(state, &check.check);
    let is_clean = |other: &CheckRecord| {
        let mut conditions = rules.iter().filter_map(|rule| rule.condition.as_ref());
        other.verdict() == Verdict::Up
            && conditions.all(|condition| is_affected(state, other, condition) != Some(true))
    };
    [&group.zone, peer].into_iter().all(|zone| {
        let mut others = links::proven(state, check)
            .filter(|(link, _)| link.peer_of(zone).is_some() && !group.contains(link))
            .peekable();
        others.peek().is_some() && others.all(|(_, other)| is_clean(other))
    })
}

/// For each zone to which `zone` has a link with results: whether one of its links is affected.
fn survey_peers<'a>(
    state: &'a State,
    check: &'a CheckRecord,
    zone: &str,
    condition: &Condition,
) -> BTreeMap<&'a str, bool> {
    let mut peers = BTreeMap::new();
    for (link, other) in links::proven(state, check) {
        if let Some(peer) = link.peer_of(zone)
            && !state.blind_checks.holds(&other.check)
            && maintenance::pause_of_check(state, other).is_none()
            && let Some(is_affected) = is_affected(state, other, condition)
        {
            *peers.entry(peer).or_default() |= is_affected;
        }
    }
    peers
}

/// Whether a link shows the problem of a rule, even if not yet enough for an alert. `None` if its
/// results cannot tell.
fn is_affected(state: &State, check: &CheckRecord, condition: &Condition) -> Option<bool> {
    match condition {
        Condition::DownForUs(_) => {
            let evaluation = Evaluation::of(state, &check.check);
            let fails = evaluation.agrees(Pattern::Down, |a| evaluation.newest_failures(a, 0) > 0);
            Some(fails || check.verdict() == Verdict::Down)
        }
        Condition::SlowerThan(rule) => {
            let counted = evidence::count_slow(state, &check.check, rule);
            (counted.all > 0).then(|| counted.is_too_slow(rule, AlertState::Firing))
        }
        Condition::Packets(rule) => packets::is_affected(state, check, rule),
        Condition::CertificateExpiresWithinUs(_)
        | Condition::OverdueRenewal(_)
        | Condition::WarningForUs(_) => None,
    }
}
