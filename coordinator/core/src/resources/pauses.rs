//! Ends the pause of a probe with that probe, and lets it follow a rename.
//!
//! A pause is a maintenance that selects its probe by name, so it would also stop a later probe of
//! that name. A maintenance from a file keeps its selector, and so does one of several probes.

use std::collections::BTreeSet;

use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use probity_proto::{ResourceKind, key};

use super::windows;
use crate::maintenance::{KIND, spec_of};
use crate::state::renaming::Renaming;
use crate::state::{Rule, State};
use crate::table::Record;

/// Ends the pauses of deleted probes. A new probe ends those that 0.7.0 has left behind.
pub(super) fn on_resources_changed(state: &mut State, changes: &[ResourceChange]) {
    if !state.follows(Rule::PauseEndsWithProbe) {
        return;
    }
    let probes: BTreeSet<(&str, &str)> = changes
        .iter()
        .filter(|change| matches!(change.action.as_str(), "deleted" | "created"))
        .filter_map(|change| change.key.as_ref())
        .filter(|key| key.kind == ResourceKind::Probe)
        .map(|key| (key.namespace.as_str(), key.name.as_str()))
        .collect();
    let namespaces: BTreeSet<&str> = probes.iter().map(|(namespace, _)| *namespace).collect();
    for namespace in namespaces {
        let mut ended = Vec::new();
        for maintenance in state.resources.prefix(&key::prefix(&[KIND, namespace])) {
            if paused_probe(maintenance).is_some_and(|name| probes.contains(&(namespace, name))) {
                ended.push(maintenance.name.clone());
            }
        }
        for name in ended {
            windows::cancel(state, namespace, &name);
        }
    }
}

/// Gives the pauses of a probe its new name. After a move, `moved_windows` copies them.
pub(super) fn follow_rename(state: &mut State, renaming: Renaming<'_>) {
    if renaming.leaves_namespace() {
        return;
    }
    let Renaming { from, to } = renaming;
    let all = state.resources.prefix(&key::prefix(&[KIND, &from.namespace]));
    let own = all.filter(|maintenance| paused_probe(maintenance) == Some(from.name.as_str()));
    for mut pause in Vec::from_iter(own.cloned()) {
        let windows = state.maintenance_windows.prefix(&key::prefix(&[&to.namespace, &pause.name]));
        for key in Vec::from_iter(windows.map(Record::key)) {
            if let Some(spec) =
                state.maintenance_windows.get_mut(&key).and_then(|w| w.spec.as_mut())
            {
                spec.names = vec![to.name.clone()];
            }
        }
        if let Some(Spec::Maintenance(spec)) = &mut pause.spec {
            spec.names = vec![to.name.clone()];
        }
        // The coordinator has written this document, so its form is known.
        let [old, new] = [from, to].map(|probe| format!("\"names\":[\"{}\"]", probe.name));
        pause.document_json = pause.document_json.replace(&old, &new);
        state.put_resource(pause);
    }
}

/// The probe that `probity pause` or a form has paused with this maintenance, whole or in part.
fn paused_probe(maintenance: &Resource) -> Option<&str> {
    let spec = spec_of(maintenance)?;
    match spec.names.as_slice() {
        [name] if maintenance.from_browser && spec.pause_probing => Some(name.as_str()),
        _ => None,
    }
}
