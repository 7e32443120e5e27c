//! Lets the leader's periodic tasks sleep while they have no work.
//!
//! Each look at the state wakes several threads, and most clusters use few of the features that
//! these tasks serve. So the replica's thread publishes an [`Agenda`], and a task without work
//! waits until that changes.

use std::time::Duration;

use probity_core::State;
use probity_core::alerting::outbox;
use probity_server::beat;
use tokio::sync::watch;

use super::{Leadership, Node};

/// A task without work still looks this often.
const IDLE_LOOK_EVERY: Duration = Duration::from_secs(5);
/// A larger outbox counts as work without a search, because the agenda is made after each commit.
const SEARCHED_ROWS_MAX: usize = 1_000;

/// The parts of the state that can give a periodic task work.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Agenda {
    resource_revision: u64,
    command_version: u32,
    pub(crate) has_scenarios: bool,
    pub(crate) has_push_checks: bool,
    pub(crate) has_drill_notices: bool,
    /// Whether a notification is to be sent, now or later.
    pub(crate) has_notifications: bool,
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

/// Decides when one task looks at the state.
pub(crate) struct LookTimer {
    period: Duration,
    agenda: watch::Receiver<Agenda>,
    leadership: watch::Receiver<Leadership>,
}

impl LookTimer {
    pub(crate) fn new(node: &Node, period: Duration) -> LookTimer {
        let mut agenda = node.shared.agenda.subscribe();
        agenda.mark_changed();
        LookTimer { period, agenda, leadership: node.leadership() }
    }

    /// Waits for the next beat. A leader's task without work first waits for a change since its
    /// last look.
    pub(crate) async fn wait(&mut self, has_work: bool) {
        if !has_work && self.leadership.borrow().leading {
            tokio::select! {
                () = beat::wait(IDLE_LOOK_EVERY) => return,
                _ = self.agenda.changed() => {}
                _ = self.leadership.changed() => {}
            }
        }
        beat::wait(self.period).await;
    }
}
