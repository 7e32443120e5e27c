//! The notice `ProbityZoneNotCounted`: some checks do not work from a zone, or are always slow
//! there.
//!
//! Each receiver that would get a ticket of these probes gets one notice for the zone. Each round
//! updates its list. An update notifies no one, so a notice with later checks is replaced.
//! `past_tickets.rs` ends it when the checks succeed there, or no longer run there.
//!
//! After a restore or a return to an old copy, a check may have worked in a zone during the lost
//! time. Its notice is then a page (rule R17). The zone still does not count, or a private target
//! would be down for good.

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::key;
use probity_proto::reason::Class;
use probity_proto::severity::{self, TICKET};
use probity_proto::times::DAY_US;
use probity_proto::v1::alert_evidence::Problem;
use probity_proto::v1::uncounted_zone::Example;
use probity_proto::v1::*;

use super::{blind, past_tickets};
use crate::alerting::alerts::catalog::BuiltInAlert;
use crate::alerting::alerts::labels::Labels;
use crate::alerting::alerts::{decisions, episodes, observations, regional};
use crate::alerting::recipients::routes;
use crate::checks::zones::record;
use crate::checks::zones::view::{self, Condition, ZoneView};
use crate::checks::{assign, prober_state};
use crate::ranking;
use crate::state::State;
use crate::table::Record;

/// A new zone gets this time, so that one notice has the results of most checks.
const GATHER_US: i64 = 120 * 1_000_000;
/// A single run can fail by chance.
const RUNS_MIN: u32 = 3;
/// A check with a long interval gets its ticket after this time, with fewer runs.
const WAIT_MAX_US: i64 = 900 * 1_000_000;
/// A notice with later checks is replaced at this age, which limits the rate of notifications.
const REPLACE_US: i64 = 300 * 1_000_000;
/// How long new assignments are doubted after a loss of data. People apply lost probes meanwhile.
const DOUBT_US: i64 = DAY_US;

/// Tells once more of each zone in which a check has never worked, after a loss of data.
pub(crate) fn begin_doubt(state: &mut State) {
    state.meta_mut().zones_doubted_until_us = state.now() + DOUBT_US;
    let mut notified = Vec::new();
    for check in state.checks.iter() {
        let zones = record::all(check).iter().filter(|zone| zone.is_told && zone.worked_at_us == 0);
        notified.extend(zones.map(|zone| (check.check.clone(), zone.name.clone())));
    }
    for (check, zone) in notified {
        record::change(state, &check, &zone, |known| known.is_told = false);
    }
}

/// Covers a prober that returns late from the lost time.
pub(crate) fn prolong_doubt(state: &mut State) {
    if state.meta().zones_doubted_until_us != 0 {
        state.meta_mut().zones_doubted_until_us = state.now() + DOUBT_US;
    }
}

/// Whether the failures of a check in a zone may be an outage that would have paged.
fn is_doubted(state: &State, check: &CheckRecord, zone: &str) -> bool {
    let is_early = |a: &AssignmentRecord| {
        a.from_us < state.meta().zones_doubted_until_us && record::zone_of(state, &a.prober) == zone
    };
    assign::of_check(state, &check.check).any(is_early)
        && blind::own_alerts(state, &check.namespace, &check.probe, &check.target_key)
            .iter()
            .any(|alert| alert.labels.get("severity").is_some_and(|s| severity::is_urgent(s)))
}

/// Adds a check to the notices about its zones, once for each zone.
pub(crate) fn tell(state: &mut State, name: &str) {
    let Some(check) = state.checks.get(name).filter(|c| may_need_notice(c)) else { return };
    let zones = view::of_check(state, check).into_iter();
    let unnotified =
        zones.filter_map(|view| Some((view.zone.to_owned(), reason(state, check, &view)?)));
    let unnotified: Vec<(String, Reason)> = unnotified.collect();
    if unnotified.is_empty() {
        return;
    }
    let check = check.clone();
    for (zone, reason) in unnotified {
        let is_doubted = reason.class() == Class::Bad && is_doubted(state, &check, &zone);
        let about = UncountedZone { zone: zone.clone(), is_doubted, ..Default::default() };
        for receiver in audiences(state, &check, &about) {
            let id = open_notice(state, &check.namespace, &about, receiver);
            let example = Example { probe: check.probe.clone(), reason: reason as i32 };
            observations::add_uncounted_check(state, &id, example);
        }
        record::change(state, name, &zone, |known| known.is_told = true);
    }
}

