//! Lets the leader's periodic tasks sleep while they have no work.
//!
//! Each look at the state wakes several threads, and most clusters use few of the features that
//! these tasks serve. So the replica's thread publishes an [`Agenda`], and a task without work
//! waits until that changes.

use probity_core::State;
use probity_core::alerting::outbox;

/// A larger outbox counts as work without a search, because the agenda is made after each commit.
const SEARCHED_ROWS_MAX: usize = 1_000;

/// The parts of the state that can give a periodic task work.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Agenda {
    resource_revision: u64,
    command_version: u32,
    /// Whether a scenario is stored.
    pub has_scenarios: bool,
    /// Whether a push check exists.
    pub has_push_checks: bool,
    /// Whether a notice of a drill waits to be sent.
    pub has_drill_notices: bool,
    /// Whether a notification is to be sent, now or later.
    pub has_notifications: bool,
}

impl Agenda {
    pub(crate) fn of(state: &State) -> Agenda {
        Agenda {
            resource_revision: state.meta().resource_revision,
            command_version: state.meta().version,
            has_scenarios: !state.scenarios.is_empty(),
            has_push_checks: !state.push_checks.is_empty(),
            has_drill_notices: !state.drill_notices.is_empty(),
            has_notifications: state.outbox.len() > SEARCHED_ROWS_MAX
                || state.outbox.iter().any(|row| outbox::due(row, i64::MAX)),
        }
    }
}
