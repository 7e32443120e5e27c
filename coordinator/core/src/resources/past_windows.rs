//! Remembers windows that are over, because charts show them beside the history of a probe.

use probity_proto::v1::*;
use prost::Message;

use crate::state::{Rule, State, shares};
use crate::table::Record;

/// How many windows are kept. The namespace with the most windows loses its oldest.
const KEPT: usize = 2_000;
/// Size limit for saving an ended window, in bytes. Each saved window includes a copy of the names
/// and labels that select its probes and SLOs. If that copy would exceed the limit, the window is
/// not saved, and history charts do not show it.
const SELECTION_BYTES_MAX: usize = 2_048;

/// Saves a maintenance window that has just ended, so that history charts can show it. `end_us` is
/// its actual end time.
pub(super) fn remember(state: &mut State, window: &MaintenanceWindowRecord, end_us: i64) {
    let Some(MaintenanceSpec { names, selector, targets, pause_probing, .. }) = window.spec.clone()
    else {
        return;
    };
    let pause_probing = pause_probing && state.follows(Rule::PlannedFailures);
    let spec =
        MaintenanceSpec { names, selector, targets, pause_probing, ..MaintenanceSpec::default() };
    if spec.encoded_len() > SELECTION_BYTES_MAX {
        return;
    }
    state.past_maintenance.put(PastMaintenanceRecord {
        namespace: window.namespace.clone(),
        maintenance: window.maintenance.clone(),
        start_us: window.start_us,
        end_us,
        spec: Some(spec),
    });
    if state.past_maintenance.len() > KEPT {
        let all = state.past_maintenance.iter().map(|past| (past.namespace.as_str(), past));
        let oldest = shares::surplus(all, KEPT).into_iter().next().map(Record::key);
        if let Some(oldest) = oldest {
            state.past_maintenance.remove(&oldest);
        }
    }
}
