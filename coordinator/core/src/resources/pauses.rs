//! Ends the pause of a probe with that probe.
//!
//! A pause is a maintenance that selects its probe by name, so it would also stop a later probe of
//! that name. A maintenance from a file keeps its selector, and so does one of several probes.

use std::collections::BTreeSet;

use probity_proto::v1::*;
use probity_proto::{ResourceKind, key};

use super::windows;
use crate::maintenance::{KIND, spec_of};
use crate::state::{Rule, State};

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

/// The probe that `probity pause` or a form has paused with this maintenance, whole or in part.
fn paused_probe(maintenance: &Resource) -> Option<&str> {
    let spec = spec_of(maintenance)?;
    match spec.names.as_slice() {
        [name] if maintenance.from_browser && spec.pause_probing => Some(name.as_str()),
        _ => None,
    }
}
