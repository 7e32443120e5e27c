//! Target groups as the peers of a fault: `to: $(targets.replicas):5432`.
//!
//! The plan replaces a group with the addresses of its hosts or pods, and with those of the pods'
//! Services. A bare name stays a name in the DNS, as in the scenarios of earlier releases.

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::v1::*;
use probity_proto::{lower, zone};

use crate::chance::{self, NoValue, Seeds};
use crate::host::{Peer, PodSelector};
use crate::services::Service;
use crate::targets::{self, Candidate, FleetHost};
use crate::{shortfall, steps};

/// Why a group cannot be a peer.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PeerProblem {
    #[error("unknown target group {0:?}")]
    Unknown(String),
    #[error("target group {0:?} has whereUp, so its members are not known in the plan")]
    ByRole(String),
    #[error("no live host or pod matches target group {0:?}, apart from the one with the fault")]
    Empty(String),
    #[error("{0} has announced no address: upgrade its prober and injector, or write the address")]
    NoAddress(String),
    #[error(transparent)]
    NoValue(#[from] NoValue),
    #[error("{0}")]
    Parameter(String),
}

/// Splits one peer into the name of a group and the rest, such as `:5432`.
fn split(peer: &str) -> Option<(&str, &str)> {
    peer.trim().strip_prefix("$(targets.")?.split_once(')')
}

fn find<'a>(spec: &'a ScenarioSpec, name: &str) -> Result<&'a TargetGroup, PeerProblem> {
    match spec.targets.iter().find(|group| group.name == name) {
        None => Err(PeerProblem::Unknown(name.to_owned())),
        Some(group) if group.where_up.is_empty() => Ok(group),
        Some(_) => Err(PeerProblem::ByRole(name.to_owned())),
    }
}

/// The groups of pods that the steps of a scenario name as peers.
pub fn pod_peers(spec: &ScenarioSpec) -> Vec<PodSelector> {
    let all = spec.steps.iter().flat_map(steps::members).flat_map(steps::levels);
    let all = Vec::from_iter(all.filter_map(|mut step| step.with.remove("to")));
    let peers = all.iter().flat_map(|to| to.split(',')).filter_map(split);
    let names = BTreeSet::from_iter(peers.map(|(name, _)| name));
    let groups = spec.targets.iter().filter(|group| names.contains(group.name.as_str()));
    groups.filter_map(|group| group.pods.as_ref().map(PodSelector::of_group)).collect()
}

/// Replaces each group in `to` with the peers that `expand` gives it and the text of its port.
fn replace(
    spec: &ScenarioSpec,
    to: &str,
    mut expand: impl FnMut(&TargetGroup, &str) -> Result<Vec<String>, PeerProblem>,
) -> Result<String, PeerProblem> {
    let mut peers = Vec::new();
    for peer in to.split(',') {
        match split(peer) {
            Some((name, port)) => peers.extend(expand(find(spec, name)?, port)?),
            None => peers.push(peer.to_owned()),
        }
    }
    Ok(peers.join(","))
}

fn with_port(address: &str, port: &str) -> String {
    if address.contains(':') { format!("[{address}]{port}") } else { format!("{address}{port}") }
}

/// A step with an example in place of each group, for the checks that need no fleet.
pub(crate) fn with_examples(
    spec: &ScenarioSpec,
    step: &ScenarioStep,
) -> Result<ScenarioStep, PeerProblem> {
    let mut step = step.clone();
    if let Some(to) = step.with.get_mut("to") {
        *to = replace(spec, to, |_, port| Ok(vec![with_port("2001:db8::1", port)]))?;
    }
    Ok(step)
}

/// The peers of one fault.
pub(crate) struct Peers {
    /// The value of its parameter `to`.
    pub(crate) to: String,
    /// The Services that lead to a peer and are not in `to`, as `NAMESPACE/NAME`.
    pub(crate) bypassing: Vec<String>,
}

