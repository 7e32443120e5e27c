//! The timer of a periodic task, which sleeps while the [`Agenda`] has no work for it.

use std::time::Duration;

use probity_server::beat;
use tokio::sync::watch;

use crate::agenda::Agenda;
use crate::{Leadership, Node};

/// A task without work still looks this often.
const IDLE_LOOK_EVERY: Duration = Duration::from_secs(5);

/// Decides when one task looks at the state.
pub struct LookTimer {
    period: Duration,
    agenda: watch::Receiver<Agenda>,
    leadership: watch::Receiver<Leadership>,
}

impl LookTimer {
    /// A timer that fires once in each `period` while its task has work.
    pub fn new(node: &Node, period: Duration) -> LookTimer {
        let mut agenda = node.shared.agenda.subscribe();
        agenda.mark_changed();
        LookTimer { period, agenda, leadership: node.leadership() }
    }

    /// Waits for the next beat. A task without work, which is each task of a follower, first waits
    /// for a change since its last look.
    pub async fn wait(&mut self, has_work: bool) {
        if !has_work || !self.leadership.borrow().leading {
            tokio::select! {
                () = beat::wait(IDLE_LOOK_EVERY) => return,
                _ = self.agenda.changed() => {}
                _ = self.leadership.changed() => {}
            }
        }
        beat::wait(self.period).await;
    }
}
