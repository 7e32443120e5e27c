//! Keeps the resolved objectives equal to what their SLOs and the resources behind them say.

use std::collections::BTreeSet;

use probity_proto::ResourceKind;
use probity_proto::v1::*;

use crate::slo::{objectives, references};
use crate::state::{State, slos};
use crate::table::{Record, path_key};

/// Pairs of a namespace and a name.
pub(crate) type Names = BTreeSet<(String, String)>;

/// Resolves the SLOs that the `changed` resources can affect. Returns the names of the objectives
/// whose ledgers must follow, also of those that are gone. Adds their probes to `probes`.
pub(crate) fn sync(state: &mut State, changed: &[&ResourceKey], probes: &mut Names) -> Names {
    let mut touched = Names::new();
    for (namespace, name) in affected(state, changed) {
        let stored = slos::objectives_of(state, &namespace, &name).map(|(slo, _)| slo.name.clone());
        let stored: Vec<String> = stored.collect();
        let get = slos::lookup(state, &namespace);
        let is_plain = |slo| slos::spec_of(slo).is_none_or(|spec| objectives::is_plain(spec, &get));
        let written = get(ResourceKind::Slo, &name).filter(|slo| !is_plain(slo));
        let new = written.map(|slo| objectives::resolve(slo, &get)).unwrap_or_default();
        drop(get);
        for name in stored.into_iter().chain([name]) {
            let is_kept = new.iter().any(|slo| slo.name == name);
            let key = path_key([&namespace, &name]);
            if let Some(old) = (!is_kept).then(|| state.objectives.remove(&key)).flatten() {
                state.index.remove_objective(&old);
                note_probe(&old, probes);
            }
            touched.insert((namespace.clone(), name));
        }
        for slo in new {
            touched.insert((namespace.clone(), slo.name.clone()));
            put(state, slo, probes);
        }
    }
    touched
}

/// The changed SLOs, and those that use a changed resource. Unless a resource that SLOs share has
/// changed, the cost does not depend on the number of other SLOs.
fn affected(state: &State, changed: &[&ResourceKey]) -> Names {
    let of_kind = |kind: ResourceKind| -> Names {
        let keys = changed.iter().filter(|key| key.kind == kind);
        keys.map(|key| (key.namespace.clone(), key.name.clone())).collect()
    };
    let (mut slos, policies) = (of_kind(ResourceKind::Slo), of_kind(ResourceKind::BurnRatePolicy));
    let shared = changed.iter().filter(|key| references::is_resolved_into_slos(&key.kind));
    let shared: BTreeSet<&String> = shared.map(|key| &key.namespace).collect();
    let mut namespaces = shared.clone();
    namespaces.extend(policies.iter().map(|(namespace, _)| namespace));
    for namespace in namespaces {
        for (slo, spec) in slos::written(state, namespace) {
            let is_resolved = state.objectives.holds(&path_key([namespace, &slo.name]));
            if shared.contains(namespace) && is_resolved
                || policies.contains(&(namespace.clone(), spec.policy.clone()))
            {
                slos.insert((namespace.clone(), slo.name.clone()));
            }
        }
    }
    slos
}

fn put(state: &mut State, slo: Resource, probes: &mut Names) {
    let new = ObjectiveRecord { slo: Some(Resource { updated_at_us: state.now(), ..slo }) };
    let old = state.objectives.get(&new.key());
    let is_same = |(old, new): (&Resource, &Resource)| {
        (&old.spec, &old.labels, old.generation) == (&new.spec, &new.labels, new.generation)
    };
    if old.and_then(|old| old.slo.as_ref().zip(new.slo.as_ref())).is_some_and(is_same) {
        return;
    }
    if let Some(old) = old {
        note_probe(old, probes);
        state.index.remove_objective(old);
    }
    note_probe(&new, probes);
    state.index.add_objective(&new);
    state.objectives.put(new);
}

fn note_probe(objective: &ObjectiveRecord, probes: &mut Names) {
    objective.slo.iter().for_each(|slo| note_probe_of(slo, probes));
}

/// Adds the probe of an SLO, because an SLO can set a duration threshold for its checks.
pub(crate) fn note_probe_of(slo: &Resource, probes: &mut Names) {
    if let Some(spec) = slos::spec_of(slo).filter(|spec| !spec.probe.is_empty()) {
        probes.insert((slo.namespace.clone(), spec.probe.clone()));
    }
}
