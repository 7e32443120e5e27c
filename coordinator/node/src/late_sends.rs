//! The "firing" messages that this member may have sent after their resolve.
//! `notify/late_sends.rs` has them corrected.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, PoisonError};

use probity_core::bounds::LATE_EPISODES_MAX;
use probity_proto::v1::SentLate;
use tokio::sync::Notify;

/// More alerts than all messages in progress can have.
const ALERTS_MAX: usize = 65_536;

/// The receivers and episodes that wait for a comparison with the present state.
#[derive(Debug, Default)]
pub struct LateSends {
    waiting: Mutex<BTreeSet<(String, String)>>,
    added: Notify,
}

impl LateSends {
    fn lock(&self) -> MutexGuard<'_, BTreeSet<(String, String)>> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Remembers a late send until it is compared with the state.
    pub fn add(&self, SentLate { receiver, episodes }: SentLate) {
        let mut waiting = self.lock();
        if waiting.len() + episodes.len() > ALERTS_MAX {
            return tracing::error!(receiver, "too many late messages: pages may stay open there");
        }
        waiting.extend(episodes.into_iter().map(|episode| (receiver.clone(), episode)));
        self.added.notify_one();
    }

    /// Waits for late messages, and takes some of one receiver.
    pub async fn take(&self) -> SentLate {
        loop {
            if let Some(sent) = self.take_now() {
                return sent;
            }
            self.added.notified().await;
        }
    }

    fn take_now(&self) -> Option<SentLate> {
        let mut waiting = self.lock();
        let receiver = waiting.first()?.0.clone();
        let mut episodes = Vec::new();
        while episodes.len() < LATE_EPISODES_MAX
            && waiting.first().is_some_and(|(to, _)| *to == receiver)
        {
            episodes.extend(waiting.pop_first().map(|(_, episode)| episode));
        }
        Some(SentLate { receiver, episodes })
    }
}
