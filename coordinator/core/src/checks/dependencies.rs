//! Follows `dependsOn` from a probe to all probes that it needs.

use std::collections::{BTreeMap, VecDeque};

use probity_proto::ResourceKind;
use probity_proto::v1::Resource;

use crate::state::index::dependencies_of as listed;
use crate::state::{State, resource_key};

/// Maximum number of probes that one probe depends on, directly or not. Each new alert of the probe
/// visits all of them.
pub(crate) const REACHED_MAX: usize = 200;

/// The namespace and the name of a probe.
pub(crate) type Probe<'a> = (&'a str, &'a str);

fn stored<'a>(state: &'a State, (namespace, name): Probe<'_>) -> Option<&'a Resource> {
    state.resources.get(&resource_key(ResourceKind::Probe.name(), namespace, name))
}

/// All probes that a stored probe depends on, the nearest first.
pub(crate) fn of_probe<'a>(state: &'a State, namespace: &str, name: &str) -> Vec<Probe<'a>> {
    let first = stored(state, (namespace, name));
    first.map(|first| walk(first, |probe| stored(state, probe)).order).unwrap_or_default()
}

pub(crate) struct Walk<'a> {
    pub(crate) order: Vec<Probe<'a>>,
    /// For each probe in `order`, the probe that lists it.
    pub(crate) listed_by: BTreeMap<Probe<'a>, Probe<'a>>,
}

/// Visits the dependencies of `first` breadth first, up to one more than [`REACHED_MAX`].
pub(crate) fn walk<'a>(
    first: &'a Resource,
    get: impl Fn(Probe<'a>) -> Option<&'a Resource>,
) -> Walk<'a> {
    let mut walk = Walk { order: Vec::new(), listed_by: BTreeMap::new() };
    let mut queue = VecDeque::from([first]);
    while let Some(resource) = queue.pop_front() {
        for probe in listed(resource) {
            if walk.order.len() <= REACHED_MAX && !walk.listed_by.contains_key(&probe) {
                walk.listed_by.insert(probe, (&resource.namespace, &resource.name));
                walk.order.push(probe);
                queue.extend(get(probe));
            }
        }
    }
    walk
}
