//! Reads what a check knows of its zones: where it has worked, and so which zones count.
//!
//! A check has no such record before command version 5. All its probers count then.

use probity_proto::bugs::{self, Bug};
use probity_proto::v1::*;
use probity_proto::{drill_mode, lower, zone};

use crate::checks::endpoint::endpoint;
use crate::checks::older_documents;
use crate::state::{Rule, State};
use crate::{addresses, ranking};

/// The record of a new check of this probe.
pub(crate) fn new(state: &State, probe: &Resource, spec: &ProbeSpec) -> Option<Box<CheckZones>> {
    if !state.follows(Rule::Zones) || lower::push(spec.kind.as_ref()).is_some() {
        return None;
    }
    let mut accepted = spec.drill.iter().flat_map(|goals| goals.accepted.keys());
    Some(Box::new(CheckZones {
        has_quorum: has_written_quorum(state, probe, spec),
        accepts_one_zone: accepted.any(|mode| mode == drill_mode::ONE_ZONE),
        ..CheckZones::default()
    }))
}

fn has_written_quorum(state: &State, probe: &Resource, spec: &ProbeSpec) -> bool {
    let is_alone = spec.placement.as_ref().is_some_and(|placement| placement.count == 1);
    let quorum = spec.verdict.map_or(1, |rule| rule.quorum);
    quorum != 2 && !is_alone || older_documents::written_settings(state, probe).has_quorum
}

/// Lets an edited check keep what it has learnt of its zones. A new host name must not make an
/// outage look like a private target.
pub(crate) fn inherit(state: &State, new: &mut CheckRecord, old: &CheckRecord) {
    let is_same_target = is_same_target(new, old);
    let is_current = state.follows(Rule::Placement);
    if (is_same_target || is_current)
        && let Some((own, known)) = new.zones.as_mut().zip(old.zones.as_ref())
    {
        own.all.clone_from(&known.all);
        own.hosts.clone_from(&known.hosts);
        own.is_searching = known.is_searching;
        own.service_cluster = known.service_cluster;
        if new.spec != old.spec {
            own.hosts.retain(|_, reason| is_same_target && *reason == Reason::Good as i32);
        }
    }
    if is_current {
        release_failing_zones(new, old, state.now());
    }
}

/// A failing zone keeps its check, unless a user sets a new `count` that working zones can fill.
fn release_failing_zones(new: &mut CheckRecord, old: &CheckRecord, now: i64) {
    let count = |check: &CheckRecord| check.placement.as_ref().map_or(0, |p| p.count as usize);
    let working = all(new).iter().filter(|zone| zone.vote() == ZoneVote::Works).count();
    if count(new) == count(old) || !(1..=working).contains(&count(new)) {
        return;
    }
    let zones = new.zones.iter_mut().flat_map(|zones| &mut zones.all);
    for zone in zones.filter(|zone| zone.vote() == ZoneVote::Fails) {
        zone.set_vote(ZoneVote::None);
        zone.is_placed = false;
        zone.failing_since_us = 0;
        zone.removed_at_us = now;
    }
}

pub(crate) fn is_same_target(one: &CheckRecord, other: &CheckRecord) -> bool {
    endpoint(one) == endpoint(other)
}

/// The zone of a known prober.
pub(crate) fn zone_of<'a>(state: &'a State, prober: &str) -> &'a str {
    state.probers.get(prober).map_or("", zone::of)
}

pub(crate) fn all(check: &CheckRecord) -> &[ZoneRecord] {
    check.zones.as_ref().map_or(&[], |zones| &zones.all)
}

pub(crate) fn find<'a>(check: &'a CheckRecord, zone: &str) -> Option<&'a ZoneRecord> {
    all(check).iter().find(|known| known.name == zone)
}

/// Finds or adds the record of a zone.
pub(crate) fn entry<'a>(all: &'a mut Vec<ZoneRecord>, zone: &str) -> &'a mut ZoneRecord {
    let place = all.partition_point(|known| known.name.as_str() < zone);
    if all.get(place).is_none_or(|known| known.name != zone) {
        all.reserve_exact(1);
        all.insert(place, ZoneRecord { name: zone.to_owned(), ..ZoneRecord::default() });
    }
    &mut all[place]
}

