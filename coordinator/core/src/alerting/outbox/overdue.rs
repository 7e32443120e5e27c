//! Finds the notifications that should have been delivered by now.
//!
//! The state does not say whose fault that is. A leader that finds a fault of its own as well hands
//! over its lead, and stops the heartbeat (rule R17).

use probity_proto::bugs::{self, Bug};
use probity_proto::v1::OutboxRecord;

use crate::alerting::recipients::routes;
use crate::state::State;

const OVERDUE_AFTER_US: i64 = 30_000_000;

/// Returns since when a notification has been waiting, if that is too long.
pub fn since_us(state: &State, row: &OutboxRecord, now_us: i64) -> Option<i64> {
    if !super::due(row, i64::MAX) || bugs::is_active(Bug::UnfitLeaderStays) {
        return None;
    }
    // The rows of a deleted receiver stay due.
    routes::audience(state, &row.namespace, &row.receiver)?;
    let since_us = match row.undelivered_since_us {
        0 => row.next_attempt_at_us,
        failing_us => failing_us,
    };
    (now_us - since_us >= OVERDUE_AFTER_US).then_some(since_us)
}
