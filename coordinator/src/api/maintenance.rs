//! Converts maintenances and their windows to the JSON of the read API.

use jiff::Timestamp;
use probity_core::{State, maintenance};
use probity_proto::key;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use serde_json::{Value, json};

use super::json::{rfc3339, text, time};

/// The status of a maintenance: its phase, the times of one window, and the list of its planned
/// windows. The times belong to the running window, or to the next one if none is running. If the
/// maintenance is over, they belong to its last window.
pub(super) fn status(state: &State, resource: &Resource) -> Value {
    let of_maintenance = key::prefix(&[&resource.namespace, &resource.name]);
    let windows: Vec<&MaintenanceWindowRecord> =
        state.maintenance_windows.prefix(&of_maintenance).collect();
    let first = |phase| windows.iter().find(|window| window.phase() == phase);
    let (phase, shown) = match (first(MaintenancePhase::Running), first(MaintenancePhase::Planned))
    {
        (Some(running), _) => ("running", Some(running)),
        (None, Some(next)) => ("planned", Some(next)),
        // The leader is about to plan the next recurring windows.
        (None, None) if is_recurring(resource) => ("planned", None),
        (None, None) => ("over", windows.last()),
    };
    let planned = windows.iter().filter(|window| window.phase() == MaintenancePhase::Planned);
    let next: Vec<Value> = planned
        .map(|window| json!({"start": rfc3339(window.start_us), "end": rfc3339(window.end_us)}))
        .collect();
    json!({
        "phase": phase,
        "start": shown.map_or(Value::Null, |window| time(window.start_us)),
        "end": shown.map_or(Value::Null, |window| time(window.end_us)),
        "next": next,
    })
}

fn is_recurring(resource: &Resource) -> bool {
    matches!(&resource.spec, Some(Spec::Maintenance(spec)) if !spec.cron.is_empty())
}

/// The maintenances in progress that cover a probe or an SLO. Null if there are none.
pub(super) fn running_for(state: &State, object: &Resource) -> Value {
    let running = maintenance::running_for(state, object).map(|window| {
        let spec = window.spec.clone().unwrap_or_default();
        json!({
            "name": window.maintenance, "end": time(window.end_us), "reason": text(&spec.reason),
            "notifications": if spec.suppress_notifications { "suppress" } else { "deliver" },
            "budget": if spec.exclude_budget { "exclude" } else { "count" },
            "probing": if spec.pause_probing { "pause" } else { "continue" },
        })
    });
    let running: Vec<Value> = running.collect();
    if running.is_empty() { Value::Null } else { running.into() }
}

/// Says which maintenance pauses a check. `None` if its probe is not paused.
pub(super) fn why_paused(state: &State, check: &CheckRecord) -> Option<String> {
    let window = maintenance::pause_of(state, &check.namespace, &check.probe)?;
    let until = Timestamp::from_microsecond(window.end_us).unwrap_or_default();
    let until = until.strftime("%Y-%m-%d %H:%M UTC");
    Some(format!("maintenance {} pauses it until {until}", window.maintenance))
}
