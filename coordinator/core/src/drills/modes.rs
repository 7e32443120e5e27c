//! Chooses the ways to fail of a drill. Two gaps are known before any run, because a copy could not
//! show them: it keeps no connection, and its failures make no prober sick.
//!
//! Without a resolver, probers with the default self-check and those of `up` count no runs. So
//! `resolver_failure` only checks whether `ProbityBlind` would page.

use std::collections::BTreeMap;

use probity_proto::v1::check_kind::Kind;
use probity_proto::v1::drill_finding::Outcome;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use probity_proto::{ResourceKind, drill_mode};

use super::pings;
use super::records::{mode_name, zone_of};
use crate::fleet::placement::is_one_host;
use crate::state::{Rule, State, resource_key};

/// Gives a drill its findings, and the goals of its probe.
pub(super) fn choose(state: &State, drill: &mut DrillRecord, spec: &CheckSpec) {
    let finding = |(mode, obstacle): (DrillMode, Option<DrillObstacle>)| DrillFinding {
        mode: mode as i32,
        outcome: obstacle.map(|obstacle| Outcome::Obstacle(obstacle as i32)),
        ..DrillFinding::default()
    };
    let shown = if state.follows(Rule::DrillsOfRecordType) {
        drill_mode::without_type_pattern(spec)
    } else {
        spec.clone()
    };
    drill.findings = drill_mode::modes(&shown).into_iter().map(finding).collect();
    drill.findings.extend(one_zone(state, drill, spec));
    drill.findings.extend(pings::finding(state, spec));
    let Some(probe) = probe_of(state, drill) else { return };
    let is_lookup = |f: &DrillFinding| f.mode() == DrillMode::DnsFailure && f.outcome.is_none();
    if let Some(index) = drill.findings.iter().position(is_lookup) {
        let resolver = DrillFinding { of_resolver: true, ..drill.findings[index].clone() };
        drill.findings.insert(index + 1, resolver);
    }
    add_goals(state, drill);
    // The prober replaces a connection with TLS after a minute, and then looks up the name again.
    let reconnects = state.follows(Rule::TlsReconnects)
        && drill_mode::kind(spec).is_some_and(drill_mode::uses_tls);
    let keeps_connection = !reconnects
        && probe.interval_us <= drill_mode::IDLE_US_MAX
        && matches!(drill_mode::kind(spec), Some(Kind::Http(check)) if check.reuse);
    for finding in &mut drill.findings {
        let is_of_name = matches!(finding.mode(), DrillMode::DnsFailure | DrillMode::WrongAddress);
        if keeps_connection && is_of_name && !finding.of_resolver {
            finding.outcome.get_or_insert(Outcome::Gap(DrillGap::KeptConnection as i32));
        }
    }
}

fn probe_of<'a>(state: &'a State, drill: &DrillRecord) -> Option<&'a ProbeSpec> {
    let key = resource_key(ResourceKind::Probe.name(), &drill.namespace, &drill.probe);
    if let Spec::Probe(probe) = state.resources.get(&key)?.spec.as_ref()? {
        Some(probe)
    } else {
        None
    }
}

/// Copies the time limit and the accepted gaps of the probe into its drill.
pub(super) fn add_goals(state: &State, drill: &mut DrillRecord) {
    let goals = probe_of(state, drill).and_then(|probe| probe.drill.as_ref());
    drill.page_within_us = goals.map_or(drill_mode::PAGE_WITHIN_US, |goals| goals.page_within_us);
    for finding in &mut drill.findings {
        let reason = goals.and_then(|goals| goals.accepted.get(&mode_name(finding)));
        finding.accepted = reason.cloned().unwrap_or_default();
    }
}

/// An outage for the zone in which it is hardest to notice.
fn one_zone(state: &State, drill: &DrillRecord, spec: &CheckSpec) -> Option<DrillFinding> {
    if is_one_host(state) {
        return None;
    }
    let mut zones: BTreeMap<&String, Vec<&String>> = BTreeMap::new();
    for prober in &drill.probers {
        if let Some(zone) = zone_of(state, &drill.check, prober) {
            zones.entry(zone).or_default().push(prober);
        }
    }
    if zones.len() < 2 {
        return None;
    }
    let outage = drill.findings.iter().find(|f| f.mode() == drill_mode::outage(spec))?.clone();
    let (zone, _) = zones.iter().min_by_key(|(_, probers)| probers.len())?;
    Some(DrillFinding { zone: Some((*zone).clone()), ..outage })
}
