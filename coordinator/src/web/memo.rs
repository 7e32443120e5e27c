//! Shares the result of expensive work among the requests that need it at the same time.
//!
//! Each caller passes a time that says how fresh the result must be. If work for the same key began
//! at that time or later, the caller gets the result of that work. So 200 viewers of one page cause
//! one rendering, and none of them sees older data than it asked for.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// Maximum number of keys in the cache. When the cache is full, a request with a new key still
/// computes its value, but the value is not cached.
const KEYS_MAX: usize = 512;
/// How long an unused key is kept. Expired keys are removed when the next new key is added.
const UNUSED_MAX: Duration = Duration::from_secs(5);

/// One cache entry: the time when a computation began, and the computed value. It is `None` until
/// the first computation ends.
type Slot<V> = Arc<tokio::sync::Mutex<Option<(Instant, V)>>>;

/// The newest result for each key, and the time of the last request for that key.
#[derive(Debug)]
pub(super) struct Memo<K, V>(Mutex<HashMap<K, (Instant, Slot<V>)>>);

impl<K, V> Default for Memo<K, V> {
    fn default() -> Self {
        Memo(Mutex::default())
    }
}

impl<K: Eq + Hash + Clone, V: Clone> Memo<K, V> {
    /// Returns the stored result for `key` if its computation began at `since` or later. Otherwise
    /// runs `work`.
    pub(super) async fn get(&self, key: &K, since: Instant, work: impl Future<Output = V>) -> V {
        let slot = self.slot(key);
        let mut slot = slot.lock().await;
        if let Some((_, value)) = slot.as_ref().filter(|(began, _)| *began >= since) {
            return value.clone();
        }
        let began = Instant::now();
        slot.insert((began, work.await)).1.clone()
    }

    fn slot(&self, key: &K) -> Slot<V> {
        let mut slots = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let now = Instant::now();
        if let Some((wanted, slot)) = slots.get_mut(key) {
            *wanted = now;
            return slot.clone();
        }
        slots.retain(|_, (wanted, _)| now - *wanted < UNUSED_MAX);
        let slot = Slot::default();
        if slots.len() < KEYS_MAX {
            slots.insert(key.clone(), (now, slot.clone()));
        }
        slot
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn work_is_shared_only_if_it_is_new_enough_and_for_the_same_key() {
        let (memo, since) = (Memo::default(), Instant::now());
        let work = |value: u8| async move {
            tokio::task::yield_now().await;
            value
        };
        let both = tokio::join!(memo.get(&"a", since, work(1)), memo.get(&"a", since, work(2)));
        assert_eq!(both, (1, 1));
        assert_eq!(memo.get(&"b", since, work(3)).await, 3);
        assert_eq!(memo.get(&"a", Instant::now() + UNUSED_MAX, work(4)).await, 4);
    }

    #[tokio::test]
    async fn number_of_results_is_limited() {
        let memo = Memo::default();
        for key in 0..2 * KEYS_MAX {
            assert_eq!(memo.get(&key, Instant::now(), async { key }).await, key);
        }
        assert!(memo.0.lock().expect("no panic").len() <= KEYS_MAX);
    }
}
