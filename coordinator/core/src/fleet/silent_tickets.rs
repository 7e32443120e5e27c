//! Opens the tickets about silent probers. Those of a whole zone fire together, so that they are
//! one message, and name the checks that other zones have taken over.

use probity_proto::v1::alert_evidence::{ProberSilent, Problem};
use probity_proto::v1::*;
use probity_proto::zone;

use super::choice;
use crate::alerting::alerts::catalog::PROBER_NAMESPACE;
use crate::alerting::built_in::{self, BuiltInAlert};
use crate::checks::zones::record;
use crate::state::{State, hosts};
use crate::table::Record;

/// A ticket names this many probes.
const NAMED_MAX: usize = 10;
/// Probers that fell silent within this time have one trouble.
const TOGETHER_US: i64 = 60 * 1_000_000;

/// Opens the ticket about a prober that has been silent for long enough.
pub(super) fn open(state: &mut State, prober: &ProberRecord) {
    if state.alerts.holds(&BuiltInAlert::ProberSilent { prober: &prober.name }.record().key()) {
        return;
    }
    let name = zone::of(prober);
    let pool: Vec<_> = state.probers.iter().filter(|other| zone::of(other) == name).collect();
    let is_lost =
        |other: &&ProberRecord| !other.alive && other.since_us < prober.since_us + TOGETHER_US;
    let (silent, zone) = if hosts::has_zones(state) && pool.iter().all(is_lost) {
        (pool, Some(describe(state, name)))
    } else {
        (vec![prober], None)
    };
    for ProberRecord { name, since_us, .. } in Vec::from_iter(silent.into_iter().cloned()) {
        let problem =
            Problem::ProberSilent(ProberSilent { since_us, zone: zone.clone(), reconnects: 0 });
        built_in::open(state, BuiltInAlert::ProberSilent { prober: &name }, problem);
    }
}

fn describe(state: &State, zone: &str) -> SilentZone {
    let mut found = SilentZone { name: zone.to_owned(), ..SilentZone::default() };
    for check in state.checks.iter().filter(|check| has_moved(state, check, zone)) {
        found.moved += 1;
        // The readers of one namespace must not learn the names of another.
        if check.namespace == PROBER_NAMESPACE
            && found.probes.len() < NAMED_MAX
            && !found.probes.contains(&check.probe)
        {
            found.probes.push(check.probe.clone());
        }
    }
    found
}

/// Whether a check with a fixed number of probers has needed a further zone in place of this one.
fn has_moved(state: &State, check: &CheckRecord, zone: &str) -> bool {
    let Some(placement) = &check.placement else { return false };
    let placed = record::all(check).iter().filter(|known| known.is_placed);
    record::find(check, zone).is_some_and(|known| known.is_placed)
        && !choice::is_in_each_zone(check, placement)
        && placed.count() > crate::ranking::prober_count(placement)
        && !state.blind_checks.holds(&check.check)
}
