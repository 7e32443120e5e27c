//! Keeps the check of a name such as `web.shop.svc` in one Kubernetes cluster. Each cluster has its
//! own Service of that name, so other clusters must neither outvote an outage nor cause a page.
//!
//! The check runs on the installation's own probers, which have joined without an invitation. If it
//! has neither succeeded nor been discovered there, it counts in the zone where it first succeeds.
//! The own probers keep trying, because a probe is often applied before its Service is ready.

use probity_proto::ResourceKind;
use probity_proto::host_scope::is_kubernetes_service;
use probity_proto::v1::discovery::Source;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::{CheckRecord, Placement, Reason, ServiceCluster};

use crate::addresses;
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
    if !state.follows(Rule::ServiceInOneCluster) {
        return;
    }
    let Some(check) = state.checks.get(name) else { return };
    let known = record::service_cluster(check);
    let cluster = if !applies_to(check) {
        ServiceCluster::Any
    } else if known == ServiceCluster::Own || is_in_own_cluster(state, fleet, check) {
        ServiceCluster::Own
    } else {
        ServiceCluster::Unconfirmed
    };
    if cluster != known
        && let Some(zones) = state.checks.get_mut(name).and_then(|check| check.zones.as_mut())
    {
        zones.set_service_cluster(cluster);
    }
}

fn is_in_own_cluster(state: &State, fleet: &[Candidate], check: &CheckRecord) -> bool {
    let Some(placement) = &check.placement else { return false };
    let is_discovered = is_discovered_in_own_cluster(state, check);
    let mut own =
        fleet.iter().filter(|p| !p.is_invited && p.fits(placement) && p.is_wanted(placement));
    own.any(|prober| {
        is_discovered || record::find(check, &prober.zone).is_some_and(|z| z.worked_at_us != 0)
    })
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
    if cluster == ServiceCluster::Own {
        probers.retain(|prober| !prober.is_invited);
    } else if let Some(first) = worked.min_by_key(|zone| zone.worked_at_us) {
        probers
            .retain(|p| p.zone == first.name || !p.is_invited && !record::counts(check, &p.zone));
    } else if awaits_own_run(check, &probers) {
        probers.retain(|prober| !prober.is_invited);
    }
    probers
}

/// Whether an own prober can run a new check, and none has failed yet.
fn awaits_own_run(check: &CheckRecord, probers: &[&Candidate]) -> bool {
    let is_unable = |host: &str| record::of_host(check, host).is_some_and(Reason::is_inability);
    check.zones.as_ref().is_some_and(|zones| !zones.is_searching)
        && probers.iter().any(|prober| !prober.is_invited && !is_unable(&prober.host))
}