/// The peers of the fault on `target`. Its own addresses are left out, also those that other hosts
/// have too, such as that of Docker's bridge.
pub(crate) fn resolve(
    spec: &ScenarioSpec,
    to: &str,
    values: &BTreeMap<String, String>,
    target: &Candidate,
    fleet: &[FleetHost],
    services: &[Service],
    seeds: Seeds,
) -> Result<Peers, PeerProblem> {
    let fill = |text: &str| lower::with_parameters(text, values).map_err(PeerProblem::Parameter);
    let own = addresses_of(target, fleet);
    // Each Service that leads to a peer, with the ports of the peers.
    let mut leading: Vec<(&Service, Option<u16>)> = Vec::new();
    let mut all_members = BTreeSet::new();
    let to = replace(spec, to, |group, port| {
        let group = &chance::narrow(spec, group, fleet, seeds)?;
        let others = &members_of(group, target, fleet, seeds)? - &own;
        if others.is_empty() {
            return Err(PeerProblem::Empty(group.name.clone()));
        }
        let number = fill(port)?.strip_prefix(':').and_then(|number| number.parse().ok());
        let leads = |service: &&Service| {
            group.pods.is_some()
                && service.endpoints.iter().any(|address| others.contains(address.as_str()))
                && !service.peers(number).is_empty()
        };
        leading.extend(services.iter().filter(leads).map(|service| (service, number)));
        all_members.extend(others.iter().copied());
        Ok(others.iter().map(|address| with_port(address, port)).collect())
    })?;
    let mut peers = Peers { to: fill(&to)?, bypassing: Vec::new() };
    let written = peers.to.clone();
    let is_cut = |address: &String| all_members.contains(&**address) || own.contains(&**address);
    let mut added = BTreeSet::new();
    for (service, port) in leading {
        if service.endpoints.iter().all(is_cut) {
            added.extend(service.peers(port).iter().map(Peer::to_string));
        } else if !service.is_named_in(&written) {
            peers.bypassing.push(format!("{}/{}", service.namespace, service.name));
        }
    }
    peers.to.extend(added.iter().map(|peer| format!(",{peer}")));
    Ok(peers)
}

/// The addresses of the members of a group, without `target`.
fn members_of<'a>(
    group: &TargetGroup,
    target: &Candidate,
    fleet: &'a [FleetHost],
    seeds: Seeds,
) -> Result<BTreeSet<&'a str>, PeerProblem> {
    let mut found = BTreeSet::new();
    for member in targets::choose_peers(group, target, fleet, seeds.of(group)) {
        if !member.is_chosen {
            continue;
        }
        let addresses = addresses_of(&member, fleet);
        if addresses.is_empty() {
            return Err(PeerProblem::NoAddress(member.name()));
        }
        found.extend(addresses);
    }
    Ok(found)
}

/// The groups in `to` of which the fault on `target` cannot name all members.
pub(crate) fn shortfalls(
    spec: &ScenarioSpec,
    to: &str,
    target: &Candidate,
    fleet: &[FleetHost],
    seeds: Seeds,
) -> Vec<Shortfall> {
    let names = BTreeSet::from_iter(to.split(',').filter_map(split).map(|(name, _)| name));
    let groups = names.into_iter().filter_map(|name| find(spec, name).ok());
    let of_group = |group| {
        let group = &chance::narrow(spec, group, fleet, seeds).ok()?;
        shortfall::find(group, &targets::choose_peers(group, target, fleet, seeds.of(group)))
    };
    groups.filter_map(of_group).map(|found| Shortfall { is_peer: true, ..found }).collect()
}

fn addresses_of<'a>(member: &Candidate, fleet: &'a [FleetHost]) -> BTreeSet<&'a str> {
    let hosts = fleet.iter().filter(|host| host.prober.name == member.prober);
    let Some(selector) = member.pod.as_ref().map(PodSelector::without_labels) else {
        return hosts.flat_map(|host| zone::addresses_of(&host.prober)).collect();
    };
    let pods = hosts.flat_map(|host| host.pods.iter()).filter(|pod| selector.matches(pod));
    pods.flat_map(|pod| pod.addresses.split_terminator(',')).collect()
}
