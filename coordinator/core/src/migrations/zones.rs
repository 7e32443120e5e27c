//! Finds out, at the upgrade from a release up to 0.4.0, in which zones each check has worked.
//!
//! The present votes are not enough: a zone that fails during the upgrade would look as if the
//! check had never worked there. So the counts of the assignments, the history that the state
//! holds, and the firing alerts count too.

use std::collections::BTreeSet;

use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use probity_proto::{ResourceKind, key, zone};

use crate::alerting::AlertSource;
use crate::checks::zones::record;
use crate::checks::{assign, verdict};
use crate::fleet::rebalance;
use crate::history::{Selection, Tier};
use crate::state::{State, resource_key};
use crate::{pair_key, slo};

/// Gives each check the record of its zones, and places all checks again.
pub(super) fn add_zones(state: &mut State) {
    let older = state.checks.iter().filter(|check| check.zones.is_none());
    let found: Vec<_> = older.map(|check| (check.check.clone(), zones_of(state, check))).collect();
    for (name, zones) in found {
        if let Some(check) = state.checks.get_mut(&name) {
            check.zones = zones;
        }
    }
    rebalance::place_all(state);
}

fn zones_of(state: &State, check: &CheckRecord) -> Option<Box<CheckZones>> {
    let key = resource_key(ResourceKind::Probe.name(), &check.namespace, &check.probe);
    let probe = state.resources.get(&key)?;
    let Some(Spec::Probe(spec)) = &probe.spec else { return None };
    let mut zones = record::new(state, probe, spec)?;
    let fires = has_firing_alert(state, check);
    let in_history = labels_with_good_runs(state, check);
    for a in assign::of_check(state, &check.check).filter(|a| a.until_us == 0) {
        let Some(prober) = state.probers.get(&a.prober) else { continue };
        let known = record::entry(&mut zones.all, zone::of(prober));
        known.is_placed = true;
        let is_down = verdict::effective_vote(state, &a.check, &a.prober) == Verdict::Down;
        if a.good > 0 || in_history.contains(label(prober)) || fires && is_down {
            // Earlier than the zones below, so that the check stays where it is.
            known.worked_at_us = state.now() - 1;
        }
        let voter = state.voters.get(&pair_key(&a.check, &a.prober));
        let good = voter.iter().flat_map(|v| &v.recent).filter(|run| run.reason() == Reason::Good);
        let exceeded = good.map(|run| if fires { 0 } else { run.slower_than as usize }).min();
        if let Some(met_us) = exceeded.and_then(|limits| a.thresholds_us.get(limits)) {
            known.fast_us = *met_us;
        }
        if a.good > 0 && record::is_loopback(check) && zones.hosts.len() < zone::ZONES_MAX {
            zones.hosts.insert(zone::host_of(prober).to_owned(), Reason::Good as i32);
        }
    }
    for prober in state.probers.iter().filter(|prober| in_history.contains(label(prober))) {
        let known = record::entry(&mut zones.all, zone::of(prober));
        if known.worked_at_us == 0 {
            known.worked_at_us = state.now();
        }
    }
    Some(zones)
}

fn label(prober: &ProberRecord) -> &str {
    prober.labels.get(zone::LABEL).map_or("", String::as_str)
}

fn labels_with_good_runs(state: &State, check: &CheckRecord) -> BTreeSet<String> {
    let mut labels = BTreeSet::new();
    let selection = Selection::of(state, Tier::HOURS, [check.check.clone()].into(), 0..i64::MAX);
    selection.read(
        |_| None,
        |_, label, cells| {
            if cells.iter().any(|cell| cell.counts.good > 0) {
                labels.insert(label.to_owned());
            }
        },
    );
    labels
}

/// Whether an alert about the bad or slow runs of a check fires.
fn has_firing_alert(state: &State, check: &CheckRecord) -> bool {
    let own = AlertSource::Probe { probe: &check.probe, target: &check.target_key }.to_string();
    let slos = slo::of_probe(state, &check.namespace, &check.probe).map(|(slo, _)| &slo.name);
    slos.chain([&own]).any(|source| {
        let mut episodes = state.episodes.prefix(&key::prefix(&[&check.namespace, source]));
        episodes.any(|episode| episode.resolved_at_us == 0 && episode.outage.is_some())
    })
}
