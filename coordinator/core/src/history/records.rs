//! Finds the records that the counts of runs and the uptime both need.

use probity_proto::ResourceKind;
use probity_proto::v1::{OpenHistoryRecord, Resource};

use crate::checks;
use crate::state::{State, resource_key};

/// A deleted check stays in the history table until a daily job moves its history to files. This
/// number makes room for such checks: the table may hold this many entries more than there are
/// existing checks.
///
/// While the table is full, a new check gets no history.
const GONE_CHECKS_MAX: usize = 100_000;

/// Makes sure that the state has a record for the recent history of a check. Returns false if the
/// record is missing and the table has no room for it.
pub(super) fn ensure_record(state: &mut State, check: &str) -> bool {
    if state.open_history.holds(check) {
        return true;
    }
    if state.open_history.len() >= state.checks.len() + GONE_CHECKS_MAX {
        return false;
    }
    state.open_history.put(OpenHistoryRecord { check: check.to_owned(), ..Default::default() });
    true
}

pub(super) fn probe_of<'a>(state: &'a State, check: &str) -> Option<&'a Resource> {
    let (namespace, name) = checks::probe_of(state, check)?;
    state.resources.get(&resource_key(ResourceKind::Probe.name(), namespace, name))
}
