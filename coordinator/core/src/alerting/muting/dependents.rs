//! A maintenance with `dependents: suppress` also holds back the alerts of the probes that depend
//! on its own, in its namespace. It excuses only the failures that its probes explain: those during
//! which one of them is down.

use probity_proto::times::MINUTE_US;
use probity_proto::v1::*;
use probity_proto::{ResourceKind, key};

use crate::alerting::alerts::definitions;
use crate::alerting::alerts::failure::HasFailure;
use crate::alerting::conditions::dependencies::{self, selected_by};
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
        let needed = selected_by(state, spec, namespace, (namespace, probe));
        let mut checks =
            needed.iter().flat_map(|p| checks::records_of_probe(state, namespace, &p.name));
        checks.any(|check| explains(check, &runs, state.now()))
    });
    windows.map(|(window, _)| window).max_by_key(|window| window.end_us)
}

/// Whether the state of a dependency's check explains the bad `runs` of a dependent.
fn explains(check: &CheckRecord, runs: &BadRuns, now: i64) -> bool {
    /// A new failure waits at most this long for the verdict of its dependency.
    const WAIT_MAX_US: i64 = 5 * MINUTE_US;
    let rounds = u64::from(check.rule.map_or(1, |rule| rule.down_after)) + 1;
    let verdict_us = rounds * check.interval_us + check.spec.as_ref().map_or(0, |s| s.timeout_us);
    let wait_us = WAIT_MAX_US.min(verdict_us as i64);
    // After the repair, the dependent gets the same time to reconnect.
    check.verdict() == Verdict::Down
        || now - runs.first_us < wait_us
        || runs.last_us <= check.verdict_since_us + wait_us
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
