//! Evaluates a rule about packets in each zone. This file changes no state.
//!
//! A path has no other observer than its zone. So one zone fires the rule's own alert, and there is
//! no ticket about too few zones.

use std::collections::BTreeMap;

use probity_proto::v1::alert_evidence::{Packets, Problem};
use probity_proto::v1::*;

use super::excess::{self, Bucket, Limit};
use super::window::{self, BUCKETS};
use crate::alerting::conditions::probe_alerts::evidence::Evidence;
use crate::checks::zones::record;
use crate::checks::{links, verdict};
use crate::slo::ledger::NEVER;
use crate::state::State;

/// The packets of a prober are current for this many intervals, and the time of a report.
const CURRENT_INTERVALS: u64 = 3;
const REPORT_US: u64 = 30 * 1_000_000;

/// The window of one zone.
struct Zone {
    buckets: Vec<Bucket>,
    /// Whether a prober has reported packets lately, and has no outage.
    is_current: bool,
}

fn read<'a>(state: &'a State, check: &CheckRecord, rule: &PacketRule) -> BTreeMap<&'a str, Zone> {
    let width_us = window::width_us(rule);
    let first = window::first_index(width_us, state.now());
    let age_us_max = CURRENT_INTERVALS * check.interval_us + REPORT_US;
    let current_us = state.now().saturating_sub_unsigned(age_us_max);
    let windows = state.check_alerts.get(&check.check).into_iter().flat_map(|r| &r.packet_windows);
    let own = windows.filter(|window| window.width_us == width_us);
    let mut zones: BTreeMap<&str, Zone> = BTreeMap::new();
    for prober in own.flat_map(|window| window.probers.values()) {
        let empty = Zone { buckets: Vec::new(), is_current: false };
        let zone = zones.entry(prober.zone.as_str()).or_insert(empty);
        zone.is_current |= prober.latest_us >= current_us && !window::has_outage(prober);
        for (index, counts) in prober.buckets.range(first..) {
            match zone.buckets.binary_search_by_key(index, |(known, _)| *known) {
                Ok(place) => zone.buckets[place].1.add(*counts, 1),
                Err(place) => zone.buckets.insert(place, (*index, *counts)),
            }
        }
    }
    zones.retain(|_, zone| {
        zone.buckets.retain(|(_, counts)| Limit::of(rule).has_samples(*counts));
        !zone.buckets.is_empty()
    });
    zones
}

/// The zones that the episode of a firing alert has named.
fn named_zones<'a>(state: &'a State, alert: &AlertRecord) -> &'a [String] {
    let episode = state.episodes.get(&alert.episode);
    match episode.and_then(|episode| episode.evidence.as_ref()?.problem.as_ref()) {
        Some(Problem::Packets(packets)) => &packets.zones,
        Some(_) | None => &[],
    }
}

fn is_watched(state: &State, check: &CheckRecord, zone: &str) -> bool {
    record::find(check, zone).is_some_and(|known| known.is_placed)
        || verdict::counting(state, &check.check).any(|a| record::zone_of(state, &a.prober) == zone)
}

/// Whether a zone that an alert has named no longer runs the check.
pub(crate) fn has_lost_zone(state: &State, check: &str, alert: &AlertRecord) -> bool {
    let Some(check) = state.checks.get(check) else { return false };
    named_zones(state, alert).iter().any(|zone| !is_watched(state, check, zone))
}

