//! Decides whether a notification that a maintenance or a silence held back is still needed.
//!
//! A burn alert goes on firing for minutes after the last bad run. So a maintenance that went well
//! would page when it ends. Instead, the notification waits until the service fails again.

use probity_proto::ResourceKind;
use probity_proto::bugs::{self, Bug};
use probity_proto::v1::*;

use crate::alerting::muting::{dependents, silences};
use crate::alerting::outages::{ending, subjects};
use crate::alerting::{AlertSource, HasSource};
use crate::slo::fault_periods;
use crate::state::State;
use crate::{maintenance, slo};

/// Whether a maintenance or a silence mutes an episode, or has done so and it has not failed since.
pub(crate) fn is_excused(state: &State, episode: &EpisodeRecord) -> bool {
    if dependents::hold(state, episode).is_some()
        || silences::matching(state, episode).next().is_some()
    {
        return true;
    }
    let is_new = episode.fired_at_us == state.now() && episode.routed_at_us == 0;
    // Points arrive minutes after their time, so their recovery is seen late.
    let is_of_points = subjects::burn(episode).is_some_and(|burn| burn.unit() != CountUnit::Runs);
    (episode.held_by_maintenance || is_new && ended_in_maintenance(state, episode))
        && (ending::is_recovering(state, episode)
            || is_of_points && ended_in_maintenance(state, episode))
        && !bugs::is_active(Bug::HeldPageAlwaysSent)
}

/// Whether the last bad run behind a burn alert lies in a past maintenance that held notifications
/// back. Such an alert can begin to fire minutes after the window.
pub(crate) fn ended_in_maintenance(state: &State, episode: &EpisodeRecord) -> bool {
    let (AlertSource::Slo(name), Some(runs)) = (episode.source(), episode.outage) else {
        return false;
    };
    let namespace = &episode.namespace;
    let Some((slo, objective)) = slo::find(state, namespace, name) else { return false };
    let probe = maintenance::find(state, ResourceKind::Probe.name(), namespace, &objective.probe);
    let past = state.past_maintenance.iter().filter(|window| window.namespace == *namespace);
    let has_last_run = |window: &&PastMaintenanceRecord| {
        let mut time = window.start_us..window.end_us;
        fault_periods::widen(state, slo, std::slice::from_mut(&mut time));
        time.contains(&runs.last_us)
    };
    past.filter(has_last_run).any(|window| {
        let kind = ResourceKind::Maintenance.name();
        let resource = maintenance::find(state, kind, namespace, &window.maintenance);
        let Some(spec) = resource.and_then(maintenance::spec_of) else { return false };
        let spec = maintenance::with_present_names(state, namespace, spec);
        spec.suppress_notifications && maintenance::selects_slo(&spec, slo, probe)
    })
}
