//! How recent the data of a fed ledger is.
//!
//! Metrics are late and flaky exactly during an outage. So the windows of burn rates end with the
//! newest data, and a failed read changes none of them.

use probity_proto::times::{MINUTE_US, SECOND_US};
use probity_proto::v1::*;

use super::buckets::step_us;
use crate::state::State;
use crate::state::slos::slice_us;
use crate::table::path_key;

/// A step is read this long after its end, so that the scrapes that began in it are stored.
pub const READ_DELAY_US: i64 = 5 * SECOND_US;
/// Samples may be this late before their data counts as missing.
pub const LATE_US_MAX: i64 = 3 * MINUTE_US;
/// The time that a source gets to deliver a step, beyond the next two steps.
const OVERDUE_US: i64 = MINUTE_US;
/// Data gives a burn rate until it is older than this, and than the window.
const JUDGED_US: u64 = 10 * MINUTE_US as u64;

/// Whether the source has not delivered its newest steps. Slices are read only when they are over.
pub(crate) fn is_missing(state: &State, ledger: &LedgerRecord, spec: &SloSpec) -> bool {
    let Some(feed) = &ledger.feed else { return false };
    let wait_us = slice_us(spec).unwrap_or(0) + 3 * step_us(ledger);
    let mut until_us = feed.data_until_us;
    if spec.probe.is_empty() {
        until_us = feed.read_until_us.min(until_us + LATE_US_MAX);
    }
    !feed.error.is_empty() || state.now() - until_us > wait_us as i64 + OVERDUE_US
}

/// Where the window of a burn rate ends. `None`: the data is too old to tell about the present.
pub(crate) fn window_end_us(
    state: &State,
    ledger: &LedgerRecord,
    spec: &SloSpec,
    window_us: u64,
) -> Option<i64> {
    let feed = ledger.feed.as_ref()?;
    if !spec.probe.is_empty() {
        return (!is_missing(state, ledger, spec)).then_some(feed.read_until_us);
    }
    let age_us_max = window_us.max(JUDGED_US) + slice_us(spec).unwrap_or(0);
    (state.now() - feed.data_until_us <= age_us_max as i64).then_some(feed.data_until_us)
}

/// How long an event usually takes to reach the ledger of an objective on metrics: the age of the
/// source's newest sample, and the wait for the next read. 0 for other objectives.
pub fn delay_us(state: &State, namespace: &str, name: &str, spec: &SloSpec) -> u64 {
    if spec.indicator.is_none() || !spec.probe.is_empty() {
        return 0;
    }
    let Some(ledger) = state.ledgers.get(&path_key([namespace, name])) else { return 0 };
    let Some(feed) = &ledger.feed else { return 0 };
    let step_us = step_us(ledger);
    feed.late_us.saturating_add(step_us / 2 + step_us.min(READ_DELAY_US as u64))
}
