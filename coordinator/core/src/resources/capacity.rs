//! Limits for the resources of a namespace and of the cluster (rule R12).
//!
//! Each member keeps all resources in memory and on disk. An index counts them, so the cost of
//! enforcing the limits depends on the size of the change and not on the size of the state.

use std::collections::BTreeMap;

use probity_proto::ResourceKind;
use probity_proto::v1::*;

use crate::slo::objectives;
use crate::state::resource_change::{AdmissionProblem, After, Change, resource_key_of};
use crate::state::sizes::{Size, Sizes, bytes};
use crate::state::{State, slos};
use crate::table::path_key;

/// Maximum number of resources in one namespace. This is twice the 10,000 resources that an
/// operator can apply in one request.
pub const NAMESPACE_RESOURCES_MAX: usize = 20_000;
/// Maximum number of resources in the cluster. One namespace can use only a part of this limit.
pub const CLUSTER_RESOURCES_MAX: usize = 100_000;
/// Maximum total size of the resources in one namespace. This leaves room for a very large request,
/// which can create up to 128 MiB of checks.
pub const NAMESPACE_BYTES_MAX: usize = 256 << 20;
/// Maximum total size of all resources in the cluster.
pub const CLUSTER_BYTES_MAX: usize = 512 << 20;

/// Maximum number of objectives of the SLOs that are not plain. Each has a ledger of up to 60 kB.
pub const OBJECTIVES_MAX: usize = 10_000;

/// Whether the new and updated resources in `puts` clearly fit. This is a shortcut without lookups,
/// and is enough for most changes.
///
/// It pretends that all resources of the cluster, plus `puts`, are in a single namespace. If even
/// that namespace would be within its limits, then so are the real namespaces and the cluster.
fn surely_fit(state: &State, puts: &[Resource]) -> bool {
    let mut size = state.index.sizes.cluster;
    puts.iter().for_each(|new| size.add(bytes(new)));
    size.resources <= NAMESPACE_RESOURCES_MAX && size.bytes <= NAMESPACE_BYTES_MAX
}

/// Returns the first limit that a change would exceed. A change that makes nothing larger is always
/// allowed.
pub fn problem(state: &State, change: &Change<'_>) -> Option<AdmissionProblem> {
    if let Some(problem) = too_many_objectives(state, change) {
        return Some(problem);
    }
    if surely_fit(state, &change.puts) {
        return None;
    }
    let before = &state.index.sizes;
    let mut after = Sizes { cluster: before.cluster, namespaces: BTreeMap::new() };
    let puts = change.puts.iter().map(|r| &r.namespace);
    for namespace in puts.chain(change.deletes.iter().map(|key| &key.namespace)) {
        if !after.namespaces.contains_key(namespace.as_str()) {
            after.namespaces.insert(namespace.into(), before.of(namespace));
        }
    }
    let (deleted, put) = (change.deleted.keys(), change.put_at.keys());
    let replaced = put.filter(|key| !change.deleted.contains_key(*key));
    let gone = deleted.chain(replaced).filter_map(|key| state.resources.get(key));
    gone.for_each(|old| after.remove(old));
    let put = change.put_at.values().filter_map(|i| change.puts.get(*i));
    put.clone().for_each(|new| after.add(new));

    let mut cluster = change.puts.first().into_iter().filter_map(|new| {
        let limits = (CLUSTER_RESOURCES_MAX, CLUSTER_BYTES_MAX);
        exceeded(new, None, before.cluster, after.cluster, limits)
    });
    let mut namespaces = put.filter_map(|new| {
        let (name, limits) = (&new.namespace, (NAMESPACE_RESOURCES_MAX, NAMESPACE_BYTES_MAX));
        exceeded(new, Some(name), before.of(name), after.of(name), limits)
    });
    namespaces.next().or_else(|| cluster.next())
}

fn too_many_objectives(state: &State, change: &Change<'_>) -> Option<AdmissionProblem> {
    let stored = |namespace: &str, name: &str| {
        let is_resolved = state.objectives.holds(&path_key([namespace, name]));
        let own = slos::objectives_of(state, namespace, name).filter(|(_, s)| s.group.is_none());
        if is_resolved { own.count() } else { 0 }
    };
    let after = After { state, change };
    let (mut count, mut last) = (state.objectives.len(), None);
    for (slo, spec) in change.puts.iter().filter_map(|new| Some((new, slos::spec_of(new)?))) {
        if !objectives::is_plain(spec, &after.lookup(&slo.namespace)) {
            count += spec.objectives.len().max(1) + usize::from(objectives::is_composite(spec));
            last = Some(slo);
        }
        count = count.saturating_sub(stored(&slo.namespace, &slo.name));
    }
    let deleted = change.deletes.iter().filter(|key| key.kind == ResourceKind::Slo);
    let count = count.saturating_sub(deleted.map(|key| stored(&key.namespace, &key.name)).sum());
    let last = last.filter(|_| count > OBJECTIVES_MAX.max(state.objectives.len()))?;
    // Groups have a limit of their own, and must not keep an SLO out.
    let groups = slos::resolved(state).filter(|(_, spec)| spec.group.is_some()).count();
    let count = count.checked_sub(groups).filter(|count| *count > OBJECTIVES_MAX)?;
    Some(AdmissionProblem {
        key: resource_key_of(last),
        path: "metadata.name".to_owned(),
        message: format!(
            "the cluster would have {count} objectives, at most {OBJECTIVES_MAX} are allowed"
        ),
        hint: "delete SLOs that are no longer needed".to_owned(),
        referrer: None,
    })
}

fn exceeded(
    new: &Resource,
    namespace: Option<&str>,
    before: Size,
    after: Size,
    (resources_max, bytes_max): (usize, usize),
) -> Option<AdmissionProblem> {
    let owner = || match namespace {
        Some(name) => format!("namespace {name:?}"),
        None => "the cluster".to_owned(),
    };
    let message = if after.resources > resources_max.max(before.resources) {
        format!(
            "{} would have {} resources, at most {resources_max} are allowed",
            owner(),
            after.resources
        )
    } else if after.bytes > bytes_max.max(before.bytes) {
        format!(
            "the resources of {} would have {} bytes, at most {bytes_max} are allowed",
            owner(),
            after.bytes
        )
    } else {
        return None;
    };
    Some(AdmissionProblem {
        key: resource_key_of(new),
        path: "metadata.name".to_owned(),
        message,
        hint: "delete resources that are no longer needed, or use one probe with many targets"
            .to_owned(),
        referrer: None,
    })
}
