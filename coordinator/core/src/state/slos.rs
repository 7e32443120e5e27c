//! Finds SLOs among the resources.

use probity_proto::ResourceKind;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use super::{State, resource_key};

/// Returns all SLOs with their resources.
pub(crate) fn all(state: &State) -> impl Iterator<Item = (&Resource, &SloSpec)> {
    state.resources.prefix("SLO/").filter_map(|r| match &r.spec {
        Some(Spec::Slo(slo)) => Some((r, slo)),
        _ => None,
    })
}

/// Returns the SLOs on a probe.
pub fn of_probe<'a>(
    state: &'a State,
    namespace: &str,
    probe: &str,
) -> impl Iterator<Item = (&'a Resource, &'a SloSpec)> + use<'a> {
    let names = state.index.slos_of_probe.get(&(namespace.to_owned(), probe.to_owned()));
    let namespace = namespace.to_owned();
    names.into_iter().flatten().filter_map(move |name| find(state, &namespace, name))
}

/// Returns an SLO by its name.
pub fn find<'a>(
    state: &'a State,
    namespace: &str,
    name: &str,
) -> Option<(&'a Resource, &'a SloSpec)> {
    let resource = state.resources.get(&resource_key(ResourceKind::Slo.name(), namespace, name))?;
    match &resource.spec {
        Some(Spec::Slo(slo)) => Some((resource, slo)),
        _ => None,
    }
}
