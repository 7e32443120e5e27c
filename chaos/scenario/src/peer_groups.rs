//! Target groups as the peers of a fault: `to: $(targets.replicas):5432`.
//!
//! The plan replaces a group with the addresses of its hosts or pods. A bare name stays a name in
//! the DNS, as in the scenarios of earlier releases.

use std::collections::BTreeSet;

use probity_proto::v1::*;
use probity_proto::zone;

use crate::host::PodSelector;
use crate::shortfall;
use crate::targets::{self, Candidate, FleetHost};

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

/// Replaces each group in `to` with the addresses that `addresses_of` gives it.
fn replace<'a>(
    spec: &ScenarioSpec,
    to: &str,
    addresses_of: impl Fn(&TargetGroup) -> Result<BTreeSet<&'a str>, PeerProblem>,
) -> Result<String, PeerProblem> {
    let mut peers = Vec::new();
    for peer in to.split(',') {
        let Some((name, port)) = split(peer) else {
            peers.push(peer.to_owned());
            continue;
        };
        for address in addresses_of(find(spec, name)?)? {
            let is_v6 = address.contains(':');
            peers.push(if is_v6 {
                format!("[{address}]{port}")
            } else {
                format!("{address}{port}")
            });
        }
    }
    Ok(peers.join(","))
}

/// A step with an example in place of each group, for the checks that need no fleet.
pub(crate) fn with_examples(
    spec: &ScenarioSpec,
    step: &ScenarioStep,
) -> Result<ScenarioStep, PeerProblem> {
    let mut step = step.clone();
    if let Some(to) = step.with.get_mut("to") {
        *to = replace(spec, to, |_| Ok(["2001:db8::1"].into()))?;
    }
    Ok(step)
}

/// The value of `to` for the fault on `target`. Its own addresses are left out, also those that
/// other hosts have too, such as that of Docker's bridge.
pub(crate) fn resolve(
    spec: &ScenarioSpec,
    to: &str,
    target: &Candidate,
    fleet: &[FleetHost],
    seed: u64,
) -> Result<String, PeerProblem> {
    replace(spec, to, |group| {
        let mut found = BTreeSet::new();
        for member in targets::choose_peers(group, target, fleet, seed) {
            if !member.is_chosen {
                continue;
            }
            let addresses = addresses_of(&member, fleet);
            if addresses.is_empty() {
                return Err(PeerProblem::NoAddress(member.name()));
            }
            found.extend(addresses);
        }
        let others = &found - &addresses_of(target, fleet);
        if others.is_empty() { Err(PeerProblem::Empty(group.name.clone())) } else { Ok(others) }
    })
}

/// The groups in `to` of which the fault on `target` cannot name all members.
pub(crate) fn shortfalls(
    spec: &ScenarioSpec,
    to: &str,
    target: &Candidate,
    fleet: &[FleetHost],
    seed: u64,
) -> Vec<Shortfall> {
    let names = BTreeSet::from_iter(to.split(',').filter_map(split).map(|(name, _)| name));
    let groups = names.into_iter().filter_map(|name| find(spec, name).ok());
    let of_group =
        |group| shortfall::find(group, &targets::choose_peers(group, target, fleet, seed));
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
