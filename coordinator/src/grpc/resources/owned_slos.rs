//! Keeps a probe and the SLO of its field `slo` together.
//!
//! The parser adds the SLO to a change. This module deletes it with the probe or the field, and
//! keeps it from replacing an SLO that somebody wrote.

use probity_core::admission::{AdmissionProblem, Change};
use probity_core::{State, resource_key};
use probity_proto::ResourceKind;
use probity_proto::v1::{Resource, ResourceKey};
use probity_resources::owned_slo::{name_for, owner};

use super::change_report::key_of;

/// Adds the deletions of SLOs that their probes no longer ask for. Returns the conflicts.
pub(crate) fn review(state: &State, change: &mut Change<'_>) -> Vec<AdmissionProblem> {
    let put = change.puts.iter().map(|r| (&r.kind, &r.namespace, &r.name));
    let deleted = change.deletes.iter().map(|key| (&key.kind, &key.namespace, &key.name));
    let mut orphans = Vec::new();
    let mut problems = Vec::new();
    for (_, namespace, name) in
        put.chain(deleted).filter(|(kind, ..)| **kind == ResourceKind::Probe)
    {
        let key = resource_key(ResourceKind::Slo.name(), namespace, &name_for(name));
        let Some(stored) = state.resources.get(&key) else { continue };
        match change.put(&stored.kind, namespace, &stored.name) {
            Some(new) => problems.extend(replaces_written(stored, new)),
            None if owner(stored).is_some() && !change.deletes(stored) => {
                orphans.push(key_of(stored))
            }
            None => {}
        }
    }
    problems.extend(change.deletes.iter().filter_map(|key| leaves_probe(state, change, key)));
    orphans.into_iter().for_each(|key| change.delete(key));
    problems
}

fn replaces_written(stored: &Resource, new: &Resource) -> Option<AdmissionProblem> {
    if stored.document_json == new.document_json || owner(stored).is_some() {
        return None;
    }
    let Resource { name, namespace, .. } = stored;
    Some(AdmissionProblem {
        key: key_of(new),
        path: "spec.slo".to_owned(),
        message: format!("SLO {name:?} exists, and does not belong to probe {:?}", owner(new)?),
        hint: format!("to replace it, first run `probity delete slo {name} -n {namespace}`"),
        referrer: None,
    })
}

fn leaves_probe(state: &State, change: &Change<'_>, key: &ResourceKey) -> Option<AdmissionProblem> {
    let stored =
        |kind: &str, name: &str| state.resources.get(&resource_key(kind, &key.namespace, name));
    let probe = stored(ResourceKind::Probe.name(), owner(stored(&key.kind, &key.name)?)?)?;
    if change.deletes(probe) || change.puts(probe) {
        return None;
    }
    Some(AdmissionProblem {
        key: key.clone(),
        path: "metadata.name".to_owned(),
        message: format!("the SLO belongs to probe {:?}", probe.name),
        hint: "remove spec.slo from the probe, and apply it".to_owned(),
        referrer: Some(key_of(probe)),
    })
}
