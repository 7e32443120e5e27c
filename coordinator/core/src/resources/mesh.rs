//! Lists the targets of each mesh: one link from each of its zones to each other one.
//!
//! The links follow the fleet in the same command, so a new zone needs no edit. They are stored as
//! discovered targets. A link pings one prober of its second zone, and keeps that prober while it
//! is healthy. The links into one zone choose their probers independently, which spreads them over
//! its hosts. A silent zone keeps its links until its probers are removed.

use std::collections::BTreeMap;

use probity_proto::v1::*;
use probity_proto::zone::{self, ZONES_MAX};
use probity_proto::{mesh, names};

use super::discovery;
use crate::ranking;
use crate::state::State;

/// The selected probers of each zone.
type Members<'a> = BTreeMap<&'a str, Vec<&'a ProberRecord>>;

/// Gives a new mesh its record, and asks for the links of a changed one.
pub(super) fn follow_resource(state: &mut State, namespace: &str, probe: &str) {
    if find_spec(state, namespace, probe).is_none() {
        return;
    }
    state.current.are_links_due = true;
    if discovery::of_probe(state, namespace, probe).is_none() {
        state.discoveries.put(DiscoveryRecord {
            namespace: namespace.to_owned(),
            probe: probe.to_owned(),
            ..DiscoveryRecord::default()
        });
    }
}

/// Lists the links again, if this command has changed a prober or a mesh.
pub(crate) fn update_links(state: &mut State) {
    if !std::mem::take(&mut state.current.are_links_due) {
        return;
    }
    let listed = state.discoveries.iter().filter_map(|known| {
        let spec = find_spec(state, &known.namespace, &known.probe)?;
        let mut members = members(state, spec);
        let note = limit_zones(&mut members);
        let targets = list_links(&members, &known.targets);
        // The probe may have had another source, whose last query has failed.
        let error = String::new();
        Some((DiscoveryRecord { note, error, failing_since_us: 0, ..known.clone() }, targets))
    });
    for (record, targets) in Vec::from_iter(listed) {
        let source = discovery::present_source(state, &record.namespace, &record.probe);
        discovery::take(state, record, targets, source);
    }
}

fn find_spec<'a>(state: &'a State, namespace: &str, probe: &str) -> Option<&'a ProbeSpec> {
    let (_, spec) = discovery::with_discovery(state, namespace, probe)?;
    Some(spec).filter(|spec| mesh::is_mesh(spec))
}

/// The probers that a mesh selects, whether they are alive or not.
fn members<'a>(state: &'a State, spec: &ProbeSpec) -> Members<'a> {
    let placement = spec.placement.clone().unwrap_or_default();
    let mut members = Members::new();
    for prober in state.probers.iter() {
        let takes_checks = !zone::is_for_faults_only(prober) || ranking::has_selector(&placement);
        if takes_checks && ranking::selects(&placement, &prober.labels) {
            members.entry(zone::of(prober)).or_default().push(prober);
        }
    }
    members
}

/// Keeps the zones that joined first. Returns a note on the others, which raises a ticket.
fn limit_zones(members: &mut Members<'_>) -> String {
    let mut zones = Vec::from_iter(members.keys().copied());
    zones.sort_by_key(|zone| members[zone].iter().map(|prober| prober.joined_at_us).min());
    let surplus = zones.get(ZONES_MAX..).unwrap_or_default();
    members.retain(|zone, _| !surplus.contains(zone));
    if surplus.is_empty() {
        return String::new();
    }
    format!(
        "{} of {} zones are left out, because a mesh has at most {ZONES_MAX}: select fewer probers",
        surplus.len(),
        zones.len()
    )
}

/// The targets, sorted by key. `known` are the present ones.
fn list_links(members: &Members<'_>, known: &[Target]) -> Vec<Target> {
    let mut targets = Vec::new();
    for (from, senders) in members {
        for (to, responders) in members.iter().filter(|(to, _)| *to != from) {
            let link = MeshLink { from: (*from).to_owned(), to: (*to).to_owned() };
            let key = link.key();
            let present = known.binary_search_by(|target| target.key.cmp(&key)).ok();
            let present = present.map(|place| known[place].address.as_str());
            if let Some(address) = choose_address(&key, senders, responders, present)
                && names::target_key(&key).is_ok()
            {
                targets.push(link.into_target(address.to_owned()));
            }
        }
    }
    targets.sort_by(|a, b| a.key.cmp(&b.key));
    targets.dedup_by(|a, b| a.key == b.key);
    targets
}

/// Two private networks can use the same addresses. A link never pings one of its senders.
fn choose_address<'a>(
    key: &str,
    senders: &[&ProberRecord],
    responders: &[&'a ProberRecord],
    present: Option<&str>,
) -> Option<&'a str> {
    let is_of_sender = |address: &str| {
        senders.iter().any(|sender| zone::addresses_of(sender).any(|own| own == address))
    };
    let offers = responders.iter().filter_map(|p| Some((*p, mesh::ping_address(p)?)));
    let best = offers.filter(|(_, address)| !is_of_sender(address)).max_by_key(|(p, address)| {
        (p.alive && !p.sick, present == Some(*address), ranking::score(key, &p.name))
    });
    best.map(|(_, address)| address)
}
