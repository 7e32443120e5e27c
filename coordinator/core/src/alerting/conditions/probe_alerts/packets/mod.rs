//! Alerts on the packets of pings: `lossAbove` and `jitterAbove`.
//!
//! The runs of such an alert can all be good, so it has no outage and causes no downtime. This file
//! passes rows to the windows (`window.rs`), and `zones.rs` evaluates them. A rule is evaluated
//! only after a run above its limit, and while its check has an alert.

mod excess;
mod window;
mod zones;

use probity_proto::reason::Class;
use probity_proto::v1::alert_evidence::{Packets, Problem};
use probity_proto::v1::probe_alert::Condition;
use probity_proto::v1::*;

use crate::alerting::AlertSource;
use crate::alerting::alerts::definitions::{episodes_of_probe, rules_of};
use crate::checks::assign::{self, SlotSpan};
use crate::checks::links;
use crate::checks::zones::record;
use crate::state::State;
use crate::table::path_key;

use excess::Limit;
use window::Outages;
pub(super) use zones::evaluate;
pub(crate) use zones::{has_lost_zone, is_affected, is_clean, measure};

/// Whether any of the counted runs exceeds the limit of a rule.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Counted {
    WithinLimits,
    AboveLimit,
}

/// The rules about packets among the rules of a probe.
pub(crate) fn rules_in(rules: &[ProbeAlert]) -> impl Iterator<Item = PacketRule> {
    rules.iter().filter_map(|rule| {
        if let Some(Condition::Packets(rule)) = rule.condition { Some(rule) } else { None }
    })
}

/// The windows for `rules`. Those in `old` keep their packets.
pub(super) fn windows_for(rules: &[ProbeAlert], mut old: Vec<PacketWindow>) -> Vec<PacketWindow> {
    let widths_us = Vec::from_iter(rules_in(rules).map(|rule| window::width_us(&rule)));
    old.retain(|window| widths_us.contains(&window.width_us));
    for width_us in widths_us {
        if old.iter().all(|window| window.width_us != width_us) {
            old.push(PacketWindow { width_us, ..PacketWindow::default() });
        }
    }
    old
}

fn has_windows(state: &State, check: &str) -> bool {
    state.check_alerts.get(check).is_some_and(|record| !record.packet_windows.is_empty())
}

/// Counts the packets that `row` reports for the slots of `span`. Returns `None` if no rule needs
/// them.
pub(super) fn count(state: &mut State, span: &SlotSpan<'_>, row: &ReportRow) -> Option<Counted> {
    let a = span.assignment;
    if row.packets.is_empty()
        || span.reason.class() == Class::Missed
        || !has_windows(state, &a.check)
    {
        return None;
    }
    let now = state.now();
    let outages = Outages::of(rules_of(state, &a.check));
    let limits = Vec::from_iter(rules_in(rules_of(state, &a.check)).map(|rule| Limit::of(&rule)));
    let zone = record::zone_of(state, &a.prober).to_owned();
    let present = Vec::from_iter(assign::of_check(state, &a.check).map(|a| a.prober.clone()));
    let mut counted = Counted::WithinLimits;
    for own in &mut state.check_alerts.get_mut(&a.check)?.packet_windows {
        let prober = own.probers.entry(a.prober.clone()).or_default();
        if prober.zone != zone {
            *prober = ProberPackets { zone: zone.clone(), ..ProberPackets::default() };
        }
        for run in row.packets_of(span.first_n..span.first_n + span.count) {
            let at_us = assign::schedule(a).due(run.n);
            let counts = run.counts.unwrap_or_default();
            let added = window::add(prober, own.width_us, at_us, counts, outages);
            if limits.iter().any(|limit| limit.is_exceeded(added)) {
                counted = Counted::AboveLimit;
            }
        }
        window::trim(own, now, &present);
    }
    Some(counted)
}

/// Removes the packets of runs whose prober turned out to be sick.
pub(super) fn take_back(state: &mut State, span: &SlotSpan<'_>) {
    let a = span.assignment;
    if span.count == 0 || !has_windows(state, &a.check) {
        return;
    }
    let Some(record) = state.check_alerts.get_mut(&a.check) else { return };
    for own in &mut record.packet_windows {
        if let Some(prober) = own.probers.get_mut(&a.prober) {
            window::remove(prober, own.width_us, span.first_us()..=span.last_us());
        }
    }
}

/// The firing alerts about the packets of a check, each with its stored evidence. In a mesh, the
/// alert of another link can stand for this one.
pub fn firing<'a>(
    state: &'a State,
    check: &'a CheckRecord,
) -> Vec<(&'a EpisodeRecord, &'a Packets)> {
    if state.alerts.is_empty() || !has_windows(state, &check.check) {
        return Vec::new();
    }
    let Some(link) = links::of(check) else {
        let source = AlertSource::Probe { probe: &check.probe, target: &check.target_key };
        let source = source.to_string();
        let alerts = rules_of(state, &check.check).iter().filter_map(|rule| {
            state.alerts.get(&path_key([&check.namespace, &source, &rule.name]))
        });
        let episodes = alerts.filter_map(|alert| state.episodes.get(&alert.episode));
        return episodes.filter_map(with_packets).collect();
    };
    let covers_link = |episode: &&EpisodeRecord| {
        let group = episode.evidence.as_ref().and_then(|evidence| evidence.links.as_deref());
        episode.resolved_at_us == 0 && group.is_some_and(|group| group.contains(link))
    };
    let episodes = episodes_of_probe(state, &check.namespace, &check.probe);
    episodes.filter(covers_link).filter_map(with_packets).collect()
}

fn with_packets(episode: &EpisodeRecord) -> Option<(&EpisodeRecord, &Packets)> {
    let problem = episode.evidence.as_ref()?.problem.as_ref()?;
    if let Problem::Packets(packets) = problem { Some((episode, packets)) } else { None }
}
