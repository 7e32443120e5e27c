//! Tracks the notification deliveries in progress, limits their number, and pauses deliveries to
//! receivers that need a break.

use std::collections::{HashMap, HashSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use probity_proto::v1::OutboxRecord;

/// Maximum number of concurrent deliveries.
const DELIVERIES_MAX: usize = 128;
/// Maximum number of concurrent deliveries to one receiver, so that a hanging receiver does not
/// delay other receivers.
const RECEIVER_MAX: usize = 4;
/// Maximum number of concurrent deliveries in one namespace, so that many hanging receivers there
/// do not delay other namespaces.
const NAMESPACE_MAX: usize = 16;

/// Identifies a delivery in progress. A receiver gets one delivery per episode at a time; otherwise
/// a resolve could overtake the alert that it resolves.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct DeliveryKey {
    namespace: String,
    receiver: String,
    episode: String,
}

/// A receiver, by its namespace and its name.
type ReceiverName = (String, String);

#[derive(Debug, Default)]
struct Deliveries {
    in_progress: HashSet<DeliveryKey>,
    /// The paused receivers, each with the time at which its pause ends.
    pauses: HashMap<ReceiverName, Instant>,
}

/// The deliveries in progress.
#[derive(Debug, Clone, Default)]
pub(super) struct DeliveriesInProgress(Arc<Mutex<Deliveries>>);

impl DeliveriesInProgress {
    fn lock(&self) -> MutexGuard<'_, Deliveries> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Registers a delivery, unless a limit is reached, the receiver needs a pause, or the same
    /// delivery is already in progress. The delivery ends when the returned guard is dropped.
    pub(super) fn begin(&self, row: &OutboxRecord) -> Option<InProgress> {
        let key = DeliveryKey {
            namespace: row.namespace.clone(),
            receiver: row.receiver.clone(),
            episode: row.episode.clone(),
        };
        let mut all = self.lock();
        let now = Instant::now();
        all.pauses.retain(|_, until| *until > now);
        let of_namespace = all.in_progress.iter().filter(|t| t.namespace == key.namespace);
        let of_receiver = of_namespace.clone().filter(|t| t.receiver == key.receiver).count();
        if all.in_progress.len() >= DELIVERIES_MAX
            || of_namespace.count() >= NAMESPACE_MAX
            || of_receiver >= RECEIVER_MAX
            || all.pauses.contains_key(&receiver_of(row))
            || !all.in_progress.insert(key.clone())
        {
            return None;
        }
        Some(InProgress { all: self.clone(), key })
    }

    /// Pauses new deliveries to the receiver of `row` for `time`.
    pub(super) fn pause(&self, row: &OutboxRecord, time: Duration) {
        if !time.is_zero() {
            let until = Instant::now() + time;
            let mut all = self.lock();
            let pause = all.pauses.entry(receiver_of(row)).or_insert(until);
            *pause = until.max(*pause);
        }
    }
}

fn receiver_of(row: &OutboxRecord) -> ReceiverName {
    (row.namespace.clone(), row.receiver.clone())
}

/// A delivery in progress.
#[derive(Debug)]
pub(super) struct InProgress {
    all: DeliveriesInProgress,
    key: DeliveryKey,
}

impl Drop for InProgress {
    fn drop(&mut self) {
        self.all.lock().in_progress.remove(&self.key);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(namespace: &str, receiver: &str, episode: usize, revision: u32) -> OutboxRecord {
        let (namespace, receiver) = (namespace.to_owned(), receiver.to_owned());
        OutboxRecord {
            namespace,
            receiver,
            episode: episode.to_string(),
            revision,
            ..OutboxRecord::default()
        }
    }

    #[test]
    fn receivers_that_hang_keep_no_other_waiting() {
        let deliveries = DeliveriesInProgress::default();
        let hung: Vec<InProgress> =
            (0..100).filter_map(|n| deliveries.begin(&row("search", "blackhole", n, 1))).collect();
        assert_eq!(hung.len(), RECEIVER_MAX);
        let more: Vec<InProgress> = (0..100)
            .filter_map(|n| deliveries.begin(&row("search", &format!("hangs-{n}"), n, 1)))
            .collect();
        assert_eq!(hung.len() + more.len(), NAMESPACE_MAX);
        let page = deliveries.begin(&row("shop", "pager", 7, 1));
        assert!(page.is_some(), "another namespace has its own room");
        drop((hung, more));
        assert!(deliveries.begin(&row("search", "blackhole", 1, 1)).is_some());
    }

    #[test]
    fn a_resolve_does_not_overtake_what_it_resolves() {
        let deliveries = DeliveriesInProgress::default();
        let firing = deliveries.begin(&row("shop", "pager", 7, 1));
        assert!(firing.is_some() && deliveries.begin(&row("shop", "pager", 7, 2)).is_none());
        drop(firing);
        assert!(deliveries.begin(&row("shop", "pager", 7, 2)).is_some());
    }

    #[test]
    fn receiver_gets_no_message_during_its_pause() {
        let deliveries = DeliveriesInProgress::default();
        deliveries.pause(&row("shop", "slack", 1, 1), Duration::from_secs(3_600));
        deliveries.pause(&row("shop", "slack", 1, 1), Duration::from_secs(1));
        assert!(deliveries.begin(&row("shop", "slack", 2, 1)).is_none());
        assert!(deliveries.begin(&row("shop", "pager", 2, 1)).is_some());
        assert!(deliveries.begin(&row("search", "slack", 2, 1)).is_some());
    }
}