/// Changes the record of a zone that a check knows.
pub(crate) fn change(
    state: &mut State,
    check: &str,
    zone: &str,
    how: impl FnOnce(&mut ZoneRecord),
) {
    let zones = state.checks.get_mut(check).and_then(|record| record.zones.as_mut());
    if let Some(known) = zones.and_then(|zones| zones.all.iter_mut().find(|z| z.name == zone)) {
        how(known);
    }
}

/// Whether a person has chosen the places of a check, which then count from their first run.
pub(crate) fn is_chosen(check: &CheckRecord) -> bool {
    // A quorum must not give a vote to a cluster that lacks the Service.
    let is_elsewhere = service_cluster(check) == ServiceCluster::Other;
    check.zones.as_ref().is_none_or(|zones| zones.has_quorum && !is_elsewhere)
        || check.placement.as_ref().is_some_and(|p| !p.zones.is_empty() || ranking::has_selector(p))
        || bugs::is_active(Bug::NewZoneCounts)
}

/// `fleet/service_names.rs` decides this.
pub(crate) fn service_cluster(check: &CheckRecord) -> ServiceCluster {
    check.zones.as_ref().map_or(ServiceCluster::Any, |zones| zones.service_cluster())
}

pub(crate) fn has_worked(check: &CheckRecord) -> bool {
    all(check).iter().any(|zone| zone.worked_at_us != 0)
}

/// The link that a check watches, if the check belongs to a mesh.
pub fn link(check: &CheckRecord) -> Option<&MeshLink> {
    check.zones.as_ref()?.link.as_deref()
}

/// Whether a check is a link whose runs have all failed.
pub fn is_unreached_link(check: &CheckRecord) -> bool {
    link(check).is_some()
        && !has_worked(check)
        && all(check).iter().any(|zone| zone.obstacle() != Reason::Good)
}

/// Whether the runs of a zone vote, and cost budget.
pub(crate) fn counts(check: &CheckRecord, zone: &str) -> bool {
    if link(check).is_some() {
        return !is_unreached_link(check);
    }
    find(check, zone).is_some_and(|zone| zone.worked_at_us != 0)
        || is_chosen(check)
        || !has_worked(check)
}

/// Whether a run of a zone counts as slow if it takes longer than `limit_us`.
pub(crate) fn counts_as_slow(check: &CheckRecord, zone: &str, limit_us: u64) -> bool {
    let was_fast = |zone: &ZoneRecord| (1..=limit_us).contains(&zone.fast_us);
    find(check, zone).is_some_and(was_fast)
        || is_chosen(check)
        || !all(check).iter().any(|other| other.is_placed && was_fast(other))
}

/// What is known of a host: that the check has worked there, or why it cannot run there.
pub(crate) fn of_host(check: &CheckRecord, host: &str) -> Option<Reason> {
    Reason::try_from(*check.zones.as_ref()?.hosts.get(host)?).ok()
}

/// Why a prober cannot run a check.
pub(crate) fn inability(check: &CheckRecord, prober: &ProberRecord) -> Option<Reason> {
    of_host(check, zone::host_of(prober)).filter(|reason| reason.is_inability())
}

pub(crate) fn is_loopback(check: &CheckRecord) -> bool {
    endpoint(check).is_some_and(|to| addresses::is_loopback(&to.host))
}

pub(crate) fn is_safe_to_repeat(check: &CheckRecord) -> bool {
    let kind = check.spec.as_ref().and_then(|spec| spec.kind.as_ref()?.kind.as_ref());
    kind.is_none_or(|kind| kind.is_safe_to_repeat())
}

/// Whether the runs of a prober say anything about the zones that fail. A good run from elsewhere
/// is not a sign of their recovery.
pub(crate) fn speaks_for_failing(state: &State, check: &CheckRecord, prober: &str) -> bool {
    let mut failing = all(check).iter().filter(|zone| zone.vote() == ZoneVote::Fails).peekable();
    all(check).len() < 2
        || failing.peek().is_none()
        || failing.any(|zone| zone.name == zone_of(state, prober))
}

/// How much of a command's batch a check takes: one share for each three zones.
pub(crate) fn weight(check: &CheckRecord) -> usize {
    all(check).iter().filter(|zone| zone.is_placed).count().div_ceil(3).max(1)
}