/// A quick test, because each round asks about all checks.
fn may_need_notice(check: &CheckRecord) -> bool {
    let mut unnotified = record::all(check).iter().filter(|zone| zone.is_placed && !zone.is_told);
    let mut hosts = check.zones.iter().flat_map(|zones| zones.hosts.values());
    let has_unable_host = hosts.any(|reason| *reason != Reason::Good as i32);
    let is_hindered = |zone: &ZoneRecord| {
        zone.vote() == ZoneVote::None && (has_unable_host || zone.obstacle() != Reason::Good)
    };
    check.verdict() == Verdict::Up
        && unnotified.any(|zone| is_hindered(zone) || is_far(check, &zone.name))
}

fn is_far(check: &CheckRecord, zone: &str) -> bool {
    check.thresholds_us.iter().any(|limit_us| !record::counts_as_slow(check, zone, *limit_us))
}

/// Why a zone does not count, if its notice is due. `Reason::Good` stands for slow runs.
fn reason(state: &State, check: &CheckRecord, view: &ZoneView<'_>) -> Option<Reason> {
    let voter = view.newest?;
    let a = assign::of_check(state, &check.check).find(|a| a.prober == voter.prober)?;
    let prober = prober_state::of(voter);
    let is_settled = prober.has_missed(RUNS_MIN) || prober.has_passed(RUNS_MIN);
    let is_overdue = prober.is_missing_runs() && state.now() - a.from_us >= WAIT_MAX_US;
    if record::find(check, view.zone)?.is_told
        || state.now() - a.from_us < GATHER_US
        || !is_settled && !is_overdue
    {
        return None;
    }
    match view.condition {
        Condition::NeverWorked(reason) | Condition::CannotRun(reason) => Some(reason),
        Condition::Up => is_far(check, view.zone).then_some(Reason::Good),
        Condition::Down
        | Condition::Unknown
        | Condition::Silent
        | Condition::Sick
        | Condition::NoProber => None,
    }
}

fn alert_of<'a>(namespace: &'a str, about: &'a UncountedZone) -> BuiltInAlert<'a> {
    BuiltInAlert::ZoneNotCounted { namespace, zone: &about.zone, is_urgent: about.is_doubted }
}

/// The receivers that need a notice of their own. The empty name stands for the routes that match
/// the notice itself.
fn audiences(state: &State, check: &CheckRecord, about: &UncountedZone) -> BTreeSet<String> {
    let namespace = &check.namespace;
    let receivers = |labels: &Labels| -> BTreeSet<String> {
        let matching = routes::matching_now(state, namespace, labels).into_iter();
        matching.flat_map(|(_, route)| route.receivers.iter().cloned()).collect()
    };
    let general = receivers(&alert_of(namespace, about).labels());
    let mut all = BTreeSet::from([String::new()]);
    for mut alert in blind::own_alerts(state, namespace, &check.probe, &check.target_key) {
        if !about.is_doubted {
            alert.labels.insert("severity".to_owned(), TICKET.to_owned());
        }
        all.extend(receivers(&alert.labels).difference(&general).cloned());
    }
    all
}

/// Finds or opens the notice for a receiver, and returns its id.
fn open_notice(
    state: &mut State,
    namespace: &str,
    about: &UncountedZone,
    receiver: String,
) -> String {
    let notice = alert_of(namespace, about);
    let zone = &about.zone;
    let kind = if about.is_doubted { "doubted-zone" } else { "zone" };
    // The name of a zone can be any text.
    let slo = format!("fleet:{kind}-{:x}", ranking::score(zone, &receiver));
    let alert = AlertRecord { slo, ..notice.record() };
    let prefix = format!("{}#", &*alert.key());
    if let Some(open) = state.episodes.prefix(&prefix).find(|e| e.resolved_at_us == 0) {
        return open.id.clone();
    }
    let mut labels = notice.labels();
    if !receiver.is_empty() {
        labels.insert("receiver".to_owned(), receiver.clone());
    }
    let problem = Problem::UncountedZone(about.clone());
    let id = episodes::open(state, &alert, labels, BTreeMap::new(), problem.into());
    let inheritance = Inheritance { receiver, routes: Vec::new(), round: zone.to_owned() };
    decisions::inherit(state, &id, Vec::new(), inheritance);
    id
}

