//! Lets only the newest stream of a prober's spool propose rows.
//!
//! After a crash, a prober numbers its rows from the first acknowledgement of its new stream. The
//! stream of the crashed process may still hold rows. If one of them were committed later, it would
//! take the number of a new row, and that row would be dropped as a duplicate. So a new stream ends
//! the older one before it proposes its hello.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio_util::sync::CancellationToken;

/// The name of a prober, and the id of its spool.
type Key = (String, String);

#[derive(Debug, Default)]
struct Signals {
    replaced: CancellationToken,
    ended: CancellationToken,
}

/// The newest stream of each spool. The number of open streams is limited, and so is this map.
#[derive(Debug, Clone, Default)]
pub(crate) struct SpoolTurns(Arc<Mutex<HashMap<Key, Arc<Signals>>>>);

/// The right of one stream to propose rows, until it is dropped.
#[derive(Debug)]
pub(super) struct Turn {
    turns: SpoolTurns,
    key: Key,
    signals: Arc<Signals>,
}

impl SpoolTurns {
    /// Asks the older stream of a spool to end, and waits until it has.
    pub(super) async fn take(&self, prober: &str, spool_id: &str) -> Turn {
        let key = (prober.to_owned(), spool_id.to_owned());
        let turn = Turn { turns: self.clone(), key: key.clone(), signals: Arc::default() };
        let older = self.lock().insert(key, turn.signals.clone());
        if let Some(older) = older {
            older.replaced.cancel();
            older.ended.cancelled().await;
        }
        turn
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<Key, Arc<Signals>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Turn {
    /// Waits until a newer stream asks for the turn.
    pub(super) async fn is_over(&self) {
        self.signals.replaced.cancelled().await;
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        let mut newest = self.turns.lock();
        if newest.get(&self.key).is_some_and(|signals| Arc::ptr_eq(signals, &self.signals)) {
            newest.remove(&self.key);
        }
        self.signals.ended.cancel();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn new_stream_begins_when_the_older_one_of_its_spool_has_ended() {
        let turns = SpoolTurns::default();
        let (old, other) = (turns.take("p", "s1").await, turns.take("p", "s2").await);

        let shared = turns.clone();
        let new = tokio::spawn(async move { shared.take("p", "s1").await });
        old.is_over().await;

        assert!(!new.is_finished(), "the older stream still runs");
        assert!(!other.signals.replaced.is_cancelled(), "another spool is not affected");
        drop(old);
        drop((new.await, other));
        assert!(turns.lock().is_empty(), "ended streams leave nothing behind");
    }
}
