//! A maintenance with `dependents: suppress` also holds back the alerts of the probes that depend
//! on its own, in its namespace. It excuses only the failures that its probes explain: those during
//! which one of them is down.

use probity_proto::v1::*;
use probity_proto::{ResourceKind, key};

use crate::alerting::alerts::definitions;
use crate::alerting::alerts::failure::HasFailure;
use crate::alerting::conditions::dependencies;
use crate::maintenance::selected_by;
use crate::state::{Rule, State};
use crate::{checks, maintenance};

/// Returns the running window that holds back an episode: its own, or that of a dependency.
pub(crate) fn hold<'a>(
    state: &'a State,
    episode: &EpisodeRecord,
) -> Option<&'a MaintenanceWindowRecord> {
    if let Some(own) = maintenance::hold(state, episode) {
        return Some(own);
    }
    let namespace = episode.namespace.as_str();
    let runs = episode.outage?;
    let probe = definitions::probe_of(state, episode)?;
    let windows = maintenance::running(state, namespace).filter(|(window, spec)| {
        if !spec.suppress_dependents || episode.onset() < window.start_us {
            return false;
        }
        maintenance::explains(state, spec, (namespace, probe), &runs, state.now())
    });
    windows.map(|(window, _)| window).max_by_key(|window| window.end_us)
}

/// Whether something that `probe` depends on is down in a maintenance that covers its dependents.
pub fn is_covered(state: &State, namespace: &str, probe: &str) -> bool {
    maintenance::running(state, namespace)
        .filter(|(_, spec)| spec.suppress_dependents)
        .flat_map(|(_, spec)| selected_by(state, spec, namespace, (namespace, probe)))
        .flat_map(|needed| checks::records_of_probe(state, namespace, &needed.name))
        .any(|check| check.verdict() == Verdict::Down)
}

/// Any run can end such a hold, so commands examine the namespaces that can have one.
pub(crate) fn recheck(state: &mut State) {
    if state.current.has_only_attempts && state.follows(Rule::OnlyWhatChanged) {
        return;
    }
    let covering = maintenance::all_running(state)
        .filter(|window| window.spec.as_ref().is_some_and(|spec| spec.suppress_dependents));
    for namespace in Vec::from_iter(covering.map(|window| window.namespace.clone())) {
        state.current.recheck_namespace(&namespace);
    }
}

/// The stored probes of all namespaces that depend on those of a maintenance, and are not in it.
pub fn of_maintenance<'a>(state: &'a State, planned: &Resource) -> Vec<&'a Resource> {
    let Some(spec) = maintenance::spec_of(planned) else { return Vec::new() };
    let namespace = &planned.namespace;
    let probes = state.resources.prefix(&key::prefix(&[ResourceKind::Probe.name()]));
    probes
        .filter(|probe| dependencies::listed(probe).next().is_some())
        .filter(|probe| probe.namespace != *namespace || !maintenance::selects(spec, probe))
        .filter(|p| !selected_by(state, spec, namespace, (&p.namespace, &p.name)).is_empty())
        .collect()
}