/// Updates the open notices at the end of a round.
pub(crate) fn refresh(state: &mut State) {
    let open = past_tickets::open(state).filter(|ticket| regional::notice_of(ticket).is_some());
    for ticket in open.cloned().collect::<Vec<_>>() {
        list_as_alert(state, &ticket.id);
        refresh_notice(state, &ticket);
    }
}

fn list_as_alert(state: &mut State, id: &str) {
    let Some(ticket) = state.episodes.get(id) else { return };
    let Some(about) = regional::notice_of(ticket) else { return };
    let alert = AlertRecord {
        slo: ticket.slo.clone(),
        state: AlertState::Firing as i32,
        since_us: ticket.fired_at_us,
        episode: id.to_owned(),
        ..alert_of(&ticket.namespace, about).record()
    };
    if state.alerts.get(&alert.key()) != Some(&alert) {
        state.alerts.put(alert);
    }
}

fn refresh_notice(state: &mut State, ticket: &EpisodeRecord) {
    let Some(old) = regional::notice_of(ticket) else { return };
    let receiver = ticket.inheritance.as_ref().map_or("", |from| from.receiver.as_str());
    let mut new = current_list(state, &ticket.namespace, old, receiver);
    if new.checks == 0 {
        // The notice keeps its last list, because its delivery may still be pending.
        if past_tickets::end_us(state, ticket) <= state.now() {
            past_tickets::resolve(state, ticket);
        }
    } else if new.has_additions && state.now() - ticket.fired_at_us >= REPLACE_US {
        new.has_additions = false;
        episodes::end(state, &ticket.id, Ending::Replaced);
        let id = open_notice(state, &ticket.namespace, &new, receiver.to_owned());
        list_as_alert(state, &id);
    } else if new != *old {
        observations::set_uncounted_checks(state, &ticket.id, new);
    }
}

/// The notice `old` with the checks that qualify now. Named checks keep their order.
fn current_list(
    state: &State,
    namespace: &str,
    old: &UncountedZone,
    receiver: &str,
) -> UncountedZone {
    let checks = state.checks.prefix(&key::prefix(&[namespace]));
    let mut listed: Vec<(&CheckRecord, Reason)> =
        checks.filter_map(|check| Some((check, listed_reason(state, check, &old.zone)?))).collect();
    let namespace_checks = listed.len() as u64;
    // Matching the routes of each check is too slow for every round.
    if namespace_checks != 0 && namespace_checks == old.namespace_checks {
        return old.clone();
    }
    if old.is_doubted {
        listed.retain(|(check, reason)| {
            reason.class() == Class::Bad && is_doubted(state, check, &old.zone)
        });
    }
    if !receiver.is_empty() {
        listed.retain(|(check, _)| audiences(state, check, old).contains(receiver));
    }
    listed.sort_by_cached_key(|(check, _)| {
        old.examples.iter().position(|named| named.probe == check.probe).unwrap_or(usize::MAX)
    });
    let mut examples = Vec::new();
    for (check, reason) in &listed {
        let example = Example { probe: check.probe.clone(), reason: *reason as i32 };
        if examples.len() < observations::NAMED_MAX && !examples.contains(&example) {
            examples.push(example);
        }
    }
    UncountedZone { checks: listed.len() as u64, examples, namespace_checks, ..old.clone() }
}

/// Why a zone still does not count for a check that was added to its notices.
fn listed_reason(state: &State, check: &CheckRecord, zone: &str) -> Option<Reason> {
    let known = record::find(check, zone).filter(|known| known.is_placed && known.is_told)?;
    if !record::counts(check, zone) && known.obstacle() != Reason::Good {
        return Some(known.obstacle());
    }
    if known.vote() == ZoneVote::None
        && let Some(view) = view::of_check(state, check).into_iter().find(|view| view.zone == zone)
        && let Condition::CannotRun(reason) = view.condition
    {
        return Some(reason);
    }
    is_far(check, zone).then_some(Reason::Good)
}
