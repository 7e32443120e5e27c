//! Corrects the pending alerts of probes when a cluster leaves the last release.
//!
//! That release dates a pending `downFor` alert from the present if a good run has followed the
//! bad ones in one report. Its outage would then begin at a time at which no run failed.

use probity_proto::check::CheckName;
use probity_proto::v1::{AlertRecord, AlertState};

use crate::alerting::{AlertSource, HasSource};
use crate::state::State;
use crate::table::pair_prefix;

/// Dates each pending alert no later than the newest bad run of its check.
pub(crate) fn date_pending_alerts(state: &mut State) {
    let corrected = |alert: &AlertRecord| {
        let AlertSource::Probe { probe, target } = alert.source() else { return None };
        let check = CheckName { namespace: &alert.namespace, probe, target }.to_string();
        let voters = state.voters.prefix(&pair_prefix(&check));
        let failing_since_us = voters.map(|voter| voter.last_bad_at_us).max()?;
        (1..alert.failing_since_us)
            .contains(&failing_since_us)
            .then(|| AlertRecord { failing_since_us, ..alert.clone() })
    };
    let pending = state.alerts.iter().filter(|alert| alert.state() == AlertState::Pending);
    for alert in pending.filter_map(corrected).collect::<Vec<_>>() {
        state.alerts.put(alert);
    }
}
