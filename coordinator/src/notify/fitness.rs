//! Watches whether the leader gets its notifications sent (rule R17).
//!
//! A leader is unfit if a notification is overdue while its own work is stuck, or while it cannot
//! ask the other members to send. It then hands over its lead. If it is stuck, `status` names the
//! notification, and an urgent one stops the heartbeat. A broken receiver alone changes nothing.

use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use probity_coordinator_api as api;
use probity_coordinator_node::overdue::Overdue;
use probity_coordinator_node::{Live, Node};
use probity_core::State;
use probity_core::alerting::outbox::overdue;
use probity_proto::severity;
use probity_proto::v1::OutboxRecord;
use probity_server::beat;

use super::deliveries::DeliveriesInProgress;
use crate::member_group::Group;

const LOOK_EVERY: Duration = Duration::from_secs(5);
/// A trouble must last for this many looks. Unlike a time, looks do not pass during a freeze or a
/// large change, which stop this task too.
const LOOKS_MIN: u32 = 3;
/// One member that cannot be asked may just be restarting.
const FAILED_RELAYS_MIN: u32 = 2;
/// The shortest time between two hand-overs, in case that all members have the trouble.
const HAND_OVER_EVERY: Duration = Duration::from_secs(60);

/// What the notifier reports about its work.
#[derive(Debug, Default)]
pub(crate) struct Signs {
    rounds: AtomicU64,
    failed_relays: AtomicU32,
}

impl Signs {
    /// The loop that starts messages calls this in each round, also on a follower.
    pub(crate) fn on_round(&self) {
        self.rounds.fetch_add(1, Ordering::Relaxed);
    }

    pub(super) fn on_relay_answered(&self) {
        self.failed_relays.store(0, Ordering::Relaxed);
    }

    pub(super) fn on_relay_failed(&self) {
        self.failed_relays.fetch_add(1, Ordering::Relaxed);
    }
}

/// Never returns.
pub(super) async fn watch(node: &Node, signs: &Signs, in_progress: &DeliveriesInProgress) {
    let (mut rounds, mut looks) = (0, 0u32);
    let mut handed_over_at: Option<Instant> = None;
    loop {
        beat::wait(LOOK_EVERY).await;
        let before = std::mem::replace(&mut rounds, signs.rounds.load(Ordering::Relaxed));
        let is_stuck = rounds == before || in_progress.is_any_stuck();
        let mut overdue = None;
        if is_stuck || signs.failed_relays.load(Ordering::Relaxed) >= FAILED_RELAYS_MIN {
            looks = looks.saturating_add(1);
            overdue = find_overdue(node).await;
            if overdue.is_none() && looks > 4 * LOOKS_MIN {
                signs.failed_relays.store(0, Ordering::Relaxed);
            }
        } else {
            looks = 0;
        }
        if looks < LOOKS_MIN || !node.leadership.borrow().leading {
            overdue = None;
        }
        node.shared.overdue.send_replace(overdue.clone().filter(|_| is_stuck));
        if let Some(Overdue { receiver, episode, .. }) = overdue
            && handed_over_at.is_none_or(|at| at.elapsed() >= HAND_OVER_EVERY)
        {
            tracing::error!(receiver, episode, is_stuck, "this leader cannot send what is due");
            handed_over_at = Some(Instant::now());
            if let Some(to) = Group::of(node).await.ok().and_then(|group| group.successor) {
                signs.failed_relays.store(0, Ordering::Relaxed);
                let _ = node.transfer(to).await;
            }
        }
    }
}

/// Returns the oldest overdue notification, and prefers urgent ones.
async fn find_overdue(node: &Node) -> Option<Overdue> {
    let add = |found: &mut Option<Overdue>, state: &State, live: &Live<'_>, row: &OutboxRecord| {
        let Some(since_us) = overdue::since_us(state, row, live.now_us) else { return };
        let episode = state.episodes.get(&row.episode);
        let is_urgent = episode.is_some_and(|e| severity::is_urgent(e.severity_text()));
        if found.as_ref().is_none_or(|old| (!is_urgent, since_us) < (!old.is_urgent, old.since_us))
        {
            let OutboxRecord { namespace, receiver, episode, .. } = row.clone();
            *found = Some(Overdue { namespace, receiver, episode, since_us, is_urgent });
        }
    };
    api::fold(node, |state| &state.outbox, None, add).await.ok().flatten()
}