/// An alert resolves when no zone exceeds the limit, and the zones that it has named are clear in
/// at least half a window of packets.
pub(in crate::alerting::conditions::probe_alerts) fn evaluate(
    state: &State,
    check: &str,
    rule: &PacketRule,
    known: Option<&AlertRecord>,
) -> Evidence {
    let Some(check) = state.checks.get(check) else { return Evidence::Unknown };
    let limit = Limit::of(rule);
    let zones = read(state, check, rule);
    if zones.values().any(|zone| zone.is_current && limit.fires(&zone.buckets)) {
        return Evidence::Holds { since_us: state.now(), fires_at_us: state.now() };
    }
    let Some(alert) = known else { return Evidence::Absent { until_us: NEVER } };
    let expected = (rule.window_us / check.interval_us.max(1)).min(BUCKETS.cast_unsigned());
    let is_clear = |zone: &Zone| {
        zone.is_current
            && 2 * zone.buckets.len() as u64 >= expected
            && limit.is_clear(excess::sum(&zone.buckets))
    };
    let has_recovered = |name: &String| {
        zones.get(name.as_str()).is_some_and(is_clear) || !is_watched(state, check, name)
    };
    if named_zones(state, alert).iter().all(has_recovered)
        && zones.values().any(is_clear)
        && !zones.values().any(|zone| limit.is_exceeded(excess::sum(&zone.buckets)))
    {
        Evidence::Absent { until_us: NEVER }
    } else {
        Evidence::Unknown
    }
}

/// Whether a link of a mesh likely has the problem. `None` without current packets.
pub(crate) fn is_affected(state: &State, check: &CheckRecord, rule: &PacketRule) -> Option<bool> {
    let zones = read(state, check, rule);
    let current = zones.values().filter(|zone| zone.is_current);
    let limit = Limit::of(rule);
    current.map(|zone| limit.is_likely(&zone.buckets) && !limit.has_stopped(&zone.buckets)).max()
}

/// Whether a link of a mesh has current packets, and no sign of the problem in its whole window.
pub(crate) fn is_clean(state: &State, check: &CheckRecord, rule: &PacketRule) -> bool {
    let zones = read(state, check, rule);
    zones.values().any(|zone| zone.is_current)
        && zones.values().all(|zone| !Limit::of(rule).is_likely(&zone.buckets))
}

/// Puts the present packets into the evidence of an alert: those of the zones with the problem
/// since it began, or in a mesh those of all links of `group`. Once the problem has stopped, the
/// earlier figures stay.
pub(crate) fn measure(state: &State, check: &str, group: Option<&LinkGroup>, found: &mut Packets) {
    let Some((check, rule)) = state.checks.get(check).zip(found.rule) else { return };
    let limit = Limit::of(&rule);
    let zones = read(state, check, &rule);
    let shows_problem = |name: &str, zone: &Zone| {
        let is_named = found.zones.iter().any(|named| named == name);
        let goes_on = is_named && !limit.has_stopped(&zone.buckets);
        zone.is_current && (goes_on || limit.fires(&zone.buckets))
    };
    if !zones.iter().any(|(name, zone)| shows_problem(name, zone)) {
        found.is_past = true;
        return;
    }
    // Chance decides which zone proves a common problem first.
    let (affected, others): (Vec<_>, Vec<_>) = zones.iter().partition(|(name, zone)| {
        shows_problem(name, zone)
            || zone.is_current && limit.is_likely(&zone.buckets) && limit.goes_on(&zone.buckets)
    });
    let Some(first) = affected.iter().filter_map(|(_, zone)| limit.onset(&zone.buckets)).min()
    else {
        return;
    };
    let mut counts = PacketCounts::default();
    let mut add = |zone: &Zone| {
        counts.add(excess::sum(zone.buckets.iter().filter(|(index, _)| *index >= first)), 1);
    };
    if let Some(group) = group {
        for (_, other) in links::proven(state, check).filter(|(link, _)| group.contains(link)) {
            read(state, other, &rule).values().for_each(&mut add);
        }
    } else {
        affected.iter().for_each(|(_, zone)| add(zone));
    }
    *found = Packets {
        rule: Some(rule),
        counts: Some(counts),
        period_us: state.now().abs_diff(first * window::width_us(&rule).cast_signed()),
        zones: affected.iter().map(|(name, _)| (**name).to_owned()).collect(),
        other_zones: others.iter().map(|(name, _)| (**name).to_owned()).collect(),
        is_past: false,
    };
}
