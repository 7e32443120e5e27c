//! Gives queries a share of the time between slow steps.
//!
//! A long read is a chain of queries of 3 ms, and sends the next when it has an answer. If each
//! query waited for a step with a sync of 300 ms, the read would take a hundred times as long. On a
//! LAN there is no time to spare, and a leader with such a disk hands over.

use std::time::{Duration, Instant};

use probity_replica::{EVENTS_MAX, Fatal};

use super::ReplicaThread;
use crate::Event;

/// How long to wait for the next query of a chain.
const GAP: Duration = Duration::from_millis(10);
/// The longest share, before it is stretched: a small part of an election time-out.
const SHARE_MAX: Duration = Duration::from_millis(30);

impl ReplicaThread {
    /// Answers the waiting queries. On a wide network, also answers those that follow, for up to
    /// half the time of the last step. Returns the other requests that have arrived meanwhile.
    pub(super) async fn answer_with_follow_ups(
        &mut self,
        step: Duration,
    ) -> Result<Vec<Event>, Fatal> {
        self.answer_queries();
        let mut held = Vec::new();
        let replica = self.driver.replica();
        if !replica.stretch().is_wide() || replica.is_applying() {
            return Ok(held);
        }
        let until = Instant::now() + replica.stretch().time(SHARE_MAX).min(step / 2);
        while Instant::now() + GAP < until && held.len() < EVENTS_MAX {
            if self.queries.is_empty() {
                let next = tokio::time::timeout(GAP, self.channels.requests.recv()).await;
                let Ok(Some(request)) = next else { break };
                self.take_request(request, &mut held)?;
            }
            self.answer_queries();
        }
        Ok(held)
    }
}
