//! Lets a zone keep its records under a new name, so a rename neither hides nor ends an outage.
//!
//! A zone is renamed when its last prober joins with another label, also after it was deleted. If
//! other probers stay behind, the prober has only moved. Each check follows when it is placed next.
//!
//! In Kubernetes, a new label means new pods. A pod's name is `DEPLOYMENT-TEMPLATE-ID`. If the pods
//! of a new template appear in a new zone, each takes over a zone of the old template. Both zones
//! count until the old one has lost its last prober, which completes the rename.

use probity_proto::times::MINUTE_US;
use probity_proto::v1::*;
use probity_proto::zone;

use crate::checks::zones::record;
use crate::ranking::{Candidate, NODE_LABEL};
use crate::state::{Rule, State};

/// A new pod can replace one that was removed up to this long ago.
const REPLACED_WITHIN_US: i64 = 10 * MINUTE_US;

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
    prober.former_zone = vacant.or_else(|| replaced_zone(state, prober)).map(str::to_owned);
    for other in outdated {
        state.put_prober(ProberRecord { former_zone: None, ..other });
    }
}

/// The Deployment and the template of a pod.
fn owner(pod: &str) -> Option<(&str, &str)> {
    pod.rsplit_once('-')?.0.rsplit_once('-')
}

/// The zone that a new pod takes over. An invited one is in another cluster.
fn replaced_zone<'a>(state: &'a State, pod: &ProberRecord) -> Option<&'a str> {
    let is_local = pod.labels.contains_key(NODE_LABEL) && !state.invited.holds(&pod.name);
    if !is_local || !state.follows(Rule::Pods) {
        return None;
    }
    let (deployment, template) = owner(&pod.name)?;
    let is_older = |name: &str| {
        owner(name).is_some_and(|other| other.0 == deployment && other.1 != template)
            && !state.invited.holds(name)
    };
    let present = state.probers.iter().map(|other| (&other.name, zone::of(other)));
    let lately = state.departed.iter().filter(|d| state.now() - d.gone_at_us < REPLACED_WITHIN_US);
    let gone = lately.filter_map(|other| Some((&other.name, other.zone.as_deref()?)));
    let older = present.chain(gone).filter(|(name, _)| is_older(name));
    let zones = Vec::from_iter(older.map(|(_, zone)| zone));
    if zones.contains(&zone::of(pod)) {
        return None;
    }
    let is_free = |zone: &&str| {
        state.probers.iter().all(|other| {
            let stays = !is_older(&other.name) && !zone::is_for_faults_only(other);
            other.former_zone.as_deref() != Some(zone) && !(stays && zone::of(other) == *zone)
        })
    };
    zones.into_iter().find(is_free)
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
        let new = record::entry(&mut zones.all, &prober.zone);
        let is_occupied = |other: &Candidate| other.zone == *former && !other.is_for_faults_only;
        if prober.is_pod && fleet.iter().any(is_occupied) {
            if new.worked_at_us == 0 && old.worked_at_us != 0 {
                new.worked_at_us = old.worked_at_us;
                new.fast_us = old.fast_us;
                new.set_obstacle(Reason::Good);
            }
            continue;
        }
        // Good runs from other nodes are not a recovery.
        if prober.is_pod && old.vote() == ZoneVote::Fails && new.vote() == ZoneVote::Works {
            continue;
        }
        let awaits_vote = prober.is_pod && new.vote() == ZoneVote::None;
        if new.worked_at_us == 0 || awaits_vote && old.vote() != ZoneVote::None {
            *new = ZoneRecord { name: prober.zone.clone(), ..old };
        }
        zones.all.retain(|zone| zone.name != *former);
    }
}
