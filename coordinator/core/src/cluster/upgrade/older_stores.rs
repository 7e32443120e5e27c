//! Takes over the state of a release before the last one (rule R16).
//!
//! No member of such a release runs beside this build, so its rules are gone. Its records are
//! converted before the first command, and the end of its log is then applied under today's rules.
//! The members may have saved at different entries, so their states can differ afterwards. As in
//! each upgrade, they take the leader's state when the command version is raised.

use probity_proto::v1::*;

use crate::alerting::{self, blind};
use crate::fleet::{push, rebalance};
use crate::state::State;
use crate::table::Record;

/// Whether the state has the command version of 0.1.0 or 0.2.0.
fn is_older(state: &State) -> bool {
    matches!(state.meta().version, 1 | 2)
}

/// Gives the records of an older release today's shape, once.
pub(crate) fn convert(state: &mut State) {
    if !is_older(state) || state.meta().is_converted {
        return;
    }
    if state.meta().version == 1 {
        date_deliveries(state);
        alerting::migration::type_alerts(state);
        alerting::migration::form_incidents(state);
    }
    alerting::slo_alerts::migrate(state);
    adopt_blind_checks(state);
    state.meta_mut().is_converted = true;
}

/// Decides again what an older release has planned. This waits until the command version is
/// raised, because the rows at the end of the log name the assignments of that release.
pub(super) fn plan_again(state: &mut State) {
    if !is_older(state) {
        return;
    }
    // These releases read some cron patterns differently.
    push::on_dates_moved(state);
    if state.probers.iter().any(|prober| !prober.alive || prober.sick) {
        rebalance::place_all(state);
    }
}

/// The release 4742b6e stored when a notification was delivered, but not when it was attempted.
/// Without that time, the receiver looks as if it was never notified.
fn date_deliveries(state: &mut State) {
    let undated = state.outbox.iter().filter(|r| r.attempted_at_us == 0 && r.delivered_at_us != 0);
    for key in undated.map(Record::key).collect::<Vec<_>>() {
        if let Some(row) = state.outbox.get_mut(&key) {
            row.attempted_at_us = row.delivered_at_us;
        }
    }
}

/// Takes over the blind checks of 0.2.0, which has one timer and one page for each namespace.
fn adopt_blind_checks(state: &mut State) {
    let old = state.blind_checks.iter().filter(|blind| blind.tell_at_us == 0);
    for mut record in old.cloned().collect::<Vec<_>>() {
        let check = state.checks.get(&record.check);
        let Some(old) = check.and_then(|c| state.blindness.get(&c.namespace)).cloned() else {
            continue;
        };
        record.since_us = old.since_us;
        record.tell_at_us = old.page_at_us;
        blind::adopt(state, &old.paged_in, &mut record);
        state.blind_checks.put(record);
    }
    for old in state.blindness.iter().cloned().collect::<Vec<_>>() {
        state.blindness.put(BlindnessRecord { paged_in: String::new(), ..old });
    }
}
