//! Converts maintenances and their windows to the types of the read API.

use probity_api as wire;
use probity_core::{State, maintenance};
use probity_proto::key;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use crate::read::convert::{text, time, timestamp};

/// The status of a maintenance: its phase, the times of one window, and the list of its planned
/// windows. The times belong to the running window, or to the next one if none is running. If the
/// maintenance is over, they belong to its last window.
pub(crate) fn status(state: &State, resource: &Resource) -> wire::Maintenance {
    let of_maintenance = key::prefix(&[&resource.namespace, &resource.name]);
    let windows: Vec<&MaintenanceWindowRecord> =
        state.maintenance_windows.prefix(&of_maintenance).collect();
    let first = |phase| windows.iter().find(|window| window.phase() == phase);
    let (phase, shown) = match (first(MaintenancePhase::Running), first(MaintenancePhase::Planned))
    {
        (Some(running), _) => (wire::MaintenancePhase::Running, Some(running)),
        (None, Some(next)) => (wire::MaintenancePhase::Planned, Some(next)),
        // The leader is about to plan the next recurring windows.
        (None, None) if is_recurring(resource) => (wire::MaintenancePhase::Planned, None),
        (None, None) => (wire::MaintenancePhase::Over, windows.last()),
    };
    let planned = windows.iter().filter(|window| window.phase() == MaintenancePhase::Planned);
    let next = planned.map(|window| wire::MaintenanceWindow {
        start: timestamp(window.start_us),
        end: timestamp(window.end_us),
    });
    wire::Maintenance {
        phase,
        start: shown.and_then(|window| time(window.start_us)),
        end: shown.and_then(|window| time(window.end_us)),
        next: next.collect(),
    }
}

fn is_recurring(resource: &Resource) -> bool {
    matches!(&resource.spec, Some(Spec::Maintenance(spec)) if !spec.cron.is_empty())
}

/// The maintenances in progress that cover a probe or an SLO.
pub(crate) fn running_for(state: &State, object: &Resource) -> Vec<wire::RunningMaintenance> {
    use wire::MaintenanceBudget::{Count, Exclude};
    use wire::MaintenanceNotifications::{Deliver, Suppress};
    use wire::MaintenanceProbing::{Continue, Pause};
    let running = maintenance::running_for(state, object).map(|window| {
        let spec = window.spec.clone().unwrap_or_default();
        wire::RunningMaintenance {
            name: window.maintenance.clone(),
            end: timestamp(window.end_us),
            reason: text(&spec.reason),
            notifications: if spec.suppress_notifications { Suppress } else { Deliver },
            budget: if spec.exclude_budget { Exclude } else { Count },
            probing: if spec.pause_probing { Pause } else { Continue },
        }
    });
    running.collect()
}

/// Says which maintenance pauses a check. `None` if its probe is not paused.
pub(crate) fn why_paused(state: &State, check: &CheckRecord) -> Option<String> {
    let window = maintenance::pause_of_check(state, check)?;
    let until = timestamp(window.end_us).strftime("%Y-%m-%d %H:%M UTC");
    Some(format!("maintenance {} pauses it until {until}", window.maintenance))
}
