//! Lets a zone keep its records under a new name, so a rename neither hides nor ends an outage.
//!
//! A zone is renamed when its last prober joins with another label, also after it was deleted. If
//! other probers stay behind, the prober has only moved. Each check follows when it is placed next.

use probity_proto::v1::*;
use probity_proto::zone;

use crate::checks::zones::record;
use crate::ranking::Candidate;
use crate::state::{Rule, State};

/// Notes whether a joining prober renames its zone. Call this before its record is stored.
pub(super) fn on_join(state: &mut State, prober: &mut ProberRecord) {
    let departed = || state.departed.get(&prober.name)?.zone.as_deref();
    let old = state.probers.get(&prober.name).map(zone::of).or_else(departed);
    let new = zone::of(prober).to_owned();
    if old == Some(new.as_str()) || !state.follows(Rule::Placement) {
        return;
    }
    let others = || state.probers.iter().filter(|other| other.name != prober.name);
    let vacant = old.filter(|old| others().all(|other| zone::of(other) != *old));
    let outdated = others().filter(|other| other.former_zone.as_ref() == Some(&new));
    let outdated = Vec::from_iter(outdated.cloned());
    prober.former_zone = vacant.map(str::to_owned);
    for other in outdated {
        state.put_prober(ProberRecord { former_zone: None, ..other });
    }
}

/// Gives the zone records of a check their new names.
pub(super) fn apply(state: &mut State, fleet: &[Candidate], check: &str) {
    for prober in fleet {
        let Some(former) = &prober.former_zone else { continue };
        let old = state.checks.get(check).and_then(|check| record::find(check, former));
        let Some(old) = old.cloned() else { continue };
        let Some(zones) = state.checks.get_mut(check).and_then(|c| c.zones.as_mut()) else {
            return;
        };
        zones.all.retain(|zone| zone.name != old.name);
        let new = record::entry(&mut zones.all, &prober.zone);
        if new.worked_at_us == 0 {
            *new = ZoneRecord { name: prober.zone.clone(), ..old };
        }
    }
}
