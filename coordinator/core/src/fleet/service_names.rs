//! Keeps the check of a name such as `web.shop.svc` in one Kubernetes cluster. Each cluster has its
//! own Service of that name, so other clusters must neither outvote an outage nor cause a page.
//!
//! The check runs on the installation's own probers, which have joined without an invitation.
//! Another zone may take it only if no own prober exists, or if all own results are NXDOMAIN.
//! An own prober keeps trying, because a probe is often applied before its Service. Once the name
//! exists there, the check comes back permanently. A failure of the resolver shows neither.
//! Until then, only the zone in which the check first succeeds counts, and the own prober runs it
//! regardless of `count` and `quorum`.
//!
//! NXDOMAIN does not move a target that was discovered in the coordinators' own cluster.

use probity_proto::host_scope::is_kubernetes_service;
use probity_proto::reason::Class;
use probity_proto::v1::discovery::Source;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::{CheckRecord, Placement, Reason, ServiceCluster};
use probity_proto::{ResourceKind, zone};

use crate::addresses;
use crate::checks::assign::SlotSpan;
use crate::checks::zones::record;
use crate::ranking::{self, Candidate};
use crate::state::{Rule, State, resource_key};

/// Whether a check names a Service, and leaves the choice of its probers to Probity.
pub(crate) fn applies_to(check: &CheckRecord) -> bool {
    let chooses = |p: &Placement| p.all || ranking::names_zones(p) || ranking::has_selector(p);
    !check.placement.as_ref().is_some_and(chooses)
        && addresses::hosts(check).any(is_kubernetes_service)
}

/// Stores the cluster of a check. The check then stays there even if all own probers are deleted.
pub(super) fn update(state: &mut State, fleet: &[Candidate], name: &str) {
    if !state.follows(Rule::Placement) {
        return;
    }
    let Some(check) = state.checks.get(name) else { return };
    let cluster =
        if applies_to(check) { find_cluster(state, fleet, check) } else { ServiceCluster::Any };
    store(state, name, cluster);
}

/// Reads the zones' records too, because a check can be older than this rule.
fn find_cluster(state: &State, fleet: &[Candidate], check: &CheckRecord) -> ServiceCluster {
    let known = record::service_cluster(check);
    let usual = Placement::default();
    let own = || fleet.iter().filter(|prober| !prober.is_invited && prober.is_wanted(&usual));
    let own_zones = || own().filter_map(|prober| record::find(check, &prober.zone));
    let has_own = own().next().is_some();
    if known == ServiceCluster::Own
        || has_own && is_discovered_in_own_cluster(state, check)
        || own_zones().any(|zone| zone.worked_at_us != 0)
    {
        ServiceCluster::Own
    } else if known == ServiceCluster::Other
        || !has_own && fleet.iter().any(|prober| prober.is_invited)
        || own_zones().any(|zone| zone.obstacle() == Reason::DnsNxdomain)
    {
        ServiceCluster::Other
    } else {
        ServiceCluster::Unconfirmed
    }
}

/// Learns the cluster from the runs of an own prober. Returns whether it has changed.
pub(super) fn learn(state: &mut State, span: &SlotSpan<'_>) -> bool {
    let a = span.assignment;
    let Some(check) = state.checks.get(&a.check) else { return false };
    if matches!(record::service_cluster(check), ServiceCluster::Any | ServiceCluster::Own)
        || check.generation != a.generation
        || span.reason.class() == Class::Missed
        || is_resolver_failure(span.reason)
        || !state.probers.holds(&a.prober)
        || state.invited.holds(&a.prober)
    {
        return false;
    }
    let is_absent = span.reason == Reason::DnsNxdomain;
    store(state, &a.check, if is_absent { ServiceCluster::Other } else { ServiceCluster::Own })
}

fn is_resolver_failure(reason: Reason) -> bool {
    use Reason::{DnsError, DnsRefused, DnsServfail, DnsTimeout};
    matches!(reason, DnsError | DnsRefused | DnsServfail | DnsTimeout)
}

/// Whether these are late runs from another cluster, which has lost the check.
pub(super) fn is_foreign(state: &State, span: &SlotSpan<'_>) -> bool {
    let a = span.assignment;
    state.invited.holds(&a.prober)
        && state.checks.get(&a.check).map(record::service_cluster) == Some(ServiceCluster::Own)
}

/// Returns whether the cluster has changed.
fn store(state: &mut State, name: &str, cluster: ServiceCluster) -> bool {
    if state.checks.get(name).map(record::service_cluster) == Some(cluster) {
        return false;
    }
    let own = state.probers.iter().filter(|prober| !state.invited.holds(&prober.name));
    let own_zones: Vec<String> = own.map(|prober| zone::of(prober).to_owned()).collect();
    let Some(zones) = state.checks.get_mut(name).and_then(|check| check.zones.as_mut()) else {
        return false;
    };
    zones.set_service_cluster(cluster);
    if cluster == ServiceCluster::Own {
        // The success of another Service must not keep the own failures from counting.
        for zone in zones.all.iter_mut().filter(|zone| !own_zones.contains(&zone.name)) {
            zone.worked_at_us = 0;
            zone.fast_us = 0;
        }
    }
    true
}

fn is_discovered_in_own_cluster(state: &State, check: &CheckRecord) -> bool {
    let key = resource_key(ResourceKind::Probe.name(), &check.namespace, &check.probe);
    let spec = state.resources.get(&key).and_then(|probe| probe.spec.as_ref());
    let Some(Spec::Probe(spec)) = spec else { return false };
    let source = spec.discovery.as_ref().and_then(|discovery| discovery.source.as_ref());
    matches!(source, Some(Source::Kubernetes(cluster)) if cluster.api_server.is_empty())
}

/// Removes the probers for which the target of a check is another Service.
pub(super) fn restrict<'a>(
    check: &CheckRecord,
    mut probers: Vec<&'a Candidate>,
) -> Vec<&'a Candidate> {
    let cluster = record::service_cluster(check);
    // A trial can have another placement than the stored check.
    if cluster == ServiceCluster::Any || !applies_to(check) {
        return probers;
    }
    let worked = record::all(check).iter().filter(|zone| zone.worked_at_us != 0);
    if cluster != ServiceCluster::Other {
        probers.retain(|prober| !prober.is_invited);
    } else if let Some(first) = worked.min_by_key(|zone| zone.worked_at_us) {
        probers.retain(|prober| prober.zone == first.name || !prober.is_invited);
    }
    probers
}

/// Whether an own prober must keep trying a check, even beyond its `count`.
pub(super) fn awaits_own_service(check: &CheckRecord) -> bool {
    record::service_cluster(check) == ServiceCluster::Other && applies_to(check)
}
