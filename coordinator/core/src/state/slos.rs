//! Finds SLOs. A plain SLO is found among the resources. Any other SLO is found as its resolved
//! objectives ([`crate::slo::objectives`]).

use probity_proto::ResourceKind;
use probity_proto::v1::indicator_spec::Kind;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use super::{State, resource_key};
use crate::table::path_key;

/// Stands between the name of an SLO and that of its objective. No resource has it in its name.
pub(crate) const SEPARATOR: char = '.';

/// The name of the SLO that an objective belongs to.
pub fn slo_name(objective: &str) -> &str {
    objective.split_once(SEPARATOR).map_or(objective, |(slo, _)| slo)
}

/// Stands in the last part of a group's name, and in the name of no other objective.
pub(crate) const GROUP_MARK: char = '_';

/// Splits the name of a group into that of its objective and its own part.
pub fn split_group(name: &str) -> Option<(&str, &str)> {
    name.rsplit_once(SEPARATOR).filter(|(_, own)| own.contains(GROUP_MARK))
}

pub(crate) fn spec_of(resource: &Resource) -> Option<&SloSpec> {
    let Some(Spec::Slo(slo)) = &resource.spec else { return None };
    Some(slo)
}

fn with_spec(resource: &Resource) -> Option<(&Resource, &SloSpec)> {
    Some((resource, spec_of(resource)?))
}

/// What the counts of a resolved SLO mean.
pub fn unit(spec: &SloSpec) -> CountUnit {
    let kind = spec.indicator.as_ref().and_then(|indicator| indicator.kind.as_ref());
    match kind {
        _ if spec.method() != BudgetingMethod::Occurrences || !spec.parts.is_empty() => {
            CountUnit::Time
        }
        Some(Kind::Ratio(_)) => CountUnit::MilliEvents,
        Some(Kind::Raw(_) | Kind::Threshold(_)) => CountUnit::Time,
        Some(Kind::Probe(_)) | None => CountUnit::Runs,
    }
}

/// Whether a resolved SLO counts the single runs of a probe.
pub fn counts_runs(spec: &SloSpec) -> bool {
    unit(spec) == CountUnit::Runs
}

/// The length of an objective's time slices, if it has any.
pub fn slice_us(spec: &SloSpec) -> Option<u64> {
    let slice_us = spec.objectives.first().map(|objective| objective.slice_us);
    slice_us.filter(|us| *us != 0 && spec.method() != BudgetingMethod::Occurrences)
}

/// Returns the SLOs of a namespace as they are written.
pub(crate) fn written<'a>(
    state: &'a State,
    namespace: &str,
) -> impl Iterator<Item = (&'a Resource, &'a SloSpec)> + use<'a> {
    let prefix = probity_proto::key::prefix(&[ResourceKind::Slo.name(), namespace]);
    state.resources.prefix(&prefix).filter_map(with_spec)
}

/// Returns the objectives of all SLOs that are not plain.
pub(crate) fn resolved(state: &State) -> impl Iterator<Item = (&Resource, &SloSpec)> {
    state.objectives.iter().filter_map(|objective| with_spec(objective.slo.as_ref()?))
}

/// Returns all objectives of an SLO: the one with its name, then the others by their names.
pub fn objectives_of<'a>(
    state: &'a State,
    namespace: &str,
    slo: &str,
) -> impl Iterator<Item = (&'a Resource, &'a SloSpec)> + use<'a> {
    let others = state.objectives.prefix(&path_key([namespace, &format!("{slo}{SEPARATOR}")]));
    let others = others.filter_map(|objective| with_spec(objective.slo.as_ref()?));
    find(state, namespace, slo).into_iter().chain(others)
}

/// Returns the objectives on a probe.
pub fn of_probe<'a>(
    state: &'a State,
    namespace: &str,
    probe: &str,
) -> impl Iterator<Item = (&'a Resource, &'a SloSpec)> + use<'a> {
    let key = (namespace.to_owned(), probe.to_owned());
    let (written, resolved) =
        (state.index.slos_of_probe.get(&key), state.index.objectives_of_probe.get(&key));
    let is_plain = move |name: &&String| resolved.is_none_or(|names| !names.contains(*name));
    let names =
        written.into_iter().flatten().filter(is_plain).chain(resolved.into_iter().flatten());
    names.filter_map(move |name| find(state, &key.0, name))
}

/// Returns an objective by its name, which is that of its SLO or `SLO.objective`.
pub fn find<'a>(
    state: &'a State,
    namespace: &str,
    name: &str,
) -> Option<(&'a Resource, &'a SloSpec)> {
    if !state.objectives.is_empty()
        && let Some(objective) = state.objectives.get(&path_key([namespace, name]))
    {
        return with_spec(objective.slo.as_ref()?);
    }
    with_spec(state.resources.get(&resource_key(ResourceKind::Slo.name(), namespace, name))?)
}

/// Finds the resources of one namespace by their kind and name.
pub(crate) fn lookup<'a>(
    state: &'a State,
    namespace: &str,
) -> impl Fn(ResourceKind, &str) -> Option<&'a Resource> {
    move |kind: ResourceKind, name: &str| {
        state.resources.get(&resource_key(kind.name(), namespace, name))
    }
}
